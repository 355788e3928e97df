//go:build linux

package network

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"lattice/cells"
)

const (
	defaultMTU         = 1500 // if the host has no default route to copy it from
	maxParallelDeletes = 16   // interfaces deleted at the same time
	linkUpTimeout      = 100 * time.Millisecond
)

// gateway is the address of the host on all links to containers.
var gateway = cells.HostAddress

// linkName returns the name of the host end of a container's veth pair: the
// prefix, and three digits for the last 16 bits of the address. It has 15
// characters, the maximum on Linux.
func (n *Network) linkName(ip netip.Addr) string {
	const digits = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	const base = len(digits)
	i := lastBits(ip)
	return n.prefix + string([]byte{digits[i/base/base], digits[i/base%base], digits[i%base]})
}

// macFor returns the hardware address for the interface with the given IP
// address. Because it is derived from the address, neighbor caches stay correct
// when the address is reused.
func macFor(ip netip.Addr) net.HardwareAddr {
	b := ip.As4()
	return append(net.HardwareAddr{0x02, 0x6c}, b[:]...)
}

// setUpHostEnd sets the host end of a veth pair up and adds the route to the
// container.
func (n *Network) setUpHostEnd(l netlink.Link, ip netip.Addr) error {
	name := l.Attrs().Name
	if err := disableIPv6(name); err != nil {
		return err
	}
	if err := n.links.LinkSetUp(l); err != nil {
		return fmt.Errorf("set %s up: %w", name, err)
	}

	n.mu.Lock()
	src := cellIP(n.subnet)
	n.mu.Unlock()

	route := &netlink.Route{LinkIndex: l.Attrs().Index, Dst: ipNet(ip, 32), Src: src.AsSlice(), Scope: netlink.SCOPE_LINK}
	if err := n.links.RouteReplace(route); err != nil {
		return fmt.Errorf("add route to %v: %w", ip, err)
	}
	return nil
}

// addressLabel marks the cell's own addresses on lo.
func (n *Network) addressLabel() string { return "lo:" + n.cfg.Name }

// ensureAddresses assigns the gateway's address and the cell's own address to lo, and removes addresses from earlier
// subnets unless still used by routes to containers.
//
// The private network is also routed to lo, with a metric that lets all other routes win. So packets to addresses that
// nobody has never leave the host by the default route, and connections of the host to virtual addresses have a source
// address before nftables changes their destination.
func (n *Network) ensureAddresses() error {
	n.mu.Lock()
	own := cellIP(n.subnet)
	private := n.private.Range
	n.mu.Unlock()

	have, err := n.loopbackAddresses()
	if err != nil {
		return err
	}

	used := map[string]bool{own.String(): true}
	if slices.ContainsFunc(have, func(a netlink.Addr) bool { return a.Label == n.addressLabel() && !used[a.IP.String()] }) {
		routes, err := n.containerRoutes()
		if err != nil {
			return err
		}
		for _, r := range routes {
			used[r.Src.String()] = true
		}
	}

	wanted := map[string]string{own.String(): n.addressLabel(), gateway.String(): ""}
	for _, a := range have {
		delete(wanted, a.IP.String())
		if a.Label == n.addressLabel() && !used[a.IP.String()] {
			if err := n.links.AddrDel(loopback, &a); err != nil {
				return fmt.Errorf("remove address %v from lo: %w", a.IP, err)
			}
		}
	}

	for ip, label := range wanted {
		if err := n.addAddress(netip.MustParseAddr(ip), label); err != nil {
			return err
		}
	}

	if private.IsValid() {
		route := privateRoute(private)
		route.Src = own.AsSlice()
		if err := n.links.RouteReplace(route); err != nil {
			return fmt.Errorf("route the private network %v: %w", private, err)
		}
		n.routeAnswersToRouter(private)
	}
	return nil
}

// addAddress assigns an address to lo. An existing address is not an error.
func (n *Network) addAddress(ip netip.Addr, label string) error {
	err := n.links.AddrAdd(loopback, &netlink.Addr{IPNet: ipNet(ip, 32), Label: label, Scope: unix.RT_SCOPE_HOST})
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("assign address %v to lo: %w", ip, err)
	}
	return nil
}

// privateRoute returns the route to lo for the private network. Its metric is
// just below the metric of lattice-netd's unreachable route.
func privateRoute(private netip.Prefix) *netlink.Route {
	return &netlink.Route{LinkIndex: loIndex, Dst: ipNet(private.Masked().Addr(), private.Bits()), Priority: 9998}
}

// deleteAddresses undoes ensureAddresses. The gateway's address stays if another
// installation on this host uses it.
func (n *Network) deleteAddresses() error {
	have, err := n.loopbackAddresses()
	if err != nil {
		return err
	}

	shared := slices.ContainsFunc(have, func(a netlink.Addr) bool {
		return strings.HasPrefix(a.Label, "lo:") && a.Label != n.addressLabel()
	})
	var errs []error
	for _, a := range have {
		if a.Label == n.addressLabel() || (a.IP.Equal(gateway.AsSlice()) && !shared) {
			errs = append(errs, n.links.AddrDel(loopback, &a))
		}
	}
	return errors.Join(errs...)
}

var loopback = &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo", Index: loIndex}}

func (n *Network) loopbackAddresses() ([]netlink.Addr, error) {
	as, err := retryDump(func() ([]netlink.Addr, error) { return n.links.AddrList(loopback, unix.AF_INET) })
	if err != nil {
		return nil, fmt.Errorf("list addresses of lo: %w", err)
	}
	return as, nil
}

// defaultRouteMTU returns the MTU of the host's default route.
func (n *Network) defaultRouteMTU() int {
	rs, err := retryDump(func() ([]netlink.Route, error) { return n.links.RouteList(nil, unix.AF_INET) })
	if err != nil {
		return defaultMTU
	}

	for _, r := range rs {
		if p, ok := toPrefix(r.Dst); (ok && p.Bits() > 0) || r.LinkIndex == 0 {
			continue
		}
		if l, err := n.links.LinkByIndex(r.LinkIndex); err == nil {
			return l.Attrs().MTU
		}
	}
	return defaultMTU
}

// waitUntilUp waits until the interface carries packets. After the interface is set up, this takes until the kernel has
// run a work queue, which can be slow on busy hosts. Querying the link runs the queue immediately (since Linux 6.8).
func (n *Network) waitUntilUp(l netlink.Link) error {
	for pause := time.Millisecond; ; pause *= 2 {
		now, err := n.links.LinkByIndex(l.Attrs().Index)
		if err != nil {
			return fmt.Errorf("query the state of %s: %w", l.Attrs().Name, err)
		}
		if now.Attrs().OperState == netlink.OperUp || pause > linkUpTimeout {
			return nil
		}
		time.Sleep(pause)
	}
}

// deleteVeth deletes a veth pair by the host end. A missing pair is not an error, because the kernel may delete the
// pair along with the container's namespace. Deleting takes 20 ms in the kernel, so a separate netlink handle avoids
// blocking other calls.
func (n *Network) deleteVeth(l netlink.Link) error {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("open netlink socket: %w", err)
	}
	defer h.Close()

	err = deleteLink(h, l)
	if err == nil || errors.Is(err, unix.ENODEV) || errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil
	}
	return fmt.Errorf("delete interface: %w", err)
}

// deleteLink deletes a link, which it finds by name if the index is unknown.
func deleteLink(h *netlink.Handle, l netlink.Link) error {
	if l.Attrs().Index != 0 {
		return h.LinkDel(l)
	}

	found, err := h.LinkByName(l.Attrs().Name)
	if err != nil {
		return err
	}
	return h.LinkDel(found)
}

// deleteVeths deletes many veth pairs until ctx is done. It works on several at
// a time, because their waiting times in the kernel overlap.
func (n *Network) deleteVeths(ctx context.Context, ls []netlink.Link) error {
	var (
		wg   sync.WaitGroup
		errs = make([]error, len(ls))
		busy = make(chan struct{}, maxParallelDeletes)
	)
	for i, l := range ls {
		if ctx.Err() != nil {
			break
		}
		busy <- struct{}{}
		wg.Go(func() {
			errs[i] = n.deleteVeth(l)
			<-busy
		})
	}
	wg.Wait()
	return errors.Join(append(errs, ctx.Err())...)
}

// ownLinks returns the interfaces of this installation by name: the host ends of
// all veth pairs.
func (n *Network) ownLinks() (map[string]netlink.Link, error) {
	ls, err := retryDump(n.links.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}

	ours := map[string]netlink.Link{}
	for _, l := range ls {
		if name := l.Attrs().Name; strings.HasPrefix(name, n.prefix) {
			ours[name] = l
		}
	}
	return ours, nil
}

// containerRoutes returns the routes to containers by destination address.
func (n *Network) containerRoutes() (map[netip.Addr]netlink.Route, error) {
	links, err := n.ownLinks()
	if err != nil {
		return nil, err
	}
	return n.routesThrough(links)
}

// routesThrough is containerRoutes for callers that already have the result of ownLinks, which is slow with many
// containers.
func (n *Network) routesThrough(links map[string]netlink.Link) (map[netip.Addr]netlink.Route, error) {
	ours := map[int]bool{}
	for _, l := range links {
		ours[l.Attrs().Index] = true
	}

	rs, err := retryDump(func() ([]netlink.Route, error) { return n.links.RouteList(nil, unix.AF_INET) })
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}

	routes := map[netip.Addr]netlink.Route{}
	for _, r := range rs {
		if p, ok := toPrefix(r.Dst); ok && ours[r.LinkIndex] && p.IsSingleIP() {
			routes[p.Addr()] = r
		}
	}
	return routes, nil
}

// repairLinks restores the cell's addresses and the routes to containers, and
// deletes veth pairs without an attachment. It returns the attachments whose interface is
// gone: these can't be repaired from outside the container.
func (n *Network) repairLinks(ctx context.Context) (lost []cells.Attachment, err error) {
	if err := n.ensureAddresses(); err != nil {
		return nil, err
	}

	links, err := n.ownLinks()
	if err != nil {
		return nil, err
	}

	routes, err := n.routesThrough(links)
	if err != nil {
		return nil, err
	}

	errs := []error{n.deleteStrayLinks(ctx, links)}
	for _, attachment := range n.activeAttachments() {
		if _, ok := routes[attachment.IP]; ok {
			continue
		}

		err := n.reconnect(attachment)
		switch {
		case err == nil || !n.isAttached(attachment.GUID): // released in the meantime
		case errors.As(err, &netlink.LinkNotFoundError{}):
			lost = append(lost, attachment)
		default:
			errs = append(errs, err)
		}
	}

	return lost, errors.Join(errs...)
}

// reconnect sets up the host end of a container's veth pair again.
func (n *Network) reconnect(attachment cells.Attachment) error {
	l, err := n.links.LinkByName(n.linkName(attachment.IP))
	if err != nil {
		return err
	}
	n.log.Warn("container was disconnected, connecting it again", "instance", attachment.GUID, "addr", attachment.IP)
	if err := n.setUpHostEnd(l, attachment.IP); err != nil {
		return err
	}
	return n.waitUntilUp(l)
}

// deleteStrayLinks deletes the links that are veth pairs without a
// attachment.
func (n *Network) deleteStrayLinks(ctx context.Context, links map[string]netlink.Link) error {
	// The allocations are read after the links, so a link without an allocation
	// is really unused. It is deleted by index, which a new veth pair can't
	// have.
	n.mu.Lock()
	for _, h := range n.allocations {
		delete(links, n.linkName(h.attachment.IP))
	}
	n.mu.Unlock()

	maps.DeleteFunc(links, func(name string, _ netlink.Link) bool { return strings.HasPrefix(name, n.prefix+checkLinks) })
	for name := range links {
		n.log.Info("deleting an interface without a container", "addr", name)
	}
	return n.deleteVeths(ctx, slices.Collect(maps.Values(links)))
}

// deleteLinks deletes all interfaces of the installation.
func (n *Network) deleteLinks(ctx context.Context) error {
	links, err := n.ownLinks()
	if err != nil {
		return err
	}
	return n.deleteVeths(ctx, slices.Collect(maps.Values(links)))
}

// disableIPv6 prevents an interface from configuring itself based on its
// neighbors. The name "default" applies to interfaces created later in the
// thread's namespace.
func disableIPv6(name string) error {
	err := os.WriteFile("/proc/sys/net/ipv6/conf/"+name+"/disable_ipv6", []byte("1"), 0)
	if err != nil && !errors.Is(err, os.ErrNotExist) { // no such file: the kernel has no IPv6
		return fmt.Errorf("disable IPv6 on %s: %w", name, err)
	}
	return nil
}

// retryDump calls dump until no change interrupts the dump. On a very busy host, the tenth result is returned even if
// incomplete.
func retryDump[T any](dump func() ([]T, error)) (ts []T, err error) {
	for range 10 {
		ts, err = dump()
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			return ts, err
		}
	}
	return ts, nil
}

func ipNet(a netip.Addr, bits int) *net.IPNet {
	return &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(bits, 32)}
}

//go:build linux

package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"lattice/cells"
	"lattice/internal/sockets"
)

// Attach implements cells.Network. It creates eth0 in the namespace with the reserved address and a default route, and
// publishes the reserved ports. The process may run in a user namespace. After an error, only the reservation remains.
func (n *Network) Attach(ctx context.Context, l cells.Attachment, pid int) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	start := time.Now()
	h, err := n.findAllocation(l)
	if err != nil {
		return err
	}
	if held := n.heldNamespace(l.GUID); held != nil {
		if err := n.moveHeldLink(l, held, pid); err != nil {
			return fmt.Errorf("connect %s: %w", l.GUID, err)
		}
		return nil
	}
	if err := n.connect(l, pid); err != nil {
		return fmt.Errorf("connect %s: %w", l.GUID, err)
	}

	n.mu.Lock()
	h.attachment.Fork = l.Fork
	n.mu.Unlock()

	n.beginClientWatch(h)
	connected := time.Now()
	if err := n.publishPorts(h); err != nil {
		return errors.Join(fmt.Errorf("publish ports of %s: %w", l.GUID, err), n.detach(h))
	}

	n.log.Debug("attached container", "instance", l.GUID, "addr", l.IP, "took", time.Since(start), "links", connected.Sub(start))
	return nil
}

// Release implements cells.Network. After an error, the address stays reserved to prevent reuse, and Release can be
// called again. Release continues even if ctx ends.
func (n *Network) Release(_ context.Context, guid string) error {
	n.mu.Lock()
	h := n.allocations[guid]
	n.mu.Unlock()
	if h == nil || n.heldNamespace(guid) != nil {
		return nil
	}

	start := time.Now()
	if err := n.detach(h); err != nil {
		return fmt.Errorf("release network of %s: %w", guid, err)
	}

	n.mu.Lock()
	h.released = true
	proxies := h.proxies
	h.proxies = make([]*proxy, len(proxies))
	n.mu.Unlock()

	closeProxies(proxies)
	n.mu.Lock()
	if n.allocations[guid] == h {
		delete(n.allocations, guid)
		n.releaseNumbers(h)
	}
	n.mu.Unlock()

	n.log.Debug("released container", "instance", guid, "addr", h.attachment.IP, "took", time.Since(start))
	return nil
}

// detach undoes the changes that Attach made in the kernel.
func (n *Network) detach(h *allocation) error {
	link := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: n.linkName(h.attachment.IP)}}
	if h.attachment.Fork == "" {
		return errors.Join(n.unpublishPorts(h), n.deleteVeth(link))
	}

	if err := n.deleteVeth(link); err != nil { // first, because containers that share the network may still be running
		return err
	}
	return n.unpublishPorts(h)
}

// connect creates a veth pair between the host and the network namespace of
// pid.
func (n *Network) connect(l cells.Attachment, pid int) error {
	ns, err := n.openNamespace(pid)
	if err != nil {
		return err
	}
	defer ns.Close()
	return n.addLink(n.linkName(l.IP), l.IP, ns)
}

// openNamespace opens the network namespace of a process, which must not be the host's.
func (n *Network) openNamespace(pid int) (*os.File, error) {
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		return nil, fmt.Errorf("open network namespace: %w", err)
	}
	if info, err := ns.Stat(); err != nil || os.SameFile(info, n.hostNetNS) {
		return nil, errors.Join(err, fmt.Errorf("process %d is not in a separate network namespace", pid), ns.Close())
	}
	return ns, nil
}

// addLink connects a network namespace to the host. name is the interface on the host's side.
func (n *Network) addLink(name string, ip netip.Addr, ns *os.File) error {
	in, err := netlinkIn(ns)
	if err != nil {
		return err
	}
	defer in.Close()

	veth, err := n.addVeth(name, ip, ns)
	if err != nil {
		return err
	}

	if err := n.setUpVeth(veth, in, ip); err != nil {
		return errors.Join(err, n.deleteVeth(veth))
	}
	return nil
}

// setUpVeth configures both ends of a pair, and waits until it is up. The handle in is for the container's namespace.
func (n *Network) setUpVeth(veth netlink.Link, in *netlink.Handle, ip netip.Addr) error {
	if err := n.setUpHostEnd(veth, ip); err != nil {
		return err
	}
	if err := n.configureInterfaces(in, ip); err != nil {
		return err
	}
	return n.waitUntilUp(veth)
}

// addVeth creates a veth pair. The container's end, eth0, is created directly in the container's namespace, because
// moving an interface takes longer.
func (n *Network) addVeth(name string, ip netip.Addr, ns *os.File) (netlink.Link, error) {
	n.mu.Lock()
	mtu := cmp.Or(n.mtu, n.hostMTU)
	n.mu.Unlock()

	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	attrs.MTU = mtu
	attrs.HardwareAddr = macFor(gateway)
	attrs.NumTxQueues, attrs.NumRxQueues = 1, 1 // otherwise the kernel creates and removes a queue per CPU, which takes 0.5 ms

	veth := &netlink.Veth{
		LinkAttrs:        attrs,
		PeerName:         "eth0",
		PeerHardwareAddr: macFor(ip),
		PeerNamespace:    netlink.NsFd(int(ns.Fd())),
		PeerTxQLen:       -1,
	}

	err := n.links.LinkAdd(veth)
	if errors.Is(err, unix.EEXIST) { // left over from an interrupted Attach
		if err := n.deleteVeth(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: attrs.Name}}); err != nil {
			return nil, err
		}
		err = n.links.LinkAdd(veth)
	}
	if err != nil {
		return nil, fmt.Errorf("create interface %s: %w", attrs.Name, err)
	}
	return veth, nil
}

// configureInterfaces sets up eth0 and lo, using a netlink handle in the container's namespace. The neighbor entry of
// the gateway is permanent, and so also works on hosts that don't answer ARP requests for addresses of lo.
//
// VPN clients such as Gluetun look for the local network in the routes: a route without a gateway, whose addresses
// bypass the VPN. So the private network gets such a route, with a metric that keeps the route from being used.
func (n *Network) configureInterfaces(in *netlink.Handle, ip netip.Addr) error {
	eth0, err := in.LinkByName("eth0")
	if err != nil {
		return fmt.Errorf("find eth0 of the container: %w", err)
	}

	index := eth0.Attrs().Index
	if err := in.AddrAdd(eth0, &netlink.Addr{IPNet: ipNet(ip, 32)}); err != nil {
		return fmt.Errorf("assign address %v to the container's eth0: %w", ip, err)
	}
	if err := in.LinkSetUp(eth0); err != nil {
		return fmt.Errorf("set eth0 of the container up: %w", err)
	}
	if err := in.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo", Index: loIndex}}); err != nil {
		return fmt.Errorf("set lo of the container up: %w", err)
	}

	neighbor := &netlink.Neigh{
		LinkIndex:    index,
		Family:       unix.AF_INET,
		State:        netlink.NUD_PERMANENT,
		IP:           gateway.AsSlice(),
		HardwareAddr: macFor(gateway),
	}
	if err := in.NeighSet(neighbor); err != nil {
		return fmt.Errorf("set hardware address of the container's gateway: %w", err)
	}

	routes := []netlink.Route{{LinkIndex: index, Gw: gateway.AsSlice(), Flags: int(netlink.FLAG_ONLINK)}}
	n.mu.Lock()
	private := n.private.Range
	n.mu.Unlock()

	if private.IsValid() {
		local := ipNet(private.Addr(), private.Bits())
		routes = append(routes, netlink.Route{LinkIndex: index, Dst: local, Gw: gateway.AsSlice(), Flags: int(netlink.FLAG_ONLINK)},
			netlink.Route{LinkIndex: index, Dst: local, Scope: netlink.SCOPE_LINK, Priority: 1000})
	}

	for _, r := range routes {
		if err := in.RouteAdd(&r); err != nil {
			return fmt.Errorf("add a route to the container: %w", err)
		}
	}
	return nil
}

const loIndex = 1 // index of lo in every network namespace

// netlinkIn returns a netlink handle for the namespace, and disables IPv6 on
// new interfaces there.
func netlinkIn(ns *os.File) (h *netlink.Handle, err error) {
	err = sockets.InNamespace(ns, func() error {
		if err := disableIPv6("default"); err != nil {
			return err
		}
		h, err = netlink.NewHandleAt(netns.None(), unix.NETLINK_ROUTE)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("enter network namespace of the container: %w", err)
	}
	return h, nil
}

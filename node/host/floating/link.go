package floating

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A link is the network interface for a floating address.
type link struct{ *netlink.LinkAttrs }

// checkPrivileges returns an error unless the process may change addresses and send raw packets.
func checkPrivileges() error {
	var caps [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &caps[0]); err != nil {
		return err
	}
	if need := uint32(1<<unix.CAP_NET_ADMIN | 1<<unix.CAP_NET_RAW); caps[0].Effective&need != need {
		return unix.EPERM
	}
	return nil
}

// findLink returns the interface that is connected to the network of ip, and whether that interface has the floating
// address. The address is removed from any other interface, such as an interface whose cable has been pulled.
func findLink(ip netip.Addr) (l link, holds bool, err error) {
	family := netlink.FAMILY_V6
	if ip.Is4() {
		family = netlink.FAMILY_V4
	}

	addrs, err := retryDump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, family) })
	if err != nil {
		return l, false, fmt.Errorf("list the addresses of this machine: %w", err)
	}

	l, err = connectedLink(ip, family)
	for _, a := range addrs {
		ones, bits := a.Mask.Size()
		switch {
		case !a.IP.Equal(ip.AsSlice()):
		case ones != bits || a.ValidLft > lifetime:
			return l, false, fmt.Errorf("%s is an ordinary address of this machine: choose one that no machine has", ip)
		case err == nil && a.LinkIndex == l.Index:
			holds = true
		default:
			err = errors.Join(err, link{&netlink.LinkAttrs{Index: a.LinkIndex}}.remove(ip))
		}
	}

	return l, holds, err
}

// connectedLink returns the Ethernet or Wi-Fi interface that reaches ip without a gateway.
func connectedLink(ip netip.Addr, family int) (link, error) {
	routes, err := retryDump(func() ([]netlink.Route, error) { return netlink.RouteList(nil, family) })
	if err != nil {
		return link{}, fmt.Errorf("list the routes of this machine: %w", err)
	}

	routes = slices.DeleteFunc(routes, func(r netlink.Route) bool {
		return r.Gw != nil || r.Via != nil || r.Dst == nil || r.Dst.IP.IsUnspecified() || !r.Dst.Contains(ip.AsSlice())
	})
	slices.SortStableFunc(routes, func(a, b netlink.Route) int { return slices.Compare(b.Dst.Mask, a.Dst.Mask) })
	for _, r := range routes {
		found, err := netlink.LinkByIndex(r.LinkIndex)
		if err != nil {
			continue // the interface is gone, or the route has no interface
		}
		if l := found.Attrs(); len(l.HardwareAddr) == macSize && l.RawFlags&(unix.IFF_RUNNING|unix.IFF_NOARP) == unix.IFF_RUNNING {
			return link{l}, nil
		}
	}

	return link{}, fmt.Errorf("no interface of this machine is connected to the network of %s: check the cable, and that "+
		"the address is in the same subnet as the machine", ip)
}

// retryDump repeats a listing that the kernel has interrupted because of a change.
func retryDump[T any](list func() ([]T, error)) (all []T, err error) {
	for range 10 {
		if all, err = list(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return all, err
}

// add adds ip to the interface, or renews the lifetime. The kernel doesn't choose ip as the source of connections,
// because the address has no subnet and is deprecated.
func (l link) add(ip netip.Addr) error {
	a := single(ip)
	a.ValidLft = lifetime
	a.PreferedLft = 0
	a.Flags = unix.IFA_F_NOPREFIXROUTE
	if ip.Is6() {
		a.Flags |= unix.IFA_F_NODAD // claim has done that
	}
	if err := netlink.AddrReplace(&netlink.Device{LinkAttrs: *l.LinkAttrs}, a); err != nil {
		return fmt.Errorf("add %s to %s: %w", ip, l.Name, err)
	}
	return nil
}

func (l link) remove(ip netip.Addr) error {
	err := netlink.AddrDel(&netlink.Device{LinkAttrs: *l.LinkAttrs}, single(ip))
	if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
		return fmt.Errorf("remove %s: %w", ip, err)
	}
	return nil
}

func single(ip netip.Addr) *netlink.Addr {
	return &netlink.Addr{IPNet: &net.IPNet{IP: ip.AsSlice(), Mask: net.CIDRMask(ip.BitLen(), ip.BitLen())}}
}

//go:build linux

package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"lattice/internal/atomicfile"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// stateFile is the file in Config.Dir that contains the savedState.
const stateFile = "network.json"

// savedState is the state that must survive a restart.
type savedState struct {
	Subnet          netip.Prefix `json:"subnet"`
	IPForwardBefore string       `json:"ip_forward_before"` // value of net.ipv4.ip_forward before the first change
}

func (n *Network) loadState() (savedState, error) {
	var s savedState
	err := atomicfile.ReadJSON(filepath.Join(n.cfg.Dir, stateFile), &s)
	if err != nil && !errors.Is(err, atomicfile.ErrDamaged) {
		return s, fmt.Errorf("read the saved subnet: %w", err)
	}
	if err != nil || (s.Subnet != (netip.Prefix{}) && !validSubnet(s.Subnet)) {
		n.log.Warn("saved subnet is unreadable, choosing a new one", "addr", filepath.Join(n.cfg.Dir, stateFile), "err", err)
		return savedState{}, nil
	}
	return s, nil
}

func (n *Network) saveState(s savedState) error {
	if err := atomicfile.WriteJSON(filepath.Join(n.cfg.Dir, stateFile), s); err != nil {
		return fmt.Errorf("save the subnet: %w", err)
	}
	return nil
}

// candidateSubnets returns the subnets to choose from. The first candidates are rarely used by others; the default
// subnets of Docker and Podman come late.
func candidateSubnets() []netip.Prefix {
	ps := []netip.Prefix{netip.MustParsePrefix("172.30.0.0/16"), netip.MustParsePrefix("172.31.0.0/16")}
	for i := range 12 {
		ps = append(ps, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(99 - i), 0, 0}), 16))
	}
	return ps
}

// chooseSubnet returns the configured subnet, the saved one, or the first
// candidate that doesn't overlap with a route of the host.
func (n *Network) chooseSubnet(s savedState) (netip.Prefix, error) {
	if n.cfg.Subnet != (netip.Prefix{}) {
		return n.cfg.Subnet.Masked(), nil
	}

	taken, err := n.hostRoutes()
	if err != nil {
		return netip.Prefix{}, err
	}
	if s.Subnet.IsValid() && !overlaps(s.Subnet, taken) {
		return s.Subnet, nil
	}

	for _, p := range candidateSubnets() {
		if !overlaps(p, taken) {
			return p, nil
		}
	}

	return netip.Prefix{},
		errors.New("no free subnet for containers: all candidates overlap with routes of this host; set one in the configuration")
}

// FreeRange returns a range for the private network of a new cluster: the first
// that doesn't overlap with a route of this host.
func FreeRange() (netip.Prefix, error) {
	routes, err := retryDump(func() ([]netlink.Route, error) { return netlink.RouteList(nil, unix.AF_INET) })
	if err != nil {
		return netip.Prefix{}, fmt.Errorf("list routes: %w", err)
	}

	var taken []netip.Prefix
	for _, r := range routes {
		if p, ok := toPrefix(r.Dst); ok && p.Bits() >= minRoute {
			taken = append(taken, p)
		}
	}

	for i := range 8 { // 10.192.0.0/11, 10.160.0.0/11 and so on
		if p := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(192 - 32*i), 0, 0}), 11); !overlaps(p, taken) {
			return p, nil
		}
	}
	return netip.Prefix{}, errors.New("the host has routes to all of 10.0.0.0/8: choose a range for apps with --network")
}

func overlaps(p netip.Prefix, taken []netip.Prefix) bool {
	return slices.ContainsFunc(taken, p.Overlaps)
}

// minRoute is the minimum prefix length of routes that count as conflicts. Shorter prefixes are default routes, for
// example the two halves of the address space that VPNs set.
const minRoute = 8

// hostRoutes returns the destinations of the host's IPv4 routes, including
// local addresses but excluding this installation's own.
func (n *Network) hostRoutes() (taken []netip.Prefix, err error) {
	links, err := n.ownLinks()
	if err != nil {
		return nil, err
	}

	ours := map[int]bool{}
	for _, l := range links {
		ours[l.Attrs().Index] = true
	}

	addresses, err := n.loopbackAddresses()
	if err != nil {
		return nil, err
	}

	rs, err := retryDump(func() ([]netlink.Route, error) {
		return n.links.RouteListFiltered(unix.AF_INET, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}

	for _, r := range rs {
		if ours[r.LinkIndex] || slices.ContainsFunc(addresses, func(a netlink.Addr) bool {
			return a.Label == n.addressLabel() && a.IP.Equal(r.Src)
		}) {
			continue
		}
		if p, ok := toPrefix(r.Dst); ok && p.Bits() >= minRoute {
			taken = append(taken, p)
		}
	}

	return taken, nil
}

// toPrefix converts an IPv4 network. It returns false for nil, which is the
// default route.
func toPrefix(w *net.IPNet) (netip.Prefix, bool) {
	if w == nil {
		return netip.Prefix{}, false
	}
	a, ok := netip.AddrFromSlice(w.IP)
	ones, _ := w.Mask.Size()
	return netip.PrefixFrom(a.Unmap(), ones), ok
}

// validSubnet reports whether p has room for at least one container, and the
// last 16 bits of an address identify a container.
func validSubnet(p netip.Prefix) bool {
	return p.IsValid() && p.Addr().Is4() && p.Bits() >= 16 && p.Bits() <= 29
}

const ipForward = "/proc/sys/net/ipv4/ip_forward"

// enableIPForward turns on net.ipv4.ip_forward and returns its previous value.
func (n *Network) enableIPForward() (before string, err error) {
	b, err := os.ReadFile(ipForward)
	if err != nil {
		return "", fmt.Errorf("read net.ipv4.ip_forward: %w", err)
	}

	before = strings.TrimSpace(string(b))
	if before != "0" {
		return before, nil
	}
	if err := os.WriteFile(ipForward, []byte("1"), 0); err != nil {
		return "", fmt.Errorf("turn on net.ipv4.ip_forward: %w", err)
	}

	n.log.Info("turned on net.ipv4.ip_forward")
	return before, nil
}

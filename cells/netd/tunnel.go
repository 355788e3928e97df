package main

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"lattice/cells"
	"lattice/cells/netd/control"
)

const (
	keepalive         = 25 * time.Second // also lets a peer that has restarted find us again
	unreachableMetric = 9999
)

// A tunnel connects the cell with the others. The interface exists while there are peers. The kernel's WireGuard is
// used if available, else wireguard-go.
type tunnel struct {
	inherited *os.File // TUN device of the previous version, until the first use
	tun       *os.File // of wireguard-go; nil: the kernel's WireGuard, or no tunnel
	stop      func()   // ends wireguard-go

	config *control.Config // nil: there is no tunnel
	link   netlink.Link
	wg     *wgctrl.Client
	peers  map[wgtypes.Key]cells.Peer // as they were set
	mtu    mtuChoice
}

// apply brings the tunnel in line with the configuration. Peers that didn't
// change keep their connections.
func (t *tunnel) apply(c *control.Config) error {
	if len(c.Peers) == 0 || c.PrivateKey == "" {
		t.close()
		return nil
	}
	if t.config != nil && (t.config.Interface != c.Interface || t.isGone()) {
		t.close()
	}
	if t.config == nil {
		if err := t.open(c.Interface); err != nil {
			return fmt.Errorf("start the tunnel to other cells: %w", err)
		}
	}
	if t.config != nil && t.config.Range != c.Range {
		_ = netlink.RouteDel(t.unreachable()) // it may never have been set
	}

	t.config = c
	if err := errors.Join(t.setPeers(), t.setRoutes(), t.fitMTU()); err != nil {
		return fmt.Errorf("configure the tunnel to other cells: %w", err)
	}
	return nil
}

// open finds or creates the interface.
func (t *tunnel) open(name string) (err error) {
	if t.wg, err = wgctrl.New(); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			t.wg.Close()
		}
	}()

	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	if t.inherited == nil {
		err = netlink.LinkAdd(&netlink.Wireguard{LinkAttrs: attrs})
	}
	if t.inherited != nil || errors.Is(err, unix.EOPNOTSUPP) {
		err = t.startUserspace(name)
	}
	if err != nil && !errors.Is(err, unix.EEXIST) { // it outlived a crash
		return err
	}

	t.peers = map[wgtypes.Key]cells.Peer{}
	t.mtu = mtuChoice{}
	t.link, err = netlink.LinkByName(name)
	return err
}

// isGone reports whether another program has deleted the interface.
func (t *tunnel) isGone() bool {
	_, err := netlink.LinkByIndex(t.link.Attrs().Index)
	return errors.As(err, &netlink.LinkNotFoundError{})
}

// close removes the interface, which also removes the interface's routes.
func (t *tunnel) close() {
	if t.config == nil {
		return
	}
	if t.stop != nil {
		t.stop()
	} else if err := netlink.LinkDel(t.link); err != nil && !t.isGone() {
		fmt.Fprintln(os.Stderr, "can't remove the tunnel:", err)
	}

	_ = netlink.RouteDel(t.unreachable()) // it may never have been set
	t.wg.Close()
	*t = tunnel{}
}

// setPeers adds, changes and removes peers.
func (t *tunnel) setPeers() error {
	key, err := wgtypes.ParseKey(t.config.PrivateKey)
	if err != nil {
		return errors.New("the private key of the tunnel is invalid") // without showing it
	}

	now, err := t.wg.Device(t.config.Interface)
	if err != nil {
		return err
	}

	want := map[wgtypes.Key]cells.Peer{}
	errs := []error(nil)
	for _, p := range t.config.Peers {
		k, err := wgtypes.ParseKey(p.PublicKey)
		if err != nil {
			errs = append(errs, fmt.Errorf("public key of cell %s: %w", p.Cell, err))
			continue
		}
		want[k] = p
	}

	change := wgtypes.Config{}
	if now.PrivateKey != key {
		change.PrivateKey = &key
		if err := t.stopKeepalives(now.Peers); err != nil {
			return err
		}
		clear(t.peers) // so that all get a keepalive at once, and with it the new key
	}

	if now.ListenPort != t.config.Port {
		change.ListenPort = &t.config.Port
	}
	for _, p := range now.Peers {
		if _, ok := want[p.PublicKey]; !ok {
			change.Peers = append(change.Peers, wgtypes.PeerConfig{PublicKey: p.PublicKey, Remove: true})
		}
	}

	for k, p := range want {
		if t.peers[k] == p {
			continue // its endpoint may have moved
		}

		every := keepalive
		c := wgtypes.PeerConfig{
			PublicKey:                   k,
			PersistentKeepaliveInterval: &every,
			ReplaceAllowedIPs:           true,
			AllowedIPs:                  []net.IPNet{*toIPNet(p.Subnet)},
		}
		if p.Endpoint.IsValid() {
			c.Endpoint = net.UDPAddrFromAddrPort(p.Endpoint)
		}
		change.Peers = append(change.Peers, c)
	}

	if change.PrivateKey != nil || change.ListenPort != nil || len(change.Peers) > 0 {
		if err := t.wg.ConfigureDevice(t.config.Interface, change); err != nil {
			return errors.Join(append(errs, err)...)
		}
		t.peers = want
		t.mtu = mtuChoice{}
	}
	return errors.Join(errs...)
}

func (t *tunnel) stopKeepalives(peers []wgtypes.Peer) error {
	var change wgtypes.Config
	for _, p := range peers {
		change.Peers = append(change.Peers, wgtypes.PeerConfig{
			PublicKey:                   p.PublicKey,
			UpdateOnly:                  true,
			PersistentKeepaliveInterval: new(time.Duration),
		})
	}
	return t.wg.ConfigureDevice(t.config.Interface, change)
}

// setRoutes routes the peers' subnets through the tunnel. Connections of the
// cell itself come from the first address of its subnet, which works everywhere.
func (t *tunnel) setRoutes() error {
	self := t.config.Subnet.Masked().Addr().Next()
	err := netlink.AddrReplace(t.link, &netlink.Addr{IPNet: toIPNet(netip.PrefixFrom(self, 32))})
	if err != nil {
		return err
	}
	if err := netlink.LinkSetUp(t.link); err != nil {
		return err
	}
	// Without the tunnel, packets would leave by the default route, unencrypted.
	if err := netlink.RouteReplace(t.unreachable()); err != nil {
		return err
	}

	old, err := t.routes()
	if err != nil {
		return err
	}

	var errs []error
	for _, p := range t.config.Peers {
		dst := toIPNet(p.Subnet)
		old = slices.DeleteFunc(old, func(r netlink.Route) bool { return r.Dst.String() == dst.String() })
		errs = append(errs,
			netlink.RouteReplace(&netlink.Route{LinkIndex: t.link.Attrs().Index, Dst: dst, Src: self.AsSlice(), Scope: netlink.SCOPE_LINK}))
	}

	for _, r := range old {
		errs = append(errs, netlink.RouteDel(&r))
	}
	return errors.Join(errs...)
}

func (t *tunnel) routes() (rs []netlink.Route, err error) {
	for range 10 {
		rs, err = netlink.RouteList(t.link, unix.AF_INET)
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return rs, err
}

func (t *tunnel) unreachable() *netlink.Route {
	return &netlink.Route{Dst: toIPNet(t.config.Range), Type: unix.RTN_UNREACHABLE, Priority: unreachableMetric}
}

// fitMTU gives the interface the MTU that chooseMTU finds for the current routes.
func (t *tunnel) fitMTU() error {
	var paths []peerPath
	for _, p := range t.peers {
		if !p.Endpoint.IsValid() {
			continue
		}

		found, err := pathTo(p.Endpoint.Addr())
		if err != nil {
			return err
		}
		paths = append(paths, found)
	}

	mtu := chooseMTU(t.mtu, paths)
	if mtu.tunnel != t.mtu.tunnel {
		if err := netlink.LinkSetMTU(t.link, mtu.tunnel); err != nil {
			return fmt.Errorf("set the MTU of the tunnel: %w", err)
		}
	}
	t.mtu = mtu
	return nil
}

func (t *tunnel) status() *control.Tunnel {
	if t.config == nil {
		return nil
	}

	s := &control.Tunnel{Kernel: t.stop == nil, MTU: t.mtu.tunnel}
	d, err := t.wg.Device(t.config.Interface)
	if err != nil {
		return s
	}

	for _, p := range d.Peers {
		c := control.Peer{Cell: t.peers[p.PublicKey].Cell, LastHandshake: p.LastHandshakeTime, Received: p.ReceiveBytes, Sent: p.TransmitBytes}
		if p.Endpoint != nil {
			c.Endpoint = p.Endpoint.AddrPort()
		}
		s.Peers = append(s.Peers, c)
	}
	return s
}

func toIPNet(p netip.Prefix) *net.IPNet {
	p = p.Masked()
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

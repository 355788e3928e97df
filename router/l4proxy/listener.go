package l4proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"lattice/app"
)

// listenInterval is how often ports that are in use are tried again, and how soon
// ports are opened at new addresses of this machine.
const listenInterval = 5 * time.Second

// A listenerKey identifies an external port, or a range of them.
type listenerKey struct {
	port, last int // last is 0 for a single port
	protocol   app.Transport
}

func listenerOf(r app.PortRoute) listenerKey {
	return listenerKey{r.ExternalPort, r.LastExternalPort, r.Protocol}
}

// A routeMatch says which connections of a port belong to a route. Without an address or SNI host name, all connections
// match.
type routeMatch struct {
	address netip.Addr
	sni     string
}

// A listener listens on an external port, with a socket for each address, so that other programs can have the same port
// at another address: a name server on 127.0.0.53, for example, and Lattice's own on 169.254.1.1. Answers to UDP
// packets also come from the right address by that. A listener is guarded by Proxy.mu.
type listener struct {
	listenerKey
	routes    map[routeMatch]route
	addresses map[netip.Addr]bool      // of the routes; the zero address is all of this machine
	sockets   map[netip.Addr]io.Closer // the open sockets
	problems  map[netip.Addr]string    // why the others can't be opened
}

func newListener(at listenerKey) *listener {
	return &listener{at, map[routeMatch]route{}, map[netip.Addr]bool{}, map[netip.Addr]io.Closer{}, map[netip.Addr]string{}}
}

// appNames returns the sorted names of the apps with routes on this port.
func (l *listener) appNames() []string {
	var all []string
	for _, r := range l.routes {
		all = append(all, r.appName)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// catchAll returns the route for all connections to an address, whatever their SNI.
func (l *listener) catchAll(to netip.Addr) (route, bool) { return l.exact(to, "") }

// exact returns the route for an address and an SNI host name or wildcard.
func (l *listener) exact(to netip.Addr, sni string) (route, bool) {
	r, ok := l.routes[routeMatch{to, sni}]
	if !ok {
		r, ok = l.routes[routeMatch{sni: sni}]
	}
	return r, ok
}

// problem describes why the port of a route isn't open at some address. The result is empty if all are open.
func (l *listener) problem(r app.PortRoute) string {
	for _, addr := range slices.SortedFunc(maps.Keys(l.problems), netip.Addr.Compare) {
		if r.Address == addr || !r.Address.IsValid() {
			return l.problems[addr]
		}
	}
	return ""
}

// closeUnused closes the sockets at addresses that no route has any more.
func (l *listener) closeUnused() {
	used := func(addr netip.Addr) bool { return l.addresses[addr] || (l.last == 0 && l.addresses[netip.Addr{}]) }
	maps.DeleteFunc(l.problems, func(addr netip.Addr, _ string) bool { return !used(addr) })
	maps.DeleteFunc(l.sockets, func(addr netip.Addr, s io.Closer) bool {
		if !used(addr) {
			s.Close()
		}
		return !used(addr)
	})
}

// listen opens the ports that aren't open yet.
func (p *Proxy) listen(ctx context.Context, wg *sync.WaitGroup) {
	all, err := p.addresses()
	if err != nil {
		p.cfg.Log.Error("can't list the addresses of this machine, retrying", "err", err)
	}

	p.hasIPv6.Store(slices.ContainsFunc(all, func(a netip.Addr) bool { return a.Is6() && !a.IsLoopback() }))
	p.mu.Lock()
	defer p.mu.Unlock()

	for _, l := range p.listeners {
		if p.isRouterPort(l.listenerKey) {
			continue // see Serve
		}

		for address := range l.addresses {
			if address.IsValid() || l.last != 0 {
				p.open(ctx, wg, l, address)
				continue
			}
			for _, address := range all {
				p.open(ctx, wg, l, address)
			}
		}
	}
}

// open opens the port of l at an address, unless it is open.
func (p *Proxy) open(ctx context.Context, wg *sync.WaitGroup, l *listener, address netip.Addr) {
	if l.sockets[address] != nil && l.problems[address] == "" {
		return
	}

	at := netip.AddrPortFrom(address, uint16(l.port)).String()
	var err error
	if address.IsLinkLocalUnicast() { // a route at 169.254.1.1:53 would answer the DNS questions of all projects
		err = syscall.EADDRNOTAVAIL
	} else if host := p.cfg.Host; host.IsValid() && address.IsValid() && address != host && !address.IsLoopback() {
		err = fmt.Errorf("the router only has the address %s", host)
	} else if l.last != 0 {
		err = p.openRange(ctx, wg, l, address)
	} else if l.protocol == app.UDP {
		var conn net.PacketConn
		if conn, err = p.cfg.Filter.ListenPacket(ctx, p.listenConfig(address), "udp", at); err == nil {
			s := &udpSocket{conn.(*net.UDPConn), l.listenerKey, l.port, address}
			l.sockets[address] = s
			wg.Go(func() { p.receive(ctx, wg, s) })
		}
	} else {
		var ln net.Listener
		if ln, err = p.cfg.Filter.Listen(ctx, p.listenConfig(address), "tcp", at); err == nil {
			l.sockets[address] = ln
			wg.Go(func() { p.accept(ctx, wg, ln.(*net.TCPListener), l.listenerKey) })
		}
	}
	if err == nil || errors.Is(err, syscall.EADDRNOTAVAIL) {
		delete(l.problems, address)
		if err != nil && l.addresses[address] { // otherwise it has just gone
			l.problems[address] = app.NoSuchAddress
		}
		return
	}
	if l.problems[address] != err.Error() && ctx.Err() == nil {
		p.cfg.Log.Warn("can't open the port of a route: stop the program that uses it, or choose another port for the route",
			"apps", l.appNames(), "addr", at, "err", err)
	}
	l.problems[address] = err.Error()
}

// HasIPv6 reports whether other machines can reach routes with IPv6, as of the last few seconds.
func (p *Proxy) HasIPv6() bool { return p.hasIPv6.Load() }

// addresses returns where routes without an address are open.
func (p *Proxy) addresses() ([]netip.Addr, error) {
	if p.cfg.Host.IsValid() {
		return []netip.Addr{p.cfg.Host}, nil
	}
	all, err := p.localAddresses()
	return append(all, p.cfg.Floating...), err
}

// listenConfig returns how to open a port at an address.
func (p *Proxy) listenConfig(address netip.Addr) net.ListenConfig {
	if !slices.Contains(p.cfg.Floating, address) {
		return net.ListenConfig{}
	}
	return net.ListenConfig{Control: setOptions(socketOption{syscall.SOL_IP, syscall.IP_FREEBIND, 1})}
}

// localAddresses returns the addresses of this machine, without link-local addresses, which are only used with the
// containers of this host.
func localAddresses() ([]netip.Addr, error) {
	all, err := net.InterfaceAddrs()
	var addresses []netip.Addr
	for _, a := range all {
		text, _, _ := strings.Cut(a.String(), "/")
		if ip, err := netip.ParseAddr(text); err == nil && !ip.IsLinkLocalUnicast() {
			addresses = append(addresses, ip.Unmap())
		}
	}
	return addresses, err
}

package brain

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"lattice/app"
	"lattice/node/run"
)

// routerPorts returns the ports of the HTTP router. It is scheduler.Config.RouterPorts.
func (b *brain) routerPorts() []int {
	p := b.ingress.RouterPorts()
	return []int{p.HTTP, p.HTTPS}
}

// reservedPorts returns the other ports that lattice itself uses, with a description.
// It is scheduler.Config.ReservedPorts.
func (b *brain) reservedPorts() map[int]string {
	all := b.ingress.OtherPorts()
	all[run.Port(b.apiLn)] = "the API"
	if port := b.quorum.PeerPort(); port != 0 {
		all[port] = "the other brains"
	}
	if b.sshLn != nil {
		all[run.Port(b.sshLn)] = "the SSH port"
	}
	if _, port, err := net.SplitHostPort(b.cfg.Gossip); err == nil {
		if n, err := strconv.Atoi(port); err == nil {
			all[n] = "gossip"
		}
	}
	return all
}

// portsInUse returns the ports that other programs have on the machines of all routers. It is
// scheduler.Config.PortsInUse.
func (l *leader) portsInUse() []app.PortInUse {
	all, err := l.ingress.L4.PortsInUse()
	if err != nil {
		l.log.Warn("can't find out which ports are in use", "err", err)
	}

	on := func(machine string, ports []app.PortInUse) []app.PortInUse {
		ports = slices.Clone(ports)
		for i := range ports {
			if ports[i].Port == app.TunnelPort && ports[i].Protocol == app.UDP {
				ports[i].By = "the private network"
			}
			ports[i].By = cmp.Or(ports[i].By, "another program") + " on " + machine
		}
		return ports
	}

	all = on("the brain's machine", all)
	for cell, stats := range l.routers.Counts() {
		all = append(all, on("cell "+cell, stats.PortsInUse)...)
	}
	return all
}

// lacksAddress is scheduler.Config.LacksAddress. Only the IPv4 addresses of other machines are known.
func (l *leader) lacksAddress(address netip.Addr) bool {
	probe, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(address, 0)))
	if err == nil {
		probe.Close()
		return false
	}
	elsewhere := slices.Contains(l.sched.Perimeter().Machines, address)
	return errors.Is(err, syscall.EADDRNOTAVAIL) && (len(l.routerNodes()) == 1 || (address.Is4() && !elsewhere))
}

// portAddresses returns the public addresses of an app's TCP and UDP routes.
func (l *leader) portAddresses(s *app.Status) []app.PortAddress {
	a := s.App
	if s.PortsClosed {
		return nil
	}

	var all []app.PortAddress
	for _, r := range a.OpenPortRoutes() {
		host, problem := l.cfg.Domain, l.ingress.L4.Problem(r)
		if _, ok := a.RouterPorts[r.ExternalPort]; ok && r.Protocol == app.TCP {
			host = l.machineName()
			if first := l.ingress.Router.AppAt(r.ExternalPort); first != "" && first != a.Name {
				problem = "the router uses this port, and " + first + " asked for it first: use the app's URL"
			}
		}
		if r.Address.IsValid() {
			host = r.Address.String()
		}
		if problem == app.NoSuchAddress && l.routers.IsOpen(a.Name, r) {
			problem = ""
		}

		all = append(all, app.PortAddress{
			Address:  net.JoinHostPort(host, r.ExternalPorts()),
			Protocol: r.Protocol,
			SNI:      r.SNI,
			Port:     r.Port,
			Problem:  problem,
			Warning:  l.clientAddressWarning(s, r),
		})
	}

	return all
}

// clientAddressWarning says which clients of a route a Compose service doesn't see with their own address.
func (l *leader) clientAddressWarning(s *app.Status, r app.PortRoute) string {
	if !s.App.Compose || r.Address.IsLoopback() {
		return ""
	}
	routers := l.routerNodes()
	routers[0] = l.localCell
	return s.ClientAddressWarning(r, routers, l.ingress.L4.HasIPv6())
}

// machineName returns the name by which users reach the brain's machine without the domain: localhost for a local
// domain, else the floating address, else the machine's own address.
func (l *leader) machineName() string {
	if strings.HasSuffix("."+l.cfg.Domain, ".localhost") {
		return "localhost"
	}
	return l.routerAddresses()[0]
}

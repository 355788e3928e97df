package app

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// MaxListeners is the maximum number of Listeners that a cell reports for an instance.
const MaxListeners = 16

// A Listener is where a process of an instance accepts connections.
type Listener struct {
	Address netip.AddrPort `json:"address,omitzero"`  // 0.0.0.0 and :: stand for all addresses; zero: a Unix socket
	Socket  string         `json:"socket,omitempty"`  // path of a Unix socket
	Process string         `json:"process,omitempty"` // name of the listening process
}

// String returns the listening address, such as "port 8080" or "127.0.0.1:3000".
func (l Listener) String() string {
	switch {
	case l.Socket != "":
		return "the Unix socket " + l.Socket
	case l.Address.Addr().IsUnspecified():
		return fmt.Sprintf("port %d", l.Address.Port())
	}
	return l.Address.String()
}

// IsPublic reports whether the router and other apps can connect to l.
func (l Listener) IsPublic() bool { return l.Socket == "" && !l.Address.Addr().IsLoopback() }

// Compare orders listeners by port; Unix sockets come last.
func (l Listener) Compare(o Listener) int {
	return cmp.Or(strings.Compare(l.Socket, o.Socket), cmp.Compare(l.Address.Port(), o.Address.Port()),
		l.Address.Compare(o.Address), strings.Compare(l.Process, o.Process))
}

// A ClosedPort is a port of an app on which an instance accepts no connections from outside.
type ClosedPort struct {
	Port    int      `json:"port"`
	Instead Listener `json:"instead,omitzero"` // the listener probably meant for this port; zero if there is no other listener

	Since time.Time `json:"since,omitzero"` // when the cell noticed that the port had closed; zero if it never saw the port open
}

// WasOpen reports whether the instance has listened on the port before.
func (c ClosedPort) WasOpen() bool { return !c.Since.IsZero() }

// String describes the closed port, and which process listens elsewhere instead.
func (c ClosedPort) String() string {
	switch in := c.Instead; {
	case in == Listener{}:
		return fmt.Sprintf("nothing listens on port %d", c.Port)
	case int(in.Address.Port()) == c.Port && in.IsPublic():
		return fmt.Sprintf("%s listens on port %d only for IPv6, which instances don't have", cmp.Or(in.Process, "it"), c.Port)
	case int(in.Address.Port()) == c.Port:
		return fmt.Sprintf("%s listens only on %s, where nobody outside the instance can connect", cmp.Or(in.Process, "it"), in)
	default:
		return fmt.Sprintf("nothing listens on port %d, but %s does on %s", c.Port, cmp.Or(in.Process, "one process"), in)
	}
}

// IsMisplaced reports whether the server seems to be up, but on another port or only for localhost. Other private listeners
// don't count, because servers often have them while they start.
func (c ClosedPort) IsMisplaced() bool {
	return c.Instead.Address.IsValid() && (c.Instead.IsPublic() || int(c.Instead.Address.Port()) == c.Port)
}

// FindClosedPorts returns the subset of ports on which nobody can connect to an instance with these
// listeners.
func FindClosedPorts(ports []int, listeners []Listener) []ClosedPort {
	spare := slices.DeleteFunc(slices.Clone(listeners), func(l Listener) bool {
		return l.IsPublic() && slices.Contains(ports, int(l.Address.Port()))
	})
	var closed []ClosedPort
	for _, port := range ports {
		open := func(l Listener) bool { return l.IsPublic() && int(l.Address.Port()) == port }
		if !slices.ContainsFunc(listeners, open) {
			closed = append(closed, ClosedPort{Port: port})
		}
	}

	for _, fits := range []func(port int, l Listener) bool{
		func(port int, l Listener) bool { return int(l.Address.Port()) == port },
		func(_ int, l Listener) bool { return l.IsPublic() },
		func(_ int, l Listener) bool { return l.Socket == "" },
		func(int, Listener) bool { return true },
	} {
		for i := range closed {
			found := slices.IndexFunc(spare, func(l Listener) bool { return fits(closed[i].Port, l) })
			if found >= 0 && closed[i].Instead == (Listener{}) {
				closed[i].Instead = spare[found]
				spare = slices.Delete(spare, found, found+1)
			}
		}
	}

	return closed
}

// ClosedPorts returns the TCP ports on which an instance with these listeners should listen but doesn't. The expected
// ports are the app's declared ports and the targets of routes. The result is empty for an app that has no such ports
// and no listeners, and for a database that is in maintenance. primary is the instance's primary port.
func (a App) ClosedPorts(primary int, listeners []Listener) []ClosedPort {
	if a.Maintenance() != "" {
		return nil
	}

	ports := slices.Clone(a.Ports)
	for _, r := range a.PortRoutes {
		if r.Protocol == UDP { // the port may be declared for that
			ports = slices.DeleteFunc(ports, func(p int) bool { return p == cmp.Or(r.Port, r.ExternalPort) })
		}
	}

	ports = append(ports, a.routeTargets(primary)...)
	if a.Check.Type == CheckPort || a.Check.Type == CheckHTTP {
		ports = append(ports, cmp.Or(a.Check.Port, primary))
	}
	if len(a.Routes) == 0 && !a.NoRoutes && len(ports)+len(listeners) > 0 {
		ports = append(ports, primary)
	}
	slices.Sort(ports)
	return FindClosedPorts(slices.Compact(ports), listeners)
}

// routeTargets returns the container's TCP ports behind the routes that a user has set, except for ranges.
func (a App) routeTargets(primary int) (ports []int) {
	for _, r := range a.PortRoutes {
		if r.Protocol == TCP && r.Size() == 1 {
			ports = append(ports, cmp.Or(r.Port, primary))
		}
	}

	for _, r := range a.Routes {
		ports = append(ports, cmp.Or(r.Port, primary))
	}
	return ports
}

// ClosesPublishedPorts reports whether a user has given the app HTTP or TCP routes, and the instance listens for none of them.
func (in Instance) ClosesPublishedPorts(a App) bool {
	if len(in.Ports) == 0 {
		return false
	}

	targets := a.routeTargets(in.Ports[0].Container)
	isOpen := func(port int) bool {
		return !slices.ContainsFunc(in.ClosedPorts, func(c ClosedPort) bool { return c.Port == port })
	}
	return len(targets) > 0 && !slices.ContainsFunc(targets, isOpen)
}

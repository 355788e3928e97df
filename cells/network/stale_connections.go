//go:build linux

package network

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells"
)

// closeConnections deletes the conntrack entries of connections that are no
// longer possible, because the instance is gone or the client may not reach it
// any more. Without that, the kernel would go on sending to the old address for
// as long as the client does. TCP clients get a reset, and UDP clients reach
// another instance with their next packet. redirected is as by changedSuccessors.
func (n *Network) closeConnections(removed elements, redirected map[string]string) error {
	wanted := n.wantedElements()
	s := staleConnections{groups: wanted[groupMap], reach: wanted[reachSet], instances: map[string]bool{}, egress: map[string]app.Egress{}}
	n.mu.Lock()
	s.private = n.private
	s.redirected = redirected
	s.ports = map[string]map[string]app.Client{}

	for _, pg := range n.groups.ports {
		group := string(n.groupNumber(pg.group))
		if s.ports[group] == nil {
			s.ports[group] = map[string]app.Client{}
		}
		s.ports[group][string(n.groupNumber(pg.name()))] = app.Client{Protocol: pg.protocol, Ports: pg.ports}
	}

	for i, project := range n.limited {
		for ip := range wanted[limitedSet(i)] {
			s.egress[ip] = n.private.Egress[project]
		}
	}
	n.mu.Unlock()

	for key := range removed[reachSet] {
		s.instances[key[4:]] = false
	}
	for key := range wanted[reachSet] {
		s.instances[key[4:]] = true
	}

	closed := &openCollector{CustomConntrackFilter: s}
	for range 10 {
		_, err := netlink.ConntrackDeleteFilters(netlink.ConntrackTable, unix.AF_INET, closed)
		if errors.Is(err, netlink.ErrDumpInterrupted) {
			continue
		}
		if err != nil {
			return fmt.Errorf("close connections to instances that are gone: %w", err)
		}
		break
	}

	if err := n.resetClients(closed.open); err != nil { // trying again wouldn't help: the entries are gone
		n.log.Warn("can't reset connections to instances that are gone, so clients only notice when they send", "err", err)
	}
	return nil
}

// staleConnections matches the conntrack entries that closeConnections deletes.
// All addresses are strings of four bytes.
type staleConnections struct {
	groups, reach map[string]string     // elements of groupMap and reachSet
	instances     map[string]bool       // by address; false: gone
	egress        map[string]app.Egress // by address of the container
	redirected    map[string]string     // see changedSuccessors
	private       cells.PrivateNetwork

	ports map[string]map[string]app.Client // protocol and ports, by group number and port group number
}

// MatchConntrackFlow implements netlink.CustomConntrackFilter.
func (s staleConnections) MatchConntrackFlow(f *netlink.ConntrackFlow) bool {
	to := ipString(f.Reverse.SrcIP)
	if e, limited := s.egress[ipString(f.Forward.SrcIP)]; limited && s.isRefused(e, f) {
		return true
	}

	there, known := s.instances[to]
	group, isContainer := s.groups[ipString(f.Forward.SrcIP)]
	if now, ok := s.redirected[ipString(f.Forward.DstIP)]; ok && isContainer && now != to && f.Forward.Protocol == unix.IPPROTO_UDP {
		return true // a client that keeps sending would never be redirected
	}

	_, allowed := s.reach[group+to]
	for number, c := range s.ports[group] {
		_, reaches := s.reach[number+to]
		allowed = allowed || (reaches && c.Allows(protocolNames[f.Forward.Protocol], f.Reverse.SrcPort))
	}
	return known && (!there || (isContainer && !allowed))
}

// isRefused reports whether a connection is to an address outside of the private
// network that the container may not connect to.
func (s staleConnections) isRefused(e app.Egress, f *netlink.ConntrackFlow) bool {
	to, ok := netip.AddrFromSlice(f.Forward.DstIP.To4())
	return ok && !s.private.Range.Contains(to) && to != cells.HostAddress &&
		!e.Allows(protocolNames[f.Forward.Protocol], netip.AddrPortFrom(to, f.Forward.DstPort))
}

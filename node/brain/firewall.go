package brain

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"sync"

	"lattice/node/cell"
	"lattice/node/host/firewall"
	"lattice/node/run"
)

// callers has the address from which each cell last came to the API. That is how a firewall learns of a cell that
// has just joined or has a new address, and so can't gossip yet.
type callers struct {
	mu     sync.Mutex // guards byCell
	byCell map[string]netip.Addr
}

// admit lets a cell that has authenticated at an address through the firewalls. It waits for that if the address is new.
func (l *leader) admit(ctx context.Context, cell, address string) {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return
	}

	l.callers.mu.Lock()
	isNew := l.callers.byCell[cell] != ip
	if l.callers.byCell == nil {
		l.callers.byCell = map[string]netip.Addr{}
	}
	l.callers.byCell[cell] = ip
	l.callers.mu.Unlock()

	if isNew && len(l.firewall.Status().Names) > 0 {
		l.firewall.Sync(ctx)
	}
}

// admitCells admits the cells whose requests pass through it.
func (l *leader) admitCells(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id := l.cellOf(r); id != "" {
			host, _, _ := net.SplitHostPort(r.RemoteAddr)
			l.admit(r.Context(), id, host)
		}
		next.ServeHTTP(w, r)
	})
}

// cellOf returns the ID of the enrolled cell whose certificate a request has, or "".
func (l *leader) cellOf(r *http.Request) string {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return ""
	}
	id, _, err := l.secrets.Cell(r.TLS.VerifiedChains[0][0])
	if err != nil {
		return ""
	}
	return id
}

// firewallNeeds returns the firewall exceptions that the brain needs.
func (b *brain) firewallNeeds() firewall.Needs {
	var n firewall.Needs
	if b.localCell == "" { // otherwise the cell asks for these
		n = cell.NodeNeeds(b.cfg.Common, b.ingress)
	}

	api := firewall.TCP(run.Port(b.apiLn))
	n.Cluster = append(n.Cluster, api)
	n.Public = append(n.Public, firewall.Public{For: "ltc and new cells", Ports: []firewall.Port{api}})
	if b.sshLn != nil {
		n.Public = append(n.Public, firewall.Public{For: "SSH into apps", Ports: []firewall.Port{firewall.TCP(run.Port(b.sshLn))}})
	}
	if l := b.leader.Load(); l != nil {
		n.Members = l.memberAddresses()
	} else {
		n.Members = b.routes.Network.Nodes()
	}
	return n
}

// memberAddresses returns the addresses of all machines of the cluster.
func (l *leader) memberAddresses() (all []netip.Addr) {
	for _, p := range l.sched.NetworkPeers() { // these are stored, so cells can come back after a restart
		if l.allowed(p.Cell) {
			all = append(all, p.Endpoint.Addr())
		}
	}

	for _, m := range l.members.Members() {
		if ip, err := netip.ParseAddr(m.Host); err == nil && l.allowed(m.Meta.Cell) {
			all = append(all, ip)
		}
	}

	l.callers.mu.Lock()
	defer l.callers.mu.Unlock()

	for id, ip := range l.callers.byCell {
		if l.allowed(id) {
			all = append(all, ip)
		} else {
			delete(l.callers.byCell, id)
		}
	}
	return all
}

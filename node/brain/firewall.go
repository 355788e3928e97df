package brain

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"sync"

	"lattice/node/cell"
	"lattice/node/firewall"
	"lattice/node/run"
)

// callers has the address from which each cell last came to the API. That is how a firewall learns of a cell that
// has just joined or has a new address, and so can't gossip yet.
type callers struct {
	mu     sync.Mutex // guards byCell
	byCell map[string]netip.Addr
}

// admit lets a cell that has authenticated at an address through the firewalls. It waits for that if the address is new.
func (b *brain) admit(ctx context.Context, cell, address string) {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return
	}
	b.callers.mu.Lock()
	isNew := b.callers.byCell[cell] != ip
	if b.callers.byCell == nil {
		b.callers.byCell = map[string]netip.Addr{}
	}
	b.callers.byCell[cell] = ip
	b.callers.mu.Unlock()
	if isNew && len(b.firewall.Status().Names) > 0 {
		b.firewall.Sync(ctx)
	}
}

// admitCells admits the cells whose requests pass through it.
func (b *brain) admitCells(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
			if id, _, err := b.secrets.Cell(r.TLS.VerifiedChains[0][0]); err == nil {
				host, _, _ := net.SplitHostPort(r.RemoteAddr)
				b.admit(r.Context(), id, host)
			}
		}
		next.ServeHTTP(w, r)
	})
}

// firewallNeeds returns what the brain needs of the firewalls of its machine.
func (b *brain) firewallNeeds() firewall.Needs {
	n := cell.NodeNeeds(b.cfg.Common, b.ingress)
	api := firewall.TCP(run.Port(b.apiLn))
	n.Cluster = append(n.Cluster, api)
	n.Public = append(n.Public, firewall.Public{For: "ltc and new cells", Ports: []firewall.Port{api}})
	if b.ssh.ln != nil {
		n.Public = append(n.Public, firewall.Public{For: "SSH into apps", Ports: []firewall.Port{firewall.TCP(run.Port(b.ssh.ln))}})
	}
	for _, p := range b.sched.NetworkPeers() { // these are stored, so cells can come back after a restart
		if b.allowed(p.Cell) {
			n.Members = append(n.Members, p.Endpoint.Addr())
		}
	}
	for _, m := range b.members.Members() {
		if ip, err := netip.ParseAddr(m.Host); err == nil && b.allowed(m.Meta.Cell) {
			n.Members = append(n.Members, ip)
		}
	}
	b.callers.mu.Lock()
	defer b.callers.mu.Unlock()
	for id, ip := range b.callers.byCell {
		if b.allowed(id) {
			n.Members = append(n.Members, ip)
		} else {
			delete(b.callers.byCell, id)
		}
	}
	return n
}

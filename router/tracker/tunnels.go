package tracker

import (
	"maps"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

// hostPortHold is how long host ports stay unchanged while the need is unclear: a router that has just appeared may
// take that long to report the reachable cells, and ports that a router has just needed may be needed again.
const hostPortHold = 10 * time.Second

// Tunnels tracks which cells reach which others through the private
// network. While a router doesn't reach a cell, the instances there need host
// ports.
type Tunnels struct {
	local   string // this node's name in the private network
	started time.Time

	mu       sync.Mutex                 // guards what follows
	reached  map[string]map[string]bool // by node
	routers  map[string]time.Time       // since when the cells with a router have been there
	neededAt map[string]time.Time       // when a router last needed the host ports of a cell
}

// NewTunnels returns a tracker for the node with the name local, which has started now.
func NewTunnels(local string, now time.Time) *Tunnels {
	return &Tunnels{
		local:    local,
		started:  now,
		reached:  map[string]map[string]bool{},
		routers:  map[string]time.Time{local: now},
		neededAt: map[string]time.Time{},
	}
}

// SetRouters sets which nodes with a router are in the cluster and not dead. The local node is always included.
func (t *Tunnels) SetRouters(cells []string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()

	before := t.routers
	t.routers = map[string]time.Time{t.local: before[t.local]}
	for _, cell := range cells {
		t.routers[cell] = now
		if since, ok := before[cell]; ok {
			t.routers[cell] = since
		}
	}
}

// ApplyReport processes the report of a cell, and returns whether the set of reached cells has changed.
func (t *Tunnels) ApplyReport(r wire.RouterReport) bool {
	return r.Tunnels != nil && t.SetReached(r.Cell, r.Tunnels)
}

// SetReached sets which cells a cell reaches, and returns whether that has
// changed.
func (t *Tunnels) SetReached(from string, cells []string) bool {
	reached := make(map[string]bool, len(cells))
	for _, cell := range cells {
		reached[cell] = true
	}

	t.mu.Lock()
	defer t.mu.Unlock()

	before, known := t.reached[from]
	if known && maps.Equal(before, reached) {
		return false
	}

	t.reached[from] = reached
	return true
}

// NeedsHostPorts reports whether the instances of a cell need host ports. If certain is false, running instances keep
// their current setting.
func (t *Tunnels) NeedsHostPorts(cell string, now time.Time) (needs, certain bool) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for router, since := range t.routers {
		reached, known := t.reached[router]
		switch {
		case router == cell || reached[cell]:
		case known || now.Sub(since) > hostPortHold:
			t.neededAt[cell] = now
			return true, true
		default:
			needs = true
		}
	}
	if needs || now.Sub(t.neededAt[cell]) < hostPortHold {
		return true, false
	}
	return false, now.Sub(t.started) > hostPortHold // until then, not all routers may be there
}

// AddUnreachable sets the Unreachable of all connected cells that have reported.
func (t *Tunnels) AddUnreachable(cells []app.Cell, peers []app.NetworkPeer) {
	ignored := map[string]bool{}
	for _, p := range peers {
		ignored[p.Cell] = p.Blocked
	}

	for _, c := range cells {
		ignored[c.ID] = ignored[c.ID] || !c.IsConnected()
	}

	t.mu.Lock()
	defer t.mu.Unlock()

	for i := range cells {
		from := &cells[i]
		reached, known := t.reached[from.ID]
		if !known || !from.IsConnected() {
			continue
		}

		for _, to := range cells {
			if to.ID != from.ID && !reached[to.ID] && !ignored[to.ID] {
				from.Unreachable = append(from.Unreachable, to.ID)
			}
		}
	}
}

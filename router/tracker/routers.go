// Package tracker keeps the brain's view of all routers: which routes each has acknowledged, which requests each has
// open, and which cells each reaches through the private network. All types are safe for concurrent use.
package tracker

import (
	"maps"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

// Routers tracks the routers on cells. An instance must not be stopped while any router could still send requests
// there, so each router acknowledges the version of the route table in use.
type Routers struct {
	mu      sync.Mutex             // guards what follows
	byCell  map[string]*cellRouter // by cell ID
	version uint64                 // the version of the last update; starts at the current time, to differ from other terms
}

// A cellRouter is the state of the router on one cell.
type cellRouter struct {
	alive     bool                        // the cell is a member of the cluster and not dead
	stream    uint64                      // ID of its stream of updates; 0 if not connected
	pending   []pendingAck                // updates that it has not acknowledged
	currentAt time.Time                   // the router's table includes all changes up to this time
	draining  map[string]app.OpenRequests // of instances that have no route any more, by instance
	recounts  map[string]int              // by instance in draining: reports since all cells have confirmed its removal
	counts    app.RouterStats
}

// A pendingAck is an update that was sent to a router. Once acknowledged, the
// router's table includes all changes up to the time at which the update was
// built.
type pendingAck struct {
	version uint64
	builtAt time.Time
}

// NewRouters returns a tracker without routers.
func NewRouters() *Routers {
	return &Routers{byCell: map[string]*cellRouter{}, version: uint64(time.Now().UnixNano())}
}

// SetAlive sets which cells are in the cluster and not dead. Every cell acts as a router for the containers on that
// cell.
func (r *Routers) SetAlive(cells []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.byCell {
		x.alive = false
	}
	for _, cell := range cells {
		r.getOrAdd(cell).alive = true
	}
	maps.DeleteFunc(r.byCell, func(_ string, x *cellRouter) bool { return !x.alive && x.stream == 0 })
}

// getOrAdd returns the router of a cell. The caller must hold mu.
func (r *Routers) getOrAdd(cell string) *cellRouter {
	x := r.byCell[cell]
	if x == nil {
		x = &cellRouter{recounts: map[string]int{}}
		r.byCell[cell] = x
	}
	return x
}

// StreamStarted records a new stream of updates to a router, which replaces any earlier stream.
func (r *Routers) StreamStarted(cell string) (stream uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.version++
	x := r.getOrAdd(cell)
	x.stream = r.version
	x.pending = nil
	return x.stream
}

// StreamEnded records the end of a stream. The last report of the router stays valid while the cell is alive.
func (r *Routers) StreamEnded(cell string, stream uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x := r.byCell[cell]; x != nil && x.stream == stream {
		x.stream = 0
		if !x.alive {
			delete(r.byCell, cell)
		}
	}
}

// UpdateSent records an update that is about to be sent, with the state as of a given time, and returns the update's
// version.
func (r *Routers) UpdateSent(cell string, stream uint64, at time.Time) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.version++
	if x := r.byCell[cell]; x != nil && x.stream == stream {
		x.pending = append(x.pending, pendingAck{r.version, at})
	}
	return r.version
}

// UnchangedAt records that there were no changes between the last update and a
// later time.
func (r *Routers) UnchangedAt(cell string, stream uint64, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()

	x := r.byCell[cell]
	switch {
	case x == nil || x.stream != stream:
	case len(x.pending) > 0:
		x.pending[len(x.pending)-1].builtAt = at
	default:
		x.currentAt = at
	}
}

// ApplyReport processes a report from a router.
func (r *Routers) ApplyReport(report wire.RouterReport) {
	r.mu.Lock()
	defer r.mu.Unlock()

	x := r.byCell[report.Cell]
	if x == nil {
		return // the router has no table yet, and reports again after getting a table
	}

	// Any other version, however high, is from an earlier stream, which may have come from another brain.
	if i := slices.IndexFunc(x.pending, func(p pendingAck) bool { return p.version == report.Version }); i >= 0 {
		x.currentAt = x.pending[i].builtAt
		x.pending = x.pending[i+1:]
	}

	x.draining = report.Draining
	for instance := range x.recounts {
		x.recounts[instance]++
		if _, ok := x.draining[instance]; !ok {
			delete(x.recounts, instance)
		}
	}

	if report.Stats != nil {
		x.counts = *report.Stats
	}
}

// OpenRequests returns the open requests to an instance whose routes were removed at
// the time out. A router that may not have that change yet is Unconfirmed.
func (r *Routers) OpenRequests(instance string, out time.Time) (open app.OpenRequests) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, x := range r.byCell {
		open = open.Add(x.draining[instance])
		if x.alive && x.currentAt.Before(out) {
			open.Unconfirmed++
		}
	}
	if open.Unconfirmed > 0 || len(r.byCell) == 1 {
		return open
	}

	for _, x := range r.byCell {
		if x.alive && x.mustRecount(instance) && open == (app.OpenRequests{}) {
			open.Unconfirmed++
		}
	}
	return open
}

// mustRecount is for when all cells have confirmed the removal of an instance. The result says whether this cell has
// yet to count the connections, because others may have opened some before confirming.
func (x *cellRouter) mustRecount(instance string) bool {
	if _, counts := x.draining[instance]; !counts {
		return false
	}
	reports := x.recounts[instance]
	x.recounts[instance] = reports
	return reports < 2 // the first may have been under way
}

// Counts returns the request counts of all routers, by cell.
func (r *Routers) Counts() map[string]app.RouterStats {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make(map[string]app.RouterStats, len(r.byCell))
	for cell, x := range r.byCell {
		all[cell] = x.counts
	}
	return all
}

// AddCounts adds the counts of all routers to the status of the routes, and returns the updated statuses.
func (r *Routers) AddCounts(all []app.RouteStatus) []app.RouteStatus {
	for cell, counts := range r.Counts() {
		addCounts(all, cell, counts)
	}
	return all
}

func addCounts(all []app.RouteStatus, cell string, counts app.RouterStats) {
	type place struct {
		instance string
		port     int
	}
	busy := map[place]app.BackendStatus{}
	for _, b := range counts.Backends {
		at := place{b.Instance, b.Port}
		b.InFlight += busy[at].InFlight
		busy[at] = b
	}

	for i := range all {
		for n := range all[i].Backends {
			b := &all[i].Backends[n]
			there := busy[place{b.Instance, b.Port}]
			b.InFlight += there.InFlight
			if there.Ejected {
				b.EjectedBy = append(b.EjectedBy, cell)
			}
		}

		for _, c := range counts.PortRoutes {
			all[i].AddPortStats(cell, c)
		}
	}
}

// IsOpen reports whether the router of a cell has opened the port of a route.
func (r *Routers) IsOpen(name string, p app.PortRoute) bool {
	for _, stats := range r.Counts() {
		for _, c := range stats.PortRoutes {
			if c.App == name && c.ExternalPort == p.ExternalPort && c.Protocol == p.Protocol && c.Address == p.Address && c.Problem == "" {
				return true
			}
		}
	}
	return false
}

package brain

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"lattice/app"
	"lattice/cluster"
	"lattice/internal/backoff"
	"lattice/internal/changes"
	"lattice/router"
)

// A routerTracker tracks the routers on cells. An instance must not be stopped
// while any of them could still send requests to it, so each router
// acknowledges the version of the route table that it uses.
type routerTracker struct {
	mu      sync.Mutex             // guards what follows
	byCell  map[string]*cellRouter // by cell ID
	version uint64                 // of the last update; starts at the current time, so that versions of an earlier brain are lower
}

// A cellRouter is the state of the router on one cell.
type cellRouter struct {
	alive     bool                        // the cell is a member of the cluster and not dead
	stream    uint64                      // ID of its stream of updates; 0 if not connected
	pending   []pendingAck                // updates that it has not acknowledged
	currentAt time.Time                   // its table includes all changes up to this time
	draining  map[string]app.OpenRequests // of instances that have no route any more, by instance
	counts    app.RouterStats
}

// A pendingAck is an update that was sent to a router. Once acknowledged, the
// router's table includes all changes up to the time at which the update was
// built.
type pendingAck struct {
	version uint64
	builtAt time.Time
}

func newRouterTracker() *routerTracker {
	return &routerTracker{byCell: map[string]*cellRouter{}, version: uint64(time.Now().UnixNano())}
}

// setAlive sets which cells with a router are in the cluster and not dead.
func (r *routerTracker) setAlive(cells []string) {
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
func (r *routerTracker) getOrAdd(cell string) *cellRouter {
	x := r.byCell[cell]
	if x == nil {
		x = &cellRouter{}
		r.byCell[cell] = x
	}
	return x
}

// streamStarted records a new stream of updates to a router, which replaces an
// earlier one.
func (r *routerTracker) streamStarted(cell string) (stream uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.version++
	x := r.getOrAdd(cell)
	x.stream, x.pending = r.version, nil
	return x.stream
}

// streamEnded records the end of a stream. The last report of the router stays
// valid while its cell is alive.
func (r *routerTracker) streamEnded(cell string, stream uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x := r.byCell[cell]; x != nil && x.stream == stream {
		x.stream = 0
		if !x.alive {
			delete(r.byCell, cell)
		}
	}
}

// updateSent records an update that is about to be sent, with the state as of a
// given time, and returns its version.
func (r *routerTracker) updateSent(cell string, stream uint64, at time.Time) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.version++
	if x := r.byCell[cell]; x != nil && x.stream == stream {
		x.pending = append(x.pending, pendingAck{r.version, at})
	}
	return r.version
}

// unchangedAt records that there were no changes between the last update and a
// later time.
func (r *routerTracker) unchangedAt(cell string, stream uint64, at time.Time) {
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

// applyReport processes a report from a router.
func (r *routerTracker) applyReport(report app.RouterReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.byCell[report.Cell]
	if x == nil {
		return // it has no table yet and reports again once it does
	}
	for len(x.pending) > 0 && x.pending[0].version <= report.Version {
		x.currentAt = x.pending[0].builtAt
		x.pending = x.pending[1:]
	}
	x.draining = report.Draining
	if report.Stats != nil {
		x.counts = *report.Stats
	}
}

// openRequests returns the open requests to an instance whose routes were removed at
// the time out. A router that may not have that change yet is Unconfirmed.
func (r *routerTracker) openRequests(instance string, out time.Time) (open app.OpenRequests) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.byCell {
		if open = open.Add(x.draining[instance]); x.alive && x.currentAt.Before(out) {
			open.Unconfirmed++
		}
	}
	return open
}

// counts returns the request counts of all routers, by cell.
func (r *routerTracker) counts() map[string]app.RouterStats {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make(map[string]app.RouterStats, len(r.byCell))
	for cell, x := range r.byCell {
		all[cell] = x.counts
	}
	return all
}

// trackRouters keeps the tracker up to date with the cells that have a router.
func (b *brain) trackRouters(ctx context.Context) error {
	for {
		moved, changed := b.members.Changed(), b.secrets.Changed()
		var there []string
		for _, c := range cluster.Cells(b.members.Members()) {
			if c.RunsRouter && c.State != app.CellDead && b.allowed(c.ID) {
				there = append(there, c.ID)
			}
		}
		b.routers.setAlive(there)
		b.tunnels.setRouters(there, time.Now())
		select {
		case <-ctx.Done():
			return nil
		case <-moved:
		case <-changed:
		}
	}
}

// openRequests returns the open requests to an instance on all routers. It is
// scheduler.Config.OpenRequests.
func (b *brain) openRequests(in app.Instance, out time.Time) app.OpenRequests {
	instance := cmp.Or(in.GUID, in.ID)
	return b.ingress.OpenRequests(instance).Add(b.routers.openRequests(instance, out))
}

// unreachableThreshold is the number of consecutive failed connections to an
// instance after which an event is emitted. Before that, it may just have
// crashed, which its cell reports.
const unreachableThreshold = 3

// emitUnreachable emits an event if the router repeatedly fails to connect to
// an instance. It is router.Options.OnUnreachable.
func (b *brain) emitUnreachable(to *app.Backend, times int) {
	if times < unreachableThreshold {
		return
	}
	why := "although it is healthy on its cell: is a firewall blocking the connection?"
	if c, closed := b.closedPort(to); closed {
		why = "because " + c.String()
	}
	b.journal.Emit(app.Event{Kind: app.EventInstanceUnreachable, App: to.App, Index: to.Index, GUID: to.Instance,
		Message: fmt.Sprintf("the router can't connect to it at %s, %s", to.Addr, why)})
}

// closedPort returns what its cell knows about a port on which an instance doesn't listen.
func (b *brain) closedPort(to *app.Backend) (c app.ClosedPort, closed bool) {
	st, err := b.sched.Status(to.App)
	if err != nil {
		return c, false // removed in the meantime
	}
	for _, in := range st.Instances {
		for _, c := range in.ClosedPorts {
			if in.GUID == to.Instance && c.Port == to.Port {
				return c, true
			}
		}
	}
	return c, false
}

// countsByRouter returns the request counts of all routers by cell. The router
// in this process has the key "".
func (b *brain) countsByRouter() map[string]app.RouterStats {
	all := b.routers.counts()
	all[""] = b.ingress.Counts()
	return all
}

// totalsByRouter returns the request totals of each app, by router.
func (b *brain) totalsByRouter() map[string]map[string]router.Totals {
	all := map[string]map[string]router.Totals{"": router.TotalsByApp(b.ingress.Router.AppCounts())}
	for name, c := range b.routers.counts() {
		all[name] = router.TotalsByApp(c.Apps)
	}
	return all
}

// routersAPI implements api.Routers, for the routers on cells.
type routersAPI struct{ b *brain }

// minUpdateInterval is the least time between two updates to a router, on average.
const minUpdateInterval = 5 * time.Millisecond

// FollowRouting sends the routes and then all changes to the router of a cell.
// It begins when the brain's own table is complete: until then, the table
// cached by the router is better.
func (c routersAPI) FollowRoutes(ctx context.Context, cell string, fn func(app.RouteUpdate) error) error {
	b := c.b
	b.ingress.WaitForTable(ctx)
	if err := ctx.Err(); err != nil {
		return err
	}
	feed, stream := b.sched.Subscribe(changes.Key{Kind: changes.Routes}, changes.Key{Kind: changes.Peer}), b.routers.streamStarted(cell)
	defer feed.Close()
	defer b.routers.streamEnded(cell, stream)
	throttle := backoff.Throttle{Interval: minUpdateInterval, Longest: time.Second}
	for whole := true; ; whole = false {
		began := time.Now()
		names, changed := feed.Next()
		if !whole && len(names) == 0 {
			b.routers.unchangedAt(cell, stream, began)
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-changed:
			}
			continue
		}
		apps, gone := b.sched.StatusesOf(names[changes.Routes])
		told := app.RouteUpdate{Version: b.routers.updateSent(cell, stream, began), Full: whole, RemovedApps: gone}
		if whole {
			told.Domain = b.cfg.Domain
		}
		if whole || len(names[changes.Peer]) > 0 {
			told.Peers = b.sched.NetworkPeers()
		}
		for _, s := range apps {
			told.Apps = append(told.Apps, s.RouteConfig())
		}
		if err := fn(told); err != nil {
			return err
		}
		if !throttle.Sleep(ctx, began) {
			return ctx.Err()
		}
	}
}

func (c routersAPI) ReportRouter(r app.RouterReport) error {
	c.b.routers.applyReport(r)
	if c.b.tunnels.applyReport(r) {
		c.b.sched.UpdateNetwork()
	}
	return nil
}

func (c routersAPI) AppsCertificate(cell string, csr []byte) ([]byte, error) {
	if !c.b.allowed(cell) {
		return nil, app.Unauthorized("the cell %s is no longer in the cluster", cell)
	}
	return c.b.appsCA.Sign(csr, c.b.cfg.CertificateLife)
}

// routesAPI implements api.Router: the status of routes, combined from all
// routers.
type routesAPI struct{ b *brain }

func (i routesAPI) RouteStatuses() []app.RouteStatus {
	all := i.b.ingress.RouteStatuses()
	for cell, counts := range i.b.routers.counts() {
		addRouterCounts(all, cell, counts)
	}
	return all
}

// addRouterCounts adds the counts of a cell's router to the status of the
// routes.
func addRouterCounts(all []app.RouteStatus, cell string, counts app.RouterStats) {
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

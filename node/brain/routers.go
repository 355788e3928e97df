package brain

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/auth"
	"lattice/internal/backoff"
	"lattice/internal/changes"
	"lattice/node/replica/state"
	"lattice/node/routing/routesync"
	"lattice/router"
)

// trackRouters keeps the trackers up to date with the nodes. All cells must confirm that an instance gets no new
// connections, because each cell routes the connections of local containers.
func (l *leader) trackRouters(ctx context.Context) error {
	for {
		moved := l.presence.Changed()
		gossiped := l.members.Changed()
		changed := l.secrets.Changed()
		brains, elected := l.quorum.Brains()
		var names []string
		for _, b := range brains {
			names = append(names, b.Name)
		}

		l.sched.SetBrains(names)
		all := l.bareBrains()
		for _, c := range l.presence.Staying() {
			if l.allowed(c.ID) {
				all = append(all, c.ID)
			}
		}

		l.routers.SetAlive(all)
		l.tunnels.SetRouters(l.routerNodes(), time.Now())
		select {
		case <-ctx.Done():
			return nil
		case <-moved:
		case <-gossiped:
		case <-changed:
		case <-elected:
		}
	}
}

// routerNodes returns the nodes that run a router and aren't dead. The first is the leader.
func (l *leader) routerNodes() []string {
	others := l.bareBrains()
	for _, c := range l.presence.Staying() {
		if (c.RunsRouter && l.secrets.Allowed(c.ID)) || l.isBrain(c.ID) {
			others = append(others, c.ID)
		}
	}
	return append([]string{l.node}, slices.DeleteFunc(others, func(name string) bool { return name == l.node })...)
}

// openRequests returns the open requests to an instance on all routers. It is
// scheduler.Config.OpenRequests.
func (l *leader) openRequests(in app.Instance, out time.Time) app.OpenRequests {
	return l.routers.OpenRequests(cmp.Or(in.GUID, in.ID), out)
}

// unreachableThreshold is the number of consecutive failed connections to an instance after which an event is emitted.
// Before that, the instance may just have crashed, which the cell reports.
const unreachableThreshold = 3

// noteUnreachable has the leader emit an event if the router repeatedly fails to connect to
// an instance. It is router.Options.OnUnreachable.
func (b *brain) noteUnreachable(to *app.Backend, times int) {
	if times < unreachableThreshold {
		return
	}
	if l := b.leader.Load(); l != nil {
		l.emitUnreachable("the router", to)
		return
	}

	select {
	case b.unreachable <- *to:
	default: // the others say enough
	}
}

// standbyReport is routesync.Brain.Report.
func (b *brain) standbyReport() (r wire.BrainReport) {
	if b.leader.Load() != nil {
		return r
	}

	r.Problems = b.failures.Problems(time.Now())
	if b.localCell == "" { // otherwise the cell reports the router's
		r.Problems = slices.Concat(r.Problems, b.ingress.Problems(), b.hostProblems())
	}
	r.Problems = append(r.Problems, b.dns01Problems()...)
	for range len(b.unreachable) {
		r.Unreachable = append(r.Unreachable, <-b.unreachable)
	}
	return r
}

// emitUnreachable emits the event for an instance to which a router can't connect.
func (l *leader) emitUnreachable(from string, to *app.Backend) {
	why := "although it is healthy on its cell: is a firewall blocking the connection?"
	if c, closed := l.closedPort(to); closed {
		why = "because " + c.String()
	}
	l.journal.Emit(app.Event{
		Kind:    app.EventInstanceUnreachable,
		App:     to.App,
		Index:   to.Index,
		GUID:    to.Instance,
		Message: fmt.Sprintf("%s can't connect to it at %s, %s", from, to.Addr, why),
	})
}

// closedPort returns the cell's report on a port on which an instance doesn't listen.
func (l *leader) closedPort(to *app.Backend) (c app.ClosedPort, closed bool) {
	st, err := l.sched.Status(to.App)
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

// countsByRouter returns the request counts of the routers by node: all routers on the leader, and otherwise only the
// router in this process. The local router has the key "".
func (b *brain) countsByRouter() map[string]app.RouterStats {
	all := map[string]app.RouterStats{}
	if l := b.leader.Load(); l != nil {
		all = l.routers.Counts()
	}
	delete(all, b.node)
	all[""] = b.ingress.Counts()
	return all
}

// openRoutes opens the router, which follows the leader's routes like the router of a cell.
func (b *brain) openRoutes(n follower) (err error) {
	b.routes, err = n.OpenRoutes(routesync.Config{
		Ingress: b.ingress,
		Domain:  b.credentials.Get().Domain,
		Netd:    b.netd,
		KeyFile: filepath.Join(b.dir, "tunnel-key"),
		Brain: &routesync.Brain{
			ACMEDir:     b.dir,
			Certificate: b.appsCertificate,
			Counts:      b.countsByRouter,
			IsSingle:    b.quorum.Single,
			Leading:     b.leading,
			Report:      b.standbyReport,
		},
	})
	return err
}

// A copiedCA is the CA for apps from a brain's state.Copy.
type copiedCA struct {
	*auth.AppsCA
	domain string
}

// appsCertificate returns the router's certificate for a host. It needs no leader.
func (b *brain) appsCertificate(host string) (*tls.Certificate, error) {
	if l := b.leader.Load(); l != nil {
		return l.appsCA.Certificate(host)
	}

	ca := b.copiedCA.Load()
	domain := b.credentials.Get().Domain
	if ca == nil || ca.domain != domain {
		rows, err := state.ReadCopy(b.dir)
		if err != nil {
			return nil, err
		}
		ca = &copiedCA{domain: domain}
		if ca.AppsCA, err = auth.OpenAppsCA(rows, domain); err != nil {
			return nil, err
		}
		b.copiedCA.Store(ca)
	}

	return ca.Certificate(host)
}

// leading is routesync.Brain.Leading.
func (b *brain) leading() routesync.Leader {
	if l := b.leader.Load(); l != nil {
		return ownLeader{routersAPI{l}}
	}
	return nil
}

// ownLeader serves the router in the leader's process without the API.
type ownLeader struct{ api routersAPI }

func (o ownLeader) WatchRoutes(ctx context.Context, node string, fn func(wire.RouteUpdate) error) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	defer context.AfterFunc(o.api.l.store.Term(), end)()
	return o.api.FollowRoutes(ctx, node, fn)
}

func (o ownLeader) SendRouterReport(_ context.Context, r wire.RouterReport) error {
	return o.api.ReportRouter(r)
}

// totalsByRouter returns the request totals of each app, by router.
func (l *leader) totalsByRouter() map[string]map[string]router.Totals {
	all := map[string]map[string]router.Totals{"": router.TotalsByApp(l.ingress.Router.AppCounts())}
	for name, c := range l.routers.Counts() {
		all[name] = router.TotalsByApp(c.Apps)
	}
	return all
}

// routersAPI implements server.CellRouters, for the routers of all nodes.
type routersAPI struct{ l *leader }

// The time between two updates to a router.
const (
	minUpdateInterval = 5 * time.Millisecond // on average
	maxUpdateInterval = 5 * time.Second      // after an update that took a second, because tens of thousands of instances have changed
)

// routesReadyTimeout is how long routers wait for the reports of all cells, at most.
const routesReadyTimeout = 20 * time.Second

// FollowRoutes sends the routes and then all changes to the router of a node. The stream begins when the routes are
// complete: until then, the table cached by the router is better.
func (c routersAPI) FollowRoutes(ctx context.Context, cell string, fn func(wire.RouteUpdate) error) error {
	l := c.l
	select {
	case <-l.routesReady:
	case <-ctx.Done():
	}

	if err := ctx.Err(); err != nil {
		return err
	}

	feed := l.sched.Subscribe(changes.Key{Kind: changes.Routes}, changes.Key{Kind: changes.Peer})
	stream := l.routers.StreamStarted(cell)
	defer feed.Close()
	defer l.routers.StreamEnded(cell, stream)

	throttle := backoff.Throttle{Interval: minUpdateInterval, Longest: maxUpdateInterval}
	if cell == l.node { // the leader's own router is told without encoding
		throttle = backoff.Throttle{Longest: time.Second}
	}

	for whole := true; ; whole = false {
		began := time.Now()
		names, changed := feed.Next()
		if !whole && len(names) == 0 {
			l.routers.UnchangedAt(cell, stream, began)
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-changed:
			}
			continue
		}

		apps, gone := l.sched.Routable(names[changes.Routes])
		told := wire.RouteUpdate{Version: l.routers.UpdateSent(cell, stream, began), Full: whole, Apps: apps, RemovedApps: gone}
		if whole {
			told.Domain = l.cfg.Domain
			told.Proxies = l.cfg.Proxies.String()
			told.Certificates = l.certificateSettings
			told.DashboardURL = l.apiURLAt(l.cfg.Dashboard())
		}
		if whole || len(names[changes.Peer]) > 0 {
			told.Peers = l.sched.NetworkPeers()
			if l.isBrain(cell) {
				told.Network = l.sched.BrainNetwork(cell)
			}
		}
		if err := fn(told); err != nil {
			return err
		}
		if !throttle.Sleep(ctx, began) {
			return ctx.Err()
		}
	}
}

func (c routersAPI) ReportRouter(r wire.RouterReport) error {
	r = c.l.sched.CheckRouterReport(r)
	if r.Cell == c.l.node {
		r.Stats = nil // the leader looks at its own router
	}

	if r.Brain != nil && c.l.isBrain(r.Cell) {
		c.l.sched.ReportBrain(r.Cell, *r.Brain)
		c.l.standbyProblems.Store(r.Cell, r.Brain.Problems)
		for _, to := range r.Brain.Unreachable {
			c.l.emitUnreachable("the router of "+r.Cell, &to)
		}
	}

	c.l.routers.ApplyReport(r)
	if c.l.tunnels.ApplyReport(r) {
		c.l.sched.UpdateNetwork()
	}
	return nil
}

func (c routersAPI) AppsCertificate(cell string, csr []byte) ([]byte, error) {
	if !c.l.allowed(cell) {
		return nil, app.Unauthorized("cell %s is no longer in the cluster", cell)
	}
	return c.l.appsCA.Sign(csr, c.l.cfg.CertificateLife)
}

// routesAPI implements server.Routes: the status of routes, combined from all
// routers.
type routesAPI struct{ l *leader }

func (i routesAPI) RouteStatuses() []app.RouteStatus {
	return i.l.routers.AddCounts(i.l.ingress.RouteStatuses())
}

// requestsInFlight returns the open requests to an app on all routers.
func (l *leader) requestsInFlight(name string) (n int) {
	counted := map[app.Backend]bool{} // several routes share a backend
	for _, route := range (routesAPI{l}).RouteStatuses() {
		for _, b := range route.Backends {
			if b.App == name && route.Connections == nil && !counted[b.Backend] {
				counted[b.Backend] = true
				n += b.InFlight
			}
		}
	}
	return n
}

// awaitReports closes l.routesReady when the routes are complete, and returns when ctx is done.
func (l *leader) awaitReports(ctx context.Context) error {
	began := time.Now()
	late := time.After(missingCellTimeout)
	limit := time.After(routesReadyTimeout)
	for {
		changed := l.sched.Changed()
		if time.Since(began) >= routesReadyTimeout || l.allReported(time.Since(began)) {
			break
		}

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-late:
		case <-limit:
		}
	}
	close(l.routesReady)
	<-ctx.Done()
	return nil
}

// inheritRoutes gives the scheduler the routes of the previous term, if this brain's router has followed it.
func (l *leader) inheritRoutes() {
	if l.routes == nil { // a single brain opens the first term before the router
		return
	}
	var routes []wire.RouteConfig
	if routes, l.inherited = l.routes.Received(); l.inherited {
		l.sched.Inherit(routes)
	}
}

// allReported reports whether all cells have reported their instances. Some time after the start, cells that are not
// alive are ignored. After a failover, such cells are ignored at once if this node knows their fate.
func (l *leader) allReported(after time.Duration) bool {
	cells, _ := l.cellsForPlans()
	return !slices.ContainsFunc(l.sched.CellsWithoutReport(), func(id string) bool {
		known := l.inherited && (l.machineRuns(id) || l.seenDead(id))
		return (after < missingCellTimeout && !known) ||
			slices.ContainsFunc(cells, func(c app.Cell) bool { return c.ID == id && c.State == app.CellAlive })
	})
}

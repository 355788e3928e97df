package brain

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/changes"
	"lattice/router"
	"lattice/router/tracker"
)

// trackRouters keeps the trackers up to date with the cells. All of them must confirm that an instance gets
// no new connections, because each sends those of its own containers there.
func (b *brain) trackRouters(ctx context.Context) error {
	for {
		moved, changed := b.presence.Changed(), b.secrets.Changed()
		var all, withRouter []string
		for _, c := range b.presence.Staying() {
			if !b.allowed(c.ID) {
				continue
			}
			if all = append(all, c.ID); c.RunsRouter {
				withRouter = append(withRouter, c.ID)
			}
		}
		b.routers.SetAlive(all)
		b.tunnels.SetRouters(withRouter, time.Now())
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
	return b.ingress.OpenRequests(instance).Add(b.routers.OpenRequests(instance, out))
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
	all := b.routers.Counts()
	all[""] = b.ingress.Counts()
	return all
}

// totalsByRouter returns the request totals of each app, by router.
func (b *brain) totalsByRouter() map[string]map[string]router.Totals {
	all := map[string]map[string]router.Totals{"": router.TotalsByApp(b.ingress.Router.AppCounts())}
	for name, c := range b.routers.Counts() {
		all[name] = router.TotalsByApp(c.Apps)
	}
	return all
}

// routersAPI implements api.Routers, for the routers on cells.
type routersAPI struct{ b *brain }

// minUpdateInterval is the least time between two updates to a router, on average.
const minUpdateInterval = 5 * time.Millisecond

// FollowRoutes sends the routes and then all changes to the router of a cell.
// It begins when the brain's own table is complete: until then, the table
// cached by the router is better.
func (c routersAPI) FollowRoutes(ctx context.Context, cell string, fn func(app.RouteUpdate) error) error {
	b := c.b
	b.ingress.WaitForTable(ctx)
	if err := ctx.Err(); err != nil {
		return err
	}
	feed, stream := b.sched.Subscribe(changes.Key{Kind: changes.Routes}, changes.Key{Kind: changes.Peer}), b.routers.StreamStarted(cell)
	defer feed.Close()
	defer b.routers.StreamEnded(cell, stream)
	throttle := backoff.Throttle{Interval: minUpdateInterval, Longest: time.Second}
	for whole := true; ; whole = false {
		began := time.Now()
		names, changed := feed.Next()
		if !whole && len(names) == 0 {
			b.routers.UnchangedAt(cell, stream, began)
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-changed:
			}
			continue
		}
		apps, gone := b.sched.Routable(names[changes.Routes])
		told := app.RouteUpdate{Version: b.routers.UpdateSent(cell, stream, began), Full: whole, RemovedApps: gone}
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
	c.b.routers.ApplyReport(r)
	if c.b.tunnels.ApplyReport(r) {
		c.b.sched.UpdateNetwork()
	}
	return nil
}

func (c routersAPI) AppsCertificate(cell string, csr []byte) ([]byte, error) {
	if !c.b.allowed(cell) {
		return nil, app.Unauthorized("cell %s is no longer in the cluster", cell)
	}
	return c.b.appsCA.Sign(csr, c.b.cfg.CertificateLife)
}

// routesAPI implements api.Router: the status of routes, combined from all
// routers.
type routesAPI struct{ b *brain }

func (i routesAPI) RouteStatuses() []app.RouteStatus {
	return i.b.routers.AddCounts(i.b.ingress.RouteStatuses())
}

// syncRoutes updates the router's table whenever an app or instance changes.
func (b *brain) syncRoutes(ctx context.Context) error {
	routes := b.ingress.NewTable(b.cfg.Domain)
	settled := false
	// cells for allReported
	feed := b.sched.Subscribe(changes.Key{Kind: changes.Routes}, changes.Key{Kind: changes.Peer}, changes.Key{Kind: changes.Cell})
	defer feed.Close()
	var reached map[string]netip.Prefix
	began, late := time.Now(), time.After(missingCellTimeout)
	for {
		heard := !settled && b.allReported(time.Since(began)) // must be checked before reading the feed
		names, changed := feed.Next()
		apps, gone := b.sched.Routable(names[changes.Routes])
		if !settled || len(names[changes.Peer]) > 0 {
			b.ingress.Router.SetContainerSources(b.sched.ContainerSources(b.localCell))
		}
		if now := b.tunnels.Local(b.sched.NetworkPeers()); !maps.Equal(now, reached) {
			reached = now
			apps, _ = b.sched.Routable(b.sched.AppNames())
		}
		for i := range apps {
			router.PreferTunnels(&apps[i], reached)
			routes.Set(&apps[i])
			b.ingress.L4.Set(&apps[i])
		}
		for _, name := range gone {
			routes.Remove(name)
			b.ingress.L4.Remove(name)
		}
		b.ingress.Router.Swap(routes.Table())
		if reached != nil && b.tunnels.SetReached(tracker.OwnRouter, slices.Collect(maps.Keys(reached))) {
			b.sched.UpdateNetwork()
		}
		if heard {
			settled = true
			b.ingress.SetTableReady()
		}
		if len(names) > 0 {
			continue // a cell may have reported after allReported
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-b.tunnels.Changed:
		case <-late:
		}
	}
}

// allReported reports whether all cells have reported their instances. Some
// time after the start, it ignores cells that are not alive.
func (b *brain) allReported(after time.Duration) bool {
	unheard := b.sched.CellsWithoutReport()
	if len(unheard) == 0 || after < missingCellTimeout {
		return len(unheard) == 0
	}
	cells, _ := b.cells()
	return !slices.ContainsFunc(cells, func(c app.Cell) bool {
		return c.State == app.CellAlive && slices.Contains(unheard, c.ID)
	})
}

package router

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"lattice/app"
)

// counters count since the router was created.
type counters struct {
	requests, unrouted, aborted atomic.Uint64
}

// CountRequest must be called when a request was received.
func (r *Router) CountRequest() { r.counters.requests.Add(1) }

// Counts returns the statistics of the router and of the apps and instances in the table. An app's counters start with
// the app's first route. The counters are not read atomically, and may be inconsistent with each other by a few
// requests.
func (r *Router) Counts() app.RouterStats {
	c := &r.counters
	all := app.RouterStats{
		Requests:        c.requests.Load(),
		Unrouted:        c.unrouted.Load(),
		Retries:         r.retries.Load(),
		ConnectFailures: r.connectFailures.Load(),
		Ejections:       r.ejections.Load(),
		Aborted:         c.aborted.Load(),
		Routes:          r.table.Load().routeCount,
	}

	conns := r.Conns.Stats()
	all.Connections = int64(conns.Open)
	all.MaxConnections = r.ConnLimits.Total
	all.DroppedAtClientLimit = conns.AtClientLimit.Count
	all.DroppedAtTotalLimit = conns.AtTotalLimit.Count
	all.Reclaimed = conns.Reclaimed

	all.Apps = r.AppCounts()
	all.Backends = r.Statuses()
	slices.SortFunc(all.Backends, compareBackends)
	return all
}

// AppCounts returns the requests of each app that has a route.
func (r *Router) AppCounts() map[string]app.RequestStats {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make(map[string]app.RequestStats, len(r.appStats))
	for name, stats := range r.appStats {
		all[name] = stats.snapshot()
	}
	return all
}

func compareBackends(a, b app.BackendStatus) int {
	return cmp.Or(cmp.Compare(a.App, b.App), cmp.Compare(a.Index, b.Index), cmp.Compare(a.Addr, b.Addr))
}

// WithoutIdle returns c without the apps that had no requests and the instances that have no open requests and aren't
// ejected.
func WithoutIdle(c app.RouterStats) app.RouterStats {
	c.Apps = maps.Clone(c.Apps)
	maps.DeleteFunc(c.Apps, func(_ string, a app.RequestStats) bool { return a.StatusClasses == [6]uint64{} })
	c.Backends = slices.DeleteFunc(slices.Clone(c.Backends), func(b app.BackendStatus) bool { return b.InFlight == 0 && !b.Ejected })
	return c
}

// appStats are the statistics of an app. They exist as long as the app has a
// route in the table.
type appStats struct {
	refs int // number of routes in the current table; guarded by Router.mu

	statusClasses  [6]atomic.Uint64 // for example 2 for 2xx; 0: the client disconnected before the response
	latencyBuckets [len(latencyBounds) + 1]atomic.Uint64
	totalDuration  atomic.Int64 // sum of all requests in nanoseconds

	closedAt          atomic.Uint64 // requests when an instance last closed a connection without notice
	mostBetweenCloses atomic.Uint64 // the most requests between two such times
}

// latencyBounds are the upper bounds of latencyBuckets, except the last bucket.
var latencyBounds = [...]time.Duration{
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond,
	50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second,
}

// record counts a request.
func (s *appStats) record(status int, took time.Duration) {
	class := status / 100
	if status == StatusClientClosedRequest || class >= len(s.statusClasses) {
		class = 0
	}

	s.statusClasses[class].Add(1)
	i := 0
	for i < len(latencyBounds) && took > latencyBounds[i] {
		i++
	}

	s.latencyBuckets[i].Add(1)
	s.totalDuration.Add(int64(took))
}

// requests returns the number of requests.
func (s *appStats) requests() (n uint64) {
	for i := range s.statusClasses {
		n += s.statusClasses[i].Load()
	}
	return n
}

func (s *appStats) snapshot() app.RequestStats {
	c := app.RequestStats{Buckets: make([]uint64, len(s.latencyBuckets)), TotalSeconds: float64(s.totalDuration.Load()) / 1e9}
	for i := range s.statusClasses {
		c.StatusClasses[i] = s.statusClasses[i].Load()
	}
	for i := range s.latencyBuckets {
		c.Buckets[i] = s.latencyBuckets[i].Load()
	}
	return c
}

// statsOfApp returns the statistics of an app, or nil if it has no route in the table.
func (r *Router) statsOfApp(app string) *appStats {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.appStats[app]
}

// retainStats increments the reference counts for the apps of a new route, and
// creates their statistics if necessary. r.mu must be held.
func (r *Router) retainStats(route *Route) {
	for _, app := range route.Apps {
		stats := r.appStats[app]
		if stats == nil {
			stats = &appStats{}
			r.appStats[app] = stats
		}
		stats.refs++
	}
}

// releaseStats is the opposite of retainStats.
func (r *Router) releaseStats(route *Route) {
	for _, app := range route.Apps {
		if stats := r.appStats[app]; stats.refs > 1 {
			stats.refs--
		} else {
			delete(r.appStats, app)
		}
	}
}

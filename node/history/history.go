// Package history keeps the resource usage and traffic of apps and cells during the last hour, in memory only.
package history

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
	"lattice/router"
)

const (
	interval  = 10 * time.Second
	maxPoints = 360  // per series: one hour
	maxSeries = 4000 // one for each app and cell; a point has 48 bytes
)

// A History implements server.MetricsHistory. It is safe for concurrent use.
type History struct {
	usage  func() (byApp, byCell map[string]app.InstanceUsage)
	totals func() map[string]map[string]router.Totals // request totals, by router and app

	mu         sync.Mutex // guards what follows
	measuredAt time.Time
	lastTotals map[string]map[string]router.Totals
	series     map[server.MetricsSubject][]api.MetricsPoint
}

// New returns an empty History, which gets its points from usage and from the request totals by router and app.
func New(usage func() (byApp, byCell map[string]app.InstanceUsage), totals func() map[string]map[string]router.Totals) *History {
	return &History{usage: usage, totals: totals, series: map[server.MetricsSubject][]api.MetricsPoint{}}
}

// Run adds points regularly until ctx is done.
func (h *History) Run(ctx context.Context) error {
	for tick := time.Tick(interval); ; {
		select {
		case <-ctx.Done():
			return nil
		case now := <-tick:
			byApp, byCell := h.usage()
			h.measure(now, byApp, byCell, h.totals())
		}
	}
}

// measure adds a point to the series of each app and cell, and deletes the
// series of removed ones.
func (h *History) measure(now time.Time, byApp, byCell map[string]app.InstanceUsage, totals map[string]map[string]router.Totals) {
	fresh := make(map[server.MetricsSubject]api.MetricsPoint, len(byApp)+len(byCell))
	for name, u := range byApp {
		fresh[server.MetricsSubject{App: name}] = api.MetricsPoint{u.CPUPercent, float64(u.MemoryBytes)}
	}
	for id, u := range byCell {
		fresh[server.MetricsSubject{Cell: id}] = api.MetricsPoint{u.CPUPercent, float64(u.MemoryBytes)}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lastTotals != nil {
		for name, t := range requestsSince(totals, h.lastTotals) {
			if p, ok := fresh[server.MetricsSubject{App: name}]; ok {
				fresh[server.MetricsSubject{App: name}] = withTraffic(p, t, now.Sub(h.measuredAt))
			}
		}
	}
	h.measuredAt, h.lastTotals = now, totals
	maps.DeleteFunc(h.series, func(m server.MetricsSubject, _ []api.MetricsPoint) bool { _, ok := fresh[m]; return !ok })
	for m, p := range fresh {
		s := h.series[m]
		if s == nil && len(h.series) >= maxSeries {
			continue
		}
		for i := range p {
			p[i] = math.Round(p[i]*100) / 100
		}
		if len(s) == maxPoints {
			s = slices.Delete(s, 0, 1) // in place, so that a full series never grows
		}
		h.series[m] = append(s, p)
	}
}

// requestsSince returns the requests of each app since earlier totals, summed
// over all routers. The first totals of a router are only a baseline.
func requestsSince(now, before map[string]map[string]router.Totals) map[string]router.Totals {
	all := map[string]router.Totals{}
	for name, apps := range now {
		was, known := before[name]
		if !known {
			continue
		}
		for of, t := range apps {
			all[of] = all[of].Add(t.Since(was[of]))
		}
	}
	return all
}

// withTraffic adds request rate, latency and error rate to a point.
func withTraffic(p api.MetricsPoint, t router.Totals, took time.Duration) api.MetricsPoint {
	p[2] = float64(t.Requests) / took.Seconds()
	p[3] = t.Quantile(0.5).Seconds() * 1000
	p[4] = t.Quantile(0.95).Seconds() * 1000
	p[5] = float64(t.Errors) / took.Seconds()
	return p
}

// Series returns the points of an app or cell, and whether there are any.
func (h *History) Series(of server.MetricsSubject) (api.MetricsSeries, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.series[of]
	if s == nil {
		return api.MetricsSeries{}, false
	}
	return api.MetricsSeries{At: h.measuredAt, Step: int(interval.Seconds()), Points: slices.Clone(s)}, true
}

// Latest returns the latest point of every app and cell.
func (h *History) Latest() api.LatestMetrics {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := api.LatestMetrics{At: h.measuredAt, Apps: map[string]api.MetricsPoint{}, Cells: map[string]api.MetricsPoint{}}
	for of, s := range h.series {
		if of.App != "" {
			p.Apps[of.App] = s[len(s)-1]
		} else {
			p.Cells[of.Cell] = s[len(s)-1]
		}
	}
	return p
}

// Trends returns the last n points of each app, except the latest one.
func (h *History) Trends(n int) map[string][]api.MetricsPoint {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := map[string][]api.MetricsPoint{}
	for of, s := range h.series {
		if of.App != "" && len(s) > 1 {
			all[of.App] = slices.Clone(s[max(0, len(s)-1-n) : len(s)-1])
		}
	}
	return all
}

// Package history keeps the resource usage and traffic of apps and cells for 30 days, and when apps were deployed. The
// leader measures, the other brains copy from the leader, and each brain keeps a file. The store isn't used, because
// these numbers change all the time, and losing the newest values does little harm.
//
// Begin with History. measure.go has the leader's part, series.go the resolutions, and copies.go the file and the other
// brains.
package history

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
	"lattice/internal/backoff"
)

const (
	maxSeries = 4000 // one for each app and cell
	saveEvery = 3    // intervals
)

// Config configures a History. All fields are required.
type Config struct {
	File   string
	Name   string                                // this brain's name
	Brains func() ([]app.Brain, <-chan struct{}) // quorum.Quorum.Brains
	Client *http.Client                          // peer.Ports.Client
	Log    *slog.Logger
}

// A History implements server.MetricsHistory, lasts as long as a brain's process, and is safe for concurrent use.
type History struct {
	cfg Config

	// Only Run uses these.
	file     fileState
	followed string    // the leader that it last copied from
	copiedAt time.Time // that leader's measurement; zero: all has to be copied

	mu         sync.Mutex // guards what follows
	series     map[server.MetricsSubject]*series
	measuredAt time.Time // by any brain
	leading    bool      // this brain has measured in this term, and so knows which apps exist
	rewrite    bool      // the file needs more than the newest points
}

// Open returns a History with the readable part of the history file.
func Open(cfg Config) *History {
	h := &History{cfg: cfg, series: map[server.MetricsSubject]*series{}}
	if err := h.load(); err != nil {
		cfg.Log.Warn("the charts may have a gap, because their file can't be read to its end", "file", cfg.File, "err", err)
	}
	return h
}

// Run copies from the leader, if that is another brain, and saves the history while apps are busy and when ctx is done.
func (h *History) Run(ctx context.Context) error {
	for i, more := 1, true; more; i++ {
		more = backoff.Sleep(ctx, interval)
		all, _ := h.cfg.Brains()
		if leader := app.LeaderOf(all); more && leader.Name != "" && leader.Name != h.cfg.Name {
			if err := h.follow(ctx, leader); err != nil && ctx.Err() == nil {
				h.cfg.Log.Warn("can't copy the charts from the leader", "brain", leader.Name, "err", err)
			}
		}
		if !more || (i%saveEvery == 0 && h.worthSaving()) {
			if err := h.save(); err != nil {
				h.cfg.Log.Warn("can't save the charts", "err", err)
			}
		}
	}

	return nil
}

// Series returns the points and deploys of an app or cell during the last span. The result is empty for an unknown app
// or cell.
func (h *History) Series(of server.MetricsSubject, span time.Duration) api.MetricsSeries {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s := h.series[of]; s != nil {
		return s.view(time.Now(), span)
	}
	return api.MetricsSeries{}
}

// FailedRequests returns the last hour's requests, by app, of the apps that have had a failed request during the last span.
// Unless project is "", it only looks at that project.
func (h *History) FailedRequests(project string, span time.Duration) map[string][]app.RequestCount {
	h.mu.Lock()
	defer h.mu.Unlock()

	now := time.Now()
	all := map[string][]app.RequestCount{}
	for of, s := range h.series {
		if project != "" && app.ProjectOf(of.App) != project {
			continue
		}
		if slices.ContainsFunc(s.recent(0, now, span), func(p point) bool { return p.Values[failures] > 0 }) {
			all[of.App] = s.view(now, time.Hour).Requests()
		}
	}
	return all
}

// Latest returns the points of this term's last measurement.
func (h *History) Latest() api.LatestMetrics {
	h.mu.Lock()
	defer h.mu.Unlock()

	out := api.LatestMetrics{Apps: map[string]api.MetricsPoint{}, Cells: map[string]api.MetricsPoint{}}
	if !h.leading {
		return out
	}

	out.At = h.measuredAt.Round(interval)
	for of, s := range h.series {
		for _, p := range s.recent(0, h.measuredAt, interval) {
			if of.App != "" {
				out.Apps[of.App] = p.rounded()
			} else {
				out.Cells[of.Cell] = p.rounded()
			}
		}
	}
	return out
}

// Trends returns the points of each app in the n intervals before the last measurement.
func (h *History) Trends(n int) map[string][]api.MetricsPoint {
	h.mu.Lock()
	defer h.mu.Unlock()

	all := map[string][]api.MetricsPoint{}
	for of, s := range h.series {
		if of.App == "" {
			continue
		}
		for _, p := range s.recent(0, h.measuredAt.Add(-interval), time.Duration(n)*interval) {
			all[of.App] = append(all[of.App], p.rounded())
		}
	}
	return all
}

// seriesOf returns the series of an app or cell, starting a new series unless the creation time matches. The result is
// nil if there are too many series. The caller holds h.mu.
func (h *History) seriesOf(of server.MetricsSubject, created time.Time) *series {
	s := h.series[of]
	switch {
	case s != nil && s.Created.Equal(created):
		return s
	case s != nil:
		h.rewrite = true
	case len(h.series) >= maxSeries:
		return nil
	}

	h.series[of] = &series{Created: created}
	return h.series[of]
}

// remove deletes series, also from the file. The caller holds h.mu.
func (h *History) remove(gone func(server.MetricsSubject, *series) bool) {
	for of, s := range h.series {
		if gone(of, s) {
			delete(h.series, of)
			h.rewrite = true
		}
	}
}

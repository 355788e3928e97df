package history

import (
	"context"
	"slices"
	"time"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
	"lattice/internal/backoff"
	"lattice/router"
)

// A Cluster is the source of the leader's measurements, and is implemented by the scheduler.
type Cluster interface {
	Usage() map[string]app.InstanceUsage // by app
	AppStatuses() map[string]app.AppStatus
	EachRevision(yield func(app.Revision) bool)
	Cells() []app.Cell
}

// A sample is one measurement of an app or cell.
type sample struct {
	created time.Time
	values  [valueCount]float32
	deploys []api.MetricsDeploy
}

// Lead runs as part of a term. Lead fetches the other brains' history, and then measures until ctx is done. totals
// returns the request totals by router and app.
func (h *History) Lead(ctx context.Context, c Cluster, totals func() map[string]map[string]router.Totals) error {
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.leading = false
	}()

	h.catchUp(ctx)
	lastTotals := totals()
	lastAt := time.Now()

	// Measurements are on multiples of the interval, so that none falls between two steps. The first waits for the cells' reports.
	for backoff.Sleep(ctx, time.Until(time.Now().Add(interval*3/2).Truncate(interval))) {
		nowTotals := totals()
		now := time.Now()
		h.record(now.UTC(), measure(c, requestsSince(nowTotals, lastTotals), now.Sub(lastAt)))
		lastTotals = nowTotals
		lastAt = now
	}
	return nil
}

// measure returns a sample of each app, and of each connected cell. traffic has the requests of the time took, by app.
func measure(c Cluster, traffic map[string]router.Totals, took time.Duration) map[server.MetricsSubject]sample {
	byApp := c.Usage()
	deploys := map[string][]api.MetricsDeploy{}
	for r := range c.EachRevision {
		deploys[r.App.Name] = append(deploys[r.App.Name], api.MetricsDeploy{At: r.At, Revision: r.App.Revision, Cause: r.Cause})
	}

	all := make(map[server.MetricsSubject]sample, len(byApp))
	for name, st := range c.AppStatuses() {
		t := traffic[name]
		values := valuesOf(byApp[name])
		values[requests] = float32(float64(t.Requests) / took.Seconds())
		values[failures] = float32(float64(t.Errors) / took.Seconds())
		if t.Requests > 0 {
			values[median] = float32(t.Quantile(0.5).Seconds() * 1000)
			values[p95] = float32(t.Quantile(0.95).Seconds() * 1000)
		}
		all[server.MetricsSubject{App: name}] = sample{st.CreatedAt, values, withRollbacks(deploys[name], st.Rollout)}
	}

	for _, cell := range c.Cells() {
		if cell.IsConnected() && cell.HostStatus != nil {
			all[server.MetricsSubject{Cell: cell.ID}] = sample{values: valuesOf(machineUsage(*cell.HostStatus))}
		}
	}
	return all
}

func valuesOf(u app.InstanceUsage) [valueCount]float32 {
	return [valueCount]float32{cpu: float32(u.CPUPercent), memory: float32(u.MemoryBytes), disk: float32(u.DiskBytes)}
}

func machineUsage(host app.HostStatus) app.InstanceUsage {
	return app.InstanceUsage{
		CPUPercent:  host.Usage.CPUPercent,
		MemoryBytes: host.Usage.MemoryBytes,
		DiskBytes:   int64(host.DiskTotalMB-host.DiskFreeMB) << 20,
	}
}

// withRollbacks adds the returns to an existing revision that an app's last rollout has made. r may be nil.
func withRollbacks(revisions []api.MetricsDeploy, r *app.Rollout) []api.MetricsDeploy {
	if r == nil {
		return revisions
	}

	existed := func(d api.MetricsDeploy) bool { return d.Revision == r.To && r.StartedAt.Sub(d.At) > interval }
	if r.To < r.From || slices.ContainsFunc(revisions, existed) {
		revisions = append(revisions, api.MetricsDeploy{At: r.StartedAt, Revision: r.To, Cause: "rollback"})
	}
	if r.State == app.RolloutFailed {
		revisions = append(revisions, api.MetricsDeploy{At: r.EndedAt, Revision: r.From, Cause: "rollback"})
	}
	return revisions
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
			if t != was[of] {
				all[of] = all[of].Add(t.Since(was[of]))
			}
		}
	}
	return all
}

// record adds a measurement, and deletes the series of removed apps. A cell may come back, so a cell's series stays
// while there is something to see.
func (h *History) record(now time.Time, samples map[server.MetricsSubject]sample) {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.remove(func(of server.MetricsSubject, s *series) bool {
		_, measured := samples[of]
		return !measured && (of.App != "" || len(s.recent(len(resolutions)-1, now, maxAge)) == 0)
	})

	for of, m := range samples {
		if s := h.seriesOf(of, m.created); s != nil {
			s.add(now, m.values)
			s.addDeploys(now, m.deploys)
		}
	}

	h.measuredAt = now
	h.leading = true
}

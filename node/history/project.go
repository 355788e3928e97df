package history

import (
	"maps"
	"slices"
	"time"

	"lattice/api"
	"lattice/app"
)

// ProjectSeries is like Series for all apps of a project together. Usage and requests are their sums, and each latency is the highest
// of any app, since percentiles can't be added up.
func (h *History) ProjectSeries(project string, span time.Duration) api.MetricsSeries {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.projectView(project, time.Now(), span)
}

// projectView is ProjectSeries at a given time. The caller holds h.mu.
func (h *History) projectView(project string, now time.Time, span time.Duration) api.MetricsSeries {
	resolution := resolutionFor(span)
	sums := map[uint32]point{}
	var all series
	for of, s := range h.series {
		if of.App == "" || app.ProjectOf(of.App) != project {
			continue
		}

		for _, p := range s.recent(resolution, now, span) {
			sums[p.At] = p.plus(sums[p.At])
		}
		for _, d := range s.Deploys {
			d.App = of.App
			all.Deploys = append(all.Deploys, d)
		}
	}

	for _, at := range slices.Sorted(maps.Keys(sums)) {
		all.Points[resolution] = append(all.Points[resolution], sums[at])
	}
	slices.SortFunc(all.Deploys, func(a, b api.MetricsDeploy) int { return a.At.Compare(b.At) })
	all.Deploys = all.Deploys[max(0, len(all.Deploys)-maxDeploys):]
	return all.view(now, span)
}

// plus adds another app's point of the same time.
func (p point) plus(other point) point {
	for i, v := range other.Values {
		if i == median || i == p95 {
			p.Values[i] = max(p.Values[i], v)
		} else {
			p.Values[i] += v
		}
	}
	return p
}

package history

import (
	"cmp"
	"math"
	"slices"
	"time"

	"lattice/api"
)

const (
	interval   = 10 * time.Second // between measurements
	maxAge     = 30 * 24 * time.Hour
	maxDeploys = 500 // in a series
)

// The values of a point, as in api.MetricsPoint.
const (
	cpu = iota
	memory
	requests
	median
	p95
	failures
	disk
	valueCount
)

// A resolution says how fine a part of a series is, and how far back it goes.
type resolution struct{ step, span time.Duration }

// Each point of a resolution is the mean of points of the previous resolution.
var resolutions = [...]resolution{{interval, time.Hour}, {5 * time.Minute, 24 * time.Hour}, {2 * time.Hour, maxAge}}

// resolutionFor returns the index of the finest resolution that covers a span.
func resolutionFor(span time.Duration) int {
	return slices.IndexFunc(resolutions[:], func(r resolution) bool { return r.span >= min(span, maxAge) })
}

// start returns the start of the step that a Unix time is in.
func (r resolution) start(at int64) int64 { return at - at%int64(r.step.Seconds()) }

func (r resolution) points() int { return int(r.span / r.step) }

type point struct {
	At     uint32 // the start of the point's step, in Unix time
	Values [valueCount]float32
}

func (p point) rounded() (out api.MetricsPoint) {
	for i, v := range p.Values {
		out[i] = math.Round(float64(v)*100) / 100
	}
	return out
}

// points are sorted by time. A step in which nothing was measured has no point.
type points []point

// find returns the index of the first point at or after a Unix time, and whether it's at that time.
func (ps points) find(at int64) (int, bool) {
	return slices.BinarySearchFunc(ps, at, func(p point, at int64) int { return cmp.Compare(int64(p.At), at) })
}

// between returns the points from one Unix time until before another.
func (ps points) between(from, until int64) points {
	i, _ := ps.find(from)
	j, _ := ps.find(until)
	return ps[i:j]
}

// with adds a point. Beyond limit, the point farthest from now is dropped. Nothing is dropped for age alone, so a clock
// that is wrong for a moment costs a point, and not the month.
func (ps points) with(p point, replace bool, limit int, now int64) points {
	i, found := ps.find(int64(p.At))
	switch {
	case found && replace:
		ps[i] = p
	case !found:
		ps = slices.Insert(ps, i, p)
	}

	switch {
	case len(ps) <= limit:
		return ps
	case int64(ps[limit].At)-now > now-int64(ps[0].At):
		return ps[:limit]
	}
	return slices.Delete(ps, 0, 1) // in place, so that it never grows
}

// mean returns the mean of some points. Latencies are weighted by the requests that had them.
func (ps points) mean() (out [valueCount]float32) {
	var sums [valueCount]float64
	for _, p := range ps {
		p.Values[median] *= p.Values[requests]
		p.Values[p95] *= p.Values[requests]
		for i, v := range p.Values {
			sums[i] += float64(v)
		}
	}

	for i, sum := range sums {
		n := float64(len(ps))
		if i == median || i == p95 {
			n = sums[requests]
		}
		if n > 0 {
			out[i] = float32(sum / n)
		}
	}
	return out
}

// A series is the history of an app or cell. A series is encoded with gob, in the file and between brains.
type series struct {
	Created time.Time // distinguishes an app from an earlier app with the same name
	Points  [len(resolutions)]points
	Deploys []api.MetricsDeploy // oldest first

	deploysChanged time.Time
}

// add adds a measurement to all resolutions.
func (s *series) add(now time.Time, values [valueCount]float32) {
	at := now.Round(interval).Unix()
	for i, r := range resolutions {
		start := r.start(at)
		if i > 0 {
			values = s.Points[i-1].between(start, at+1).mean()
		}
		s.Points[i] = s.Points[i].with(point{uint32(start), values}, true, r.points(), at)
	}
}

// addDeploys adds the deploys that s doesn't have yet.
func (s *series) addDeploys(now time.Time, all []api.MetricsDeploy) {
	for _, d := range all {
		i, found := slices.BinarySearchFunc(s.Deploys, d.At, func(d api.MetricsDeploy, at time.Time) int { return d.At.Compare(at) })
		if found || now.Sub(d.At) > maxAge {
			continue
		}
		s.Deploys = slices.Insert(s.Deploys, i, d)
		s.deploysChanged = now
		if len(s.Deploys) > maxDeploys {
			s.Deploys = slices.Delete(s.Deploys, 0, 1)
		}
	}
}

// merge adds the data of another series. Where both have a point, replace says whether other's point wins.
func (s *series) merge(now time.Time, other *series, replace bool) {
	for i, r := range resolutions {
		for _, p := range other.Points[i] {
			s.Points[i] = s.Points[i].with(p, replace, r.points(), now.Unix())
		}
	}
	s.addDeploys(now, other.Deploys)
}

// since returns a copy of what may have changed after a measurement; of everything, for the zero time.
func (s *series) since(t time.Time) *series {
	out := &series{Created: s.Created}
	for i, r := range resolutions {
		out.Points[i] = slices.Clone(s.Points[i].between(r.start(t.Unix()), math.MaxInt64))
	}
	if s.deploysChanged.After(t) {
		out.Deploys = slices.Clone(s.Deploys)
	}
	return out
}

// idleSince reports whether an app has had no deploys and no requests after a measurement, has used less than 5% of a core, and
// its memory has stayed within 10% or 16 MiB.
func (s *series) idleSince(t time.Time) bool {
	ps := s.Points[0].between(t.Round(interval).Unix(), math.MaxInt64)
	for i := 1; i < len(ps); i++ {
		was := ps[0].Values[memory]
		v := ps[i].Values
		if v[requests] > 0 || v[cpu] >= 5 || max(v[memory]-was, was-v[memory]) > max(was/10, 16<<20) {
			return false
		}
	}
	return !s.deploysChanged.After(t)
}

// recent returns the points of a resolution in a span of time that ends now.
func (s *series) recent(resolution int, now time.Time, span time.Duration) points {
	at := now.Round(interval)
	return s.Points[resolution].between(at.Add(-span).Unix()+1, at.Unix()+1)
}

// view returns the last span in the finest resolution that covers it.
func (s *series) view(now time.Time, span time.Duration) api.MetricsSeries {
	i := resolutionFor(span)
	out := api.MetricsSeries{Step: int(resolutions[i].step.Seconds())}
	if ps := s.recent(i, now, span); len(ps) > 0 {
		index := func(p point) int { return int(p.At-ps[0].At) / out.Step }
		last := ps[len(ps)-1]
		out.At = time.Unix(int64(last.At), 0).UTC()
		out.Points = make([]*api.MetricsPoint, index(last)+1)
		for _, p := range ps {
			out.Points[index(p)] = new(p.rounded())
		}
	}

	for _, d := range s.Deploys {
		if now.Sub(d.At) <= span {
			out.Deploys = append(out.Deploys, d)
		}
	}
	return out
}

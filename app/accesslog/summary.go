package accesslog

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/human"
)

const (
	listedPaths    = 20   // in each list of a summary
	maxPaths       = 4096 // that a Summarizer holds, of about 1 KB each
	maxMethodBytes = 20

	statusSwitchingProtocols = 101 // such a request lasts as long as its WebSocket
	firstFailureStatus       = 500
)

// A Summarizer adds up log lines to an app.RequestSummary, in a few megabytes however many paths there are. The zero value is ready
// to use. It's not safe for concurrent use.
type Summarizer struct {
	paths            map[pathKey]*pathStats
	requests, failed int
	last             time.Time // of the latest line

	// What is missing from the summary.
	unlogged   int  // requests that a router has only counted
	unreadable int  // lines in a custom format
	untimed    bool // lines have no duration
	evicted    int  // requests of the paths that were dropped to make room
	lostLines  bool // lines were deleted or lost, and nobody knows how many of them were requests
	backlog    bool // the brain can't store new lines
}

type pathKey struct{ app, method, pattern string }

type pathStats struct {
	app.PathSummary
	durations histogram
}

// Add counts a line if a router has written it, or if it says that such lines are missing. It ignores all others, whatever their text.
func (s *Summarizer) Add(l app.LogLine) {
	if l.IsDropNotice() {
		s.addNotice(l)
	}
	if !l.IsAccess() {
		return
	}

	s.last = l.At
	r, ok := Parse(l.Text)
	if !ok {
		s.unreadable++
	}
	if r.Status == 0 {
		return
	}

	p := s.statsOf(pathKey{l.App, r.Method[:min(len(r.Method), maxMethodBytes)], r.Pattern})
	s.requests++
	p.Requests++
	if r.Status >= firstFailureStatus {
		s.failed++
		p.Failed++
		p.LastFailure = l.At
		p.LastFailureStatus = r.Status
	}

	s.untimed = s.untimed || r.Duration < 0
	if r.Duration >= 0 && r.Status != statusSwitchingProtocols {
		p.durations.add(r.Duration)
		p.Max = max(p.Max, r.Duration)
	}
}

// addNotice notes missing lines. A router's notice begins with their number if it knows that, and the log store's has no GUID.
func (s *Summarizer) addNotice(l app.LogLine) {
	isRouters := strings.HasPrefix(l.GUID, app.AccessGUIDPrefix)
	first, _, _ := strings.Cut(l.Text, " ")
	n, err := strconv.ParseUint(first, 10, 31)
	switch {
	case l.IsBacklogNotice():
		s.backlog = true
	case isRouters && err == nil:
		s.unlogged += int(n)
	case isRouters || l.GUID == "":
		s.lostLines = true
	}
}

func (s *Summarizer) statsOf(key pathKey) *pathStats {
	if p := s.paths[key]; p != nil {
		return p
	}

	if s.paths == nil {
		s.paths = map[pathKey]*pathStats{}
	}
	if len(s.paths) >= maxPaths {
		s.evict()
	}

	key.method = strings.Clone(key.method) // or it would keep the whole line in memory
	s.paths[key] = &pathStats{PathSummary: app.PathSummary{App: key.app, Method: key.method, Pattern: key.pattern}}
	return s.paths[key]
}

// evict makes room by keeping only the slowest, the most failing and the busiest paths. A scanner that tries thousands of paths can
// therefore not keep out those that come after it.
func (s *Summarizer) evict() {
	all := s.summaries()
	kept := make(map[pathKey]*pathStats, maxPaths)
	for _, order := range []func(a, b app.PathSummary) int{slowestFirst, mostFailedFirst, busiestFirst} {
		slices.SortFunc(all, order)
		for _, p := range all[:maxPaths/8] {
			key := pathKey{p.App, p.Method, p.Pattern}
			kept[key] = s.paths[key]
		}
	}

	for key, p := range s.paths {
		if kept[key] == nil {
			s.evicted += p.Requests
		}
	}
	s.paths = kept
}

func (s *Summarizer) summaries() []app.PathSummary {
	all := make([]app.PathSummary, 0, len(s.paths))
	for p := range maps.Values(s.paths) {
		p.Median = min(p.durations.quantile(0.5), p.Max)
		p.P95 = min(p.durations.quantile(0.95), p.Max)
		all = append(all, p.PathSummary)
	}
	return all
}

func slowestFirst(a, b app.PathSummary) int {
	if a.P95 != b.P95 {
		return cmp.Compare(b.P95, a.P95)
	}
	return busiestFirst(a, b)
}

func mostFailedFirst(a, b app.PathSummary) int {
	if a.Failed != b.Failed {
		return b.Failed - a.Failed
	}
	return busiestFirst(a, b)
}

func busiestFirst(a, b app.PathSummary) int {
	if a.Requests != b.Requests {
		return b.Requests - a.Requests
	}
	return cmp.Or(cmp.Compare(a.App, b.App), cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Method, b.Method))
}

// Summary returns the summary of the lines so far. timedOut says that there was no time to add the rest. Its lists are never nil.
func (s *Summarizer) Summary(timedOut bool) app.RequestSummary {
	all := s.summaries()
	top := func(order func(a, b app.PathSummary) int, leaveOut func(app.PathSummary) bool) []app.PathSummary {
		list := slices.DeleteFunc(slices.Clone(all), leaveOut)
		slices.SortFunc(list, order)
		return list[:min(len(list), listedPaths)]
	}

	return app.RequestSummary{
		Requests: s.requests,
		Failed:   s.failed,
		Slowest:  top(slowestFirst, func(p app.PathSummary) bool { return p.Max == 0 }),
		Failing:  top(mostFailedFirst, func(p app.PathSummary) bool { return p.Failed == 0 }),
		Partial:  s.gaps(timedOut),
	}
}

// gaps returns a sentence for each reason why the summary is partial.
func (s *Summarizer) gaps(timedOut bool) []string {
	all := []string{}
	add := func(applies bool, format string, args ...any) {
		if applies {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}

	add(timedOut && s.last.IsZero(), "The search took too long, and has found no request yet. Choose a shorter time range.")
	add(timedOut && !s.last.IsZero(), "The search took too long, and stopped at %s. Choose a shorter time range.",
		s.last.UTC().Format("2006-01-02 15:04:05 UTC"))
	add(s.backlog, "The newest requests may be missing, because the brain can't write to its disk. It may be full.")
	add(s.lostLines, "Some log lines of this time are no longer kept.")
	add(s.unlogged > 0, "The log lacks %s, because there were too many at once or the brain was away.", human.Count(s.unlogged, "request"))
	add(s.evicted > 0, "There are too many different paths, so the lists leave out %s to rare ones.", human.Count(s.evicted, "request"))
	add(s.unreadable > 0, "The summary leaves out %s in a custom --access-log-format.", human.Count(s.unreadable, "line"))
	add(s.untimed, `The access log format "combined" has no durations.`)
	return all
}

// The buckets of a histogram grow by 9% each, from 0.1 ms to about half an hour. The last also has all that is longer.
const (
	smallestBound      = 0.0001 // seconds
	bucketsPerDoubling = 8
	buckets            = 24*bucketsPerDoubling + 1
)

type histogram struct {
	counts [buckets]uint32
	total  int
}

func (h *histogram) add(seconds float64) {
	i := math.Ceil(math.Log2(max(seconds/smallestBound, 1)) * bucketsPerDoubling)
	h.counts[min(int(i), buckets-1)]++
	h.total++
}

// quantile returns the upper bound of the bucket that has the quantile q, rounded up to microseconds. The last bucket's is infinite.
func (h *histogram) quantile(q float64) float64 {
	rank := int(math.Ceil(q * float64(h.total)))
	for i, n := range h.counts[:buckets-1] {
		rank -= int(n)
		if rank <= 0 {
			return math.Ceil(smallestBound*math.Exp2(float64(i)/bucketsPerDoubling)*1e6) / 1e6
		}
	}
	return math.Inf(1)
}

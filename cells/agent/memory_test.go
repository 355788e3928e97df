package agent

import (
	"testing"
	"time"

	"lattice/cells"
)

func TestUsualMemory(t *testing.T) {
	now := time.Now()
	trend := memoryTrend{began: now}
	use := func(mb int64, d time.Duration) (usualMB int64) {
		for end := now.Add(d); now.Before(end); {
			now = now.Add(usageInterval)
			trend = trend.after(cells.Usage{MemoryBytes: mb << 20}, now)
		}
		return trend.usual >> 20
	}

	if got := use(100, 30*time.Second); got != 0 {
		t.Errorf("a new process usually has %d MiB", got)
	}
	if got := use(100, time.Minute); got != 100 {
		t.Errorf("after its start, it usually has %d MiB", got)
	}
	trend = memoryTrend{began: now, usual: trend.usual}
	if got := use(10, 30*time.Second); got != 100 {
		t.Errorf("after a restart, it usually has %d MiB", got)
	}
	if got := use(500, 10*time.Minute); got > 105 {
		t.Errorf("after ten minutes of a leak, it usually has %d MiB", got)
	}
	trend = memoryTrend{usual: trend.usual}
	if got := use(500, time.Minute); got > 105 {
		t.Errorf("after the agent's restart, it usually has %d MiB", got)
	}
	if got := use(500, 7*trendTime); got < 495 {
		t.Errorf("after a week with a full cache, it usually has %d MiB", got)
	}
}

func TestShowsShortage(t *testing.T) {
	type counts struct{ kills, limitHits int64 }
	for name, c := range map[string]struct {
		measured []counts
		want     bool // of the last measurement
	}{
		"the first kill":               {[]counts{{1, 0}}, true},
		"the same kill":                {[]counts{{1, 0}, {1, 0}}, false},
		"the container's own limit":    {[]counts{{1, 3}}, false},
		"after a kill at that limit":   {[]counts{{1, 3}, {2, 3}}, true},
		"after its cache was too full": {[]counts{{0, 900}, {1, 900}}, true},
	} {
		var trend memoryTrend
		got := false
		for _, m := range c.measured {
			usage := cells.Usage{OOM: cells.OOM{Kills: m.kills, LimitHits: m.limitHits}.After(trend.last.OOM)}
			got = trend.showsShortage(usage)
			trend = trend.after(usage, time.Now())
		}
		if got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestSizeAtKill(t *testing.T) {
	for name, c := range map[string]struct{ before, now, peak, free, want int64 }{
		"a sudden leak":               {10, 0, 600, 610, 600},
		"without a known peak":        {10, 0, 0, 600, 600},
		"a worker has leaked":         {50, 40, 900, 500, 540},
		"the peak was all cache":      {80, 0, 900, 85, 85},
		"the leak has taken its room": {80, 0, 900, 0, 80},
	} {
		trend := memoryTrend{last: cells.Usage{MemoryBytes: c.before}}
		if got := trend.sizeAtKill(cells.Usage{MemoryBytes: c.now, OOM: cells.OOM{PeakBytes: c.peak}}, c.free); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

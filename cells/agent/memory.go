package agent

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
)

// When a cell runs out of memory, the kernel chooses what to kill by the scores in oom_scores.go. Afterwards, the
// agent evicts all forks, which would otherwise be killed again and again in place of the cause, and finds the instance that grew.

const (
	// shortageTime is how long a shortage of memory lasts after the last kill.
	shortageTime = 30 * time.Second

	// maxShortageTime is how long kills count as the same shortage. A new one has to be reported before the alert ends.
	maxShortageTime = app.FailureWindow / 2

	// trendTime is the time constant of an instance's average memory.
	trendTime = 24 * time.Hour

	// maxForkMargin is the most free memory that a fork needs to start after a shortage. A small cell only asks for a tenth of its memory.
	maxForkMargin = 256 << 20
)

// A memoryTrend follows the memory of one container. The usual size is the instance's, and outlives the container.
type memoryTrend struct {
	began time.Time // zero if an earlier agent has started the container
	at    time.Time // of the last measurement
	last  cells.Usage
	usual int64 // see app.MemoryGrowth
}

// after returns the trend with a new measurement.
func (t memoryTrend) after(u cells.Usage, now time.Time) memoryTrend {
	switch {
	case now.Sub(t.began) < app.StableTime: // all that an instance's first process takes meanwhile is growth
	case t.usual == 0:
		t.usual = u.MemoryBytes
	case t.at.IsZero(): // an earlier agent has saved the average, but not its time
	default:
		weight := min(1, float64(now.Sub(t.at))/float64(trendTime))
		t.usual += int64(weight * float64(u.MemoryBytes-t.usual))
	}

	t.at = now
	t.last = u
	return t
}

// showsShortage reports whether a new measurement has a kill for which the cell's memory is to blame.
func (t memoryTrend) showsShortage(u cells.Usage) bool {
	return u.OOM.ByCell && u.OOM.Kills > t.last.OOM.Kills
}

// sizeAtKill estimates the bytes that a container used when the kernel killed one of its processes. The memory that is free now was
// that process's, unless another one was killed, too.
func (t memoryTrend) sizeAtKill(u cells.Usage, free int64) int64 {
	size := u.MemoryBytes + free
	if u.OOM.PeakBytes > 0 {
		size = min(size, u.OOM.PeakBytes)
	}
	return max(size, t.last.MemoryBytes)
}

// A containerSize has the facts about one container for deciding which has caused a shortage.
type containerSize struct {
	instance     *instance
	app          string // for a task, the placement's ID
	bytes, usual int64  // see app.MemoryGrowth
	isFork       bool
	isProtected  bool // it's a database, has a memory limit, or its score isn't known yet
	isBlamed     bool // for a recent shortage
	isJustMarked bool // it has leakOOMScore, and the cell was almost full within shortageTime; only markLeak sets this
}

func (c containerSize) growth() int64 { return c.bytes - c.usual }

// minGrowth returns the number of bytes up to which an app's growth doesn't explain a shortage.
func minGrowth(memory cells.Memory) int64 { return memory.Total / 10 }

// largestGrowth finds the app whose containers together are furthest above their usual sizes. It returns that app's container that has
// grown the most, and the whole app's growth in bytes. Both are zero if nothing has grown.
func largestGrowth(all []containerSize) (largest containerSize, growth int64) {
	byApp := map[string]int64{}
	for _, c := range all {
		byApp[c.app] += max(c.growth(), 0)
	}

	for _, c := range all {
		if cmp.Or(cmp.Compare(byApp[c.app], growth), cmp.Compare(c.growth(), largest.growth())) > 0 {
			largest = c
			growth = byApp[c.app]
		}
	}
	return largest, growth
}

// A memoryShortage is the cell's last shortage of memory.
type memoryShortage struct {
	mu      sync.Mutex // guards the fields below; lock it before Agent.mu
	began   time.Time  // the time of the first kill, which is reported
	at      time.Time  // of the last kill
	culprit *instance  // nil if nothing has grown much
	growth  int64      // of the culprit's app, in bytes
	marked  *instance  // has leakOOMScore; may be nil
	fullAt  time.Time  // when less than minFree was last free

	unclaimed atomic.Pointer[time.Time] // app.HostStatus.OutOfMemoryAt; may be nil
}

// isOngoing reports whether the last kill was less than shortageTime ago. The caller holds s.mu.
func (s *memoryShortage) isOngoing() bool {
	return time.Since(s.at) < shortageTime
}

// measureUsage follows the memory of the instance's container. Once that has finished starting, it also updates the status.
func (in *instance) measureUsage(ctx context.Context) {
	s := in.state()
	if s.GUID == "" {
		return
	}

	usage, err := in.agent.cfg.Runtime.Usage(ctx, s.GUID)
	if err != nil { // either the container is starting or ending, or the next update will succeed
		return
	}

	trend := in.memory.Load()
	usage.OOM = usage.OOM.After(trend.last.OOM)
	next := trend.after(usage, time.Now())
	if !s.HealthyAt.IsZero() || s.IsTask() {
		in.send(lifecycle.Measured{GUID: s.GUID, Usage: usage, UsualBytes: next.usual})
	}

	isKnown := !trend.began.IsZero() || !trend.at.IsZero() // otherwise an earlier agent has dealt with the kills
	if isKnown && trend.showsShortage(usage) {
		in.agent.handleShortage(ctx, in, trend.sizeAtKill(usage, in.agent.cfg.Memory().Free))
	}
	in.memory.CompareAndSwap(trend, &next)
}

// afterOOMKill returns the exit of a container that the kernel has killed with OOM.ByCell set, and deals with any shortage.
func (in *instance) afterOOMKill(ctx context.Context, exit cells.Exit) cells.Exit {
	trend := in.memory.Load()
	exit.OOM = exit.OOM.After(trend.last.OOM)

	if usage := (cells.Usage{OOM: exit.OOM}); trend.showsShortage(usage) {
		in.agent.handleShortage(ctx, in, trend.sizeAtKill(usage, in.agent.cfg.Memory().Free))
	}
	return exit
}

// handleShortage is called after the kernel has killed a process of victim, whose container had victimBytes then.
func (a *Agent) handleShortage(ctx context.Context, victim *instance, victimBytes int64) {
	short := &a.shortage
	short.mu.Lock()
	defer short.mu.Unlock()

	if !short.isOngoing() || time.Since(short.began) >= maxShortageTime {
		a.cfg.Log.Warn("the cell has run out of memory", "killed", victim.assignment().App.Name)
		short.began = time.Now()
		short.culprit = nil
	}
	if !slices.Contains(a.allInstances(), short.culprit) { // a culprit that was removed can't have caused this kill
		short.culprit = nil
		short.growth = minGrowth(a.cfg.Memory())
	}
	short.at = time.Now()

	sizes := a.currentSizes(ctx)
	a.markLeak(sizes)

	others := slices.DeleteFunc(sizes, func(c containerSize) bool { return c.instance == victim })
	if largest, growth := largestGrowth(append(others, victim.size(victimBytes))); growth > short.growth {
		if short.culprit != nil && short.culprit != largest.instance {
			short.culprit.send(lifecycle.Grew{})
		}
		short.culprit = largest.instance
		short.growth = growth
		short.culprit.send(lifecycle.Grew{MemoryGrowth: app.MemoryGrowth{At: short.began.UTC(), UsualBytes: largest.usual, Bytes: largest.bytes}})
	}

	appHasAlert := short.culprit != nil && !short.culprit.state().IsTask() && short.culprit.assignment().Fork == ""
	if appHasAlert {
		short.unclaimed.Store(nil)
	} else {
		short.unclaimed.Store(new(short.began.UTC()))
	}

	for _, in := range a.allInstances() {
		if s := in.state(); s.Assignment.Fork != "" {
			in.send(lifecycle.Evicted{Reason: a.noMemoryForForks(), OwnsNetwork: in.ownsNetwork(s)})
		}
	}
}

// currentSizes is containerSizes with new measurements.
func (a *Agent) currentSizes(ctx context.Context) []containerSize {
	return a.containerSizes(func(_ *instance, guid string) int64 {
		usage, _ := a.cfg.Runtime.Usage(ctx, guid) // zero if the container has ended
		return usage.MemoryBytes
	})
}

// containerSizes describes all containers that have a process. measure returns a container's size in bytes.
func (a *Agent) containerSizes(measure func(in *instance, guid string) int64) (all []containerSize) {
	for _, in := range a.allInstances() {
		if s := in.state(); s.HasProcess() {
			all = append(all, in.size(measure(in, s.GUID)))
		}
	}
	return all
}

// size describes the instance's container, which uses so many bytes.
func (in *instance) size(bytes int64) containerSize {
	s := in.state()
	name := s.Assignment.App.Name
	if s.IsTask() {
		name = in.id
	}

	score := in.oomScore.Load()
	return containerSize{
		instance:    in,
		app:         name,
		bytes:       bytes,
		usual:       in.memory.Load().usual,
		isFork:      s.Assignment.Fork != "",
		isProtected: score == nil || *score < 0 || s.Assignment.App.MemoryMB > 0,
		isBlamed:    s.MemoryGrowth.IsRecent(time.Now()),
	}
}

func (a *Agent) noMemoryForForks() string {
	return fmt.Sprintf("cell %s is short of memory, and forks stop first", a.cfg.ID)
}

// hasMemoryForForks reports whether a fork's container may start.
func (a *Agent) hasMemoryForForks() bool {
	a.shortage.mu.Lock()
	defer a.shortage.mu.Unlock()

	calm := time.Since(a.shortage.at)
	if calm >= app.FailureWindow {
		return true
	}

	memory := a.cfg.Memory()
	return calm >= shortageTime && memory.Free >= min(memory.Total/10, maxForkMargin)
}

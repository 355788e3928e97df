package health

import (
	"context"
	"fmt"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// A new version often converts its data before it listens, and killing it halfway can ruin that data. So the default start
// timeout doesn't apply to an instance with a volume for as long as it's visibly at work.
const (
	workWindow    = 2 * time.Second        // the shortest time over which work is measured
	probeEchoTime = 300 * time.Millisecond // after a probe, in which the app may still be logging it
	minPatience   = 10 * time.Second       // see workWatch.atWork
	busyCPUShare  = 50                     // a fiftieth of a core is more than idle runtimes use
)

// A Sample is the work that a container has done since its start.
type Sample struct {
	Lines     uint64 // of output
	CPU       time.Duration
	DiskBytes int64 // read and written
}

// signOfWork says what a container has done since a sample that was taken some time ago. The result is empty for nothing.
func (s Sample) signOfWork(before Sample, ago time.Duration) string {
	switch {
	case s.Lines > before.Lines:
		return "printing output"
	case s.DiskBytes > before.DiskBytes:
		return "using the disk"
	case s.CPU-before.CPU > ago/busyCPUShare:
		return "using the CPU"
	}
	return ""
}

// A workWatch notices whether a starting instance is at work. Its times are ages, see Target.Age, and 0 means never.
type workWatch struct {
	noticed   bool // the app may notice the probes, and answering them isn't work
	last      Sample
	sampledAt time.Duration
	workedAt  time.Duration
	sign      string
}

// newWorkWatch returns nil if the app has no data to lose, or a start timeout of its own.
func newWorkWatch(a *app.App, c app.Check) *workWatch {
	if !a.WaitsWhileAtWork() {
		return nil
	}
	return &workWatch{noticed: c.Type != app.CheckPort}
}

// sleep waits between two probes, for d or a little longer, and watches the container meanwhile. It returns false once ctx is done.
func (w *workWatch) sleep(ctx context.Context, t Target, d time.Duration) bool {
	if w.noticed || w.sampledAt == 0 {
		backoff.Sleep(ctx, probeEchoTime)
		w.last = t.Sample(ctx)
		w.sampledAt = t.Age()
	}
	if !backoff.Sleep(ctx, max(d, workWindow)) {
		return false
	}

	sample := t.Sample(ctx)
	age := t.Age()
	if sign := sample.signOfWork(w.last, age-w.sampledAt); sign != "" {
		w.workedAt = age
		w.sign = sign
	}
	w.last = sample
	w.sampledAt = age
	return true
}

// atWork reports whether the instance deserves more time. The longer it has worked, the longer it may be quiet. w may be nil.
func (w *workWatch) atWork(age time.Duration) bool {
	if w == nil || w.workedAt == 0 || age > app.MaxWorkingStart {
		return false
	}
	return age-w.workedAt <= min(max(w.workedAt, minPatience), app.DefaultStartTimeout)
}

// explain says why an instance gets more time, although its check fails.
func (w *workWatch) explain(failure error) string {
	sign := "it may be busy"
	if w.sign != "" {
		sign = "it's busy (" + w.sign + ")"
	}
	return fmt.Sprintf("not healthy yet, but %s and has a volume, so it gets up to %.0f hours: %v", sign, app.MaxWorkingStart.Hours(), failure)
}

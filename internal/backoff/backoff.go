// Package backoff decides how long to wait before something is tried or done again.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Delay returns the delay after a number of consecutive failures. The delay is 0 without failures, starts at first, and
// doubles with each further failure, up to longest.
func Delay(failures int, first, longest time.Duration) time.Duration {
	if failures <= 0 {
		return 0
	}
	d := first
	for ; failures > 1 && d < longest; failures-- {
		d *= 2
	}
	return min(d, longest)
}

// Jitter returns a random duration from d/2 to 3d/2, so that nodes don't act in step.
func Jitter(d time.Duration) time.Duration { return d/2 + rand.N(d) }

// Sleep waits for d. It returns false if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}

// UntilTick returns the time until the clock shows the next multiple of interval. Waking an idle process costs more
// than the work that most loops do. Loops that wait this long between rounds share a single wakeup.
func UntilTick(interval time.Duration) time.Duration {
	return interval - time.Duration(time.Now().UnixNano())%interval
}

// Aligned returns d, changed by at most half a second so that a wait ends together with the loops that use UntilTick.
// It suits waits that shouldn't all end at the same tick. A wait of less than two seconds is left as it is.
func Aligned(d time.Duration) time.Duration {
	if d < 2*time.Second {
		return d
	}
	return time.Until(time.Now().Add(d).Round(time.Second))
}

// Tick sleeps for UntilTick. It returns false if ctx is done first.
func Tick(ctx context.Context, interval time.Duration) bool { return Sleep(ctx, UntilTick(interval)) }

// A Backoff counts consecutive failures, and waits after each failure.
type Backoff struct {
	First, Longest time.Duration // see Delay
	failures       int
}

// Sleep waits after a failure, with jitter. It returns false if ctx is done first.
func (b *Backoff) Sleep(ctx context.Context) bool {
	b.failures++
	return Sleep(ctx, Jitter(Delay(b.failures, b.First, b.Longest)))
}

// Reset clears the count of failures. Call Reset after a success.
func (b *Backoff) Reset() { b.failures = 0 }

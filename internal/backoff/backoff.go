// Package backoff decides how long to wait before something is tried or done again.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Delay returns the delay after this many failures in a row: 0 after none, first after one,
// then twice as long each time, up to longest.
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

// UntilTick returns the time until the clock shows the next multiple of interval. Waking an idle process costs more than
// what most of its loops do. Those that wait this long between their rounds wake it together.
func UntilTick(interval time.Duration) time.Duration {
	return interval - time.Duration(time.Now().UnixNano())%interval
}

// Tick sleeps for UntilTick. It returns false if ctx is done first.
func Tick(ctx context.Context, interval time.Duration) bool { return Sleep(ctx, UntilTick(interval)) }

// A Backoff counts failures in a row, and waits after each of them.
type Backoff struct {
	First, Longest time.Duration // see Delay
	failures       int
}

// Sleep waits after a failure, with jitter. It returns false if ctx is done first.
func (b *Backoff) Sleep(ctx context.Context) bool {
	b.failures++
	return Sleep(ctx, Jitter(Delay(b.failures, b.First, b.Longest)))
}

// Reset is for after a success.
func (b *Backoff) Reset() { b.failures = 0 }

package backoff

import (
	"context"
	"time"
)

const (
	throttleFactor = 5                     // a loop may work for one part in so many of the time
	throttleBurst  = 50 * time.Millisecond // how far it may be ahead of that
)

// A Throttle limits a loop that handles changes to a fifth of the time. After a quiet period, a few quick rounds need
// no pause. A Throttle is a leaky bucket, and not safe for concurrent use.
type Throttle struct {
	Interval time.Duration // the minimum average time between rounds
	Longest  time.Duration // the longest pause, however long a round takes; must be positive

	due time.Time // of the next round, if there were no bursts
}

// pause returns how long to wait after a round from began until now.
func (t *Throttle) pause(began, now time.Time) time.Duration {
	if t.due.Before(began) {
		t.due = began
	}
	ahead := t.due.Sub(now) + max(t.Interval, throttleFactor*now.Sub(began))
	ahead = min(ahead, throttleBurst+t.Longest)
	t.due = now.Add(ahead)
	return max(0, ahead-throttleBurst)
}

// Sleep waits after a round that has just ended. It returns false if ctx is done.
func (t *Throttle) Sleep(ctx context.Context, began time.Time) bool {
	if d := t.pause(began, time.Now()); d > 0 {
		return Sleep(ctx, d)
	}
	return ctx.Err() == nil
}

package lifecycle

import (
	"fmt"
	"time"

	"lattice/internal/backoff"
)

// The restart policy: how long to wait before an instance is started again.
const (
	immediateRestarts = 3                // crashes that are followed by an immediate restart
	minCrashDelay     = 10 * time.Second // after the next crash; doubles each time
	// after the first failed start; doubles each time. There is no immediate retry, because it would fail as well
	minStartRetryDelay = time.Second
	maxRestartDelay    = 5 * time.Minute
	CrashReset         = 5 * time.Minute // an instance that was healthy for this long starts with a clean slate
)

// CrashCounter counts the crashes of an instance since it was last healthy for
// CrashReset.
type CrashCounter struct {
	Crashes int `json:"crashes"`
	// the part of Crashes where no process was started: no image, no such command, a full disk
	FailedStarts int `json:"failed_starts,omitempty"`

	CrashingSince time.Time `json:"crashing_since,omitzero"` // when the first of Crashes was followed by a restart
}

// afterCrash returns the counter after one more crash. ran says whether there
// was a process, healthy for how long it had been healthy.
func (c CrashCounter) afterCrash(ran bool, healthy time.Duration) CrashCounter {
	if healthy >= CrashReset {
		c = CrashCounter{}
	}
	c.Crashes++
	if !ran {
		c.FailedStarts++
	}
	return c
}

// restartDelay returns how long to wait after the last crash. Crashes and
// failed starts back off separately: an app that crashes after its registry was
// down for a long time is still restarted immediately.
func (c CrashCounter) restartDelay(ran bool) time.Duration {
	if !ran {
		return backoff.Delay(c.FailedStarts, minStartRetryDelay, maxRestartDelay)
	}
	return backoff.Delay(c.Crashes-c.FailedStarts-immediateRestarts, minCrashDelay, maxRestartDelay)
}

// LikelyToFail reports whether the next start will probably fail like the
// previous ones, so that other instances should start first.
func (c CrashCounter) LikelyToFail() bool { return c.FailedStarts > 0 || c.Crashes > immediateRestarts }

// remainingDelay returns the time left until at, a wall clock time that an
// earlier process saved. It never exceeds maxRestartDelay, even if the clock
// was set back in the meantime.
func remainingDelay(at, now time.Time) time.Duration {
	return min(max(0, at.Sub(now)), maxRestartDelay)
}

// elapsedSince returns the time from at until now. It returns 0 if at is in the
// future, which happens when the clock was set back.
func elapsedSince(at, now time.Time) time.Duration { return max(0, now.Sub(at)) }

// nextStartText says when the next start is.
func nextStartText(pause time.Duration) string {
	if pause <= 0 {
		return "restarting now"
	}
	return fmt.Sprintf("next start in %s", pause.Round(time.Second))
}

package health

import (
	"math/rand/v2"
	"time"

	"lattice/app"
	"lattice/cells"
)

// When instances are probed.
const (
	firstProbeDelay = time.Millisecond // after the process started; the delay then grows
	maxProbes       = 64               // that start at the same time on one cell
	maxExecProbes   = 8                // the limit for checks of type command, which start a process each
	slowProbeTime   = time.Second      // a probe that takes longer releases its slot, since it only waits

	commandStartupInterval = time.Second      // of a starting instance, for checks of type command, whatever their own interval
	unreadyNotice          = 30 * time.Second // a starting instance that isn't ready by then is worth an event
	minReadyTimeout        = 10 * time.Minute // one that isn't ready by then, or within its start timeout if that's longer, fails a rollout
)

// nextStartupDelay returns the delay before the next probe of a starting instance. It
// grows from firstProbeDelay up to most, by a quarter each time, so a probe notices a start
// at most about 25 % late. For commands, which cost far more, it grows by half.
func nextStartupDelay(c app.Check, last, most time.Duration) time.Duration {
	switch {
	case last == 0:
		return min(firstProbeDelay, most)
	case c.Type == app.CheckCommand:
		return min(last+last/2, most)
	}
	return min(last+last/4, most)
}

// probeInterval returns the interval of the check, or usual if it has none.
func probeInterval(c app.Check, usual time.Duration) time.Duration {
	if c.Interval > 0 {
		return time.Duration(c.Interval)
	}
	return usual
}

// failureThreshold returns how many consecutive probes must fail until the
// check has failed.
func failureThreshold(c app.Check) int {
	if c.Failures > 0 {
		return c.Failures
	}
	return app.DefaultCheckFailures
}

// startupInterval returns the longest pause between the probes of a starting instance.
func startupInterval(c app.Check) time.Duration {
	if c.Type == app.CheckCommand {
		return commandStartupInterval
	}
	return app.DefaultStartupInterval
}

// readinessDelay returns the pause before the next readiness check. An instance that isn't ready is
// checked more often, so that it soon gets requests again.
func readinessDelay(c app.Check, last time.Duration, ready, starting bool) time.Duration {
	every := probeInterval(c, app.DefaultCheckInterval)
	switch {
	case ready:
		return Jitter(every)
	case starting:
		return nextStartupDelay(c, last, min(every, startupInterval(c)))
	}
	return Jitter(min(every, app.DefaultCheckInterval))
}

// RandomOffset returns a random part of the interval, so that instances that
// were started or restored together are not all probed at the same moment.
func RandomOffset(every time.Duration) time.Duration { return rand.N(every) }

// Jitter returns the interval, varied by up to 10 %, so that probes don't
// synchronize.
func Jitter(every time.Duration) time.Duration {
	return every - every/10 + rand.N(every/5+1)
}

// StartupCheck returns the check, and its interval, that decides when a
// starting instance is healthy.
func StartupCheck(a *app.App) (app.Check, time.Duration) {
	if a.Startup != nil {
		return *a.Startup, probeInterval(*a.Startup, startupInterval(*a.Startup))
	}
	return a.Check, startupInterval(a.Check)
}

// Port returns the container port to probe.
func Port(c app.Check, l cells.Attachment) int {
	if c.Port != 0 {
		return c.Port
	}
	return l.Ports[0].Container
}

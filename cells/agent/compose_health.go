package agent

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// dockerStartInterval is the time between two probes during a check's start period, unless it has its own.
const dockerStartInterval = 5 * time.Second

// A healthState is the health of a Compose service's container, by Docker's rules.
type healthState struct {
	check    app.Check
	status   app.HealthStatus
	failures int // in a row
}

// inStartPeriod reports whether failures are still excused. age is the time since the container started.
func (h *healthState) inStartPeriod(age time.Duration) bool {
	return h.status == app.HealthStarting && age < time.Duration(h.check.StartPeriod)
}

// interval returns the time until the next probe that counts.
func (h *healthState) interval(age time.Duration) time.Duration {
	if h.inStartPeriod(age) {
		return cmp.Or(time.Duration(h.check.StartInterval), dockerStartInterval)
	}
	return probeInterval(h.check, app.DefaultCheckInterval)
}

// record adds the result of a probe that began at age.
func (h *healthState) record(passed bool, age time.Duration) {
	switch {
	case passed:
		h.status, h.failures = app.HealthHealthy, 0
	case !h.inStartPeriod(age):
		if h.failures++; h.failures >= failureThreshold(h.check) {
			h.status = app.HealthUnhealthy
		}
	}
}

// monitorService is monitorHealth for a Compose service. It's running as soon as its hooks have ended, and no check ever
// stops it.
func (in *instance) monitorService(ctx context.Context, a app.App) error {
	check, isNew := a.ReadinessCheck(), in.rec.HealthyAt.IsZero()
	if isNew {
		failure := in.runHooks(ctx, "post_start", a.PostStart)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		in.markRunning(check != nil, failure)
	}
	var watching sync.WaitGroup
	if check != nil {
		watching.Go(func() { in.watchServiceHealth(ctx, *check) })
	}
	firstLook := randomOffset(listenersInterval)
	if isNew {
		in.awaitListening(ctx)
		firstLook = listenersDelay
	}
	in.watchListeners(ctx, firstLook)
	watching.Wait()
	return ctx.Err()
}

// markRunning records that a Compose service has started. hookFailure is empty if its hooks have succeeded.
func (in *instance) markRunning(hasCheck bool, hookFailure string) {
	in.healthyAt = time.Now()
	now, health := in.healthyAt.UTC(), app.HealthStatus("")
	if hasCheck {
		health = app.HealthStarting
	}
	in.tryPersist(func(r *record) { r.HealthyAt, r.Unready, r.Health, r.HookFailure = now, hasCheck, health, hookFailure })
	in.updateStatus(func(v *app.Instance) {
		v.State, v.Since, v.Reason, v.Cause = app.Running, now, in.rec.Reason, in.rec.Cause
		v.Unready, v.Health, v.HookFailure, v.NotListening = hasCheck, health, hookFailure, true
	})
}

// awaitListening clears Instance.NotListening when the container accepts connections, or after app.ListenTimeout.
func (in *instance) awaitListening(ctx context.Context) {
	for d := firstProbeDelay; time.Since(in.healthyAt) < app.ListenTimeout && !in.listens(ctx); {
		if d = min(2*d, max(time.Since(in.healthyAt)/4, d), app.DefaultStartupInterval); !backoff.Sleep(ctx, d) {
			return
		}
	}
	in.updateListeners(ctx, 0)
	in.updateStatus(func(v *app.Instance) { v.NotListening = false })
}

// listens reports whether others can connect to one of the app's ports, or to any port if it names none. It doesn't
// connect, because the program would notice.
func (in *instance) listens(ctx context.Context) bool {
	ports := in.assignment().App.Ports
	for _, guid := range in.agent.containersInNetwork(in.rec.GUID) {
		all, _ := in.agent.cfg.Runtime.Listeners(ctx, guid) // updateListeners reports errors
		if hasPublicListener(all, ports) {
			return true
		}
	}
	return false
}

// hasPublicListener reports whether others can connect to one of the ports, or to any if there are none.
func hasPublicListener(all []app.Listener, ports []int) bool {
	return slices.ContainsFunc(all, func(l app.Listener) bool {
		return l.IsPublic() && (len(ports) == 0 || slices.Contains(ports, int(l.Address.Port())))
	})
}

// containersInNetwork returns a container, and those that use its network.
func (a *Agent) containersInNetwork(guid string) []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := []string{guid}
	for _, in := range a.instances {
		in.mu.Lock()
		if in.rec.Attachment.NetworkOf == guid {
			all = append(all, in.rec.GUID)
		}
		in.mu.Unlock()
	}
	return all
}

// watchServiceHealth keeps Instance.Health up to date until ctx is done.
func (in *instance) watchServiceHealth(ctx context.Context, c app.Check) {
	h := healthState{check: c, status: cmp.Or(in.snapshot().Health, app.HealthStarting)}
	work := in.watchWork(in.assignment().App, c)
	for sleep := backoff.Sleep; ; {
		due := time.Now().Add(h.interval(time.Since(in.healthyAt)))
		if h.status == app.HealthStarting && in.passesEarly(ctx, c, due) {
			h.record(true, 0)
			in.reportHealth(h, nil, nil)
			continue
		}
		if !sleep(ctx, time.Until(due)) {
			return
		}
		age := time.Since(in.healthyAt)
		err := in.probe(ctx, c)
		if ctx.Err() != nil {
			return
		}
		wasStarting := h.status == app.HealthStarting
		if h.record(err == nil, age); work != nil && wasStarting && h.status == app.HealthUnhealthy {
			work.workedAt = time.Now() // for all we know: it was probed too often to tell
		}
		in.reportHealth(h, err, work)
		if sleep = backoff.Sleep; in.snapshot().Cause == app.CauseAtWork {
			sleep = work.sleep
		}
	}
}

// passesEarly probes a starting container until the next regular probe is due, so that nobody waits a whole interval for
// it. Failures don't count.
//
// A container with ports is only probed while it listens. Images of databases first run a temporary server that nobody
// else can reach, and that passes checks such as pg_isready.
func (in *instance) passesEarly(ctx context.Context, c app.Check, due time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, due)
	defer cancel()
	ports := in.rec.Attachment.Ports
	hasPorts := len(in.assignment().App.Ports) > 0 || len(ports) > 1 || len(ports) == 1 && ports[0].Container != app.DefaultPort
	for backoff.Sleep(ctx, min(time.Since(in.healthyAt)/2+firstProbeDelay, startupInterval(c))) {
		if (!hasPorts || in.listens(ctx)) && in.probe(ctx, c) == nil {
			return true
		}
	}
	return false
}

// reportHealth reports the health after a probe, which has failed with err. A container that was never healthy fails its
// rollout, unless it's at work.
func (in *instance) reportHealth(h healthState, err error, work *workWatch) {
	before := in.snapshot()
	neverHealthy := before.Health == app.HealthStarting || before.Cause == app.CauseReadyTimeout || before.Cause == app.CauseAtWork
	reason, cause := in.rec.Reason, in.rec.Cause
	switch {
	case h.status == app.HealthStarting:
		reason, cause = "not healthy yet: "+err.Error(), ""
	case h.status == app.HealthUnhealthy && neverHealthy && work.atWork(time.Now()):
		reason, cause = work.explain(err), app.CauseAtWork
	case h.status == app.HealthUnhealthy && neverHealthy:
		reason, cause = "unhealthy: "+err.Error(), app.CauseReadyTimeout
	case h.status == app.HealthUnhealthy:
		reason, cause = "unhealthy: "+err.Error(), app.CauseUnready
	}
	unready := h.status != app.HealthHealthy
	switch {
	case h.status != before.Health:
		in.tryPersist(func(r *record) { r.Unready, r.Health = unready, h.status })
		text := "the instance is " + string(h.status)
		if unready {
			text += fmt.Sprintf(": %s: %v", failedChecks(h.failures), err)
		}
		in.logEvent(app.SourceHealth, text)
	case !unready || reason == before.Reason:
		return
	}
	in.updateStatus(func(v *app.Instance) { v.Health, v.Unready, v.Reason, v.Cause = h.status, unready, reason, cause })
}

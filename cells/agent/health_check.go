package agent

import (
	"context"
	"fmt"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// monitorHealth probes the instance until it becomes healthy, and then until it
// fails its health check. It returns the reason. It also keeps the instance's
// readiness up to date.
func (in *instance) monitorHealth(ctx context.Context) error {
	a, firstLook := in.assignment().App, randomOffset(listenersInterval)
	if a.Compose {
		return in.monitorService(ctx, a)
	}
	if in.rec.HealthyAt.IsZero() {
		if err := in.waitUntilHealthy(ctx, a); err != nil {
			return err
		}
		in.markHealthy(a.ReadinessCheck() != nil)
		firstLook = listenersDelay
	}
	ctx, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer func() { stop(); watching.Wait() }()
	watching.Go(func() { in.watchListeners(ctx, firstLook) })
	if c := a.ReadinessCheck(); c != nil {
		watching.Go(func() { in.watchReadiness(ctx, *c) })
	}
	return in.watchLiveness(ctx, a.Check)
}

func (in *instance) waitUntilHealthy(ctx context.Context, a app.App) error {
	limit := startTimeout(a)
	began := time.Now()
	c, most := startupCheck(a)
	reported, work := "", in.watchWork(a, c)
	for d := nextStartupDelay(c, 0, most); ; d = nextStartupDelay(c, d, most) {
		err := in.probe(ctx, c)
		if err == nil {
			return nil
		}
		took := time.Since(began)
		if took > limit && !work.atWork(time.Now()) {
			if in.snapshot().Cause == app.CauseAtWork {
				limit = took.Round(time.Second)
			}
			return &causedError{fmt.Errorf("not healthy within %s: %w", limit, in.explainFailure(ctx, c, err)), app.CauseStartTimeout}
		}
		if took >= most { // it takes long enough for the user to notice
			err = in.explainFailure(ctx, c, err)
			why, cause := "not healthy yet: "+err.Error(), app.CauseStarting
			if took > limit {
				why, cause = work.explain(err), app.CauseAtWork
			}
			if why != reported {
				reported = why
				in.updateStatus(func(v *app.Instance) { v.Reason, v.Cause = why, cause })
			}
		}
		sleep := backoff.Sleep
		if took > limit/2 {
			sleep = work.sleep
		}
		if !sleep(ctx, d) {
			return ctx.Err()
		}
	}
}

func startTimeout(a app.App) time.Duration {
	if a.StartTimeout > 0 {
		return time.Duration(a.StartTimeout)
	}
	return app.DefaultStartTimeout
}

// markHealthy records that the instance passed its startup check. An instance
// with a readiness check gets no traffic until that check has passed as well.
func (in *instance) markHealthy(unready bool) {
	in.healthyAt = time.Now()
	now := in.healthyAt.UTC()
	defer in.tryPersist(func(r *record) { r.HealthyAt, r.Unready = now, unready }) // requests needn't wait for the disk
	text := "the instance is healthy"
	if unready {
		text += "; it gets no traffic until it is ready"
	}
	in.logEvent(app.SourceHealth, text)
	in.updateStatus(func(v *app.Instance) {
		v.State, v.Since, v.Unready, v.Reason, v.Cause = app.Running, now, unready, in.rec.Reason, in.rec.Cause
	})
}

// watchLiveness returns once the health check has failed or ctx is done.
func (in *instance) watchLiveness(ctx context.Context, c app.Check) error {
	if c.Type == app.CheckNone {
		<-ctx.Done()
		return ctx.Err()
	}
	every := probeInterval(c, app.DefaultCheckInterval)
	s := healthThreshold{healthy: true, threshold: failureThreshold(c)}
	for d := randomOffset(every); backoff.Sleep(ctx, d); d = jitter(every) {
		err := in.probe(ctx, c)
		if s.record(err == nil) {
			return &causedError{
				fmt.Errorf("no longer healthy, %s: %w", failedChecks(s.failures), in.explainFailure(ctx, c, err)), app.CauseUnhealthy,
			}
		}
	}
	return ctx.Err()
}

func failedChecks(n int) string {
	if n == 1 {
		return "a check failed"
	}
	return fmt.Sprintf("%d checks failed in a row", n)
}

// watchReadiness keeps the instance's readiness up to date until ctx is done.
func (in *instance) watchReadiness(ctx context.Context, c app.Check) {
	s := healthThreshold{healthy: !in.rec.Unready, threshold: failureThreshold(c)}
	starting, begun, limit := !s.healthy, time.Now(), max(startTimeout(in.assignment().App), minReadyTimeout)
	var d time.Duration
	if s.healthy {
		d = randomOffset(probeInterval(c, app.DefaultCheckInterval))
	}
	work := in.watchWork(in.assignment().App, c)
	for sleep := backoff.Sleep; sleep(ctx, d); {
		err := in.probe(ctx, c)
		if err != nil {
			err = in.explainFailure(ctx, c, err)
		}
		if ctx.Err() != nil {
			return
		}
		switch changed := s.record(err == nil); {
		case changed && s.healthy:
			starting = false
			in.markReady()
		case changed:
			in.markUnready(s.failures, err)
		case starting && time.Since(begun) > limit && work.atWork(time.Now()):
			in.reportUnready(app.CauseAtWork, work.explain(err))
		case !s.healthy && starting && time.Since(begun) > limit:
			in.reportUnready(app.CauseReadyTimeout, fmt.Sprintf("not ready within %s: %v", limit, err))
		case !s.healthy && (!starting || time.Since(begun) > unreadyNotice):
			in.reportUnready(app.CauseUnready, "not ready: "+err.Error())
			// it takes long enough for the user to notice
		case !s.healthy && d >= min(startupInterval(c), probeInterval(c, app.DefaultCheckInterval)):
			in.reportUnready("", "not ready: "+err.Error())
		}
		d = readinessDelay(c, d, s.healthy, starting && time.Since(begun) < limit)
		if sleep = backoff.Sleep; starting && time.Since(begun) > limit-app.DefaultStartTimeout {
			sleep = work.sleep
		}
	}
}

func (in *instance) markReady() {
	in.tryPersist(func(r *record) { r.Unready = false })
	in.logEvent(app.SourceHealth, "the instance is ready")
	in.updateStatus(func(v *app.Instance) { v.Unready, v.Reason, v.Cause = false, in.rec.Reason, in.rec.Cause })
}

func (in *instance) markUnready(missed int, err error) {
	in.tryPersist(func(r *record) { r.Unready = true })
	in.logEvent(app.SourceHealth, fmt.Sprintf("the instance is no longer ready and gets no traffic: %s: %v", failedChecks(missed), err))
	in.reportUnready(app.CauseUnready, "not ready: "+err.Error())
}

// reportUnready reports why the readiness check fails.
func (in *instance) reportUnready(cause app.Cause, reason string) {
	before := in.snapshot()
	if before.Unready && before.Reason == reason && before.Cause == cause {
		return // already reported
	}
	if cause != "" && before.Unready && before.Cause != cause { // a starting instance takes too long
		in.logEvent(app.SourceHealth, reason)
	}
	in.updateStatus(func(v *app.Instance) { v.Unready, v.Reason, v.Cause = true, reason, cause })
}

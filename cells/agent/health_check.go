package agent

import (
	"context"
	"errors"
	"time"

	"lattice/app"
	"lattice/cells/agent/health"
	"lattice/cells/agent/lifecycle"
)

// monitorHealth takes a process through its start, and then keeps its readiness and listeners up to date. It returns why
// the process has to be stopped, or the error of ctx. No check ever stops a Compose service.
func (in *instance) monitorHealth(ctx context.Context, s *lifecycle.State) error {
	isNew := s.HealthyAt.IsZero()
	var err error
	if isNew {
		err = in.finishStarting(ctx, s)
	} else if s.SleepsStopped() {
		err = in.finishWaking(ctx, s)
	}
	if err != nil {
		return err
	}

	listeners := func(ctx context.Context, s *lifecycle.State) error { return in.watchListeners(ctx, s, isNew) }
	return firstError(ctx, in.state(), in.watchLiveness, in.watchReadiness, listeners, in.answerSurveys)
}

func (in *instance) finishStarting(ctx context.Context, s *lifecycle.State) error {
	a := &s.Assignment.App
	if a.Compose {
		in.send(lifecycle.Started{HookFailure: in.runPostStart(ctx, s)})
		return ctx.Err()
	}

	err := failedCheck(health.Watch(ctx, in.target(s), health.Startup(a), func(v health.Verdict) {
		in.send(lifecycle.Noted{Reason: v.Reason, Cause: v.Cause})
	}))
	if err != nil {
		return err
	}
	if err := in.awaitBaseline(ctx, s); err != nil {
		return err
	}
	in.send(lifecycle.Started{})
	return nil
}

func (in *instance) watchLiveness(ctx context.Context, s *lifecycle.State) error {
	a := &s.Assignment.App
	if a.Compose || a.Check.Type == app.CheckNone {
		return nil
	}
	return failedCheck(health.Watch(ctx, in.target(s), health.Liveness(a.Check), ignoreVerdict))
}

func (in *instance) watchReadiness(ctx context.Context, s *lifecycle.State) error {
	a := &s.Assignment.App
	if a.ReadinessCheck() == nil {
		return nil
	}

	t := in.target(s)
	policy := health.Readiness(a, !s.Unready)
	if a.Compose {
		ports := s.Attachment.Ports
		hasPorts := len(a.Ports) > 0 || len(ports) > 1 || (len(ports) == 1 && ports[0].Container != app.DefaultPort)
		policy = health.Docker(a, s.Health, hasPorts)
		t.began = t.began.Add(-max(0, time.Since(s.HealthyAt))) // the start period doesn't begin again with the agent
	}

	return failedCheck(health.Watch(ctx, t, policy, func(v health.Verdict) {
		if v.Log != "" {
			in.logEvent(app.SourceHealth, v.Log)
		}
		in.send(lifecycle.Checked{Status: v.Status, Note: lifecycle.Noted{Reason: v.Reason, Cause: v.Cause}})
	}))
}

func ignoreVerdict(health.Verdict) {}

// failedCheck turns the results of health.Watch into one error.
func failedCheck(v health.Verdict, err error) error {
	if v.Status == app.HealthUnhealthy {
		return &causedError{error: errors.New(v.Reason), cause: v.Cause}
	}
	return err
}

// A target is a health.Target for one check of one process.
type target struct {
	in        *instance
	s         *lifecycle.State // at the start of the check
	began     time.Time
	frozenFor time.Duration // before began

	scannedAt time.Time // see Explain and scanSometimes
	closed    []app.ClosedPort
}

func (in *instance) target(s *lifecycle.State) *target {
	now := time.Now()
	return &target{in: in, s: s, began: now, frozenFor: in.state().FrozenFor(now)}
}

func (t *target) Age() time.Duration {
	now := time.Now()
	return now.Sub(t.began) - (t.in.state().FrozenFor(now) - t.frozenFor)
}

func (t *target) Sample(ctx context.Context) health.Sample {
	cfg := &t.in.agent.cfg
	usage, _ := cfg.Runtime.Usage(ctx, t.s.GUID) // fails if the container has ended
	sample := health.Sample{CPU: usage.CPU, DiskBytes: cfg.Runtime.DiskIO(t.s.GUID)}
	if cfg.LastLogSeq != nil {
		sample.Lines = cfg.LastLogSeq(t.s.GUID)
	}
	return sample
}

// Probe repeats a probe that has failed while the container was frozen, or cut off for want of a lease.
func (t *target) Probe(ctx context.Context, c app.Check) error {
	in := t.in
	for {
		if in.state().SleepsFrozen() && !in.awaitAwake(ctx) {
			return ctx.Err()
		}
		if err := in.awaitLease(ctx, func(string) {}); err != nil {
			return err
		}
		before, err := in.enter(ctx, lifecycle.NeedCheck)
		if err != nil {
			return err
		}

		mayFallAsleep := before.SleepOrder() != nil && !before.HealthyAt.IsZero() && !before.Asleep()
		if mayFallAsleep {
			in.measureWork(ctx, t.s.GUID, 1)
		}
		err = in.agent.prober.Probe(ctx, c, &before.Assignment.App, t.s.Attachment, t.s.Domain)
		if mayFallAsleep {
			in.measureWork(ctx, t.s.GUID, -1)
		}

		after := in.send(lifecycle.Left{})
		wasDisturbed := after.FrozenSince(before) || in.agent.lapsedLease(after) != ""
		if err == nil || ctx.Err() != nil || !wasDisturbed {
			return err
		}
	}
}

// Package health runs the health checks of containers. There is one loop, [Watch]. A [Policy] decides when the loop probes
// and what the results mean: [Startup], [Liveness] and [Readiness] for apps, and [Docker] for Compose services.
// [Trial] is for updates without a health check. A [Prober] carries out the single probes.
package health

import (
	"context"
	"errors"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// A Target is the container that Watch checks.
type Target interface {
	// Probe runs a check once. Probe waits while the container is frozen, so a pause is never a failure.
	Probe(ctx context.Context, c app.Check) error

	// Explain returns a better reason than a failed probe's error if there is any, such as a server on the wrong port.
	Explain(ctx context.Context, c app.Check, err error) error

	// Listens reports whether other containers can connect, without connecting.
	Listens(ctx context.Context) bool

	// Sample returns the work that the container has done so far.
	Sample(ctx context.Context) Sample

	// Age returns the time since Watch was called, or since a service's start, without the time that the container was frozen.
	Age() time.Duration
}

// A Verdict is a Policy's conclusion after a probe.
type Verdict struct {
	Status app.HealthStatus
	Reason string // why the container isn't healthy; empty if that isn't worth reporting yet
	Cause  app.Cause
	Log    string // a line for the instance's log, if any

	final bool // the watch ends
}

// A Policy is the state of one check of one process. Only one call of Watch may use a Policy.
type Policy interface {
	// next plans the next probe.
	next(age time.Duration) plan

	// record returns the verdict after a probe that began and ended at the given ages. A zero Verdict changes nothing.
	record(err error, began, ended time.Duration) Verdict
}

type plan struct {
	check app.Check
	delay time.Duration
	work  *workWatch // looks for signs of work during the delay; may be nil

	explain      bool          // a failure will be shown to users
	explainFrom  time.Duration // the age before which no failure is shown; a probe may end much later than planned
	needListener bool          // skip the probe unless the container listens
	limit        time.Duration // give the probe up after this time; 0 leaves it to the check's timeout
}

// Watch probes the target, and calls report with each new verdict. Watch returns the policy's final verdict, which isn't
// reported, or the error of ctx.
func Watch(ctx context.Context, t Target, p Policy, report func(Verdict)) (Verdict, error) {
	var last Verdict
	for {
		plan := p.next(t.Age())
		if !plan.wait(ctx, t) {
			return Verdict{}, ctx.Err()
		}

		began := t.Age()
		err := plan.probe(ctx, t)
		if ctx.Err() != nil {
			return Verdict{}, ctx.Err()
		}

		v := p.record(err, began, t.Age())
		if v.final {
			return v, nil
		}
		if v.Status != "" && v != last {
			report(v)
			last = v
		}
	}
}

// wait returns when the probe is due, or false once ctx is done.
func (p plan) wait(ctx context.Context, t Target) bool {
	if p.work != nil {
		return p.work.sleep(ctx, t, p.delay)
	}
	return backoff.Sleep(ctx, p.delay)
}

func (p plan) probe(ctx context.Context, t Target) error {
	if p.limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, p.limit)
		defer cancel()
	}
	if p.needListener && !t.Listens(ctx) {
		return errors.New("nothing listens yet")
	}

	err := t.Probe(ctx, p.check)
	if err != nil && p.explain && t.Age() >= p.explainFrom {
		return t.Explain(ctx, p.check, err)
	}
	return err
}

// AwaitListener returns true when the target listens, and false when it has reached an age or ctx is done.
func AwaitListener(ctx context.Context, t Target, limit time.Duration) bool {
	for !t.Listens(ctx) {
		if t.Age() >= limit || !backoff.Sleep(ctx, min(firstProbeDelay+t.Age()/4, app.DefaultStartupInterval)) {
			return false
		}
	}
	return true
}

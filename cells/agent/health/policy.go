package health

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"lattice/app"
)

// StartTimeout returns how long an app's instance may take to become healthy.
func StartTimeout(a *app.App) time.Duration {
	return cmp.Or(time.Duration(a.StartTimeout), app.DefaultStartTimeout)
}

// Startup returns the policy for a starting app. The final verdict is healthy at the first success, and unhealthy after the
// start timeout. An app with data to lose gets more time while it is visibly at work.
func Startup(a *app.App) Policy {
	check, longest := StartupCheck(a)
	return &startup{check: check, longest: longest, limit: StartTimeout(a), work: newWorkWatch(a, check)}
}

// UntilPassing returns a policy like Startup for any check, with a fixed age as the limit.
func UntilPassing(c app.Check, limit time.Duration) Policy {
	return &startup{check: c, longest: startupInterval(c), limit: limit}
}

type startup struct {
	check    app.Check
	delay    time.Duration
	longest  time.Duration // the highest delay; a start that takes longer is reported
	limit    time.Duration
	work     *workWatch
	extended bool
}

func (s *startup) next(age time.Duration) plan {
	p := plan{check: s.check, delay: s.delay, explain: true, explainFrom: min(s.longest, s.limit)}
	if s.delay > 0 && age > s.limit/2 {
		p.work = s.work
	}
	s.delay = nextStartupDelay(s.check, s.delay, s.longest)
	return p
}

func (s *startup) record(err error, _, age time.Duration) Verdict {
	switch {
	case err == nil:
		return Verdict{Status: app.HealthHealthy, final: true}
	case age > s.limit && s.work.atWork(age) && !errors.Is(err, errWrongPort):
		s.extended = true
		return Verdict{Status: app.HealthStarting, Reason: s.work.explain(err), Cause: app.CauseAtWork}
	case age > s.limit:
		granted := s.limit
		if s.extended {
			granted = age.Round(time.Second)
		}
		reason := fmt.Sprintf("not healthy within %s: %v", granted, err)
		return Verdict{Status: app.HealthUnhealthy, Reason: reason, Cause: app.CauseStartTimeout, final: true}
	case age >= s.longest:
		return Verdict{Status: app.HealthStarting, Reason: "not healthy yet: " + err.Error(), Cause: app.CauseStarting}
	}

	return Verdict{}
}

// A tally turns single results into a stable status: one success makes a container healthy, and the check's number of
// consecutive failures makes it unhealthy.
type tally struct {
	check    app.Check
	status   app.HealthStatus
	failures int
}

// add counts a result, and reports whether the status has changed.
func (t *tally) add(passed bool) bool {
	before := t.status
	if passed {
		t.status = app.HealthHealthy
		t.failures = 0
	} else {
		t.failures++
	}

	if t.failures >= failureThreshold(t.check) {
		t.status = app.HealthUnhealthy
	}
	return t.status != before
}

func (t *tally) interval() time.Duration { return probeInterval(t.check, app.DefaultCheckInterval) }

func (t *tally) describe(err error) string {
	if t.failures == 1 {
		return fmt.Sprintf("a check failed: %v", err)
	}
	return fmt.Sprintf("%d checks failed in a row: %v", t.failures, err)
}

// Liveness returns the policy for an app that has started. The only verdict is final: the container is unhealthy.
func Liveness(c app.Check) Policy {
	return &liveness{tally: tally{check: c, status: app.HealthHealthy}}
}

type liveness struct {
	tally
	begun bool
}

func (l *liveness) next(time.Duration) plan {
	p := plan{check: l.check, delay: Jitter(l.interval()), explain: l.failures+1 >= failureThreshold(l.check)}
	if !l.begun {
		l.begun = true
		p.delay = RandomOffset(l.interval())
	}
	return p
}

func (l *liveness) record(err error, _, _ time.Duration) Verdict {
	if !l.add(err == nil) {
		return Verdict{}
	}
	return Verdict{Status: l.status, Reason: "no longer healthy, " + l.describe(err), Cause: app.CauseUnhealthy, final: true}
}

// Readiness returns the policy for an app's readiness check, which must exist. No verdict is final. ready is the last known result.
func Readiness(a *app.App, ready bool) Policy {
	check := *a.ReadinessCheck()
	r := &readiness{starting: !ready, limit: max(StartTimeout(a), minReadyTimeout), work: newWorkWatch(a, check)}
	r.tally = tally{check: check, status: app.HealthUnhealthy}
	if ready {
		r.status = app.HealthHealthy
		r.delay = RandomOffset(r.interval())
	}
	return r
}

type readiness struct {
	tally
	starting bool // the check has never passed
	delay    time.Duration
	limit    time.Duration
	work     *workWatch
	cause    app.Cause // of the last verdict
}

func (r *readiness) next(age time.Duration) plan {
	p := plan{check: r.check, delay: r.delay, explain: true}
	if r.starting && age > r.limit-app.DefaultStartTimeout {
		p.work = r.work
	}
	return p
}

func (r *readiness) record(err error, _, age time.Duration) Verdict {
	changed := r.add(err == nil)
	ready := r.status == app.HealthHealthy
	r.starting = r.starting && !ready

	v := Verdict{Status: r.status}
	if !ready {
		v.Reason, v.Cause = r.explain(err, age)
	}

	switch {
	case changed && ready:
		v.Log = app.LineReady
	case changed:
		v.Log = app.LineUnready + ": " + r.describe(err)
	case v.Cause != r.cause: // a starting instance takes too long
		v.Log = v.Reason
	}

	r.cause = v.Cause
	r.delay = readinessDelay(r.check, r.delay, ready, r.starting && age < r.limit)
	return v
}

func (r *readiness) explain(err error, age time.Duration) (string, app.Cause) {
	isLate := r.starting && age > r.limit
	switch {
	case isLate && r.work.atWork(age):
		return r.work.explain(err), app.CauseAtWork
	case isLate:
		return fmt.Sprintf("not ready within %s: %v", r.limit, err), app.CauseReadyTimeout
	case !r.starting, age > unreadyNotice:
		return "not ready: " + err.Error(), app.CauseUnready
	case r.delay >= min(startupInterval(r.check), r.interval()): // long enough for the user to notice
		return "not ready: " + err.Error(), ""
	}

	return "", ""
}

// dockerStartInterval is the time between two probes during a check's start period, unless the check has its own.
const dockerStartInterval = 5 * time.Second

// Docker returns the policy for a Compose service's health check, which must exist. No verdict is final. status is the
// last known result, and may be empty.
//
// Between Docker's probes, a starting service gets early probes whose failures don't count, so that nobody waits a whole
// interval. With hasPorts, early probes require a listener: images of databases first run a temporary server that nobody
// else can reach, and that passes checks such as pg_isready.
func Docker(a *app.App, status app.HealthStatus, hasPorts bool) Policy {
	check := *a.ReadinessCheck()
	d := &docker{hasPorts: hasPorts, work: newWorkWatch(a, check)}
	d.tally = tally{check: check, status: cmp.Or(status, app.HealthStarting)}
	d.neverHealthy = d.status == app.HealthStarting
	return d
}

type docker struct {
	tally
	hasPorts     bool
	neverHealthy bool
	due          time.Duration // the age for the next probe that counts; 0 until planned
	early        bool          // the planned probe is an early probe
	work         *workWatch
	atWork       bool
}

func (d *docker) inStartPeriod(age time.Duration) bool {
	return d.status == app.HealthStarting && age < time.Duration(d.check.StartPeriod)
}

// intervalAt returns the time until the next probe that counts.
func (d *docker) intervalAt(age time.Duration) time.Duration {
	if d.inStartPeriod(age) {
		return cmp.Or(time.Duration(d.check.StartInterval), dockerStartInterval)
	}
	return d.interval()
}

func (d *docker) next(age time.Duration) plan {
	d.due = cmp.Or(d.due, age+d.intervalAt(age))
	p := plan{check: d.check, delay: d.due - age}
	if d.atWork {
		p.work = d.work
	}

	earlyDelay := min(age/2+firstProbeDelay, startupInterval(d.check))
	d.early = d.status == app.HealthStarting && earlyDelay < p.delay
	if d.early {
		p.limit = p.delay - earlyDelay
		p.delay = earlyDelay
		p.needListener = d.hasPorts
	}
	return p
}

func (d *docker) record(err error, began, age time.Duration) Verdict {
	if d.early && err != nil {
		return Verdict{}
	}
	d.due = 0
	d.neverHealthy = d.neverHealthy && err != nil

	changed := false
	if err == nil || !d.inStartPeriod(began) {
		changed = d.add(err == nil)
	}
	if changed && d.neverHealthy && d.work != nil {
		d.work.workedAt = age // for all we know: the service was probed too often to tell
	}
	d.atWork = d.neverHealthy && d.work.atWork(age)

	v := Verdict{Status: d.status}
	v.Reason, v.Cause = d.explain(err)
	if changed && err == nil {
		v.Log = app.LineHealthy
	} else if changed {
		v.Log = "the instance is unhealthy: " + d.describe(err)
	}
	return v
}

// explain says why the service isn't healthy. A service that was never healthy fails its rollout, unless it is at work.
func (d *docker) explain(err error) (string, app.Cause) {
	switch {
	case d.status == app.HealthHealthy:
		return "", ""
	case d.status == app.HealthStarting:
		return "not healthy yet: " + err.Error(), ""
	case d.atWork:
		return d.work.explain(err), app.CauseAtWork
	case d.neverHealthy:
		return "unhealthy: " + err.Error(), app.CauseReadyTimeout
	}

	return "unhealthy: " + err.Error(), app.CauseUnready
}

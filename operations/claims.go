package operations

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/human"
)

// quietWait is how long an operation waits before it says for what, or is refused. Most captures are over by then, and the brain has
// noticed that the client of the previous command has ended.
const quietWait = 500 * time.Millisecond

var errStopping = fmt.Errorf("the leader is stopping, and nothing was changed: try again (%w)", app.ErrUnavailable)

// A place is a ticket with its operation. Runner.mu guards it.
type place struct {
	ticket
	op *Op
}

// A finding is a verdict with the operations that it names.
type finding struct {
	isOver    bool // the claim will never be granted
	outcome   outcome
	because   *Op
	cancels   []*Op
	overtakes []*Op
	retryAt   time.Time // when the verdict may change although the queue hasn't; zero: never
}

// Claim waits until the operation has what its kind needs in all of its projects. The error is an ErrConflict if it can't wait, or the
// cause with which ctx or the operation's context has ended. Unless Claim fails, release gives the claims up, as End does. It can be
// called several times.
func (o *Op) Claim(ctx context.Context) (release func(), err error) {
	projects := slices.Clone(o.spec.Projects)
	if len(projects) == 0 || o.spec.claim() == Nothing {
		return func() {}, nil
	}

	// It only waits in one project at a time, and holds nothing meanwhile. So a project is never kept waiting by another one's work.
	for {
		first, err := o.claim(ctx, o.spec.claim(), projects[0])
		if err != nil {
			return nil, err
		}

		held := []func(){first}
		release = func() {
			for _, f := range held {
				f()
			}
		}
		for _, project := range projects[1:] {
			f, isGranted := o.tryClaim(project)
			if !isGranted {
				break
			}
			held = append(held, f)
		}
		if len(held) == len(projects) {
			return release, nil
		}

		release()
		busy := len(held)
		projects[0], projects[busy] = projects[busy], projects[0]
	}
}

// tryClaim is claim for a project in which the operation needn't wait.
func (o *Op) tryClaim(project string) (release func(), isGranted bool) {
	own, release := o.takePlace(project, o.spec.claim())
	f := o.runner.tryGrant(project, own)
	if f.isOver || f.outcome != proceed {
		release()
		return nil, false
	}

	o.warnOfOverlaps(own.claim, f.overtakes)
	return release, true
}

// takePlace joins a project's queue, until leave is called.
func (o *Op) takePlace(project string, claim Claim) (own *place, leave func()) {
	own = o.enqueue(project, ticket{claim: claim, isPlanned: o.spec.IsPlanned})
	return own, sync.OnceFunc(func() { o.runner.dequeue(project, func(p *place) bool { return p == own }) })
}

// Resume is Claim for an operation that an earlier leader has begun. It never waits.
func (o *Op) Resume() (release func()) {
	if o.spec.claim() == Nothing {
		return func() {}
	}

	for _, project := range o.spec.Projects {
		o.enqueue(project, ticket{claim: o.spec.claim(), since: time.Now()})
	}
	return o.releaseAll
}

// ClaimMoment waits until the operation of ctx can capture a project's data. The caller has begun its work, and may hold what the
// other operation needs, so the wait is limited. Without an operation, nothing is claimed. The results are as for Op.Claim, and
// release also gives up the operation's Copy.
func ClaimMoment(ctx context.Context, project string) (release func(), err error) {
	o := FromContext(ctx)
	if o == nil || o.spec.ClaimsNothing {
		return func() {}, nil
	}

	const limit = 2 * StuckAfter
	tooLong := app.Conflict("other operations have kept changing %s for %s: try again when 'ltc operations --project %[1]s' shows none",
		project, human.Age(limit))
	ctx, stop := context.WithTimeoutCause(ctx, limit, tooLong)
	defer stop()

	endMoment, err := o.claim(ctx, Capture, project)
	if err != nil {
		return nil, err
	}
	return func() {
		o.runner.dequeue(project, func(p *place) bool { return p.op == o && p.claim == Copy })
		endMoment()
	}, nil
}

// ClaimNow is Op.Claim for the operation of ctx, if that has Spec.ClaimsLate. The claims last until the operation ends.
func ClaimNow(ctx context.Context) error {
	o := FromContext(ctx)
	if o == nil || !o.spec.ClaimsLate {
		return nil
	}
	_, err := o.Claim(ctx)
	return err
}

// IsClaimed reports whether an operation has a claim on a project.
func (r *Runner) IsClaimed(project string, claim Claim) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.queues[project], func(p *place) bool { return p.claim == claim && p.isHeld() })
}

func (o *Op) claim(ctx context.Context, claim Claim, project string) (release func(), err error) {
	if claim == Nothing {
		return func() {}, nil
	}

	own, release := o.takePlace(project, claim)
	if err := o.await(ctx, project, own); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// await returns nil once the claim of a place is granted.
func (o *Op) await(ctx context.Context, project string, own *place) error {
	defer o.setBlocker(nil)

	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer context.AfterFunc(o.ctx, func() { stop(context.Cause(o.ctx)) })()

	quietUntil := time.Now().Add(quietWait)
	var announced *Op
	asked := map[*Op]bool{} // to cancel

	for ctx.Err() == nil {
		changed := o.runner.queuesChanged.Changed()
		f := o.runner.tryGrant(project, own)
		isQuiet := time.Now().Before(quietUntil)
		switch {
		case f.isOver:
			return cmp.Or(context.Cause(ctx), errStopping)
		case f.outcome == refuse && !isQuiet:
			return o.refusal(f.because)
		case f.outcome == proceed:
			o.warnOfOverlaps(own.claim, f.overtakes)
			return nil
		}

		for _, other := range f.cancels {
			if !asked[other] && other.cancelFor(o.owner) == nil { // otherwise it has just ended, or has to be waited for
				o.Printf("Cancelling %s (%s).", other.Record(), other.spec.ID)
				announced = other
			}
			asked[other] = true
		}

		o.setBlocker(f.because)
		switch {
		case isQuiet:
			f.retryAt = quietUntil
		case announced != f.because:
			announced = f.because
			o.Printf("%s", o.describeWait(f.because))
		}
		awaitChange(ctx, changed, f.retryAt)
	}
	return context.Cause(ctx)
}

// describe names other as the owner of o may know it. o is nil for a request that isn't an operation, whose locks are in its own project.
func (o *Op) describe(other *Op) (text string, isVisible bool) {
	record := other.Record()
	isInSameProjects := o == nil || slices.Equal(record.Projects, o.spec.Projects)
	if isInSameProjects || record.IsVisibleTo(o.owner) {
		return record.String(), true
	}
	return "an operation that also involves other projects", false
}

// refusal returns the error of an operation that doesn't wait for other.
func (o *Op) refusal(other *Op) error {
	text, isVisible := o.describe(other)
	err := app.WithCause(app.Conflict("nothing was changed, because %s is under way, and has to end first", text), app.ErrOperationUnderWay)
	if !isVisible {
		return err
	}
	return app.WithRemedies(err,
		app.NewRemedy("follows it", "operation", "show", other.spec.ID),
		app.NewRemedy("cancels it", "operation", "cancel", other.spec.ID))
}

// describeWait tells the user what o waits for, and what can be done about that.
func (o *Op) describeWait(other *Op) string {
	text, isVisible := o.describe(other)
	switch {
	case !isVisible:
		return fmt.Sprintf("Waiting for %s. An admin can cancel it.", text)
	case other.spec.Kind == app.OperationRotation:
		return fmt.Sprintf("Waiting for %s, which can't be cancelled. 'ltc operation show %s' follows it.", text, other.spec.ID)
	}
	return fmt.Sprintf("Waiting for %s. 'ltc operation show %s' follows it, and 'ltc operation cancel %[2]s' cancels it.", text, other.spec.ID)
}

// warnOfOverlaps warns the operation that copies data, once for each other one that now runs beside it.
func (o *Op) warnOfOverlaps(claim Claim, others []*Op) {
	for _, other := range others {
		if _, hasWarned := o.overtaken.LoadOrStore(other, true); hasWarned {
			continue
		}
		if claim == Deploy || claim == Planned {
			other.Printf("warning: %s has begun during the copy, so the data may be from after it", o.Record())
			continue
		}
		o.Printf("warning: not waiting for %s, which has been running for over %s: the data may be in the middle of a migration",
			other.Record(), human.Age(StuckAfter))
	}
}

// awaitChange returns when ctx ends, changed is closed, or a time has come that isn't zero.
func awaitChange(ctx context.Context, changed <-chan struct{}, until time.Time) {
	var timeout <-chan time.Time
	if !until.IsZero() {
		timeout = time.After(time.Until(until))
	}

	select {
	case <-ctx.Done():
	case <-changed:
	case <-timeout:
	}
}

func (o *Op) enqueue(project string, t ticket) *place {
	r := o.runner
	r.mu.Lock()
	defer r.mu.Unlock()

	t.family = o.spec.ID
	if o.parent != "" {
		t.family = o.parent
	}
	p := &place{ticket: t, op: o}
	r.queues[project] = append(r.queues[project], p)
	return p
}

func (r *Runner) dequeue(project string, selected func(*place) bool) {
	defer r.queuesChanged.Notify()
	r.mu.Lock()
	defer r.mu.Unlock()

	r.queues[project] = slices.DeleteFunc(r.queues[project], selected)
	if len(r.queues[project]) == 0 {
		delete(r.queues, project)
	}
}

// releaseAll gives up all claims of the operation. A backup of the cluster can have them in any project.
func (o *Op) releaseAll() {
	o.runner.mu.Lock()
	projects := slices.Collect(maps.Keys(o.runner.queues))
	o.runner.mu.Unlock()

	for _, project := range projects {
		o.runner.dequeue(project, func(p *place) bool { return p.op == o })
	}
}

// tryGrant decides about a place that is waiting, and grants its claim if it may proceed.
func (r *Runner) tryGrant(project string, own *place) finding {
	r.mu.Lock()
	defer r.mu.Unlock()

	now := time.Now()
	queue := r.queues[project]
	position := slices.Index(queue, own)
	if position < 0 || r.isStopping() { // without a position, its operation has ended
		return finding{isOver: true}
	}

	var f finding
	var tickets []ticket
	for _, p := range queue {
		tickets = append(tickets, p.ticket)
		if at := p.yieldsAt(own.claim); at.After(now) && (f.retryAt.IsZero() || at.Before(f.retryAt)) {
			f.retryAt = at
		}
	}

	v := decide(tickets, position, now)
	f.outcome = v.outcome
	f.because = queue[v.because].op
	for _, i := range v.cancels {
		f.cancels = append(f.cancels, queue[i].op)
	}
	for _, i := range v.overtakes {
		f.overtakes = append(f.overtakes, queue[i].op)
	}

	if v.outcome == proceed {
		own.since = now
		r.queuesChanged.Notify() // for others of its family, and for those whose patience begins now
	}
	return f
}

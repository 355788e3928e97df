package forks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/internal/backoff"
)

const (
	sweepInterval = 15 * time.Second
	maxErrorBytes = 4000
)

// Values of app.Fork.Error, which viewers can read. Editors get the details instead.
const (
	notCreated   = "it couldn't be created"
	notRefreshed = "its data couldn't be refreshed"
	notStarted   = "its apps didn't start"
)

var (
	errStopping    = api.Errorf(app.ErrUnavailable, "the brain is stopping, or is no longer the leader: try again")
	errInterrupted = errors.New("the brain stopped before the fork was ready")
)

// A job is the brain's work on a fork.
type job struct {
	cancel    context.CancelFunc
	done      chan struct{}
	operation string // its ID, once that has begun
	progress  string
	warnings  []string
}

// Serve lets jobs use a handler of the API, and removes expired forks, until ctx ends.
func (m *Manager) Serve(ctx context.Context, api http.Handler) {
	m.api = api
	m.term = ctx
	m.sweep(ctx)
	close(m.serving)

	for backoff.Sleep(ctx, backoff.Aligned(sweepInterval)) {
		m.sweep(ctx)
		m.keepWithinQuotas(ctx)
	}

	m.requests.Lock() // no job begins after this
	m.mu.Lock()
	running := slices.Collect(maps.Values(m.jobs))
	m.mu.Unlock()
	m.requests.Unlock()
	for _, j := range running {
		<-j.done
	}
}

// lock locks m.requests, unless it returns an error.
func (m *Manager) lock(ctx context.Context) error {
	select {
	case <-m.serving:
	case <-ctx.Done():
		return ctx.Err()
	}

	m.requests.Lock()
	if m.term.Err() != nil {
		m.requests.Unlock()
		return errStopping
	}
	return nil
}

// sweep takes care of the forks that have no job.
func (m *Manager) sweep(ctx context.Context) {
	m.requests.Lock()
	defer m.requests.Unlock()

	m.mu.Lock()
	busy := maps.Clone(m.jobs)
	m.mu.Unlock()

	for _, p := range m.cfg.Scheduler.Forks() {
		var err error
		rec, hasRecord := m.records.Get(p.Name)
		isRemoving := p.Fork.State == app.ForkRemoving

		switch {
		case busy[p.Name] != nil:
		case rec.StoreID != m.cfg.StoreID && (hasRecord || !isRemoving):
			err = m.distrust(ctx, p.Name)
		case isRemoving:
			m.beginDeletion(p.Name)
		case p.Fork.State == app.ForkStarting && len(rec.Starting) > 0:
			m.begin(app.System(), p.Name, func(ctx context.Context, _ func(string)) error { return m.start(ctx, p.Name, rec.Starting) })
		case !p.Fork.IsSettled():
			m.begin(app.System(), p.Name, func(context.Context, func(string)) error { return errInterrupted })
		case p.Fork.Error == notStarted && !slices.ContainsFunc(m.statusesIn(p.Name), isUnwell):
			_, err = m.edit(p.Name, func(p *app.Project) { p.Fork.Error = "" })
		default:
			err = errors.Join(err, m.expire(ctx, p))
		}
		if err != nil && ctx.Err() == nil {
			m.cfg.Log.Warn("can't update a fork", "fork", p.Name, "err", err)
		}
	}

	if err := m.forgetKept(ctx); err != nil && ctx.Err() == nil {
		m.cfg.Log.Warn("can't delete what was kept of a removed fork", "err", err)
	}
	for _, name := range surplusNames(m.cfg.Scheduler.RemovedForks()) {
		if err := m.free(ctx, name); err != nil && ctx.Err() == nil {
			m.cfg.Log.Warn("can't free the name of a removed fork", "fork", name, "err", err)
		}
	}
}

// isUnwell reports whether an app is stopped, or has an instance that hasn't been ready for a minute and hasn't succeeded either.
func isUnwell(s app.Status) bool {
	return s.App.Stopped || slices.ContainsFunc(s.Instances, func(in app.Instance) bool {
		isSteady := in.Ready() && time.Since(in.Since) >= time.Minute
		return !isSteady && !in.Succeeded()
	})
}

// distrust keeps a fork from being deleted because of a record that comes from a backup, or is damaged. Since that backup, its user
// may have turned the expiry off, or have given the name to another project.
func (m *Manager) distrust(ctx context.Context, name string) error {
	_, err := m.cfg.Scheduler.ChangeProject(ctx, name, func(p app.Project) app.Project {
		p.Fork = new(*p.Fork)
		if !p.Fork.ExpiresAt.IsZero() {
			p.Fork.ExpiresAt = time.Time{}
			p.Fork.Notes = append(slices.Clip(p.Fork.Notes), "its expiry was turned off, because the brain's state was restored or repaired")
		}
		if p.Fork.State == app.ForkRemoving {
			p.Fork.State = app.ForkRefreshing
		}
		return p
	})
	if err != nil {
		return err
	}

	return m.editRecord(name, func(rec *record) {
		rec.Password = cmp.Or(rec.Password, newPassword())
		rec.StoreID = m.cfg.StoreID
		rec.Complete = true
	})
}

// A jobFunc is the work of a job. It tells progress what it's doing.
type jobFunc func(ctx context.Context, progress func(string)) error

// begin cancels a fork's job, and runs work for who once that has ended. The caller holds m.requests.
func (m *Manager) begin(who app.Principal, name string, work jobFunc) {
	ctx, cancel := context.WithCancel(app.WithPrincipal(m.term, who))
	j := &job{cancel: cancel, done: make(chan struct{})}
	locked := func(change func()) {
		m.mu.Lock()
		defer m.mu.Unlock()
		change()
		m.changed.Notify()
	}

	var earlier *job
	locked(func() { earlier, m.jobs[name] = m.jobs[name], j })
	go func() {
		defer close(j.done)
		defer cancel()
		if earlier != nil {
			earlier.cancel()
			<-earlier.done
		}

		before := m.cfg.Scheduler.Project(name).Fork
		err := work(ctx, func(text string) { locked(func() { j.progress = text }) })
		if ctx.Err() == nil && before != nil && before.State != app.ForkRemoving {
			err = m.settle(ctx, name, err)
		}
		if err != nil && ctx.Err() == nil { // sweep tries again
			m.cfg.Log.Warn("can't clean up a fork", "fork", name, "err", err)
		}

		locked(func() {
			if m.jobs[name] == j {
				delete(m.jobs, name)
			}
		})
	}()
}

// settle records the result of a job. A fork that wasn't created is emptied. One that wasn't refreshed stays closed and without apps,
// because its data may not be scrubbed.
func (m *Manager) settle(ctx context.Context, name string, failure error) error {
	p, err := m.project(name)
	if err != nil {
		return err
	}

	rec, _ := m.records.Get(name)
	if len(rec.Starting) > 0 {
		if err := m.editRecord(name, func(rec *record) { rec.Starting = nil }); err != nil {
			return err
		}
	}

	state, advice := app.ForkFailed, ""
	summary := notRefreshed
	switch {
	case !rec.Complete:
		summary = notCreated
		if _, err = m.edit(name, func(p *app.Project) { p.Fork.State = app.ForkCreating }); err == nil {
			err = m.empty(app.WithPrincipal(ctx, app.System()), name)
		}
	case !p.Fork.IsOpen():
		advice = fmt.Sprintf("\nIts apps return when 'ltc fork refresh %s' succeeds.", name)
		if _, err = m.save(name); err == nil {
			err = m.removeContainers(ctx, name)
		}
	case errors.Is(failure, errNotCopied):
		state, advice = app.ForkReady, "\nThe fork still has its former data."
	default:
		state, advice = app.ForkReady, fmt.Sprintf("\nThe fork exists, and 'ltc project start %s' starts its apps.", name)
		summary = notStarted
	}
	if err == nil && failure != nil {
		text := apply.FailureText(failure)
		err = m.editRecord(name, func(rec *record) { rec.Error = strings.ToValidUTF8(text[:min(len(text), maxErrorBytes)], "") + advice })
	}
	if err != nil {
		return err
	}

	p, err = m.edit(name, func(p *app.Project) {
		p.Fork.State = state
		if failure != nil {
			p.Fork.Error = summary
		}
		renew(p, time.Now())
		if !rec.Complete && p.Fork.Purpose != app.ForkDrill { // nobody watches a drill
			p.Fork.ExpiresAt = time.Now().UTC().Add(failedTTL)
			p.Fork.FixedExpiry = true
		}
	})
	switch {
	case err != nil:
	case failure == nil:
		m.emit(ctx, app.EventForkReady, p, "is ready")
	default: // the error could quote data
		m.emit(ctx, app.EventForkFailed, p, fmt.Sprintf("has a problem: 'ltc fork show %s' says which", name))
	}
	return err
}

// emit records an event in the parent's project, where it outlasts the fork.
func (m *Manager) emit(ctx context.Context, kind string, p app.Project, predicate string) {
	m.cfg.Emit(app.Event{
		Kind:    kind,
		App:     app.JoinName(p.Name, p.Fork.Parent),
		Index:   app.NoIndex,
		Actor:   app.ActorFromContext(ctx),
		Message: fmt.Sprintf("the %s %s %s", p.Fork.Purpose, p.Name, predicate),
	})
}

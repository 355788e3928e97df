package drills

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/fork"
	"lattice/internal/backoff"
	"lattice/operations"
	"lattice/scheduler/cron"
)

const (
	interval     = 15 * time.Second // between two looks for drills that are due
	startupDelay = 2 * time.Minute  // for the cells to report to a new leader
	maxScheduled = 2                // drills at a time, besides those that users have started

	retryDelay     = time.Hour // after a drill that was cancelled, or couldn't be recorded
	drillTimeout   = 12 * time.Hour
	removalTimeout = 2 * time.Minute

	// interruptionDelay is how long a failure waits to be recorded. A brain that stops may cut the check's session before the drill's
	// context ends, which says nothing about the backup.
	interruptionDelay = time.Second
)

// recovery removes the fork of a drill whose leader has stopped. Its state says whether the drill was recorded as passed.
var recovery = operations.Recovery[bool]{Kinds: []app.OperationKind{app.OperationDrill}}

// An attempt is a scheduled drill that has begun. If it isn't recorded, it stays due.
type attempt struct{ dueAt, began time.Time }

// Run runs the drills that are due, until ctx is done.
func (s *Set) Run(ctx context.Context) error {
	var jobs sync.WaitGroup
	defer jobs.Wait()

	attempts := map[string]attempt{} // by project
	for more := backoff.Sleep(ctx, startupDelay); more; more = backoff.Tick(ctx, interval) {
		for _, d := range s.List(app.System()) {
			last := attempts[d.Project]
			wasTried := last.dueAt.Equal(d.NextAt) && time.Since(last.began) < retryDelay
			if !cron.IsDue(d.NextAt, time.Now()) || d.Paused || d.Running || wasTried {
				continue
			}

			attempts[d.Project] = attempt{dueAt: d.NextAt, began: time.Now()}
			spec := operations.Spec{Kind: app.OperationDrill, Projects: []string{d.Project}, Subject: d.Project, NoEvent: true}
			work := func(ctx context.Context) error { return s.runScheduled(ctx, d.Project) }
			jobs.Go(func() { _ = s.cfg.Operations.Run(ctx, spec, work) }) // its record has the result
		}
	}
	return nil
}

func (s *Set) runScheduled(ctx context.Context, project string) error {
	op := operations.FromContext(ctx)
	op.SetStep("Waiting for the drills of other projects")
	release, err := s.slots.Acquire(ctx, struct{}{})
	if err != nil {
		return err
	}
	defer release()

	d, _ := s.records.Get(project)
	if !cron.IsDue(d.NextAt, time.Now()) {
		return errors.New("it was left out, because its schedule has changed")
	}

	r, err := s.run(ctx, s.rightsOf(d), d, op.SetStep)
	if err != nil && ctx.Err() == nil {
		s.cfg.Log.Warn("can't save the result of a restore drill", "project", project, "err", err)
	}
	if err != nil || r.failure == "" {
		return err
	}
	return errors.New(r.failure)
}

// cleanUp is the settler of recovery.
func (s *Set) cleanUp(ctx context.Context, o app.Operation, hasPassed bool) error {
	ctx = app.WithPrincipal(operations.ForUndo(ctx), app.System())
	s.awaitRemoval(ctx, s.removeForks(ctx, o.Projects[0], "because it was interrupted"))
	if hasPassed {
		return nil
	}
	return errors.New("it has proved nothing: run it again")
}

// rightsOf returns the rights of those who can change the settings of d.
func (s *Set) rightsOf(d app.Drill) app.Principal {
	who := app.AdminToken()
	if d.ProjectOwned {
		who = app.ProjectPrincipal(d.Project)
	}
	who.Forks = s.cfg.Index
	return who
}

// RunNow implements server.Drills. The caller has the project's claim for a drill.
func (s *Set) RunNow(ctx context.Context, project string, progress func(string)) (app.Drill, error) {
	who := app.PrincipalFromContext(ctx)
	d, _ := s.records.Get(project)
	d.Project = project
	if d.ProjectOwned { // an editor has chosen the check
		who = who.LimitedTo(s.rightsOf(d))
		who.Forks = s.cfg.Index
	}
	if err := s.checkProject(who, project); err != nil {
		return d, err
	}

	r, err := s.run(ctx, who, d, progress)
	if err != nil || r.failure == "" {
		d, _ = s.records.Get(project)
		return d, err
	}

	text := r.failure
	if r.cause != nil {
		text += ": " + r.cause.Error()
	}
	if r.fork.IsOpen() {
		text += fmt.Sprintf("\nIts fork stays for a day: see 'ltc fork show %s'.", r.fork.Name)
	}
	return d, app.Conflict("%s", text)
}

// run makes a drill, and records it. The error says that it was interrupted or not recorded, not that it has failed.
func (s *Set) run(ctx context.Context, who app.Principal, d app.Drill, progress func(string)) (result, error) {
	ctx = app.WithPrincipal(ctx, who)
	s.awaitRemoval(ctx, s.removeForks(ctx, d.Project, "to make room for the next drill"))
	recovery.Checkpoint(ctx, false)
	r := s.try(ctx, d, progress)
	if r.failure != "" {
		backoff.Sleep(ctx, interruptionDelay)
	}
	if ctx.Err() != nil {
		s.removeForks(context.WithoutCancel(ctx), d.Project, "because it was interrupted")
		return r, ctx.Err()
	}

	err := s.records.Change(func(changes map[string]*app.Drill) error {
		stored, _ := s.records.Get(d.Project)
		stored.Project = d.Project
		changes[d.Project] = new(withResult(stored, r, time.Now().UTC()))
		return nil
	})

	if r.failure == "" {
		recovery.Checkpoint(ctx, err == nil)
		progress("Removing the fork")
		s.awaitRemoval(ctx, s.removeForks(ctx, d.Project, "because it had passed"))
	}
	return r, err
}

// try restores and checks the backup, and then a moment. It leaves the last fork.
func (s *Set) try(ctx context.Context, d app.Drill, progress func(string)) result {
	ctx, cancel := context.WithTimeoutCause(ctx, drillTimeout, fmt.Errorf("it took more than %s", drillTimeout))
	defer cancel()

	r := s.restore(ctx, result{began: time.Now()}, d.Project, app.ForkSource{Backup: app.LatestBackup}, progress)
	r.backupAt = r.fork.DataAt
	if r.failure != "" {
		return r
	}

	if d.Check != nil {
		progress("Running the check")
		if r.cause = s.cfg.Forks.Exec(ctx, r.fork.Name, *d.Check); r.cause != nil {
			r.failure = "the restored data didn't pass the check"
			return r
		}
	}
	return s.tryMoment(ctx, r, d.Project, progress)
}

// tryMoment goes on with a drill whose backup has passed, and restores a random moment if its databases have point-in-time recovery.
// The user's check doesn't run there, since it may look for recent rows.
func (s *Set) tryMoment(ctx context.Context, r result, project string, progress func(string)) result {
	var names []string
	var databases []app.Recovery
	for _, d := range r.fork.Data {
		name := d.From.Volume.App
		if db := s.cfg.Database(name); db != nil && db.Recovery != nil && db.Key(name) == d.From.Volume {
			names = append(names, name)
			databases = append(databases, *db.Recovery)
		}
	}
	if len(names) == 0 {
		return r
	}

	backups, err := s.cfg.ListBackups(ctx)
	if err != nil {
		r.failure, r.cause = "the backups couldn't be listed to choose a point in time", err
		return r
	}
	r.momentAt, r.momentOffsite = chooseMoment(databases, backedUpSince(project, names, r.backupAt, backups), time.Now(), rand.Int64N)
	if r.momentAt.IsZero() {
		progress("Leaving out point-in-time recovery, because no moment has both an archive and a backup of the other data yet")
		return r
	}

	moment := r.momentAt.Format(app.MomentLayout)
	progress("The backup has passed. Trying a point-in-time recovery to " + moment)
	s.awaitRemoval(ctx, s.removeForks(ctx, project, "because it had passed"))
	r = s.restore(ctx, r, project, app.ForkSource{At: r.momentAt}, progress)
	if r.failure != "" {
		r.cause = cmp.Or(r.cause, errors.New(r.failure))
		r.failure = "the backup has passed, but not the point-in-time recovery to " + moment
	}
	return r
}

// restore returns r with a new fork of a project, once that is healthy or has failed.
func (s *Set) restore(ctx context.Context, r result, project string, source app.ForkSource, progress func(string)) result {
	r.fork, r.cause = s.cfg.Forks.Create(ctx, project, app.ForkRequest{
		Name:       fork.GeneratedName(project, "drill-"+app.NewGUID()[:6]),
		Purpose:    app.ForkDrill,
		Source:     source,
		ForkChange: app.ForkChange{Allow: &[]app.EgressRule{}},
	})
	if r.cause != nil {
		r.failure = "the restore couldn't begin"
		return r
	}

	r.fork, r.cause = s.cfg.Forks.Await(ctx, r.fork.Name, progress)
	if r.cause != nil {
		r.failure = "the restore took too long, or its fork was removed"
		return r
	}
	if r.fork.Error != "" {
		r.cause = errors.New(r.fork.Error)
	}

	apps, _ := s.cfg.Scheduler.StatusesOf(s.cfg.Scheduler.AppNames(r.fork.Name))
	untried := untriedVolume(r.fork, apps)
	r.failure = cmp.Or(judgeFork(r.fork, len(slices.DeleteFunc(apps, func(a app.Status) bool { return a.RunningCount() == 0 }))), untried)
	return r
}

// removeForks begins to remove the forks of a project's drills, and returns their names. One that can't be removed now expires.
func (s *Set) removeForks(ctx context.Context, project, reason string) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()

	for _, p := range s.cfg.Scheduler.Forks() {
		if p.Fork.Parent == project && p.Fork.Purpose == app.ForkDrill && s.cfg.Forks.Remove(ctx, p.Name, reason) == nil {
			names = append(names, p.Name)
		}
	}
	return names
}

// awaitRemoval waits a while for forks to give their room and quota back.
func (s *Set) awaitRemoval(ctx context.Context, names []string) {
	ctx, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()

	for _, name := range names {
		_, _ = s.cfg.Forks.Await(ctx, name, func(string) {}) // it ends in an error either way
	}
}

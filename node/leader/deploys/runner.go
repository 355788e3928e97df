// Package deploys runs the deploy engine on the brain: for git push, for a branch that is followed, and for the
// dashboard.
//
// The engine reads whatever a Compose file names, and so runs in a child process that has no root, no variables, no
// network and no files but the commit's (sandbox.go, child.go). The child reaches the API through a socket, on which
// each request has the rights that the user has in that project. If a deploy fails, the brain reverts the deploy's
// changes (revert.go).
//
// Begin with Runner.
package deploys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
	"lattice/app/human"
	"lattice/apply"
	"lattice/internal/diskspace"
	"lattice/internal/ratelimit"
	"lattice/internal/safefs"
	"lattice/internal/table"
	"lattice/registry"
)

// Limits of deploys.
const (
	maxRunning        = 4
	maxRunningPerUser = 3  // so that nobody takes all
	reservedTurns     = 2  // beyond maxRunning, for users who have no running deploy
	maxOpenPerUser    = 50 // running or queued
	maxPlans          = 2
	deployTimeout     = time.Hour
	planTimeout       = 25 * time.Second // clients of the API wait for 30
)

// A Request describes a deploy to run.
type Request struct {
	Project string
	Name    string // see app.Deploy.Name; empty: Project
	User    string
	UserID  string // empty: whoever has that name now
	Trigger app.DeployTrigger

	Repository, Commit, Subject string // see app.Deploy

	Warnings []string // about the files, for the output

	// Tar writes the files as a tar stream. Tar is called when the deploy's turn comes, and must return soon after ctx
	// has ended.
	Tar  func(ctx context.Context, w io.Writer) error
	Path string // of a directory or a file in there; empty: the top
	// Env holds the values for variables in the files; also the environment of an app built from a Dockerfile or with
	// buildpacks.
	Env map[string]string

	Prune bool // remove the apps of the set that are in no file, but not their volumes
}

// Config configures a Runner. All fields are required.
type Config struct {
	Dir   string // holds the files of running deploys; emptied by Serve
	Disk  *diskspace.Keeper
	Store table.Store
	Apps  server.Apps

	RestoreSecret func(ctx context.Context, name, version string, since time.Time) (bool, error) // see the scheduler's RestoreSecret
	GuardData     func(ctx context.Context, name, snapshot, reason string) error                 // see the scheduler's GuardData

	Caller func(user string) (app.Principal, bool) // with the rights that the user has now
	Emit   func(app.Event)
	Log    *slog.Logger
}

// A Runner runs the deploys of a term, sequentially within each project. A Runner is safe for concurrent use.
type Runner struct {
	cfg     Config
	records *table.Table[record] // by ID

	api     http.Handler  // set before serving is closed
	serving chan struct{} // closed by Serve
	term    context.Context
	endTerm context.CancelCauseFunc

	projects, open, planners ratelimit.Slots[string]
	plans                    ratelimit.Slots[struct{}]
	turns                    turns

	mu      sync.Mutex       // guards running, and additions to wg
	running map[string]*live // by ID, including queued deploys
	wg      sync.WaitGroup
}

// A live is a deploy that hasn't ended.
type live struct {
	output
	cancel  context.CancelCauseFunc
	started bool // guarded by Runner.mu
}

var (
	errCancelled   = errors.New("the deploy was cancelled")
	errInterrupted = errors.New("the brain that ran the deploy has stopped, or no longer leads")
)

// Open loads the deploys of earlier terms. New deploys wait for Serve.
func Open(cfg Config) (*Runner, error) {
	records, err := table.Open[record](cfg.Store, recordKind)
	if err != nil {
		return nil, err
	}

	r := &Runner{cfg: cfg, records: records, serving: make(chan struct{}), running: map[string]*live{}}
	r.projects.PerKey = 1
	r.open.PerKey = maxOpenPerUser
	r.planners.PerKey = 1
	r.plans.PerKey = maxPlans
	r.term, r.endTerm = context.WithCancelCause(context.Background())
	return r, nil
}

// Serve lets deploys use a handler of the API until ctx ends. Serve first cleans up after deploys that the previous
// term left unfinished.
func (r *Runner) Serve(ctx context.Context, api http.Handler) {
	defer context.AfterFunc(ctx, func() { r.endTerm(errInterrupted) })()
	if err := safefs.RemoveAll(r.cfg.Dir); err != nil {
		r.cfg.Log.Warn("can't delete the files of earlier deploys", "err", err)
	}

	for id, rec := range r.records.All() {
		if _, _, isLive := r.find(id); !rec.Ended() && !isLive {
			r.recover(rec)
		}
	}

	r.api = api
	close(r.serving)
	<-r.term.Done()

	r.mu.Lock() // start sees that the term is over from here on
	clear(r.running)
	r.mu.Unlock()
	r.wg.Wait()
}

// recover reverts and ends a deploy of an earlier term. That includes a deploy that is tried again: if the changes
// stayed, the next attempt would have nothing to do, and succeed without knowing whether the changes work.
func (r *Runner) recover(rec record) {
	var out output
	out.load(r.storedOutput(rec.ID))
	rolling := r.revert(rec, &out)
	if r.term.Err() != nil {
		return
	}

	r.finish(rec, &out, errInterrupted)
	if len(rolling) == 0 {
		return
	}
	if release, ok := r.projects.TryAcquire(rec.Project); ok { // the next deploy starts from the former versions
		r.wg.Go(func() {
			defer release()
			r.awaitRollouts(rolling)
		})
	}
}

// IsCompose reports whether a repository is a Compose project, given the names of the top-level files.
func IsCompose(names []string) bool { return apply.HasComposeFile(names) }

// Check returns an ErrForbidden unless a user can deploy to a project now.
func (r *Runner) Check(user, project string) error {
	_, err := r.caller(app.Deploy{User: user, Project: project})
	return err
}

func (r *Runner) caller(d app.Deploy) (app.Principal, error) {
	who, ok := r.cfg.Caller(d.User)
	isNamesake := d.UserID != "" && d.UserID != who.ID
	if !ok || isNamesake {
		return app.Principal{}, app.Forbidden("the user %s, whose rights this has, was removed: set it up again as another user", d.User)
	}
	return who.ForDeploy(d)
}

// describe returns a new deploy for req, or why it is refused.
func (r *Runner) describe(req Request) (app.Deploy, error) {
	subject, _, _ := strings.Cut(req.Subject, "\n")
	d := app.Deploy{
		ID: strings.ReplaceAll(app.NewGUID(), "-", "")[:12], Project: req.Project, Name: cmp.Or(req.Name, req.Project),
		Trigger: req.Trigger, User: req.User, Repository: req.Repository, Commit: req.Commit, Subject: excerpt(subject, maxSubjectBytes),
		State: app.DeployQueued, CreatedAt: time.Now().UTC(),
	}
	if err := (app.Project{Name: d.Project}).Validate(); err != nil {
		return d, err
	}
	if (app.Project{Name: d.Name}).Validate() != nil {
		return d, app.Invalid("invalid name %.100q: use a-z, 0-9 and hyphens", d.Name)
	}
	if req.Path != "" && !filepath.IsLocal(req.Path) {
		return d, app.Invalid("invalid path %.100q: use a relative path in the repository", req.Path)
	}

	d.UserID = req.UserID
	who, err := r.caller(d)
	d.UserID = who.ID
	return d, err
}

// Run deploys, and writes the output to out, which may be nil, in whole lines. The error isn't part of the output, and
// is nil only if the deploy has succeeded. If ctx ends, the deploy is cancelled. A refused deploy has no ID, and leaves
// no record.
func (r *Runner) Run(ctx context.Context, req Request, out io.Writer) (app.Deploy, error) {
	d, l, err := r.start(req)
	if err != nil {
		d.ID = ""
		d.State = app.DeployFailed
		d.Error = err.Error()
		d.Temporary = isTemporary(err)
		return d, err
	}
	defer context.AfterFunc(ctx, func() { l.cancel(errCancelled) })()

	for offset := int64(0); ; {
		changed := l.changed.Changed()
		part := l.read(offset)
		offset = part.Offset
		if out != nil && part.Text != "" {
			_, _ = io.WriteString(out, part.Text) // if the reader is gone, the caller ends ctx
		}

		switch {
		case part.Deploy.State == app.DeploySucceeded:
			return part.Deploy, nil
		case part.Deploy.ID != "":
			return part.Deploy, errors.New(part.Deploy.Error)
		}
		<-changed
	}
}

// start records a deploy, and runs it in the background.
func (r *Runner) start(req Request) (app.Deploy, *live, error) {
	d, err := r.describe(req)
	if err != nil {
		return d, nil, err
	}

	release, ok := r.open.TryAcquire(d.User)
	if !ok {
		return d, nil, api.Errorf(api.ErrTooManyRequests, "%s has %d deploys that haven't ended: wait for them", d.User, maxOpenPerUser)
	}

	ctx, cancel := context.WithCancelCause(r.term)
	l := &live{cancel: cancel}
	r.mu.Lock()
	if err = ctx.Err(); err == nil {
		r.running[d.ID] = l
		r.wg.Add(1)
	}
	r.mu.Unlock()
	if err != nil {
		release()
		return d, nil, api.Errorf(app.ErrUnavailable, "the brain is stopping, or no longer leads: try again")
	}

	end := func() {
		cancel(nil)
		release()
		r.mu.Lock()
		delete(r.running, d.ID)
		r.mu.Unlock()
		r.wg.Done()
	}

	if err := r.records.Put(d.ID, record{Deploy: d}); err != nil {
		end()
		return d, nil, fmt.Errorf("record the deploy: %w", err)
	}

	go func() {
		defer end()
		r.deploy(ctx, record{Deploy: d}, req, l)
	}()
	return d, l, nil
}

// deploy waits for its turn, runs the engine, and records the result.
func (r *Runner) deploy(ctx context.Context, rec record, req Request, l *live) {
	release, err := r.awaitTurn(ctx, rec.Deploy, &l.output)
	defer release()
	if err != nil {
		r.finish(rec, &l.output, err)
		return
	}

	r.mu.Lock()
	l.started = true
	r.mu.Unlock()

	for _, w := range req.Warnings {
		l.printf("warning: %s", w)
	}

	ctx, cancel := context.WithTimeoutCause(ctx, deployTimeout, fmt.Errorf("the deploy took more than %s", human.Age(deployTimeout)))
	defer cancel()

	res, err := r.runChild(ctx, rec.Deploy, req, &l.output, func(apps []string) error {
		// The engine reads untrusted files, and revert has all rights.
		if i := slices.IndexFunc(apps, func(name string) bool { return app.ProjectOf(name) != rec.Project }); i >= 0 {
			return app.Forbidden("a deploy of the project %s can't change %.200q: remove that app from its files", rec.Project, apps[i])
		}
		rec.Before = r.remember(apps)
		if len(apps) > 0 {
			rec.Apps = apps
		}
		return r.save(rec, &l.output)
	})
	if err == nil && res.Error != "" {
		err = &childError{res}
	}
	if err != nil && r.term.Err() == nil {
		r.awaitRollouts(r.revert(rec, &l.output))
	}

	if err != nil && r.term.Err() != nil { // the next term recovers the unfinished deploy
		rec.State = app.DeployInterrupted
		rec.Error = errInterrupted.Error()
		rec.Temporary = true
		l.end(rec.Deploy)
		return
	}

	rec.URLs = res.URLs
	r.finish(rec, &l.output, err)
}

// awaitTurn returns when d may run. release must be called also after an error.
func (r *Runner) awaitTurn(ctx context.Context, d app.Deploy, out *output) (release func(), err error) {
	var held []func()
	release = func() {
		for _, f := range held {
			f()
		}
	}

	hold := func(f func(), err error) bool {
		if err == nil {
			held = append(held, f)
		}
		return err == nil
	}
	defer time.AfterFunc(time.Second, func() { out.printf("Waiting for other deploys to end…") }).Stop()

	select {
	case <-r.serving:
	case <-ctx.Done():
	}

	if ctx.Err() == nil && hold(r.projects.Acquire(ctx, d.Project)) && hold(r.turns.acquire(ctx, d.User)) {
		_, err := r.caller(d)
		return release, err
	}
	return release, context.Cause(ctx)
}

// Fail records a deploy that failed before starting.
func (r *Runner) Fail(req Request, why error) app.Deploy {
	d, err := r.describe(req)
	if errors.Is(err, app.ErrInvalid) {
		d.ID = ""
		d.State = app.DeployFailed
		d.Error = err.Error()
		return d
	}
	return r.finish(record{Deploy: d}, &output{}, why)
}

// Plan returns the changes that Run would make, without building or changing anything. Problems with the files are
// reported in the plan, not the error.
func (r *Runner) Plan(ctx context.Context, req Request) (app.DeployPlan, error) {
	d, err := r.describe(req)
	if err != nil {
		return app.DeployPlan{}, err
	}

	ctx, cancel := context.WithTimeoutCause(ctx, planTimeout,
		api.Errorf(app.ErrUnavailable, "the plan took more than %s: try again, or simplify the files", planTimeout))
	defer cancel()
	defer context.AfterFunc(r.term, cancel)()

	select {
	case <-r.serving:
	case <-ctx.Done():
		return app.DeployPlan{}, context.Cause(ctx)
	}

	releaseUser, err := r.planners.Acquire(ctx, d.User)
	if err != nil {
		return app.DeployPlan{}, context.Cause(ctx)
	}
	defer releaseUser()

	release, err := r.plans.Acquire(ctx, struct{}{})
	if err != nil {
		return app.DeployPlan{}, context.Cause(ctx)
	}
	defer release()

	res, err := r.runChild(ctx, d, req, io.Discard, nil)
	if errors.Is(err, app.ErrInvalid) {
		return app.DeployPlan{Error: err.Error()}, nil
	}
	return res.DeployPlan, err
}

// Cancel implements server.Deploys.
func (r *Runner) Cancel(id string) error {
	_, l, isLive := r.find(id)
	if !isLive {
		return api.Errorf(app.ErrConflict, "the deploy %s has ended already", id)
	}
	l.cancel(errCancelled)
	return nil
}

// isTemporary reports whether the same files may be deployed after an error, without anybody's help.
func isTemporary(err error) bool {
	if child, ok := errors.AsType[*childError](err); ok {
		return child.Temporary
	}
	if f, ok := errors.AsType[*apply.Failure](err); ok && f.Kind == apply.NoRoom {
		return true
	}
	kinds := []error{errInterrupted, app.ErrUnavailable, app.ErrConflict, app.ErrDiskFull, diskspace.ErrFull, api.ErrTooManyRequests}
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) }) || registry.MayPass(err.Error())
}

// Package deploys keeps the releases of projects, and runs the deploy engine on the brain: for git push, for a branch
// that is followed, and for the dashboard.
//
// Wherever its engine runs, a release has a journal of what it has changed (journal.go). A failure undoes that journal
// (undo.go), and a rollback undoes the journals of all later releases (rollback.go).
//
// The engine reads whatever a Compose file names, and so runs in a child process that has no root, no variables, no
// network and no files but the commit's (sandbox.go, child.go). The child reaches the API through a socket, on which
// each request has the rights that the user has in that project.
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
	"slices"
	"sync"
	"time"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
	"lattice/app/human"
	"lattice/app/sessions"
	"lattice/apply"
	"lattice/apply/source"
	"lattice/internal/diskspace"
	"lattice/internal/ratelimit"
	"lattice/internal/safefs"
	"lattice/internal/table"
	"lattice/operations"
	"lattice/registry"
	"lattice/scheduler"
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
	Name    string // see app.Release.Name; empty: Project
	User    string
	UserID  string // empty: whoever has that name now
	Trigger app.ReleaseTrigger

	Repository, Commit, Subject string // see app.Release
	Checkout                    app.Checkout

	// For a preview:
	Branch  string // the deploy is refused unless Project is the preview of this branch
	Images  source.GivenImages
	NoFiles bool // only change the images of the apps that exist

	Blanks     source.Blanks
	NewProject bool // see app.DeployRequest

	// Tar writes the files as a tar stream. Tar is called when the deploy's turn comes, and must return soon after ctx
	// has ended.
	Tar func(ctx context.Context, w io.Writer) error

	Select          app.SelectionChange // which of these files to deploy, if the trigger selects
	formerSelection app.Selection       // of the set; set in the deploy's turn

	Variables    app.VariablesChange // to the project's variables; stored if the deploy succeeds
	storedSource *app.ReleaseSource  // deployed in place of the files; set in the deploy's turn

	beforeEdit map[string]string // of an edit: the files that the current release must still have

	Prune bool // remove the apps of the set that are in no file, but not their volumes
	Force bool // deploy the files even if that undoes a rollback
	Reset bool // see plan.Options

	LeaveData []string // see source.Source

	Rehearse *bool // see apply.Env
}

// Config configures a Runner. All fields are required.
type Config struct {
	Dir   string // holds the files of running deploys; emptied by Serve
	Disk  *diskspace.Keeper
	Store table.Store
	Apps  server.Apps

	Operations *operations.Runner

	Term      context.Context // ends when the brain no longer leads
	Scheduler *scheduler.Scheduler
	Registry  *registry.Registry
	Snapshots Snapshots

	// CheckApp and CheckSecret return an error unless the principal of ctx can restore an app, or change a secret.
	CheckApp    func(ctx context.Context, now, earlier app.App) error
	CheckSecret func(ctx context.Context, name string) error

	OpenRequests func(app string) int                                        // on all routers
	OpenSession  func(context.Context, sessions.Spec) (sessions.Conn, error) // checks no rights

	// RemovePreviews removes the forks that Lattice has made of a project, and returns their names.
	RemovePreviews func(ctx context.Context, project string) ([]string, error)

	Routers        func() app.Routers
	BoundVariables func(project string) app.BoundVariables // required with Routers

	// WithEngine calls use with an engine that has the rights of who.
	WithEngine func(ctx context.Context, who app.Principal, use func(*apply.Env) error) error

	Caller func(user string) (app.Principal, bool) // with the rights that the user has now
	Users  func() []api.UserStatus
	Emit   func(app.Event)
	Log    *slog.Logger
}

// A Runner runs the deploys of a term, sequentially within each project. A Runner is safe for concurrent use.
type Runner struct {
	cfg     Config
	records *table.Table[record] // by ID
	store   *recordStore

	variables *table.Table[variablesRow] // by project

	api      http.Handler   // set before serving is closed
	wired    chan struct{}  // closed when Serve begins
	resuming sync.WaitGroup // the releases of earlier terms that have to be undone before new deploys run
	serving  chan struct{}  // closed by Serve after that
	term     context.Context
	endTerm  context.CancelCauseFunc

	previewParents, open, planners, decoders ratelimit.Slots[string]
	plans, previewTurns                      ratelimit.Slots[struct{}]
	turns, rehearsalTurns                    turns

	mu           sync.Mutex                 // guards running, unsaved, reservations, movedTags, builds, and additions to wg
	running      map[string]*runningRelease // by ID, including queued deploys
	unsaved      map[string]unsavedEnd      // by ID
	reservations map[string]*reservation    // by the ID of their release
	movedTags    map[api.TagName]movedTag
	builds       map[string]tagsBeforeBuild // by repository
	wg           sync.WaitGroup
}

var (
	errCancelled   = errors.New("the deploy was cancelled")
	errInterrupted = errors.New("the brain that ran the deploy has stopped, or is no longer the leader")
	errStopping    = api.Errorf(app.ErrUnavailable, "the brain is stopping, or is no longer the leader: try again")
	errTooSlow     = fmt.Errorf("the deploy took more than %s", human.Age(deployTimeout))
)

// Open loads the deploys of earlier terms. New deploys wait for Serve.
func Open(cfg Config) (*Runner, error) {
	store := &recordStore{Store: cfg.Store}
	records, err := table.Open[record](store, recordKind)
	if err != nil {
		return nil, err
	}

	r := &Runner{cfg: cfg, records: records, serving: make(chan struct{}), running: map[string]*runningRelease{}}
	if r.variables, err = table.Open[variablesRow](cfg.Store, variablesKind); err != nil {
		return nil, err
	}

	r.store = store
	r.unsaved = map[string]unsavedEnd{}
	r.reservations = map[string]*reservation{}
	r.wired = make(chan struct{})
	r.movedTags = map[api.TagName]movedTag{}
	r.builds = map[string]tagsBeforeBuild{}
	r.previewParents.PerKey = 1
	r.open.PerKey = maxOpenPerUser
	r.planners.PerKey = 1
	r.decoders.PerKey = 1
	r.previewTurns.PerKey = maxRunningPreviews
	r.plans.PerKey = maxPlans
	r.term, r.endTerm = context.WithCancelCause(context.Background())
	context.AfterFunc(cfg.Term, func() { r.endTerm(errInterrupted) })

	projectRecovery.Register(cfg.Operations, r.finishOnProject)

	for _, rec := range records.All() { // now, because their clients may be back before Serve
		if rec.Ended() {
			continue
		}
		if err := r.resume(rec); err != nil {
			r.endTerm(err)
			return nil, err
		}
	}
	return r, nil
}

// Serve lets deploys use a handler of the API until ctx ends. Serve first cleans up after deploys that the previous
// term left unfinished.
func (r *Runner) Serve(ctx context.Context, api http.Handler) {
	defer context.AfterFunc(ctx, func() { r.endTerm(errInterrupted) })()
	if err := safefs.RemoveAll(r.cfg.Dir); err != nil {
		r.cfg.Log.Warn("can't delete the files of earlier deploys", "err", err)
	}

	for _, rec := range r.records.All() {
		r.startWatch(rec)
	}

	close(r.wired)
	r.resuming.Wait()
	r.api = api
	close(r.serving)
	<-r.term.Done()

	r.mu.Lock() // goLive sees that the term is over from here on
	clear(r.running)
	r.mu.Unlock()
	r.wg.Wait()
}

// IsCompose reports whether a repository is a Compose project, given the names of the top-level files.
func IsCompose(names []string) bool { return source.HasComposeFile(names) }

// Run deploys, and writes the output to out, which may be nil, in whole lines. The error isn't part of the output, and
// is nil only if the deploy has succeeded. If ctx ends, the deploy is cancelled. A refused deploy has no ID, and leaves
// no record.
func (r *Runner) Run(ctx context.Context, req Request, out io.Writer) (app.Release, error) {
	d, l, err := r.start(req)
	if err != nil {
		d.ID = ""
		d.State = app.ReleaseFailed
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
		case part.Deploy.State == app.ReleaseSucceeded:
			return part.Deploy, nil
		case part.Deploy.ID != "":
			return part.Deploy, errors.New(part.Deploy.Error)
		}
		<-changed
	}
}

// Start is Run in the background. ended is closed at the end of the deploy, or of the term.
func (r *Runner) Start(req Request) (d app.Release, ended <-chan struct{}, err error) {
	d, l, err := r.start(req)
	if err != nil {
		return app.Release{}, nil, err
	}
	return d, l.done, nil
}

// start records a deploy, and runs it in the background.
func (r *Runner) start(req Request) (app.Release, *runningRelease, error) {
	d, err := r.describe(req)
	if err != nil {
		return d, nil, err
	}
	if err := r.checkBranch(req); err != nil {
		return d, nil, err
	}

	l, err := r.newLive(record{Release: d})
	if err != nil {
		return d, nil, err
	}
	if err := r.launch(l, func(ctx context.Context, l *runningRelease) { r.deploy(ctx, req, l) }); err != nil {
		return d, nil, err
	}
	return l.record().Release, l, nil
}

// awaitSource waits for the turn of a deploy, checks that req is still possible then, and returns the result of sourceFor.
func (r *Runner) awaitSource(ctx context.Context, req Request, l *runningRelease) (*app.ReleaseSource, error) {
	if err := r.awaitTurn(ctx, l); err != nil {
		return nil, err
	}
	if err := r.checkBranch(req); err != nil {
		return nil, err
	}
	if err := r.checkEdit(req); err != nil {
		return nil, err
	}
	if err := r.checkNotOvertaken(req, l.record().Release); err != nil {
		return nil, err
	}
	return r.sourceFor(l.record().Release)
}

// deploy waits for its turn, runs the engine, and records the result.
func (r *Runner) deploy(ctx context.Context, req Request, l *runningRelease) {
	defer l.endTurn()

	d := l.record().Release
	var err error
	if req.storedSource, err = r.awaitSource(ctx, req, l); err != nil {
		r.finish(l, err)
		return
	}

	if req.formerSelection, err = r.selectFiles(&d, req.Select); err != nil {
		r.finish(l, err)
		return
	}
	l.edit(func(rec *record) { rec.Selection = d.Selection })

	l.variables = req.Variables
	l.storedSource = req.storedSource
	r.mu.Lock()
	l.started = true
	r.mu.Unlock()

	ctx, cancel := context.WithTimeoutCause(ctx, deployTimeout, errTooSlow)
	defer cancel()

	res, err := r.runChild(ctx, d, req, &l.output, false)
	if err == nil && res.Error != "" {
		res.Error += r.previewAdvice(d.Project)
		err = &childError{res}
	}

	l.edit(func(rec *record) {
		rec.URLs = res.URLs
		rec.Fingerprints = res.Fingerprints
		rec.RolledBack = res.RolledBack
		rec.Held = res.Held
	})
	r.conclude(l, err)
}

// awaitTurn returns when l has its project's claim, and may run beside the deploys of other projects. The caller must call l.endTurn,
// also after an error.
func (r *Runner) awaitTurn(ctx context.Context, l *runningRelease) error {
	select {
	case <-r.serving:
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	releaseClaim, err := l.op.Claim(ctx)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	l.turn = releaseClaim

	d := l.record().Release
	defer time.AfterFunc(time.Second, func() { l.printf("Waiting for the deploys of other projects to finish…") }).Stop()
	releaseSlot, err := r.acquireTurn(ctx, d)
	if err != nil {
		return context.Cause(ctx)
	}
	l.turn = func() {
		releaseSlot()
		releaseClaim()
	}

	_, err = r.caller(d)
	return err
}

// Fail records a deploy that failed before starting.
func (r *Runner) Fail(req Request, why error) app.Release {
	d, err := r.describe(req)
	if errors.Is(err, app.ErrInvalid) {
		d.ID = ""
		d.State = app.ReleaseFailed
		d.Error = err.Error()
		return d
	}
	return r.finish(&runningRelease{rec: record{Release: d}}, why)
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

	releaseUser, err := r.planners.Acquire(ctx, app.UserOf(d.User))
	if err != nil {
		return app.DeployPlan{}, context.Cause(ctx)
	}
	defer releaseUser()

	release, err := r.plans.Acquire(ctx, struct{}{})
	if err != nil {
		return app.DeployPlan{}, context.Cause(ctx)
	}
	defer release()

	req.formerSelection = r.standingSelection(d)
	res, err := r.runChild(ctx, d, req, io.Discard, true)
	if errors.Is(err, app.ErrInvalid) {
		return app.DeployPlan{Error: err.Error()}, nil
	}
	return res.DeployPlan, err
}

// Cancel implements server.Deploys.
func (r *Runner) Cancel(who app.Principal, id string) error {
	_, l, isLive := r.find(id)
	if !isLive {
		return api.Errorf(app.ErrConflict, "the deploy %s has already ended", id)
	}
	if err := r.checkCancel(who, l); err != nil {
		return err
	}

	l.recordMu.Lock()
	defer l.recordMu.Unlock()
	if l.rec.IsFinal {
		return app.Conflict("it's too late to cancel the deploy %s: all its apps run, and it's removing the others", id)
	}

	l.rec.CancelledByAdmin = l.rec.CancelledByAdmin || who.IsAdmin()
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
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) }) || registry.IsTemporary(err)
}

package volumetransfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"lattice/api"
	"lattice/app"
	"lattice/internal/ratelimit"
	"lattice/internal/table"
	"lattice/operations"
	"lattice/store/volumebackup"
)

// BackupConfig configures Backups. All fields are required.
type BackupConfig struct {
	Copier       Copier
	Repositories *volumebackup.Store
	Store        table.Store // for the plans of projects and the cluster, and for failures

	Operations *operations.Runner

	// WriteState writes the cluster's state, and returns the images that had to be left out.
	WriteState func(context.Context, io.Writer) (missingImages []string, err error)

	// ResolveLocation checks a new location, and returns it with a function that makes it the cluster's setting.
	ResolveLocation func(api.BackupLocationRequest) (to volumebackup.Config, save func() error, err error)

	// DescribeDatabase returns the zero value unless a volume is the current one of a managed database.
	DescribeDatabase func(app.VolumeKey) app.DatabaseBackup

	// CheckForkAt reports whether a volume belongs to a database with point-in-time recovery, and then why that can't restore a moment.
	CheckForkAt func(app.VolumeKey, time.Time) (hasArchive bool, err error)

	Emit func(app.Event)
	Log  *slog.Logger
}

// Backups makes and restores backups, and implements server.Backups. The methods are safe for concurrent use.
type Backups struct {
	cfg   BackupConfig
	vc    Copier
	repos *volumebackup.Store
	plans *table.Table[app.BackupPlan] // by app.BackupScope.Flag

	failed *table.Table[app.Problem] // backups that users have started, by source.id

	inClusterPlan sync.Map // the projects that the cluster's plan is backing up
	leftOut       sync.Map // by app.BackupScope: what its plan has last said that it leaves out
	upkeeps       ratelimit.Slots[struct{}]
	opened        time.Time

	publishing sync.Mutex // so that the scheduler doesn't end up with older times
}

// OpenBackups loads the plans.
func OpenBackups(cfg BackupConfig) (*Backups, error) {
	plans, err := table.Open[app.BackupPlan](cfg.Store, "backup-plans")
	if err != nil {
		return nil, err
	}
	failed, err := table.Open[app.Problem](cfg.Store, "backup-failures")
	b := &Backups{cfg: cfg, vc: cfg.Copier, repos: cfg.Repositories, plans: plans, failed: failed, opened: time.Now()}
	b.upkeeps.PerKey = 2
	return b, err
}

// Repositories returns the store of the backups.
func (b *Backups) Repositories() *volumebackup.Store { return b.repos }

// publish tells the scheduler when everything was last backed up.
func (b *Backups) publish() {
	b.publishing.Lock()
	defer b.publishing.Unlock()
	b.vc.volumes.SetLastBackups(b.repos.Newest())
}

// List returns all backups, sorted by source and then newest first.
func (b *Backups) List(ctx context.Context) ([]app.VolumeBackup, error) { return b.ListFor(ctx, "") }

// ListFor implements server.Backups.
func (b *Backups) ListFor(ctx context.Context, project string) ([]app.VolumeBackup, error) {
	defer b.publish()
	return b.repos.ListFor(ctx, project)
}

// Remove deletes a backup that List has returned, if the principal of ctx may.
func (b *Backups) Remove(ctx context.Context, backup app.VolumeBackup) error {
	if err := backup.CheckRemove(app.PrincipalFromContext(ctx)); err != nil {
		return err
	}
	defer b.publish()
	return b.repos.Remove(ctx, backup, true)
}

// SetPassphrase sets the passphrase of all backups.
func (b *Backups) SetPassphrase(ctx context.Context, passphrase string) error {
	err := b.repos.SetPassphrase(ctx, passphrase)
	if err == nil {
		_, _ = b.List(ctx) // loads the times of existing backups; later callers of List get any error
	}
	return err
}

// Check reads all data of the backups in a scope, and returns an error that describes any damage.
func (b *Backups) Check(ctx context.Context, scope app.BackupScope) (err error) {
	all, err := b.List(ctx)
	if err = cmp.Or(b.repos.Ready(), err); err != nil {
		return err
	}

	projects := map[string]bool{}
	for _, backup := range all {
		if backup.Snapshot != "" {
			projects[backup.Project] = true
		}
	}

	for _, r := range b.repos.Repositories() {
		projects[r.Project] = true
	}

	maps.DeleteFunc(projects, func(project string, _ bool) bool { return !scope.Cluster && project != scope.Project })
	switch {
	case len(projects) > 0:
	case scope.Cluster:
		return app.Invalid("%s has no backups to check", scope)
	default:
		return app.Invalid("%s has no backups to check: choose another project with --project, or all with --cluster", scope)
	}

	for _, project := range slices.Sorted(maps.Keys(projects)) {
		if failure := b.repos.Check(ctx, project); failure != nil {
			err = errors.Join(err, fmt.Errorf("the backups of %s: %w", repositoryName(project), failure))
		}
	}
	return err
}

func repositoryName(project string) string {
	if project == "" {
		return "the cluster's state"
	}
	return "the project " + project
}

// A source is something to back up, and how that has ended.
type source struct {
	app.VolumeBackup
	volumeID  string
	chosen    app.VolumeStatus // the volume as it was when the backup began
	directory app.Volume
	retention app.VolumeBackupPlan // for a planned backup

	err error
}

// A run makes backups for a user or a plan.
type run struct {
	*Backups
	app.BackupOptions
	plan     string                   // app.VolumeBackup.Plan
	progress func(app.VolumeProgress) // may be called concurrently
}

// BackUp makes backups. A project's backups all capture the same moment. progress is called for each completed backup,
// even if others fail.
func (b *Backups) BackUp(ctx context.Context, req api.BackupRequest, progress func(app.VolumeProgress)) error {
	sources := b.sources(req)
	if err := b.refuseInFork(req.Project, req.Apps, req.Volumes...); err != nil {
		return err
	}
	if err := b.repos.Ready(); err != nil {
		return err
	}

	for _, id := range req.Volumes {
		if !slices.ContainsFunc(sources, func(s *source) bool { return s.volumeID == id }) {
			return fmt.Errorf("volume %q %w", id, app.ErrNotFound)
		}
	}

	if text := b.leftOutOf(req); text != "" {
		progress(app.VolumeProgress{Warning: text})
	}
	if len(sources) == 0 {
		return app.Invalid("there is nothing to back up: no volume, and no mounted directory that an app writes to")
	}

	var mu sync.Mutex
	r := run{b, req.BackupOptions, "", func(p app.VolumeProgress) {
		mu.Lock()
		defer mu.Unlock()
		progress(p)
	}}

	err := r.backUp(ctx, sources)
	b.recordResults(sources, ctx.Err() == nil)
	var saved []app.VolumeKey
	for _, s := range sources {
		if s.err == nil {
			saved = append(saved, s.Volume)
		}
	}

	succeed := func(p app.VolumeBackupPlan) app.VolumeBackupPlan { return p.WithResult(nil, time.Now()) }
	markSaved := func() error {
		return b.vc.volumes.ChangeBackupPlans(saved, func(_ app.VolumeKey, p app.VolumeBackupPlan) app.VolumeBackupPlan { return succeed(p) })
	}
	if err != nil {
		return errors.Join(err, markSaved())
	}
	return errors.Join(b.changePlan(req.BackupScope, succeed), markSaved())
}

// mayHaveData reports whether a cell has created v. An instance can write to a new volume before the brain has recorded that.
func mayHaveData(v app.VolumeStatus, status func(name string) (app.Status, error)) bool {
	mounts := func(in app.Instance) bool {
		return in.Started() && in.Cell == v.Cell && (in.App != v.App || in.Index == v.Index)
	}
	return v.Provisioned || slices.ContainsFunc(v.Apps, func(name string) bool {
		st, _ := status(name) // a removed app has no instances
		return slices.ContainsFunc(st.Instances, func(in app.Instance) bool { return in.Revision == st.App.Revision && mounts(in) })
	})
}

// sources returns what a request is about.
func (b *Backups) sources(req api.BackupRequest) (all []*source) {
	covers := func(name string) bool { return req.Cluster || req.Project == app.ProjectOf(name) }
	for _, v := range b.vc.volumes.List() {
		exists := v.State != app.VolumeRemoving && v.State != app.VolumeSpare
		isInFork := b.vc.sched.Project(app.ProjectOf(v.Owner())).Fork != nil
		inScope := covers(v.Owner()) && v.IsCurrent() && !isInFork && mayHaveData(v, b.vc.sched.Status)
		if exists && (slices.Contains(req.Volumes, v.ID) || inScope) {
			s := &source{volumeID: v.ID, chosen: v}
			s.Volume = v.VolumeKey
			s.Project = app.ProjectOf(v.Owner())
			s.Cell = v.Cell
			if v.State == app.VolumeLost {
				s.err = app.Conflict("cell %s no longer has it", v.Cell)
			}
			all = append(all, s)
		}
	}

	for _, p := range app.MountedPaths(b.appsOf(req)) {
		if !p.Mount.ReadOnly || len(req.Apps) == 0 {
			s := &source{directory: p.Mount}
			s.VolumeBackup = app.VolumeBackup{Directory: p.Mount.Source, Project: p.Project, Cell: p.Cell, Rights: p.Rights()}
			all = append(all, s)
		}
	}

	if req.Cluster {
		all = append(all, &source{VolumeBackup: app.VolumeBackup{State: true}})
	}
	return all
}

// appsOf returns the apps that a request is about.
func (b *Backups) appsOf(req api.BackupRequest) (all []app.App) {
	for _, st := range b.vc.sched.Statuses() {
		if req.Cluster || req.Project == app.ProjectOf(st.App.Name) || slices.Contains(req.Apps, st.App.Name) {
			all = append(all, st.App)
		}
	}
	return all
}

// leftOutOf returns app.LeftOutOfBackups for the apps and projects that a request is about.
func (b *Backups) leftOutOf(req api.BackupRequest) string {
	projects := slices.DeleteFunc(b.vc.sched.Projects(), func(p app.Project) bool { return !req.Cluster && req.Project != p.Name })
	return app.LeftOutOfBackups(b.appsOf(req), projects)
}

// backUp sets the result of each source, and returns their errors. The cluster's state comes last, so that it knows all volumes
// that have a backup.
func (r run) backUp(ctx context.Context, sources []*source) error {
	defer r.publish()
	byProject := map[string][]*source{}
	for _, s := range sources {
		if s.err == nil && !s.State {
			s.err = r.checkAlive(s.Cell)
		}
		if s.err == nil {
			byProject[s.Project] = append(byProject[s.Project], s)
		}
	}

	var projects errgroup.Group
	projects.SetLimit(4)
	for project, some := range byProject {
		if project != "" {
			projects.Go(func() error { r.inTurn(ctx, project, some, r.backUpProject); return nil })
		}
	}

	_ = projects.Wait()
	if state := byProject[""]; state != nil {
		r.inTurn(ctx, "", state, r.backUpState)
	}
	return failures(sources)
}

func (r run) checkAlive(cell string) error {
	if !slices.ContainsFunc(r.vc.sched.Cells(), func(c app.Cell) bool { return c.ID == cell && c.State != app.CellDead }) {
		return app.Conflict("cell %s doesn't answer", cell)
	}
	return nil
}

// failures returns each error once, with the sources that have it.
func failures(sources []*source) error {
	var errs []error
	names := map[string][]string{}
	for _, s := range sources {
		if s.err != nil {
			if names[s.err.Error()] == nil {
				errs = append(errs, s.err)
			}
			names[s.err.Error()] = append(names[s.err.Error()], s.Source())
		}
	}

	for i, err := range errs {
		if len(sources) > 1 {
			errs[i] = fmt.Errorf("%s: %w", strings.Join(names[err.Error()], ", "), err)
		}
	}
	return errors.Join(errs...)
}

func fail(sources []*source, err error) {
	for _, s := range sources {
		s.err = cmp.Or(s.err, err)
	}
}

// inTurn backs up sources of a repository with save, when no other backup to that repository is running. inTurn then
// deletes the backups that their plan no longer keeps.
func (r run) inTurn(ctx context.Context, project string, sources []*source, save func(context.Context, []*source) error) {
	if r.plan == "cluster" { // see overtakes
		if _, still := r.inClusterPlan.LoadOrStore(project, nil); still {
			fail(sources, errors.New("the previous backup is still being made: wait for it, or back up less often"))
			return
		}
		defer r.inClusterPlan.Delete(project)
	}

	release, err := r.cfg.Operations.Lock(ctx, operations.Resource("the backups of "+project))
	if err != nil {
		fail(sources, err)
		return
	}
	defer release()

	at := time.Now().UTC().Truncate(time.Millisecond)
	for _, s := range sources {
		s.At = at
		s.Plan = r.plan
		s.ProjectOwned = s.retention.ProjectOwned
		s.VolumeBackup = s.Named()
	}

	fail(sources, save(ctx, sources))
	if r.plan == "" || r.repos.MayBeDamaged(project) {
		return
	}

	for _, s := range sources {
		if s.err == nil {
			if err := r.deleteSurplus(ctx, s); err != nil {
				s.err = fmt.Errorf("the backup was made, but older ones weren't deleted: %w", err)
			}
		}
	}
}

func (r run) deleteSurplus(ctx context.Context, s *source) error {
	all, err := r.repos.ListProject(ctx, s.Project)
	all = slices.DeleteFunc(all, func(b app.VolumeBackup) bool {
		samePlan := b.Plan == r.plan && b.ProjectOwned == s.ProjectOwned
		return b.Source() != s.Source() || !samePlan || b.At.After(s.At) // if a clock was ahead, the new backup is still kept
	})
	for _, old := range s.retention.Surplus(all) {
		failure := r.repos.Remove(ctx, old, false)
		err = cmp.Or(err, failure)
	}
	return err
}

func (r run) backUpState(ctx context.Context, sources []*source) error {
	var missing []string
	saved, err := r.repos.SaveState(ctx, sources[0].VolumeBackup, r.plan == "", func(w io.Writer) (err error) {
		missing, err = r.cfg.WriteState(ctx, w)
		return err
	})
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		r.warn("", "the leader doesn't have these images yet, so the backup lacks them: "+strings.Join(missing, ", "))
	}
	r.progress(app.VolumeProgress{Backup: &saved})
	return nil
}

// warn says what a backup leaves out: to the user, or for a plan in an event.
func (r run) warn(project, text string) {
	r.progress(app.VolumeProgress{Warning: text})
	if r.plan != "" {
		r.cfg.Emit(app.Event{Kind: app.EventBrainWarning, Message: "the backup of " + repositoryName(project) + ": " + text})
	}
}

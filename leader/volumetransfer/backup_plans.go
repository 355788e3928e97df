package volumetransfer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/backoff"
	"lattice/operations"
	"lattice/scheduler/cron"
	"lattice/scheduler/volumes"
)

const (
	backupInterval = 2 * time.Second // how often the brain looks for backups that are due
	patience       = 2 * time.Minute // with cells after a start, and with a project that holds up the cluster's plan
)

// PlanVolume sets when a volume is backed up; an empty Cron removes the plan.
func (b *Backups) PlanVolume(ctx context.Context, id string, p app.VolumeBackupPlan) error {
	if p.Cron != "" {
		if err := b.refuseInFork("", nil, id); err != nil {
			return err
		}
		if err := b.repos.Ready(); err != nil {
			return err
		}
	}
	return b.vc.volumes.PlanBackups(ctx, id, p)
}

// Plan sets when a project or the cluster is backed up; an empty Cron removes the plan. See app.ReplaceBackupPlan for
// who may change a plan.
func (b *Backups) Plan(ctx context.Context, scope app.BackupScope, p app.VolumeBackupPlan) (err error) {
	if p.Cron != "" {
		p, err = volumes.NewBackupPlan(p, time.Now())
		if err != nil {
			return err
		}
		if err := b.refuseInFork(scope.Project, nil); err != nil {
			return err
		}
		if err := b.repos.Ready(); err != nil {
			return err
		}
	}

	return b.plans.Change(func(changes map[string]*app.BackupPlan) error {
		old, _ := b.plans.Get(scope.Flag())
		next, err := app.ReplaceBackupPlan(app.PrincipalFromContext(ctx), old.VolumeBackupPlan, p)
		if err != nil {
			return err
		}

		changes[scope.Flag()] = nil
		if next.Cron != "" {
			changes[scope.Flag()] = &app.BackupPlan{BackupScope: scope, VolumeBackupPlan: next}
		}
		return nil
	})
}

// changePlan changes the plan of a scope, if any.
func (b *Backups) changePlan(scope app.BackupScope, change func(app.VolumeBackupPlan) app.VolumeBackupPlan) error {
	return b.plans.Change(func(changes map[string]*app.BackupPlan) error {
		if p, ok := b.plans.Get(scope.Flag()); ok {
			if changed := change(p.VolumeBackupPlan); changed != p.VolumeBackupPlan {
				p.VolumeBackupPlan, changes[scope.Flag()] = changed, &p
			}
		}
		return nil
	})
}

// Status returns the plans, and the state of the repositories.
func (b *Backups) Status() app.BackupStatus {
	st := app.BackupStatus{Passphrase: b.repos.HasPassphrase(), Plans: b.scopePlans(), Repositories: b.repos.Repositories()}
	st.Location = b.repos.Location()
	all := b.vc.volumes.List()
	for _, v := range all {
		if v.Backups != nil && v.State != app.VolumeRemoving {
			scope := app.BackupScope{Project: app.ProjectOf(v.Owner())}
			st.Plans = append(st.Plans, app.BackupPlan{BackupScope: scope, Volume: v.VolumeKey, VolumeBackupPlan: *v.Backups})
		}
	}
	if len(st.Plans) == 0 {
		return st
	}

	disk := b.repos.Disk()
	for i, p := range st.Plans {
		st.Plans[i].SameDisk = disk.Holds(p, all)
	}
	return st
}

func (b *Backups) scopePlans() (all []app.BackupPlan) {
	rows := b.plans.All()
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		all = append(all, rows[name])
	}
	return all
}

// PlanProblems returns the plans of projects and the cluster whose last backup has failed. Each failure has had an event.
func (b *Backups) PlanProblems() (all []app.Problem) {
	for _, p := range b.scopePlans() {
		if p.Error != "" {
			all = append(all, app.Problem{
				What:    "can't back up " + p.BackupScope.String(),
				Error:   p.Error,
				Since:   p.FailingSince,
				Project: p.Project,
				Rule:    app.AlertBackup,
				Command: "volume backup " + p.Flag(),
				Advice:  "tries again now",
			})
		}
	}
	return all
}

// Problems returns the failed backups that users have started, the repositories that fail their check, and any problems
// with the plans themselves.
func (b *Backups) Problems() []app.Problem {
	all := append(b.failedBackups(), b.missingRepositories()...)
	for _, r := range b.repos.Repositories() {
		if r.Error != "" {
			p := app.Problem{
				What:    "can't verify or prune the backups of " + repositoryName(r.Project),
				Error:   r.Error,
				Since:   r.FailingSince,
				Project: r.Project,
				Command: "volume backups check --project " + r.Project,
				Advice:  "reads them all again",
				Rule:    app.AlertBackup,
			}
			if r.Project == "" {
				p.Command = "volume backups check --cluster"
			}
			all = append(all, p)
		}
	}

	for _, name := range b.plans.Damaged() {
		all = append(all, app.Problem{
			What:    "can't make the planned backups of " + name,
			Error:   "their plan is damaged",
			Since:   b.opened,
			Command: "volume backup " + name + " --every @daily",
			Advice:  "replaces it",
			Rule:    app.AlertBackup,
		})
	}

	if began := b.repos.InterruptedChange(); !began.IsZero() {
		all = append(all, app.Problem{
			What:    "can't tell whether you have the passphrase of the backups",
			Since:   began,
			Rule:    app.AlertBackup,
			Error:   "a change was interrupted, so either the old or the new one is in use: keep both for now",
			Command: "volume backups passphrase --change --passphrase-file FILE",
			Advice:  "finishes the change, with the new one in FILE",
		})
	}

	if !b.repos.HasPassphrase() && b.vc.volumes.HasBackupPlans() { // see archiveAsPlanned
		all = append(all, app.Problem{
			What:    "can't encrypt planned backups",
			Since:   b.opened,
			Error:   "there is no passphrase yet, so they are whole archives, and pause apps until they are written",
			Command: "volume backups passphrase",
			Advice:  "sets one",
		})
	}
	return all
}

// Run makes the backups that are due, and checks and prunes the repositories, until ctx is done.
func (b *Backups) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()

	var busy sync.Map // names of the jobs that run
	start := func(name string, job func() error) {
		if _, already := busy.LoadOrStore(name, true); !already {
			running.Go(func() {
				defer busy.Delete(name)
				if err := job(); err != nil && ctx.Err() == nil {
					b.cfg.Log.Error("can't save the result of a backup or a check", "of", name, "err", err)
					backoff.Sleep(ctx, time.Minute) // it's still due
				}
			})
		}
	}

	running.Go(func() { b.watchLocation(ctx) })
	if b.repos.HasPassphrase() || b.vc.volumes.HasBackupPlans() {
		running.Go(func() { b.learnLastBackups(ctx) })
	}
	var round int       // of the cluster's plan
	var began time.Time // of that round
	for backoff.Tick(ctx, backupInterval) {
		now := time.Now()
		for _, set := range b.vc.volumes.DueBackups(now) {
			start("volumes of "+app.ProjectOf(set[0].Owner()), func() error { return b.backUpVolumes(ctx, app.ProjectOf(set[0].Owner())) })
		}

		for _, p := range b.scopePlans() {
			if !cron.IsDue(p.NextAt, now) {
				continue
			}

			name := p.BackupScope.String()
			if p.Cluster {
				if _, still := busy.Load(fmt.Sprint(name, ", round ", round)); !still || overtakes(p.VolumeBackupPlan, began, now) {
					round = round + 1
					began = now
				}
				name = fmt.Sprint(name, ", round ", round)
			}
			start(name, func() error { return b.backUpScope(ctx, p.BackupScope) })
		}

		for _, r := range b.repos.Repositories() {
			if b.repos.NeedsUpkeep(r.Project, now) {
				start("upkeep of "+repositoryName(r.Project), func() error { return b.upkeep(ctx, r.Project) })
			}
		}
	}

	return nil
}

// overtakes reports whether the cluster's plan begins another round beside a round that hasn't ended. Otherwise a
// single project with a huge sparse file, which takes restic a day, would keep all others from being backed up.
func overtakes(p app.VolumeBackupPlan, began, now time.Time) bool {
	return now.Sub(began) > patience && cron.IsDue(volumes.AfterPlannedBackup(p, nil, began).NextAt, now)
}

// awaitsCells reports whether a backup that was due when this brain began to lead should wait, because a cell has yet
// to report. After a power cut, the backup would otherwise fail and not be made until the next scheduled time.
func (b *Backups) awaitsCells(due time.Time, sources []*source) bool {
	if due.After(b.opened) || time.Since(b.opened) > patience {
		return false
	}
	cells := b.vc.sched.Cells()
	return slices.ContainsFunc(sources, func(s *source) bool {
		return !s.State && !slices.ContainsFunc(cells, func(c app.Cell) bool { return c.ID == s.Cell && c.HasReportedVolumes() })
	})
}

// upkeep checks or prunes two repositories at a time at most, because restic needs memory for each.
func (b *Backups) upkeep(ctx context.Context, project string) error {
	release, err := b.upkeeps.Acquire(ctx, struct{}{})
	if err != nil {
		return err
	}
	defer release()
	return b.repos.Upkeep(ctx, project, time.Now())
}

// learnLastBackups lists the backups once, for the times that the scheduler shows.
func (b *Backups) learnLastBackups(ctx context.Context) {
	for wait := (backoff.Backoff{First: 10 * time.Second, Longest: 10 * time.Minute}); ; wait.Sleep(ctx) {
		_, err := b.List(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		b.cfg.Log.Warn("can't list the backups, will retry", "err", err)
	}
}

// backUpVolumes makes the backups that the plans of single volumes of a project ask for.
func (b *Backups) backUpVolumes(ctx context.Context, project string) (err error) {
	for _, set := range b.vc.volumes.DueBackups(time.Now()) {
		if app.ProjectOf(set[0].Owner()) != project {
			continue
		}

		var req api.BackupRequest
		plans := map[app.VolumeKey]app.VolumeBackupPlan{}
		results := map[app.VolumeKey]error{}
		for _, v := range set {
			req.Volumes = append(req.Volumes, v.ID)
			plans[v.VolumeKey] = *v.Backups
		}

		sources := b.sources(req)
		if b.awaitsCells(set[0].Backups.NextAt, sources) || b.awaitsNewData(project, set[0].Backups.NextAt) {
			continue
		}

		for _, s := range sources {
			s.retention = plans[s.Volume]
		}

		_ = b.runPlan(ctx, "volume", project, set[0].Backups.BackupOptions, sources)
		if ctx.Err() != nil {
			return nil
		}

		var keys []app.VolumeKey
		for _, s := range sources {
			keys = append(keys, s.Volume)
			results[s.Volume] = s.err
		}

		err = errors.Join(err, b.vc.volumes.ChangeBackupPlans(keys, func(k app.VolumeKey, p app.VolumeBackupPlan) app.VolumeBackupPlan {
			return volumes.AfterPlannedBackup(p, results[k], time.Now())
		}))
	}

	return err
}

// backUpScope makes the backups that the plan of a project or the cluster asks for.
func (b *Backups) backUpScope(ctx context.Context, scope app.BackupScope) error {
	p, ok := b.plans.Get(scope.Flag())
	if !ok || !cron.IsDue(p.NextAt, time.Now()) {
		return nil
	}

	sources := b.sources(api.BackupRequest{BackupScope: scope})
	kind := "project"
	if b.awaitsCells(p.NextAt, sources) || b.awaitsNewData(scope.Project, p.NextAt) {
		return nil
	}
	if scope.Cluster {
		kind = "cluster"
	}

	for _, s := range sources {
		s.retention = p.VolumeBackupPlan
	}

	text := b.leftOutOf(api.BackupRequest{BackupScope: scope})
	if said, _ := b.leftOut.Swap(scope, text); text != "" && said != text {
		b.cfg.Emit(app.Event{Kind: app.EventBrainWarning, Message: text})
	}

	failure := b.runPlan(ctx, kind, scope.Project, p.BackupOptions, sources)
	if ctx.Err() != nil {
		return nil
	}

	return b.changePlan(scope, func(p app.VolumeBackupPlan) app.VolumeBackupPlan {
		return volumes.AfterPlannedBackup(p, failure, time.Now())
	})
}

// BackUpAsPlanned makes a backup now for the plan that covers a volume, if there is one, and calls begin before that. A plan of the
// cluster only backs up the volume's project, and the state that has to know of the volume.
func (b *Backups) BackUpAsPlanned(ctx context.Context, key app.VolumeKey, begin func()) (hasPlan bool, err error) {
	v, err := b.vc.volumes.Find("", key)
	if err != nil {
		return false, err
	}

	project := app.ProjectOf(key.Owner())
	scope := app.BackupScope{Project: project}
	ofProject, _ := b.plans.Get(scope.Flag())
	ofCluster, _ := b.plans.Get(app.BackupScope{Cluster: true}.Flag())
	sources := b.sources(api.BackupRequest{BackupScope: scope})
	if len(sources) == 0 { // as in a fork
		return false, nil
	}

	plan, kind := ofCluster.VolumeBackupPlan, "cluster"
	switch {
	case plan.Cron != "":
		sources = append(sources, &source{VolumeBackup: app.VolumeBackup{State: true}})
	case ofProject.Cron != "":
		plan, kind = ofProject.VolumeBackupPlan, "project"
	case v.Backups != nil && v.Backups.Cron != "":
		plan, kind = *v.Backups, "volume"
		sources = b.sources(api.BackupRequest{Volumes: []string{v.ID}})
	default:
		return false, nil
	}

	for _, s := range sources {
		s.retention = plan
	}
	begin()
	return true, b.runPlan(ctx, kind, project, plan.BackupOptions, sources)
}

// awaitsNewData reports whether a project's planned backup stays due, because its volumes are about to be others. After a while it joins
// the queue all the same, so that one restore after another can't keep it away in silence.
func (b *Backups) awaitsNewData(project string, due time.Time) bool {
	return b.cfg.Operations.IsClaimed(project, operations.Data) && time.Since(due) < operations.StuckAfter
}

// runPlan makes the planned backups of a project, or with "" of the cluster, and emits an event for each that fails.
func (b *Backups) runPlan(ctx context.Context, kind, project string, o app.BackupOptions, sources []*source) error {
	spec := operations.Spec{Kind: app.OperationBackup, NoEvent: true}
	if project != "" {
		spec.Projects = []string{project}
	}

	hasBegun := false
	err := b.cfg.Operations.Run(ctx, spec, func(ctx context.Context) error {
		hasBegun = true
		if b.repos.HasPassphrase() {
			return run{b, o, kind, func(app.VolumeProgress) {}}.backUp(ctx, sources)
		}
		for _, s := range sources {
			s.err = b.archiveAsPlanned(ctx, s)
		}
		return failures(sources)
	})
	if !hasBegun {
		fail(sources, err)
	}

	b.recordResults(sources, false) // the plan has its own failures
	for _, s := range sources {
		if s.err != nil && ctx.Err() == nil {
			what := s.Source()
			if s.volumeID != "" {
				what = "volume " + what
			}
			b.cfg.Log.Error("a planned backup failed", "of", what, "err", s.err)
			b.cfg.Emit(app.Event{
				Kind:    app.EventVolumeBackupFailed,
				App:     s.Volume.App,
				Index:   s.Volume.Index,
				Cell:    s.Cell,
				Message: fmt.Sprintf("%s: %v", what, s.err),
			})
		}
	}

	return failures(sources)
}

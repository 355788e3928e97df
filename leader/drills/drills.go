// Package drills proves that backups can be restored: it restores a project's newest backup into a fork, waits until that is healthy, runs
// the user's check, and removes the fork. If databases have point-in-time recovery, a second fork then restores a random moment.
//
// Begin with Set. The steps of a drill are in run.go, and the decisions in record.go and moment.go.
package drills

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/fork"
	"lattice/internal/ratelimit"
	"lattice/internal/table"
	"lattice/leader/forks"
	"lattice/operations"
	"lattice/scheduler"
)

// Config has the parts of the leader that a Set uses. All are required.
type Config struct {
	Store      table.Store
	Scheduler  *scheduler.Scheduler
	Forks      *forks.Manager
	Index      *app.ForkIndex
	Backups    func() app.BackupStatus
	Operations *operations.Runner
	Log        *slog.Logger

	ListBackups func(context.Context) ([]app.VolumeBackup, error)
	Database    func(name string) *app.Database // nil for other apps
}

// A Set has the drills of all projects during a term. It implements server.Drills, and is safe for concurrent use.
type Set struct {
	cfg     Config
	records *table.Table[app.Drill]   // by project
	slots   ratelimit.Slots[struct{}] // of scheduled drills
}

// Open loads the drills without starting any.
func Open(cfg Config) (*Set, error) {
	records, err := table.Open[app.Drill](cfg.Store, "restore-drills")
	s := &Set{cfg: cfg, records: records, slots: ratelimit.Slots[struct{}]{PerKey: maxScheduled}}
	recovery.Register(cfg.Operations, s.cleanUp)
	return s, err
}

// List implements server.Drills.
func (s *Set) List(who app.Principal) (all []app.Drill) {
	records := s.records.All()
	if len(records) == 0 {
		return nil
	}

	plans := s.cfg.Backups().Plans
	for _, project := range slices.Sorted(maps.Keys(records)) {
		d := records[project]
		d.Paused = d.Cron != "" && (!hasPlan(plans, project) || !s.hasApps(project))
		d.Running = s.cfg.Operations.IsClaimed(project, operations.Drill)
		if s.cfg.Index.Parent(d.Fork) != project {
			d.Fork = ""
		}
		if !who.CanEdit() { // a command may have a password
			d.Check = nil
		}
		if who.HasProject(project) {
			all = append(all, d)
		}
	}
	return all
}

func (s *Set) hasApps(project string) bool { return len(s.cfg.Scheduler.AppNames(project)) > 0 }

// Problems returns the drills that have failed, for alerts.
func (s *Set) Problems() (all []app.Problem) {
	for _, d := range s.List(app.System()) {
		if d.Error != "" && s.hasApps(d.Project) {
			all = append(all, problem(d))
		}
	}
	for _, project := range s.records.Damaged() {
		p := problem(app.Drill{Project: project, Error: "the settings of its drill are damaged"})
		p.Command += " --every @weekly"
		p.Advice = "replaces them"
		all = append(all, p)
	}
	return all
}

// Findings says when a restore last worked, for each of who's projects that has had a drill or plans one.
func (s *Set) Findings(who app.Principal) (all []app.Finding) {
	for _, d := range s.List(who) {
		if s.hasApps(d.Project) {
			all = append(all, finding(d, time.Now()))
		}
	}
	return all
}

// Plan implements server.Drills.
func (s *Set) Plan(ctx context.Context, project string, settings app.DrillSettings) error {
	who := app.PrincipalFromContext(ctx)
	isOff := settings == app.DrillSettings{}
	if err := s.checkSettings(who, project, settings); err != nil && !isOff {
		return err
	}

	return s.records.Change(func(changes map[string]*app.Drill) error {
		d, _ := s.records.Get(project)
		d.Project = project
		d, err := withSettings(who, d, settings, time.Now())
		changes[project] = &d
		if isOff {
			changes[project] = nil
		}
		return err
	})
}

func (s *Set) checkSettings(who app.Principal, project string, settings app.DrillSettings) error {
	if err := s.checkProject(who, project); err != nil {
		return err
	}
	if c := settings.Check; c != nil && !slices.Contains(s.cfg.Scheduler.AppNames(project), app.JoinName(c.App, project)) {
		return app.Invalid("%s has no app %.100q to run the check: name one of those in 'ltc list --project %[1]s'", project, c.App)
	}
	if settings.Cron != "" && !hasPlan(s.cfg.Backups().Plans, project) {
		return app.Conflict("regular drills need a backup plan for the whole project or the cluster: "+
			"make one with 'ltc volume backup --project %s --every @daily'", project)
	}
	return nil
}

// checkProject returns an error unless who can try the backups of a project.
func (s *Set) checkProject(who app.Principal, project string) error {
	p := s.cfg.Scheduler.Project(project)
	switch {
	case p.Fork != nil:
		return fork.Refusal(p, "restore drills")
	case !s.hasApps(project):
		return app.Invalid("the project %.100s has no apps to try a backup with: choose another one with --project", project)
	}
	if err := who.CheckEdit(project); err != nil {
		return err
	}
	return fork.CheckAccess(who, p, s.cfg.Forks.DataOf(p))
}

package forks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/fork"
	"lattice/leader/databases"
)

// failedTTL is how long the record of a fork that couldn't be created says why.
const failedTTL = time.Hour

// An order is what a request to create or refresh a fork has been checked against. The parent may change while the job runs.
type order struct {
	project      app.Project // the fork, with the source and the data that it should get
	parent       app.Project
	apps         []app.App // of the parent
	variables    map[string]string
	replacements fork.Replacements
	renewed      []string             // the variables that get new generated values
	logins       databases.ForkLogins // see withLogins
	progress     func(string)
}

// Create implements server.Forks. A fork that couldn't be created keeps only its error, and can be created again.
func (m *Manager) Create(ctx context.Context, parent string, r app.ForkRequest) (app.ForkStatus, error) {
	who := app.PrincipalFromContext(ctx)
	if err := who.CheckEdit(parent); err != nil {
		return app.ForkStatus{}, err
	}
	if r.Dev {
		return m.provideDevFork(ctx, parent, r)
	}

	s, err := m.add(ctx, parent, r)
	if _, hasRemedies := errors.AsType[*app.RemedyError](err); errors.Is(err, app.ErrExists) && !hasRemedies {
		err = app.WithRemedies(err, app.NewRemedy("shows the names in use", "project", "list"))
	}
	return s, err
}

// add creates the fork that r names. The principal of ctx is an editor of parent.
func (m *Manager) add(ctx context.Context, parent string, r app.ForkRequest) (app.ForkStatus, error) {
	who := app.PrincipalFromContext(ctx)
	name, err := fork.Name(who, parent, r.Name)
	if err != nil {
		return app.ForkStatus{}, err
	}
	if err := validate(r); err != nil {
		return app.ForkStatus{}, err
	}

	rec := m.newRecord()
	r.Name = name
	o, err := m.prepare(ctx, newProject(m.cfg.Scheduler.Project(parent), who, r, rec.Password, time.Now().UTC()))
	if err != nil {
		return app.ForkStatus{}, err
	}
	if err := m.makeWay(ctx, parent, name); err != nil {
		return app.ForkStatus{}, err
	}
	if err := m.lock(ctx); err != nil {
		return app.ForkStatus{}, err
	}
	defer m.requests.Unlock()

	apps, _ := o.derive()
	if err := fork.CheckNewPreview(o.project, m.parentOf(o.project), m.cfg.Scheduler.Forks()); err != nil {
		return app.ForkStatus{}, err
	}
	if err := m.dropImages(ctx, name); err != nil {
		return app.ForkStatus{}, err
	}
	err = m.admit(ctx, o.project, apps, rec, func(ctx context.Context, progress func(string)) error {
		return m.operate(ctx, app.OperationFork, o, progress, m.create)
	})
	if err != nil {
		return app.ForkStatus{}, err
	}
	return m.Get(ctx, name)
}

func (m *Manager) newRecord() record {
	return record{Password: newPassword(), KnownTo: []app.Owner{}, StoreID: m.cfg.StoreID}
}

// admit stores a new fork if it has room for its apps, and begins the job that fills it. The caller holds m.requests.
func (m *Manager) admit(ctx context.Context, p app.Project, apps []app.App, rec record, fill jobFunc) error {
	if err := m.clearReserved(ctx, p.Name); err != nil {
		return err
	}
	if err := m.cfg.Scheduler.AddFork(p, apps); err != nil {
		return err
	}

	stored := m.records.Put(p.Name, rec)
	m.begin(app.PrincipalFromContext(ctx), p.Name, func(ctx context.Context, progress func(string)) error {
		if stored != nil {
			return stored
		}
		return fill(ctx, progress)
	})
	return nil
}

func validate(r app.ForkRequest) error {
	purposes := []app.ForkPurpose{"", app.ForkManual, app.ForkPreview, app.ForkRehearsal, app.ForkDrill}
	if !slices.Contains(purposes, r.Purpose) {
		return app.Invalid("unknown purpose %.50q of a fork: use fork, preview, rehearsal or drill", r.Purpose)
	}
	if (r.Branch != "") != (r.Purpose == app.ForkPreview) || (r.Branch != "" && !app.IsBranchName(r.Branch)) {
		return app.Invalid("only previews have a branch, and they need one with a valid name")
	}
	if err := r.Source.Validate(); err != nil {
		return err
	}
	return r.ForkChange.Validate()
}

// newProject returns the settings of a new fork.
func newProject(parent app.Project, who app.Principal, r app.ForkRequest, password string, now time.Time) app.Project {
	p := app.Project{Name: r.Name, SleepAfter: app.Duration(app.DefaultForkSleep), SleepMode: app.SleepStop}
	p.VolumeSettings.SizeMB = parent.VolumeSettings.SizeMB
	p.Fork = &app.Fork{
		Parent:          parent.Name,
		Purpose:         cmp.Or(r.Purpose, app.ForkManual),
		Branch:          r.Branch,
		User:            who.Name,
		Source:          r.Source,
		State:           app.ForkCreating,
		CreatedAt:       now,
		ReplacedSecrets: slices.Sorted(maps.Keys(parent.Forks.Secrets)),
	}
	if r.Dev {
		p.Fork.DeveloperID = who.ID
		p.SleepAfter = app.Duration(app.DevForkSleep)
	}

	usual := fork.Egress(&app.Egress{Allow: parent.Forks.Allow}, parent.Egress)
	applyChange(&p, app.ForkChange{
		TTL:        r.TTL,
		DefaultTTL: r.TTL == nil,
		Public:     cmp.Or(r.Public, new(false)),
		Allow:      cmp.Or(r.Allow, &usual.Allow),
	}, password, now)
	return p
}

// prepare returns the order for a fork, or why the principal of ctx can't have it. It modifies p.Fork, and stores nothing.
func (m *Manager) prepare(ctx context.Context, p app.Project) (o order, err error) {
	o = order{project: p, parent: m.parentOf(p), apps: m.appsIn(p.Fork.Parent)}
	if o.parent.Fork != nil {
		return o, app.Invalid("%s is a fork itself: fork its parent %s instead", o.parent.Name, o.parent.Fork.Parent)
	}
	if len(o.apps) == 0 && !p.Fork.Source.Empty && p.Fork.DeveloperID == "" {
		return o, app.Invalid("the project %.100s has no apps to fork: choose one of those in 'ltc project list'", o.parent.Name)
	}
	if err := m.cfg.Deploys.CheckJobs(o.parent.Name, m.cfg.Scheduler.AppNames(o.parent.Name)...); err != nil {
		return o, err
	}
	if err := m.checkSecrets(o.parent.Name, o.parent.Forks.Secrets); err != nil {
		return o, err
	}
	if o.variables, err = m.variablesFor(o.parent); err != nil || p.Fork.Source.Empty {
		return o, err
	}

	vars, err := m.cfg.Deploys.Variables(o.parent.Name)
	if err != nil {
		return o, err
	}
	o.replacements = fork.NewReplacements(vars, o.apps, o.variables).WithURLs(p, m.statusesIn(o.parent.Name), m.cfg.Routers())
	if o, err = o.withRenewedSecrets(vars); err != nil {
		return o, err
	}

	for _, a := range o.apps {
		if r := a.Rollout; r != nil && !r.Ended() && r.Strategy == app.Canary {
			return o, app.Conflict("%s runs two versions: fork it when its canary has been promoted or rolled back", a.Name)
		}
	}

	skip := slices.Concat(o.parent.Forks.Skip, fork.UnusedCopies(o.apps, o.parent.Forks.Scrub, m.cfg.Databases.IsCopy))
	o.parent.Forks.Skip = skip
	p.Fork.Data = fork.PlanData(p, o.apps, skip)
	if err := fork.CheckSkipNames(o.parent.Name, o.apps, skip); err != nil {
		return o, err
	}
	if err := fork.CheckSkipped(p, o.apps, skip); err != nil {
		return o, err
	}
	if err := fork.CheckHosts(p, o.apps); err != nil {
		return o, err
	}

	apps, _ := o.derive()
	_, err = fork.ForScrub(p, apps, o.scrubCommands())
	if err := cmp.Or(fork.CheckAccess(app.PrincipalFromContext(ctx), o.parent, p.Fork.Data), err); err != nil {
		return o, err
	}
	return o, m.cfg.Data.CheckFork(ctx, p)
}

// makeWay returns an error unless the name is free, after it has removed a fork that has never worked.
func (m *Manager) makeWay(ctx context.Context, parent, name string) error {
	const patience = 20 * time.Second

	switch p := m.cfg.Scheduler.Project(name); {
	case p.Fork == nil || p.Fork.Parent != parent || p.Fork.IsRemoved():
	case m.isReplaceable(p):
		waiting, cancel := context.WithTimeout(ctx, patience)
		defer cancel()

		_ = m.Remove(waiting, name, "to be created again") // it may be gone already
		if _, err := m.Await(waiting, name, func(string) {}); !errors.Is(err, app.ErrNotFound) {
			return app.Conflict("an earlier fork called %s is still being removed: choose another name, or see 'ltc fork show %[1]s'", name)
		}
	default:
		return app.WithRemedies(fmt.Errorf("the fork %s %w", name, app.ErrExists),
			app.NewRemedy("gives it new data", "fork", "refresh", name))
	}

	f := m.cfg.Scheduler.Project(name).Fork
	if f.IsRemoved() && f.Parent == parent { // its users keep their access
		return nil
	}

	isOthers := f.IsRemoved() && !app.PrincipalFromContext(ctx).HasProject(f.Parent)
	if isOthers || m.cfg.Deploys.HasProject(name) || m.cfg.Databases.HasProject(name) {
		return fmt.Errorf("the project %s %w: choose another name for the fork", name, app.ErrExists)
	}
	return m.cfg.CheckUnused(ctx, parent, name)
}

// derive returns the fork's versions of the parent's apps.
func (o order) derive() (apps []app.App, leftOut []string) {
	for _, original := range o.apps {
		a, lost := fork.Derive(o.project, original)
		if o.project.Fork.Source.Empty && !a.IsDatabase() {
			continue
		}
		apps = append(apps, a)
		leftOut = append(leftOut, lost...)
	}
	return apps, leftOut
}

// scrubCommands returns none for a fork without data. But even that gets single files, and a writable one may be a database.
func (o order) scrubCommands() []app.AppCommand {
	mayBeData := func(d app.ForkedData) bool { return d.File && d.From.Writable() }
	if f := o.project.Fork; !f.Source.HasData() && !slices.ContainsFunc(f.Data, mayBeData) {
		return nil
	}
	return o.parent.Forks.Scrub
}

func (m *Manager) create(ctx context.Context, o order) error {
	name := o.project.Name
	o, err := m.withLogins(ctx, o)
	if err != nil {
		return err
	}
	secrets, err := m.copySecrets(ctx, o)
	if err != nil {
		return err
	}
	o.project, err = m.copyData(ctx, o)
	if err != nil {
		return err
	}

	apps, leftOut := o.derive()
	if apps, err = m.cfg.Databases.Fork(ctx, o.project, apps, o.logins); err != nil {
		return err
	}
	if err := m.cfg.Images.Fork(o.project, apps); err != nil {
		return err
	}
	if apps, err = m.restoreMoment(ctx, o, apps); err != nil {
		return err
	}
	if err := m.scrub(ctx, o, apps); err != nil {
		return err
	}
	if err := m.changePasswords(ctx, o, apps, o.withOwnValues(apps, o.variables)); err != nil {
		return err
	}
	if err := m.install(ctx, name, o.withOwnValues(apps, nil)); err != nil {
		return err
	}

	leftOut = slices.Concat(leftOut, secrets.leftOut, m.leftOutOfProject(o.parent))
	o.project, err = m.edit(name, func(p *app.Project) {
		p.Fork.State = app.ForkStarting
		p.Fork.LeftOut = leftOut
		p.Fork.Notes = slices.Concat(p.Fork.Notes, fork.RenewalNotes(p.Fork, o.renewed))
		p.Fork.ReplacedSecrets = secrets.replacedSecrets(p.Fork)
	})
	if err != nil {
		return err
	}
	if err := m.copyReleases(ctx, o); err != nil {
		return err
	}
	return m.finish(ctx, o, apps, true)
}

// errNotCopied means that a fork's volumes are as they were.
var errNotCopied = errors.New("can't copy the data")

// copyData gives the fork its volumes, and returns its project with the record of them.
func (m *Manager) copyData(ctx context.Context, o order) (app.Project, error) {
	unsaved := m.persistParent(ctx, o)
	if o.project.Fork.Source.HasData() && len(o.apps) > 0 {
		o.progress("Copying the data")
	}
	copied, err := m.cfg.Data.Fork(ctx, o.project, o.progress)
	if err != nil {
		return o.project, fmt.Errorf("%w: %w", errNotCopied, err)
	}

	notes := slices.Concat(unsaved, copied.Notes, m.takeWarnings(o.project.Name))
	return m.edit(o.project.Name, func(p *app.Project) {
		earlier := slices.DeleteFunc(slices.Clone(p.Fork.Data), func(old app.ForkedData) bool { // the fork keeps these volumes
			return slices.ContainsFunc(copied.Data, func(d app.ForkedData) bool { return d.To == old.To })
		})
		if p.Fork.DataAt.IsZero() { // these were only planned, perhaps before the parent's upgrade
			earlier = nil
		}
		p.Fork.Source = o.project.Fork.Source
		p.Fork.Data = slices.Concat(earlier, copied.Data)
		p.Fork.DataAt = copied.At
		p.Fork.Notes = notes
		for _, d := range earlier {
			p.Fork.Notes = append(p.Fork.Notes, fmt.Sprintf("volume %s wasn't refreshed, because the parent skips it or no longer mounts it", d.To))
		}
	})
}

// scrub runs the parent's commands for that in the parent's code, which has no routes and no outgoing connections meanwhile.
func (m *Manager) scrub(ctx context.Context, o order, apps []app.App) error {
	name := o.project.Name
	needed, err := fork.ForScrub(o.project, apps, o.scrubCommands())
	if err != nil || len(needed) == 0 {
		return err
	}

	o.progress("Scrubbing the data")
	if err := m.install(ctx, name, needed); err != nil {
		return err
	}
	if err := m.start(ctx, name, runningNames(needed)); err != nil {
		return fmt.Errorf("start the apps that scrub the data: %w", err)
	}

	for _, a := range needed {
		if err := m.pruneImports(ctx, a); err != nil {
			return fmt.Errorf("delete the data that imports have kept in %s: %w", a.Name, err)
		}
	}

	commands := slices.Clone(o.scrubCommands())
	for _, a := range needed { // a database may only have the result in memory
		short, _ := app.SplitName(a.Name)
		for _, h := range a.PreSnapshot {
			commands = append(commands, app.AppCommand{App: short, Command: h.Command})
		}
	}
	for _, c := range commands {
		if err := m.Exec(ctx, name, c); err != nil {
			return fmt.Errorf("scrub the data: %w", err)
		}
	}
	return m.stop(ctx, name)
}

// install replaces the apps of a fork with stopped ones, and deletes their logs, which may quote data from before the scrub.
func (m *Manager) install(ctx context.Context, name string, apps []app.App) error {
	names := m.cfg.Scheduler.AppNames(name)
	err := m.cfg.Scheduler.ReplaceForkApps(app.WithPrincipal(ctx, app.System()), name, m.cfg.Databases.WithForkArgs(apps))
	m.cfg.ForgetLogs(append(names, m.cfg.Scheduler.AppNames(name)...)...)
	return err
}

// copyReleases gives the fork its variables and its first releases. Its apps get the values for forks before they ever start.
func (m *Manager) copyReleases(ctx context.Context, o order) error {
	if len(o.variables) > 0 {
		o.progress("Setting the variables")
	}
	if changed, err := m.cfg.Deploys.Fork(ctx, o.project, o.variables, o.replacements); err != nil || !changed {
		return err
	}
	vars, err := m.cfg.Deploys.VariablesFor(app.PrincipalFromContext(ctx), o.project.Name)
	if err != nil {
		return err
	}

	apps := o.withOwnValues(m.appsIn(o.project.Name), vars.ForkEnv())
	return m.install(ctx, o.project.Name, apps) // without the revisions that have the parent's values
}

// finish starts the apps that aren't stopped. A fork whose apps don't start stays, because they may only need a connection.
// hasSucceeded says whether all earlier steps have.
func (m *Manager) finish(ctx context.Context, o order, apps []app.App, hasSucceeded bool) error {
	name := o.project.Name
	err := m.editRecord(name, func(rec *record) {
		rec.Complete = true
		rec.Saved = nil
		rec.Revival = nil
	})
	if err != nil {
		return err
	}

	_, err = m.edit(name, func(p *app.Project) {
		p.Fork.State = app.ForkStarting
		p.Fork.Notes = slices.Concat(p.Fork.Notes, fork.EmptyDirectoryNotes(o.project, o.apps))
	})
	if err != nil {
		return err
	}

	if hasSucceeded {
		if err := m.editRecord(name, func(rec *record) { rec.Starting = runningNames(apps) }); err != nil {
			return err
		}
	}

	o.progress("Starting the apps")
	if err := m.start(ctx, name, runningNames(apps)); err != nil {
		return err
	}
	return m.checkLogins(ctx, o, apps)
}

func (m *Manager) leftOutOfProject(parent app.Project) (all []string) {
	for _, s := range m.cfg.Scheduler.Schedules() {
		if name, project := app.SplitName(s.Name); project == parent.Name {
			all = append(all, "the schedule "+name)
		}
	}
	for _, d := range m.cfg.Scheduler.LogDrains() {
		if name, project := app.SplitName(d.Name); project == parent.Name {
			all = append(all, "the log drain "+name)
		}
	}

	for _, name := range parent.Forks.Skip {
		all = append(all, "the data in "+name)
	}
	if parent.Follow.IsOn() {
		all = append(all, "the project's automatic updates")
	}
	return all
}

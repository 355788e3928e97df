// Package forks creates, refreshes and removes the forks of projects. Previews, rehearsals and restore drills all use it.
//
// The scheduler stores each fork in its project, and enforces the rules of package app/fork. Here, each fork has at most one job at
// a time: create.go, refresh.go and remove.go have the jobs, and serve.go finishes those of earlier terms and removes expired forks.
// kept.go and revive.go let a removed fork come back with its data.
package forks

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/api/server"
	"lattice/app"
	"lattice/app/fork"
	"lattice/internal/keyfile"
	"lattice/internal/notify"
	"lattice/internal/printable"
	"lattice/internal/table"
	"lattice/leader/databases"
	"lattice/leader/deploys"
	"lattice/leader/images"
	"lattice/leader/volumetransfer"
	"lattice/operations"
	"lattice/scheduler"
)

// Kinds of rows in the store.
const (
	recordKind    = "forks"
	variablesKind = "fork-variables"
	keptKind      = "kept-forks"
)

// Config has the parts of the leader that a Manager uses. All are required.
type Config struct {
	Store      table.Store
	StoreID    string // changes when the store is restored from a backup
	SecretsKey *keyfile.Key
	Index      *app.ForkIndex

	Scheduler *scheduler.Scheduler
	Apps      server.Apps
	Secrets   server.Secrets
	Sessions  server.ExecSessions
	Images    *images.Images
	Deploys   *deploys.Runner
	Databases *databases.Manager
	Data      *volumetransfer.Backups

	Operations *operations.Runner

	// CheckUnused returns an error if a name for a fork of parent is used by something that the parts above don't know.
	CheckUnused func(ctx context.Context, parent, name string) error
	Purge       func(project string) error // deletes such things when a fork is removed

	// CheckPreviews returns an error unless who may give a project these settings.
	CheckPreviews func(who app.Principal, p app.Project, next app.PreviewSettings) error

	Routers    func() app.Routers
	ForgetLogs func(names ...string)
	Emit       func(app.Event)
	Log        *slog.Logger
}

// A record has the parts of a fork that only the brain may see.
type record struct {
	Password string      `json:"password" secret:"value"`
	KnownTo  []app.Owner `json:"known_to"` // who has seen Password
	StoreID  string      `json:"store_id"` // Config.StoreID when the fork's state and expiry were last known to be current

	Complete bool   `json:"complete,omitempty"` // the fork has been created, so it may have data of its own
	Saved    *saved `json:"saved,omitempty"`    // until a refresh has succeeded

	// Starting has the apps to start, if nothing else is left of a creation or a refresh. A new leader then finishes that.
	Starting []string `json:"starting,omitempty"`

	Revival *revival `json:"revival,omitempty"`
	Removal *removal `json:"removal,omitempty"`

	Error string `json:"error,omitempty" secret:"value"` // the details of app.Fork.Error, which may quote data
}

// A Manager implements server.Forks, and is safe for concurrent use.
type Manager struct {
	cfg       Config
	opened    time.Time
	records   *table.Table[record]            // by fork
	variables *table.Table[map[string]string] // by parent: the values for its forks
	kept      *table.Table[keptFork]          // by keptFork.key

	serving chan struct{} // closed by Serve, after it has set the next two fields
	api     http.Handler
	term    context.Context

	requests notify.Mutex // held from the checks of a request until its job has begun
	changed  notify.Broadcast

	mu   sync.Mutex // guards jobs and their progress
	jobs map[string]*job
}

// Open loads the records. Requests that change something wait for Serve.
func Open(cfg Config) (m *Manager, err error) {
	m = &Manager{cfg: cfg, opened: time.Now(), serving: make(chan struct{}), jobs: map[string]*job{}}
	if m.records, err = table.Open[record](cfg.Store, recordKind); err != nil {
		return nil, err
	}
	if m.kept, err = table.Open[keptFork](cfg.Store, keptKind); err != nil {
		return nil, err
	}
	recovery.Register(cfg.Operations, m.reportResult)
	m.variables, err = table.Open[map[string]string](cfg.Store, variablesKind)
	return m, err
}

// List implements server.Forks.
func (m *Manager) List(parent string) []app.ForkStatus {
	all := []app.ForkStatus{}
	forks := m.cfg.Scheduler.Forks()
	names := m.cfg.Scheduler.ForkAppNames() // after the forks, so that a ready fork has all its apps
	for _, p := range forks {
		if parent != "" && p.Fork.Parent != parent {
			continue
		}
		apps, _ := m.cfg.Apps.StatusesOf(names[p.Name])
		all = append(all, m.status(p, apps))
	}
	return all
}

// Get implements server.Forks.
func (m *Manager) Get(ctx context.Context, name string) (app.ForkStatus, error) {
	p, err := m.project(name)
	if err != nil {
		return app.ForkStatus{}, err
	}

	s := m.status(p, m.statusesIn(name))
	who := app.PrincipalFromContext(ctx)
	if !m.mayEnter(who, p) {
		return s, nil
	}

	if !s.Public {
		if s.Password, err = m.showPassword(who, name); err != nil {
			s.Notes = append(slices.Clip(s.Notes), fmt.Sprintf("the password can't be shown until Lattice can record who has seen it: %v", err))
		}
	}
	rec, _ := m.records.Get(name)
	if s.Error != "" {
		s.Error = cmp.Or(rec.Error, s.Error)
	}
	return s, nil
}

// Await is Get for a fork that is ready or has failed, neither of which is an error. A fork that is being removed ends in
// app.ErrNotFound. progress gets each new app.ForkStatus.Progress.
func (m *Manager) Await(ctx context.Context, name string, progress func(string)) (app.ForkStatus, error) {
	for last := ""; ; {
		changed := m.changed.Changed()
		s, err := m.Get(ctx, name)
		if err != nil || s.IsSettled() {
			return s, err
		}
		if s.Progress != last && s.Progress != "" {
			last = s.Progress
			progress(last)
		}

		select {
		case <-changed:
		case <-time.After(time.Second): // an instance may have begun to wait
		case <-ctx.Done():
			return s, context.Cause(ctx)
		}
	}
}

func (m *Manager) project(name string) (app.Project, error) {
	p := m.cfg.Scheduler.Project(name)
	if p.Fork == nil || p.Fork.IsRemoved() {
		return p, app.WithRemedies(fmt.Errorf("fork %.100q %w", name, app.ErrNotFound),
			app.NewRemedy("shows the forks", "fork", "list"))
	}
	return p, nil
}

func (m *Manager) parentOf(p app.Project) app.Project { return m.cfg.Scheduler.Project(p.Fork.Parent) }

// statusesIn returns the apps of a project, sorted by name.
func (m *Manager) statusesIn(project string) []app.Status {
	all, _ := m.cfg.Apps.StatusesOf(m.cfg.Scheduler.AppNames(project))
	return all
}

// appsIn is statusesIn without one-off containers.
func (m *Manager) appsIn(project string) (all []app.App) {
	for _, s := range m.statusesIn(project) {
		if !s.App.Origin.OneOff {
			all = append(all, s.App)
		}
	}
	return all
}

func (m *Manager) status(p app.Project, apps []app.Status) app.ForkStatus {
	s := app.ForkStatus{Name: p.Name, Fork: *p.Fork, URLs: []string{}, Public: len(p.Fork.BasicAuth) == 0}
	s.BasicAuth = nil
	s.Allow = []app.EgressRule{{To: "any"}}
	if p.Egress != nil {
		s.Allow = append([]app.EgressRule{}, p.Egress.Allow...)
	}

	running, sleeping := 0, 0
	waiting := ""
	for _, a := range apps {
		if len(a.App.Routes) == 0 { // the other default routes only differ in their ports
			a.URLs = a.URLs[:min(len(a.URLs), 1)]
		}
		s.URLs = append(s.URLs, a.URLs...)
		running += a.RunningCount()
		sleeping += a.SleepingCount()
		waiting = cmp.Or(waiting, waitingReason(a))
	}
	if s.State == app.ForkReady {
		s.Waiting = waiting
	}
	s.Asleep = running > 0 && sleeping == running
	s.Stopped = len(apps) > 0 && !slices.ContainsFunc(apps, func(a app.Status) bool { return !a.App.Stopped })

	m.mu.Lock()
	defer m.mu.Unlock()
	if j := m.jobs[p.Name]; j != nil && !s.IsSettled() {
		s.Operation = j.operation
		s.Progress = j.progress
		if waiting != "" && s.State != app.ForkRemoving {
			s.Progress = waiting
		}
	}
	return s
}

// waitingReason says why an instance of an app can't start, or returns "".
func waitingReason(s app.Status) string {
	for _, in := range s.Instances {
		isHeldBack := in.Cause == app.CauseVolume || in.Cause == app.CauseCellMemory
		if !in.Started() && (in.Unplaceable() || isHeldBack) {
			return in.Name() + ": " + in.Reason
		}
	}
	return ""
}

// edit stores a change of a fork. Once a fork is being removed, nothing changes its state.
func (m *Manager) edit(name string, change func(*app.Project)) (app.Project, error) {
	defer m.changed.Notify()

	_, err := m.cfg.Scheduler.ChangeProject(context.Background(), name, func(p app.Project) app.Project {
		if p.Fork != nil && p.Fork.State != app.ForkRemoving && !p.Fork.IsRemoved() {
			p.Fork = new(*p.Fork)
			change(&p)
		}
		return p
	})
	p, missing := m.project(name)
	return p, cmp.Or(err, missing)
}

func (m *Manager) editRecord(name string, change func(*record)) error {
	return m.records.Change(func(changes map[string]*record) error {
		rec, _ := m.records.Get(name)
		change(&rec)
		changes[name] = &rec
		return nil
	})
}

// Change implements server.Forks.
func (m *Manager) Change(ctx context.Context, name string, c app.ForkChange) (app.ForkStatus, error) {
	if err := m.lock(ctx); err != nil {
		return app.ForkStatus{}, err
	}
	defer m.requests.Unlock()

	p, err := m.changeable(ctx, name)
	if err != nil {
		return app.ForkStatus{}, err
	}
	if err := c.Validate(); err != nil {
		return app.ForkStatus{}, err
	}
	if err := fork.CheckAccess(app.PrincipalFromContext(ctx), m.parentOf(p), p.Fork.Data); err != nil {
		return app.ForkStatus{}, err
	}

	rec, _ := m.records.Get(name)
	if _, err := m.edit(name, func(p *app.Project) { applyChange(p, c, rec.Password, time.Now()) }); err != nil {
		return app.ForkStatus{}, err
	}
	if c.NewPassword {
		if err := m.replacePassword(name); err != nil {
			return app.ForkStatus{}, err
		}
	}
	return m.Get(ctx, name)
}

// changeable returns a fork that isn't being removed, if the principal of ctx is an editor of its parent.
func (m *Manager) changeable(ctx context.Context, name string) (app.Project, error) {
	p, err := m.project(name)
	switch {
	case err != nil:
		return p, err
	case p.Fork.State == app.ForkRemoving:
		return p, app.Conflict("the fork %s is being removed: create it again when 'ltc fork list' no longer shows it", name)
	}
	return p, app.PrincipalFromContext(ctx).CheckEdit(p.Fork.Parent)
}

// applyChange modifies p and its Fork.
func applyChange(p *app.Project, c app.ForkChange, password string, now time.Time) {
	switch {
	case c.DefaultTTL:
		p.Fork.ExpiresAt = now.UTC().Add(p.Fork.Lifetime())
		p.Fork.FixedExpiry = false
	case c.TTL == nil:
		renew(p, now)
	case *c.TTL == 0:
		p.Fork.ExpiresAt = time.Time{}
	default:
		p.Fork.ExpiresAt = now.UTC().Add(time.Duration(*c.TTL))
		p.Fork.FixedExpiry = true
	}
	if c.Allow != nil {
		*p = p.WithEgress(app.Egress{Allow: *c.Allow, LogRefused: true})
	}

	if c.Public == nil {
		return
	}
	p.Fork.BasicAuth = nil
	if !*c.Public {
		p.Fork.BasicAuth = basicAuth(password)
	}
}

// ChangeSettings implements server.Forks.
func (m *Manager) ChangeSettings(ctx context.Context, project string, c app.ForkSettingsChange) (app.ForkSettings, error) {
	if err := m.lock(ctx); err != nil {
		return app.ForkSettings{}, err
	}
	defer m.requests.Unlock()
	defer m.changed.Notify()

	before, _ := m.variables.Get(project)
	values := maps.Collect(maps.All(before))
	maps.Copy(values, c.Set)
	maps.DeleteFunc(values, func(name, _ string) bool { return slices.Contains(c.Unset, name) })
	if err := m.checkSettings(app.PrincipalFromContext(ctx), m.cfg.Scheduler.Project(project), c, values); err != nil {
		return app.ForkSettings{}, err
	}

	// The names come first: a name without a value refuses forks, whereas the opposite would give them the parent's value.
	p, err := m.cfg.Scheduler.ChangeProject(ctx, project, func(p app.Project) app.Project {
		p.Forks = c.Apply(p.Forks)
		return p
	})
	switch {
	case err != nil || maps.Equal(values, before):
		return p.Forks, err
	case len(values) == 0:
		return p.Forks, m.variables.Delete(project)
	}
	return p.Forks, m.variables.Put(project, values)
}

func (m *Manager) checkSettings(who app.Principal, p app.Project, c app.ForkSettingsChange, values map[string]string) error {
	for _, name := range c.Unset {
		if !slices.Contains(p.Forks.Variables, name) {
			name, _, _ = strings.Cut(name, "=")
			return app.Invalid("the variable %.100q doesn't differ in forks: name one of those in 'ltc fork settings %s'", name, p.Name)
		}
	}

	if err := who.CheckEdit(p.Name); err != nil {
		return err
	}
	variables := app.ProjectVariables{}.With(app.VariablesChange{Set: values}, who.Owner(), time.Now())
	if err := variables.Validate(); err != nil {
		return err
	}

	if c.Allow != nil {
		if err := fork.CheckAllowed(p, *c.Allow); err != nil {
			return err
		}
	}
	if c.Skip != nil {
		if err := fork.CheckSkipNames(p.Name, m.appsIn(p.Name), *c.Skip); err != nil {
			return err
		}
	}
	if c.Share != nil {
		vars, err := m.cfg.Deploys.Variables(p.Name)
		if err != nil {
			return err
		}
		if err := fork.CheckShared(p.Name, vars.Env(), *c.Share); err != nil {
			return err
		}
	}
	if c.Secrets != nil {
		if err := m.checkSecrets(p.Name, c.Apply(p.Forks).Secrets); err != nil {
			return err
		}
	}
	if c.Previews != nil {
		if err := m.cfg.CheckPreviews(who, p, *c.Previews); err != nil {
			return err
		}
	}

	// The settings choose code that runs on the data, also in an admin's forks.
	p.Forks = c.Apply(p.Forks)
	return fork.CheckAccess(who, p, m.DataOf(p))
}

// checkSecrets returns an ErrInvalid unless the parent has all secrets in app.ForkSettings.Secrets. After a typing error or a rename,
// forks would get the real secret in silence.
func (m *Manager) checkSecrets(parent string, replacements map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(replacements)) {
		for _, needed := range []string{name, replacements[name]} {
			full := app.JoinName(needed, parent)
			_, isService := app.SecretService(full)
			if _, err := m.cfg.Scheduler.NewestSecret(full); err != nil || isService || app.ProjectOf(full) != parent {
				return app.Invalid("%s has no secret %.100q, which its forks need: add it with 'ltc secret set NAME --project %[1]s', "+
					"or undo the setting with 'ltc fork settings %[1]s --secret %[3]s='", parent, needed, printable.Line(name))
			}
		}
	}
	return nil
}

// variablesFor returns the values that variables have in the forks of parent.
func (m *Manager) variablesFor(parent app.Project) (map[string]string, error) {
	stored, _ := m.variables.Get(parent.Name)
	values := map[string]string{}
	for _, name := range parent.Forks.Variables {
		value, exists := stored[name]
		if !exists {
			return nil, app.Conflict("the value that %s has in forks is missing: set it again with 'ltc fork settings %s --env %[1]s=VALUE'",
				name, parent.Name)
		}
		values[name] = value
	}
	return values, nil
}

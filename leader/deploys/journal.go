package deploys

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
	"lattice/app/appdiff"
	"lattice/internal/table"
	"lattice/registry"
)

// A subject is something that a release can change.
type subject struct {
	Type subjectType `json:"type"`
	Name string      `json:"name"` // a unique name, or the name of a tag in the release's project
}

type subjectType string

const (
	ofApp    subjectType = "app"
	ofSecret subjectType = "secret"
	ofDrain  subjectType = "log drain"
	ofTag    subjectType = "image"
)

func (s subject) String() string { return "the " + string(s.Type) + " " + s.Name }

func appSubjects(names ...string) (all []subject) {
	for _, name := range names {
		all = append(all, subject{ofApp, name})
	}
	return all
}

// A state is a subject at some time. It is zero if the subject doesn't exist.
type state struct {
	App     *app.App `json:"app,omitempty"`
	Running bool     `json:"running,omitempty"` // the app has a running instance
	Done    bool     `json:"done,omitempty"`    // the app has a completed instance, such as a migration
	Failing bool     `json:"failing,omitempty"` // all its instances are unhealthy or keep crashing

	Finished bool `json:"finished,omitempty"` // it doesn't run, because it has exited by itself with the code 0

	Secret *app.StoredSecret   `json:"secret,omitempty"`
	Drain  *app.StoredLogDrain `json:"drain,omitempty"`
	Tag    *registry.SavedTag  `json:"tag,omitempty"`
}

// version identifies the content of a secret, a drain or a tag. It is empty if there is none.
func (s state) version() string {
	switch {
	case s.Secret != nil:
		return s.Secret.Version
	case s.Drain != nil:
		return digestOf(s.Drain)
	case s.Tag != nil:
		return s.Tag.Digest
	}
	return ""
}

// isSameApp reports whether an app was neither removed nor created between two states.
func (s state) isSameApp(other state) bool {
	if s.App == nil || other.App == nil {
		return s.App == other.App
	}
	return s.App.CreatedAt.Equal(other.App.CreatedAt)
}

// An entry says how a release has changed a subject. Before and After only differ in the release's own changes.
type entry struct {
	subject
	Position int    `json:"position"` // in the journal
	Before   state  `json:"before"`
	After    *state `json:"after,omitempty"` // nil while the change is being made, or if the leader died meanwhile

	Grants grants `json:"grants,omitzero"` // that the project had during the changes

	bytes int // as it was last written in this term
}

// written returns the state that the release has left. If that is unknown, it is taken to be now.
func (e entry) written(now state) state { return *cmp.Or(e.After, &now) }

// A journal has an entry for each subject of a release, in the order of their first changes.
type journal []entry

func (j journal) index(s subject) int {
	return slices.IndexFunc(j, func(e entry) bool { return e.subject == s })
}

func (j journal) apps() journal {
	return slices.DeleteFunc(slices.Clone(j), func(e entry) bool { return e.Type != ofApp })
}

// maxEntries limits the journal of a release.
const maxEntries = 2000

// read returns the current state of a subject.
func (r *Runner) read(project string, s subject) (now state) {
	switch s.Type {
	case ofApp:
		if status, err := r.cfg.Apps.Status(s.Name); err == nil && status.App.Image != "" {
			has := func(state app.State) bool {
				return slices.ContainsFunc(status.Instances, func(in app.Instance) bool { return in.State == state })
			}
			now = state{App: &status.App, Running: has(app.Running), Done: has(app.Completed)}
			now.Finished = !now.Running && slices.ContainsFunc(status.Instances, app.Instance.Succeeded)
			now.Failing = len(status.Instances) > 0 && !slices.ContainsFunc(status.Instances, func(in app.Instance) bool {
				return in.Health != app.HealthUnhealthy && !in.KeepsCrashing(time.Now())
			})
		}
	case ofSecret:
		if secret, err := r.cfg.Scheduler.NewestSecret(s.Name); err == nil {
			now.Secret = &secret
		}
	case ofDrain:
		for _, drain := range r.cfg.Scheduler.LogDrains() {
			if drain.Name == s.Name {
				now.Drain = &drain
			}
		}
	case ofTag:
		now.Tag = r.cfg.Registry.SaveTag(project, s.Name)
	}
	return now
}

// appNow returns an app, or nil if there is none with that name.
func (r *Runner) appNow(name string) *app.App { return r.read("", subject{ofApp, name}).App }

// journaled calls change, and notes its effect on subjects in the journal of l. Their earlier state is stored first.
func (r *Runner) journaled(l *runningRelease, subjects []subject, change func() error) error {
	if !l.enter() {
		return errEnded(l.record().Release)
	}
	defer l.changing.Done()

	// During a change, an entry can't tell what others do, so a second change has to wait.
	byName := func(a, b subject) int { return cmp.Compare(a.String(), b.String()) }
	for _, s := range slices.Compact(slices.SortedFunc(slices.Values(subjects), byName)) {
		release, err := l.subjects.Acquire(r.term, s)
		if err != nil {
			return errStopping
		}
		defer release()
	}

	project := l.record().Project
	if r.openJournalBytes(project) > maxProjectBytes {
		return app.Invalid("the running releases of %s change too much at once: deploy its apps in several sets, one after the other", project)
	}

	earlier := map[subject]state{}
	granted := r.grantsFor(l.record().Release)
	err := r.editEntries(l, subjects, func(e *entry, isNew bool) {
		now := r.read(project, e.subject)
		earlier[e.subject] = now
		switch written := e.written(now); {
		case isNew, now.version() != written.version(), !now.isSameApp(written):
			e.Before = now
		case e.Before.App != nil && written.App != nil && now.App != nil:
			e.Before.App = new(rebase(*e.Before.App, *written.App, *now.App))
		}
		e.After = nil
		e.Grants = e.Grants.with(granted)
	})
	if err != nil {
		return err
	}

	refusal := change()
	err = r.editEntries(l, subjects, func(e *entry, _ bool) {
		e.After = new(earlier[e.subject])
		if refusal == nil {
			e.After = new(r.read(project, e.subject))
		}
		if was := earlier[e.subject]; was.App != nil && e.After.App != nil && !was.isSameApp(*e.After) { // somebody has removed it
			e.Before = *e.After
		}
	})
	return cmp.Or(refusal, err)
}

// openJournalBytes returns the size of the journals of a project's releases that haven't ended.
func (r *Runner) openJournalBytes(project string) (bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, l := range r.running {
		if l.project == project {
			bytes += l.journalBytes.Load()
		}
	}
	return bytes
}

// editEntries edits and stores the entries for subjects.
func (r *Runner) editEntries(l *runningRelease, subjects []subject, edit func(e *entry, isNew bool)) error {
	l.recordMu.Lock()
	defer l.recordMu.Unlock()

	b := table.Batch{}
	for _, s := range subjects {
		i := l.journal.index(s)
		isNew := i < 0
		if isNew {
			i = len(l.journal)
			if i >= maxEntries {
				return app.Invalid("the release changes too much at once: deploy its apps in several sets")
			}
			l.journal = append(l.journal, entry{subject: s, Position: i})
		}

		edit(&l.journal[i], isNew)
		row := encode(l.journal[i])
		b[contentKind+l.rec.ID+"/"+fmt.Sprint(entryRow, i)] = row
		l.journalBytes.Add(int64(len(row) - l.journal[i].bytes))
		l.journal[i].bytes = len(row)
	}
	return r.cfg.Store.Write(b)
}

func errEnded(d app.Release) error {
	return app.WithRemedies(app.Conflict("release %d of %s has ended", d.Number, d.Project),
		app.NewRemedy("says why", "release", "show", d.ID))
}

// track calls change, through the journal if the request belongs to a release.
func (r *Runner) track(ctx context.Context, project string, subjects []subject, change func() error) error {
	d, l, isLive := r.find(app.ReleaseID(ctx, project))
	switch {
	case d.Project != project:
		return change()
	case !isLive:
		return errEnded(d)
	}
	return r.journaled(l, subjects, change)
}

// trackApp is track for one app. One-off containers, such as hooks, belong to no release.
func (r *Runner) trackApp(ctx context.Context, name string, change func() (app.App, error)) (a app.App, err error) {
	if app.ReleaseID(ctx, app.ProjectOf(name)) == "" {
		return change()
	}
	if now := r.appNow(name); now != nil && now.Origin.OneOff {
		return change()
	}

	err = r.track(ctx, app.ProjectOf(name), appSubjects(name), func() (err error) {
		a, err = change()
		return err
	})
	return a, err
}

// Track returns the configuration of an API that notes the changes of each release in its journal.
func (r *Runner) Track(cfg server.Config) server.Config {
	cfg.Apps = trackedApps{cfg.Apps, r}
	cfg.Secrets = trackedSecrets{cfg.Secrets, r}
	cfg.LogDrains = trackedDrains{cfg.LogDrains, r}
	cfg.Tags = trackedTags{cfg.Tags, r}
	cfg.Builds = trackedBuilds{cfg.Builds, r}
	return cfg
}

// These interfaces have a method with their own name, which an embedded field of that name would hide.
type (
	secretsAPI = server.Secrets
	drainsAPI  = server.LogDrains
	tagsAPI    = server.Tags
)

type trackedApps struct {
	server.Apps
	r *Runner
}

func (t trackedApps) Create(ctx context.Context, a app.App) (app.App, error) {
	if a.Origin.OneOff {
		created, err := t.Apps.Create(ctx, a)
		if err == nil {
			t.r.noteHook(ctx, created)
		}
		return created, err
	}
	if isByHand(ctx) {
		return t.r.editApp(ctx, appEdit{name: a.Name, verb: "create", change: func() (app.App, error) { return t.Apps.Create(ctx, a) }})
	}
	if err := t.r.trackBuiltImage(ctx, app.ProjectOf(a.Name), a.Image); err != nil {
		return a, err
	}
	return t.r.trackApp(ctx, a.Name, func() (app.App, error) { return t.Apps.Create(ctx, a) })
}

func (t trackedApps) Update(ctx context.Context, a app.App, o app.RolloutOptions, pull bool) (app.App, error) {
	update := func() (app.App, error) { return t.Apps.Update(ctx, a, o, pull) }
	if isByHand(ctx) {
		now := t.r.appNow(a.Name)
		if now == nil || now.Origin.OneOff {
			return update()
		}
		isSame := !pull && len(appdiff.Diff(now.WithDefaults(), a.Inherit(*now))) == 0
		isNewVersion := pull || !now.WithDefaults().Spec.Equal(a.Inherit(*now).Spec)
		isVerified := isNewVersion || movesRoute(*now, a)
		return t.r.editApp(ctx, appEdit{name: a.Name, verb: "update", change: update, neverWaits: isSame, isVerified: isVerified})
	}

	if err := t.r.trackBuiltImage(ctx, app.ProjectOf(a.Name), a.Image); err != nil {
		return a, err
	}
	return t.r.trackApp(ctx, a.Name, update)
}

// Rollback never waits, because it is how users repair an app.
func (t trackedApps) Rollback(ctx context.Context, name string, revision uint64) (app.App, error) {
	rollBack := func() (app.App, error) { return t.Apps.Rollback(ctx, name, revision) }
	if !isByHand(ctx) {
		return rollBack()
	}
	return t.r.editApp(ctx, appEdit{name: name, verb: "roll back", change: rollBack, neverWaits: true})
}

func (t trackedApps) Restart(ctx context.Context, name string, index int) (app.App, error) {
	return t.r.trackApp(ctx, name, func() (app.App, error) { return t.Apps.Restart(ctx, name, index) })
}

func (t trackedApps) SetStopped(ctx context.Context, name string, stopped bool) (app.App, error) {
	return t.r.trackApp(ctx, name, func() (app.App, error) { return t.Apps.SetStopped(ctx, name, stopped) })
}

func (t trackedApps) Order(ctx context.Context, name string, o app.Order) (app.App, error) {
	if o.Starts() {
		if err := t.r.beforeStart(ctx, name); err != nil {
			return app.App{}, err
		}
	}
	return t.r.trackApp(ctx, name, func() (app.App, error) { return t.Apps.Order(ctx, name, o) })
}

func (t trackedApps) Remove(ctx context.Context, name string, volumes bool) error {
	_, err := t.r.trackApp(ctx, name, func() (app.App, error) { return app.App{}, t.Apps.Remove(ctx, name, volumes) })
	return err
}

type trackedSecrets struct {
	secretsAPI
	r *Runner
}

func (t trackedSecrets) SetSecret(ctx context.Context, name string, content []byte, dryRun bool) (api.SecretChange, error) {
	change, err := t.secretsAPI.SetSecret(ctx, name, content, true)
	if err != nil || dryRun {
		return change, err
	}

	err = t.r.track(ctx, app.ProjectOf(name), append(appSubjects(change.Apps...), subject{ofSecret, name}), func() (err error) {
		change, err = t.secretsAPI.SetSecret(ctx, name, content, false)
		return err
	})
	return change, err
}

type trackedDrains struct {
	drainsAPI
	r *Runner
}

func (t trackedDrains) PutLogDrain(ctx context.Context, d app.LogDrain, dryRun bool) (changed bool, err error) {
	if dryRun {
		return t.drainsAPI.PutLogDrain(ctx, d, true)
	}

	err = t.r.track(ctx, app.ProjectOf(d.Name), []subject{{ofDrain, d.Name}}, func() (err error) {
		changed, err = t.drainsAPI.PutLogDrain(ctx, d, false)
		return err
	})
	return changed, err
}

func (t trackedDrains) RemoveLogDrain(ctx context.Context, name string) error {
	return t.r.track(ctx, app.ProjectOf(name), []subject{{ofDrain, name}}, func() error { return t.drainsAPI.RemoveLogDrain(ctx, name) })
}

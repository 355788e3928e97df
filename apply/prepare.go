package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply/manifest"
	"lattice/internal/safefs"
)

// Prepare reads the cluster's state and returns the resulting Plan. Unless o.Preview is set, Prepare first pulls and
// builds the images that o.Images asks for, and sets the secrets that the builds need.
func (e *Engine) Prepare(ctx context.Context, f *Files, o Options) (*Deployment, error) {
	if !f.source.AsCompose {
		e.reportFiles(f)
	}

	state, err := e.readState(ctx, f)
	if err != nil {
		return nil, err
	}
	if err := e.Brain.CheckProtocol(ctx); err != nil {
		return nil, err
	}
	if !o.Preview {
		if err := e.endHelpers(ctx, f, &state); err != nil {
			return nil, err
		}
	}
	if err := e.placeBinds(ctx, f, state, o.Preview); err != nil {
		return nil, err
	}

	first, err := Plan(f, state, o) // before anything changes
	if err != nil {
		return nil, err
	}
	if err := f.checkVariables(first.Steps, state); err != nil {
		return nil, err
	}

	if len(f.switches)+len(f.turns) > 0 && !o.Preview && e.rehearses(f.Compose.Name, state) {
		return nil, cannotRehearse("moving data between directories and volumes")
	}

	if !o.Preview {
		if err := e.confirmDirectory(f, liveApps(state.Apps)); err != nil {
			return nil, err
		}
	}
	if f.watchRules, err = e.findWatchRules(first); err != nil { // before the builds, so that edits during them are noticed
		return nil, err
	}

	key := f.reservation.releaseKey()
	err = f.reservation.during(app.WithReleaseKey(ctx, key), func(ctx context.Context) error {
		return e.provideImages(ctx, f, first.Steps, &state, o)
	})
	if err != nil {
		return nil, err
	}

	secrets, err := e.compareSecrets(ctx, f, first.Steps, &state)
	if err != nil {
		return nil, err
	}

	d, err := e.plan(ctx, f, state, o, secrets)
	if err != nil || o.Preview {
		return d, err
	}
	d.releaseKey = key
	return d, d.checkSwitches()
}

// PrepareCreate is for callers that create the apps individually, and must not change existing apps. Unless dryRun is
// set, PrepareCreate builds the apps' images, uploads their files and sets their secrets and log drains. The apps
// belong to no set.
func (e *Engine) PrepareCreate(ctx context.Context, f *Files, dryRun bool) (apps []app.App, err error) {
	for _, s := range f.specs {
		if i := slices.IndexFunc(s.DependsOn, func(d manifest.Dependency) bool { return d.Condition == manifest.Completed }); i >= 0 {
			return nil, fail(BadInput, fmt.Errorf("%s waits until %s has completed: use '%s apply'", s.App.Name, s.DependsOn[i].App, e.program()))
		}
	}

	state, err := e.readState(ctx, f)
	if err == nil {
		err = e.placeBinds(ctx, f, state, true)
	}
	if err == nil {
		err = f.checkVariables(nil, state)
	}
	if err == nil && len(f.switches)+len(f.turns) > 0 {
		err = fail(BadInput, fmt.Errorf("data has to move between directories and volumes first: use '%s apply'", e.program()))
	}
	if err == nil {
		var built []Step // the brain pulls the others when they are created, which may take a login
		for _, s := range f.specs {
			if slices.ContainsFunc(f.specs, func(o manifest.Spec) bool { return o.Build != nil && tagOf(o) == tagOf(s) }) {
				built = append(built, Step{App: s.App.Name})
			}
		}
		err = e.provideImages(ctx, f, built, &state, Options{Preview: dryRun, Images: ImageOptions{Build: true}})
	}
	if err != nil {
		return nil, err
	}

	var all []Step
	for _, s := range f.specs {
		all = append(all, Step{Want: s.App})
	}
	secrets, err := e.compareSecrets(ctx, f, all, &state)
	if err != nil {
		return nil, err
	}

	state.Apps, state.ChangedSecrets = nil, nil // so that each step creates its app
	d, err := e.plan(ctx, f, state, Options{}, secrets)
	if err != nil {
		return nil, err
	}

	for _, s := range d.Steps {
		s.Want.ApplySet = ""
		s.Want.DataPeers = nil
		apps = append(apps, s.Want)
	}

	if err = e.checkPorts(ctx, d.Steps); err == nil && !dryRun {
		err = e.provide(ctx, d)
	}
	if err == nil && len(f.logDrains) > 0 {
		_, err = e.putLogDrains(ctx, f, dryRun)
	}
	return apps, err
}

// plan calls Plan and reports its notes.
func (e *Engine) plan(ctx context.Context, f *Files, state State, o Options, secrets []secretContent) (*Deployment, error) {
	d, err := Plan(f, state, o)
	if err != nil {
		return nil, err
	}

	if f.source.AsCompose && d.hasNews() {
		e.reportFiles(f)
	}
	e.reportForks(d, state)
	for _, note := range d.notes() {
		e.Progress.Info("note: %s", note)
	}

	for _, data := range d.Unused {
		advice := ""
		if data.Kind == app.DataVolume { // by ID, because an anonymous volume is renamed when the service is removed
			advice = fmt.Sprintf(" until you run '%s volume remove %s'", e.program(), findVolume(state.Volumes, data.Volume).ID)
		}
		e.Progress.Warn("this leaves %s unused; its data is kept%s", data, advice)
	}

	if err := e.checkNewMounts(ctx, d, state); err != nil {
		return nil, err
	}

	e.warnOfSettings(d)
	for _, warning := range d.followWarnings(state) {
		e.Progress.Warn("%s", warning)
	}
	d.secrets = secrets
	return d, nil
}

// notes returns the messages shown before the steps begin. See Source.AsCompose.
func (d *Deployment) notes() []string {
	notes := slices.Concat(d.files.reminders, d.files.bindNotes, d.Notes, d.portsToOpen())
	switch {
	case !d.files.source.AsCompose:
		return notes
	case d.hasNews():
		return slices.Concat(d.files.Notes, notes)
	case d.options.DepsOnly && slices.ContainsFunc(d.Steps, Step.getsCopies): // a one-off container's writes don't reach this machine
		return notes
	}
	return d.files.reminders
}

// hasNews reports whether d is a preview or changes an app. Otherwise, the 'compose' commands keep their remarks to themselves.
func (d *Deployment) hasNews() bool {
	changes := func(s Step) bool { return s.Action != Keep && !(d.options.DepsOnly && s.named) }
	return d.options.Preview || slices.ContainsFunc(d.Steps, changes)
}

// getsCopies reports whether the step gives a volume with the copy of a directory to an app that is new or changed.
func (s Step) getsCopies() bool {
	return s.Action != Keep && slices.ContainsFunc(s.Want.Volumes, func(v app.Volume) bool { return v.Files != "" })
}

// readState returns the state without Images and ChangedSecrets.
func (e *Engine) readState(ctx context.Context, f *Files) (s State, err error) {
	if s.Apps, err = e.Brain.Apps(ctx); err != nil {
		return s, fmt.Errorf("list the apps: %w", err)
	}
	if s.Projects, err = e.Brain.Projects(ctx); err != nil {
		return s, fmt.Errorf("list the projects: %w", err)
	}
	if s.Volumes, err = e.Brain.Volumes(ctx); err != nil {
		return s, fmt.Errorf("list the volumes: %w", err)
	}
	if s.LastFromSource, err = e.readLastFromSource(ctx, f, s.Apps); err != nil {
		return s, err
	}

	if slices.ContainsFunc(f.specs, func(s manifest.Spec) bool { return s.App.PlacementRules.Platform != "" }) {
		if s.Cells, err = e.cells(ctx); err != nil {
			return s, err
		}
	}

	if len(f.external) > 0 {
		user, err := e.Brain.Session(ctx)
		if err != nil {
			return s, fmt.Errorf("ask for your projects: %w", err)
		}
		s.UserProjects = user.Projects
	}

	err = e.readPorts(ctx, f, &s)
	return s, err
}

// confirmDirectory asks before the files change a project that was applied from another directory. An explicit
// Source.Project skips the question.
func (e *Engine) confirmDirectory(f *Files, live map[string]app.App) error {
	switch project, dir := f.otherDirectory(live); {
	case dir == "" || e.Force || f.source.Project != "" || (f.source.AsCompose && f.succeeds(dir)):
	case e.Ask == nil:
		return &Failure{
			Kind: BadInput,
			Err:  fmt.Errorf("the project %s was applied from %s", project, describeOrigin(dir)),
			Hint: "change it with --force, or make another project with --project NAME",
		}
	case !e.Ask(fmt.Sprintf("The project %s was applied from %s. Change it?", project, describeOrigin(dir))):
		return &Failure{Kind: Failed, Err: errors.New("nothing was changed"), Hint: "--project NAME makes another project"}
	}

	return nil
}

// describeOrigin puts the AppliedFrom of another deploy into words. Deploys on the brain record their trigger and a path in
// their sandbox, which means nothing to the user.
func describeOrigin(appliedFrom string) string {
	trigger, _, _ := strings.Cut(appliedFrom, ":/repository/")
	switch app.DeployTrigger(trigger) {
	case app.TriggerPush:
		return "an upload or a git push"
	case app.TriggerGit:
		return "its repository"
	case app.TriggerAPI:
		return "the dashboard or the API"
	}
	return "another directory, " + appliedFrom
}

// succeeds reports whether the Compose files are meant for the project that was applied from a directory, given as
// HOST:PATH. That is the case if the project's name isn't merely the name of both directories, or if the directory has
// moved.
func (d *Files) succeeds(other string) bool {
	path, sameHost := strings.CutPrefix(other, d.source.Host+":")
	if named := d.Compose.Files.NamedByVariable; named || !sameHost {
		return named
	}
	_, err := safefs.Inspect(path)
	return filepath.Base(path) != filepath.Base(d.Compose.Dir) || errors.Is(err, fs.ErrNotExist)
}

// otherDirectory returns a project that was applied from a different directory than the Compose files are in, and that
// directory. Both results are empty if there is no such project.
func (d *Files) otherDirectory(live map[string]app.App) (project, dir string) {
	for _, s := range d.specs {
		project := app.ProjectOf(s.App.Name)
		for _, a := range live {
			in := app.ProjectOf(a.Name)
			if in == project && a.ApplySet == d.set && s.App.AppliedFrom != "" && a.AppliedFrom != "" && a.AppliedFrom != s.App.AppliedFrom {
				return cmp.Or(d.set, project), a.AppliedFrom
			}
		}
	}
	return "", ""
}

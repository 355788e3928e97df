// Package prepare makes the plan of a deploy. Start at [Files], which reads the cluster's state, places directories, provides images,
// and tells the user what to expect. The package runs where the files are.
package prepare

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
	"lattice/apply"
	"lattice/apply/directories"
	"lattice/apply/images"
	"lattice/apply/manifest"
	"lattice/apply/plan"
	"lattice/apply/source"
	"lattice/internal/safefs"
)

// Files reads the cluster's state and returns the resulting Plan. Unless o.Preview is set, Prepare first pulls and
// builds the images that o.Images asks for, and sets the secrets that the builds need.
func Files(ctx context.Context, e *apply.Env, f *source.Files, o plan.Options) (*plan.Deployment, error) {
	return FilesWith(ctx, e, f, o, func(*plan.Deployment) error { return nil })
}

// FilesWith is like Files, but calls beforeImages with a first plan, before any image is pulled or built.
func FilesWith(
	ctx context.Context, e *apply.Env, f *source.Files, o plan.Options, beforeImages func(*plan.Deployment) error,
) (*plan.Deployment, error) {
	if !f.Source.AsCompose {
		source.ReportFiles(e, f)
	}

	state, err := readState(ctx, e, f)
	if err != nil {
		return nil, err
	}
	if err := f.CheckHasApp(state); err != nil {
		return nil, err
	}
	if !o.Preview {
		if err := directories.EndHelpers(ctx, e, f, &state); err != nil {
			return nil, err
		}
	}
	layout, err := directories.Place(ctx, e, f, state, o.Preview)
	if err != nil {
		return nil, err
	}

	if err := f.ConfirmUploads(e, layout.HasLocalCell(), o.Preview); err != nil {
		return nil, err
	}

	first, err := plan.New(f, layout, state, o) // before anything changes
	if err != nil {
		return nil, err
	}
	if err := f.CheckVariables(first.Updates(), state); err != nil {
		return nil, err
	}

	if len(layout.Conversions) > 0 && !o.Preview && e.Rehearses(f.Compose.Name, state) {
		return nil, apply.CannotRehearse("converting directories to volumes")
	}

	if !o.Preview && !o.DepsOnly {
		if err := checkNotBehind(ctx, e, f, state); err != nil {
			return nil, err
		}
	}
	if !o.Preview {
		if err := confirmDirectory(e, f, apply.LiveApps(state.Apps)); err != nil {
			return nil, err
		}
		if err := f.ConfirmOverrides(e, first.Updates(), state); err != nil {
			return nil, err
		}
	}
	if err := beforeImages(first); err != nil {
		return nil, err
	}

	if err := provideDatabases(ctx, e, f, state, o.Preview); err != nil {
		return nil, err
	}

	key := f.Reservation.ReleaseKey()
	err = f.Reservation.During(app.WithReleaseKey(ctx, key), func(ctx context.Context) error {
		return images.Provide(ctx, e, f, first.Steps, &state, o)
	})
	if err != nil {
		return nil, err
	}

	secrets, err := compareSecrets(ctx, e, f, first.Steps, &state)
	if err != nil {
		return nil, err
	}

	d, err := planAndReport(ctx, e, f, layout, state, o, secrets)
	if err != nil || o.Preview {
		return d, err
	}
	d.ReleaseKey = key
	return d, d.CheckConversions()
}

// Creation is for callers that create the apps individually, and must not change existing apps. Unless dryRun is
// set, it builds the apps' images. Each step of the result creates its app, and is for execute.ProvideForCreation.
func Creation(ctx context.Context, e *apply.Env, f *source.Files, dryRun bool) (*plan.Deployment, error) {
	for _, s := range f.Specs {
		if i := slices.IndexFunc(s.DependsOn, func(d manifest.Dependency) bool { return d.Condition == manifest.Completed }); i >= 0 {
			return nil, apply.Fail(apply.BadInput, fmt.Errorf("%s waits until %s has completed: use '%s apply'", s.App.Name, s.DependsOn[i].App,
				e.ProgramName()))
		}
	}

	state, err := readState(ctx, e, f)
	if err != nil {
		return nil, err
	}
	layout, err := directories.Place(ctx, e, f, state, true)
	if err != nil {
		return nil, err
	}
	if err := f.ConfirmUploads(e, layout.HasLocalCell(), dryRun); err != nil {
		return nil, err
	}
	if err := f.CheckVariables(nil, state); err != nil {
		return nil, err
	}
	if len(layout.Conversions) > 0 {
		return nil, apply.Fail(apply.BadInput, fmt.Errorf("directories have to be converted to volumes first: use '%s apply'",
			e.ProgramName()))
	}

	var built []plan.Step // the brain pulls the others when they are created, which may take a login
	for _, s := range f.Specs {
		if slices.ContainsFunc(f.Specs, func(o manifest.Spec) bool { return o.Build != nil && source.TagOf(o) == source.TagOf(s) }) {
			built = append(built, plan.Step{App: s.App.Name})
		}
	}
	if err := images.Provide(ctx, e, f, built, &state, plan.Options{Preview: dryRun, Images: plan.ImageOptions{Build: true}}); err != nil {
		return nil, err
	}

	var all []plan.Step
	for _, s := range f.Specs {
		all = append(all, plan.Step{Want: s.App})
	}
	secrets, err := compareSecrets(ctx, e, f, all, &state)
	if err != nil {
		return nil, err
	}

	state.Apps, state.ChangedSecrets = nil, nil // so that each step creates its app
	return planAndReport(ctx, e, f, layout, state, plan.Options{}, secrets)
}

// planAndReport calls Plan and reports its notes.
func planAndReport(
	ctx context.Context, e *apply.Env, f *source.Files, layout directories.Layout, state apply.State, o plan.Options,
	secrets []source.SecretContent,
) (*plan.Deployment, error) {
	d, err := plan.New(f, layout, state, o)
	if err != nil {
		return nil, err
	}

	if f.Source.AsCompose && d.HasNews() {
		source.ReportFiles(e, f)
	}
	reportForks(e, d, state)
	for _, note := range d.AllNotes() {
		e.Progress.Info("note: %s", note)
	}

	for _, data := range d.Unused {
		advice := ""
		if data.Kind == app.DataVolume { // by ID, because an anonymous volume is renamed when the service is removed
			advice = fmt.Sprintf(" until you run '%s volume remove %s'", e.ProgramName(), apply.FindVolume(state.Volumes, data.Volume).ID)
		}
		e.Progress.Warn("this leaves %s unused; its data is kept%s", data, advice)
	}

	for _, v := range d.OrphanedVolumes(state) {
		e.Progress.Warn("%s comes back without the data of its anonymous volume, as in Docker; '%s volume restore --undo %s' gives it back",
			v.FormerPlace().Volume.App, e.ProgramName(), v.VolumeKey)
	}

	if err := checkNewMounts(ctx, e, d, state); err != nil {
		return nil, err
	}

	warnOfSettings(e, d)
	for _, warning := range d.FollowWarnings(state) {
		e.Progress.Warn("%s", warning)
	}
	d.Secrets = secrets
	return d, nil
}

// confirmDirectory asks before the files change a project that was applied from another directory. An explicit
// source.Source.Project skips the question.
func confirmDirectory(e *apply.Env, f *source.Files, live map[string]app.App) error {
	switch project, dir := otherDirectory(f, live); {
	case dir == "" || e.Force || f.Source.Project != "" || (f.Source.AsCompose && succeeds(f, dir)):
	case e.Ask == nil:
		return &apply.Failure{
			Kind: apply.BadInput,
			Err:  fmt.Errorf("the project %s was applied from %s", project, describeOrigin(dir)),
			Hint: "change it with --force, or make another project with --project NAME",
		}
	case !e.Ask(fmt.Sprintf("The project %s was applied from %s. Change it?", project, describeOrigin(dir))):
		return &apply.Failure{Kind: apply.Failed, Err: errors.New("nothing was changed"), Hint: "--project NAME makes another project"}
	}

	return nil
}

// checkNotBehind refuses a checkout that lacks a commit which was deployed from elsewhere. Where the project was deployed from, an older
// commit is how users of Compose go back.
func checkNotBehind(ctx context.Context, e *apply.Env, f *source.Files, state apply.State) error {
	project := f.Compose.Name
	_, elsewhere := otherDirectory(f, apply.LiveApps(state.Apps))
	if elsewhere == "" || e.Force || state.Project(project).Fork != nil {
		return nil
	}
	checkout := f.Checkout(ctx)
	if checkout.Commit == "" {
		return nil
	}

	releases, err := e.Brain.Releases(ctx)
	if err != nil {
		return fmt.Errorf("list the releases: %w", err)
	}
	return source.HistoryIn(ctx, filepath.Dir(f.Paths()[0])).CheckNotBehind(checkout, app.DeployedCode(releases, project, f.Set))
}

// describeOrigin puts the AppliedFrom of another deploy into words. Deploys on the brain record their trigger and a path in
// their sandbox, which means nothing to the user.
func describeOrigin(appliedFrom string) string {
	trigger, _, _ := strings.Cut(appliedFrom, ":/repository/")
	switch app.ReleaseTrigger(trigger) {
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
func succeeds(d *source.Files, other string) bool {
	path, sameHost := strings.CutPrefix(other, d.Source.Host+":")
	if named := d.Compose.Files.NamedByVariable; named || !sameHost {
		return named
	}
	_, err := safefs.Inspect(path)
	return filepath.Base(path) != filepath.Base(d.Compose.Dir) || errors.Is(err, fs.ErrNotExist)
}

// otherDirectory returns a project that was applied from a different directory than the Compose files are in, and that
// directory. Both results are empty if there is no such project.
func otherDirectory(d *source.Files, live map[string]app.App) (project, dir string) {
	for _, s := range d.Specs {
		project := app.ProjectOf(s.App.Name)
		for _, a := range live {
			in := app.ProjectOf(a.Name)
			if in == project && a.ApplySet == d.Set && s.App.AppliedFrom != "" && a.AppliedFrom != "" && a.AppliedFrom != s.App.AppliedFrom {
				return cmp.Or(d.Set, project), a.AppliedFrom
			}
		}
	}
	return "", ""
}

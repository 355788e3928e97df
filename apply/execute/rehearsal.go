package execute

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/fork"
	"lattice/app/sessions"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/control"
	"lattice/apply/inspect"
	"lattice/apply/plan"
	"lattice/apply/probe"
	"lattice/apply/source"
)

// A rehearsal carries out a finished plan on a new fork. It runs within the release, before the first change, so a failure only has
// tags to take back. rehearsal_plan.go translates the plan.

// ErrRehearsal means that a new version has failed on a fork, rather than that there was no fork to try it on.
var ErrRehearsal = errors.New("the rehearsal has failed")

const (
	rehearsalTimeout = time.Hour        // of each wait of 'compose up', which has no limit otherwise
	removalPatience  = 30 * time.Second // for a fork to give back its memory and quota
)

// A Rehearsal is a fork that is ready for a plan.
type Rehearsal struct {
	Fork      string
	Healthy   bool // the current version has started in it
	Variables app.ProjectVariables
}

// Rehearsals creates and removes the forks of rehearsals. Executor implements it.
type Rehearsals interface {
	// OpenRehearsal forks a project for the release with a number, which is 0 for an automatic update. It first removes what earlier
	// releases, or else earlier updates, have left.
	OpenRehearsal(ctx context.Context, project string, release int) (Rehearsal, error)
	CloseRehearsal(ctx context.Context, name string) error
}

func rehearsalName(project string, release int) string {
	if release == 0 {
		return fork.GeneratedName(project, "rehearsal-update")
	}
	return fork.GeneratedName(project, "rehearsal-"+strconv.Itoa(release))
}

// isReplacedBy reports whether the rehearsal of a release removes the fork f.
func isReplacedBy(f app.ForkStatus, project string, release int, all []app.Release) bool {
	isInUse := slices.ContainsFunc(all, func(d app.Release) bool {
		return d.Project == project && !d.Ended() && d.Number != release && f.Name == rehearsalName(project, d.Number)
	})
	isOfUpdate := f.Name == rehearsalName(project, 0)
	return f.Parent == project && f.Purpose == app.ForkRehearsal && !isInUse && isOfUpdate == (release == 0)
}

// OpenRehearsal implements Rehearsals.
func (e *Executor) OpenRehearsal(ctx context.Context, project string, release int) (Rehearsal, error) {
	forks, err := e.Brain.Forks(ctx) // first, so that the release of each is known
	if err != nil {
		return Rehearsal{}, err
	}
	releases, err := e.Brain.Releases(ctx)
	if err != nil {
		return Rehearsal{}, err
	}
	for _, f := range forks {
		if !isReplacedBy(f, project, release, releases) {
			continue
		}
		if err := e.CloseRehearsal(ctx, f.Name); err != nil {
			return Rehearsal{}, err
		}
	}

	request := app.ForkRequest{Name: rehearsalName(project, release), Purpose: app.ForkRehearsal}
	f, err := e.Brain.CreateFork(ctx, project, request)
	if err != nil {
		return Rehearsal{}, err
	}
	f, err = e.Brain.AwaitFork(ctx, f.Name, func(text string) { e.Progress.Info(" %s", text) })
	if err != nil {
		return Rehearsal{}, err
	}
	if f.State != app.ForkReady {
		return Rehearsal{}, errors.New(f.Error)
	}

	vars, err := e.Brain.VariableValues(ctx, f.Name)
	return Rehearsal{Fork: f.Name, Healthy: f.Error == "", Variables: vars}, err
}

// CloseRehearsal implements Rehearsals.
func (e *Executor) CloseRehearsal(ctx context.Context, name string) error {
	if err := e.Brain.RemoveFork(ctx, name); err != nil {
		return apply.IgnoreNotFound(err)
	}

	ctx, cancel := context.WithTimeout(ctx, removalPatience)
	defer cancel()
	_, _ = e.Brain.AwaitFork(ctx, name, func(string) {}) // the brain goes on by itself
	return nil
}

// needsRehearsal reports whether d has something to rehearse in a project.
func needsRehearsal(e *apply.Env, d *plan.Deployment, project string) bool {
	// No plan shows a new migration in a mounted directory, and a local deploy is how users run that.
	looksForFiles := e.Rehearse != nil || !d.Files.Source.IsOnBrain()
	return e.Rehearses(project, d.State) && slices.ContainsFunc(d.Steps, func(s plan.Step) bool {
		s.Forced = false
		mayHaveNewFiles := looksForFiles && s.OneShot && s.Want.HasGrants()
		return app.ProjectOf(s.App) == project && (plan.StartsNewVersion(s) || mayHaveNewFiles)
	})
}

// rehearseRelease rehearses what d does in the project of a release.
func (e *Executor) rehearseRelease(ctx context.Context, d *plan.Deployment, release app.Release, startsAll bool) error {
	images, err := pinImages(ctx, e.Env, d)
	if err != nil {
		return err
	}
	if err := e.rehearse(ctx, rehearsedPlan{d, release.Project, images, startsAll}, release.Number); err != nil {
		return err
	}

	now, err := pinImages(ctx, e.Env, d)
	if err != nil {
		return err
	}
	if !maps.Equal(now, images) {
		return app.Conflict("nothing was changed, because the tag of an image has moved during the rehearsal: deploy again")
	}
	return nil
}

// pinImages returns the images that the steps would run now, by app. It fails if the brain would refuse a step, so nothing runs in the
// fork that the user couldn't run in its parent.
func pinImages(ctx context.Context, e *apply.Env, d *plan.Deployment) (map[string]string, error) {
	images := map[string]string{}
	for _, s := range d.Steps {
		s.Want.PortRoutes = nil // another step may free the ports
		r, err := DryRun(ctx, e, s)
		if err != nil {
			return nil, err
		}
		if r != nil {
			r.App.Digest = cmp.Or(r.App.Digest, s.Want.Digest) // a dry run doesn't wait long for a registry
			images[s.App] = r.App.PinnedImage()
		}
	}
	return images, nil
}

// RehearseUpdate tries new images for apps of a project on a fork. images has references with digests, by app. The error is
// ErrRehearsal if they don't work.
func (e *Executor) RehearseUpdate(ctx context.Context, project string, images map[string]string) error {
	p, err := inspect.Project(ctx, e.Env, project)
	if err != nil {
		return err
	}

	d := &plan.Deployment{Files: &source.Files{}, Steps: existingSteps(source.ComposeProject{}, p.Apps)}
	for i := range d.Steps {
		s := &d.Steps[i]
		s.Seen = new(s.Have.App)
		if images[s.App] != "" {
			s.Action = plan.Update
		}
	}
	return e.rehearse(ctx, rehearsedPlan{Deployment: d, project: project, images: images}, 0)
}

// rehearse runs a plan on a new fork, which it removes if the plan succeeds.
func (e *Executor) rehearse(ctx context.Context, plan rehearsedPlan, release int) error {
	forks := cmp.Or[Rehearsals](e.Rehearsals, e)
	e.Progress.Info("Rehearsing on %s, a fork of %s with its data.", rehearsalName(plan.project, release), plan.project)
	r, err := forks.OpenRehearsal(ctx, plan.project, release)
	if err != nil {
		return &apply.Failure{
			Kind: apply.Failed,
			Err:  fmt.Errorf("%s is unchanged, because it can't be forked for the rehearsal: %w", plan.project, err),
			Hint: fmt.Sprintf("try again, or do without rehearsals: '%s fork settings %s --rehearse=false'", e.ProgramName(), plan.project),
		}
	}
	if !r.Healthy {
		e.Progress.Warn("the current version doesn't start in the fork: '%s fork show %s' says why", e.ProgramName(), r.Fork)
	}

	inFork := Executor{
		Env:   &apply.Env{Brain: e.Brain, Progress: e.Progress, Ask: e.Ask, Force: e.Force, Timeout: e.Timeout, Program: e.Program},
		Steps: failuresOnly{e.Steps},
	}
	if plan.startsAll {
		inFork.Timeout = rehearsalTimeout
	}

	switch err := inFork.perform(ctx, plan, r); {
	case err == nil:
	case ctx.Err() != nil, errors.Is(err, app.ErrUnavailable):
		return fmt.Errorf("%s is unchanged, because its rehearsal was interrupted: %w", plan.project, err)
	default:
		return &apply.Failure{
			Kind:    apply.Failed,
			Err:     fmt.Errorf("%w, so %s is unchanged", ErrRehearsal, plan.project),
			Details: strings.Split(apply.FailureText(err), "\n"),
			Hint: fmt.Sprintf("the fork stays for a day, or until the next rehearsal: see '%s fork show %s' and '%[1]s logs --project %[2]s'",
				e.ProgramName(), r.Fork),
		}
	}

	e.Progress.Info("The rehearsal has succeeded. Removing the fork, and deploying to %s.", plan.project)
	if err := forks.CloseRehearsal(ctx, r.Fork); err != nil {
		e.Progress.Warn("the fork %s stays until it expires: %v", r.Fork, err)
	}
	return ctx.Err()
}

// perform carries out a plan in the fork of r, and waits until its apps work.
func (e *Executor) perform(ctx context.Context, plan rehearsedPlan, r Rehearsal) error {
	state, err := e.ReadState(ctx)
	if err != nil {
		return err
	}
	p := state.Project(r.Fork)
	if p.Fork == nil { // nothing would confine the apps
		return app.Conflict("the fork %s has been removed: deploy again", r.Fork)
	}

	d, err := plan.inFork(p, state, r.Variables)
	if err != nil {
		return err
	}
	for _, note := range d.Notes {
		e.Progress.Warn("%s", note)
	}

	var names []string
	for _, s := range d.Steps {
		names = append(names, s.App)
	}
	pages := e.prober().Working(ctx, names)

	leaving := fork.RenameAll(p, plan.Pruned())
	err = control.StopServices(ctx, e.Env, slices.DeleteFunc(state.Apps, func(s app.Status) bool {
		return app.ProjectOf(s.App.Name) != p.Name || !slices.Contains(leaving, s.App.Name)
	}), nil)
	if err != nil {
		return err
	}
	if _, err := e.Run(ctx, d); err != nil {
		return err
	}

	for _, s := range d.Steps { // a migration may break a service that hasn't changed
		if s.MustRun && !s.Want.Compose && s.Have.App.Stopped {
			if _, err := e.Brain.SetStopped(ctx, s.App, false); err != nil {
				return err
			}
		}
		if s.MustRun && (r.Healthy || s.HasChanges()) {
			if err := (await.Quiet{Env: e.Env, App: s.App}).Ready(ctx, false); err != nil {
				return err
			}
		}
	}
	staying := slices.DeleteFunc(names, func(name string) bool { return slices.Contains(leaving, name) })
	return e.verifyPages(ctx, e.prober().Successors(ctx, pages, staying))
}

func (e *Executor) prober() probe.Prober {
	open := func(ctx context.Context, in app.Instance, r sessions.Request) (sessions.Conn, error) {
		return e.Brain.Exec(ctx, in.App, in.Index, r)
	}
	return probe.Prober{Status: e.Brain.App, Open: open}
}

// verifyPages returns an error if a page that worked in the fork is broken now.
func (e *Executor) verifyPages(ctx context.Context, pages []probe.Page) (failure error) {
	if len(pages) == 0 {
		e.Progress.Info("Not checked: any page, because the current version has none that works in the fork.")
	}

	for _, result := range e.prober().Verify(ctx, pages, probe.Rules{}) {
		if result.Verdict == probe.Works {
			e.Progress.Info("Checked: %s.", result.Answer(result.Code))
		}
		failure = errors.Join(failure, result.Err())
	}
	return errors.Join(failure, ctx.Err())
}

// failuresOnly is a StepReporter that hides a fork's steps and URLs, which could be mistaken for the deploy's.
type failuresOnly struct{ StepReporter }

func (failuresOnly) StepBegins(plan.Step) {}

func (p failuresOnly) StepEnded(ctx context.Context, s plan.Step) {
	if s.Err != nil {
		p.StepReporter.StepEnded(ctx, s)
	}
}

package prepare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/app/human"
	"lattice/apply"
	"lattice/apply/plan"
)

// warnOfSettings reports where a deployment overrides a person, and where clients can get around a password.
func warnOfSettings(e *apply.Env, d *plan.Deployment) {
	for _, s := range d.Steps {
		if len(s.Overridden) > 0 && d.ReplacesContainers(s) && !d.Options.Reset {
			e.Progress.Warn("%s", plan.OverrideWarning(s.App, s.Overridden))
		}
		if d.Options.DepsOnly {
			continue
		}
		for _, warning := range s.Want.BypassWarnings() {
			e.Progress.Warn("%s", warning)
		}
	}
}

// checkNewMounts refuses to give a user's directories to a container that an editor may have prepared, for example with
// another command. Once an app has such a mount, the brain keeps editors from changing it.
func checkNewMounts(ctx context.Context, e *apply.Env, d *plan.Deployment, state apply.State) error {
	for _, s := range d.Steps {
		project := app.ProjectOf(s.App)
		if d.Options.Preview || !s.MountsIntoChangedApp() || state.AllowsDirectories(project) {
			continue
		}

		users, err := e.Brain.Users(ctx)
		if err != nil && !errors.Is(err, app.ErrForbidden) { // the brain checks the mounts of those who aren't admins
			return fmt.Errorf("list the users: %w", err)
		}
		if api.HasEditors(users, project) {
			return &apply.Failure{
				Kind: apply.BadInput,
				Err:  fmt.Errorf("%s would mount your directories, and has settings that an editor may have made", s.App),
				Hint: fmt.Sprintf("'%s project diff' lists them: put those that you want into the file, and add --reset to drop the others",
					e.ProgramName()),
			}
		}
	}
	return nil
}

// reportForks tells the user that a deployment is for a fork, and what that doesn't get.
func reportForks(e *apply.Env, d *plan.Deployment, state apply.State) {
	isFirst := slices.ContainsFunc(d.Steps, func(s plan.Step) bool { return s.Action == plan.Create })
	for _, p := range d.Files.Forks(state) {
		if p.Fork.DeveloperID != "" && !isFirst { // each edit is a deploy
			return
		}
		e.Progress.Info("%s is a fork of %s, and %s.", p.Name, p.Fork.Parent, describeExpiry(*p.Fork))
	}

	if leftOut := slices.Concat(d.LeftOut, d.Files.LeftOut); len(leftOut) > 0 && !d.Options.DepsOnly {
		e.Progress.Info("The fork doesn't get %s.", strings.Join(leftOut, ", "))
	}
}

// describeExpiry says when a fork ends, as the rest of a sentence about it.
func describeExpiry(f app.Fork) string {
	switch {
	case !f.ExpiresAt.IsZero() && !f.FixedExpiry:
		return "is deleted with its data after " + human.Count(int(f.Lifetime().Hours()/24), "day") + " without use"
	case !f.ExpiresAt.IsZero():
		return "is deleted with its data in " + human.Age(max(time.Until(f.ExpiresAt), 0))
	case f.Purpose == app.ForkPreview:
		return "is deleted with its data when you delete its branch"
	}
	return "doesn't expire"
}

package deploys

import (
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/human"
	"lattice/apply/plan"
)

// Compare implements server.Deploys.
func (r *Runner) Compare(from, to app.Release) (app.DeployPlan, error) {
	var apps [2][]app.App
	for i, d := range []app.Release{from, to} {
		c, err := r.contentOf(d.ID)
		if err != nil {
			return app.DeployPlan{}, err
		}
		if len(c.apps) == 0 {
			return app.DeployPlan{}, app.Invalid("the apps of release %d weren't kept: compare two successful releases", d.Number)
		}
		apps[i] = c.apps
	}
	return app.DeployPlan{Steps: stepsBetween(apps[0], apps[1])}, nil
}

// stepsBetween returns the steps that turn one list of apps into another.
func stepsBetween(from, to []app.App) (steps []app.DeployStep) {
	for _, after := range to {
		var before *app.App
		if i := slices.IndexFunc(from, func(a app.App) bool { return a.Name == after.Name }); i >= 0 {
			before = &from[i]
		}
		steps = append(steps, stepTo(before, after))
	}

	for _, before := range from {
		if !slices.ContainsFunc(to, func(a app.App) bool { return a.Name == before.Name }) {
			steps = append(steps, app.DeployStep{App: before.Name, Action: string(plan.Remove)})
		}
	}
	return steps
}

// withoutSourcePath leaves out the change of App.AppliedFrom. For a deploy on the brain, that is a path in its sandbox.
func withoutSourcePath(changes []app.Change) []app.Change {
	return slices.DeleteFunc(slices.Clone(changes), func(c app.Change) bool { return c.What == appdiff.LabelAppliedFrom })
}

// stepTo describes the change of an app. before is nil for a new app.
func stepTo(before *app.App, after app.App) app.DeployStep {
	step := app.DeployStep{App: after.Name, Action: string(plan.Create), Image: after.Image}
	if before == nil {
		return step
	}

	step.Action = string(plan.Keep)
	step.Changes = withoutSourcePath(appdiff.Diff(*before, after))
	if len(step.Changes) > 0 {
		step.Action = string(plan.Update)
	}
	return step
}

// PlanRollBack implements server.Deploys.
func (r *Runner) PlanRollBack(
	ctx context.Context, req app.ProjectRollback, check func(before, after app.App) error,
) (app.DeployPlan, error) {
	if err := (app.Project{Name: req.Project}).Validate(); err != nil {
		return app.DeployPlan{}, err
	}
	p, err := r.allowedRollback(ctx, req, check)
	if err != nil {
		return app.DeployPlan{}, err
	}

	planned := app.DeployPlan{Warnings: p.notes}
	for _, e := range p.apps {
		planned.Steps = append(planned.Steps, stepTo(e.Before.App, *e.After.App))
	}
	for _, name := range p.surplus {
		planned.Steps = append(planned.Steps, app.DeployStep{App: name, Action: string(plan.Remove)})
	}
	for _, e := range p.others {
		planned.Warnings = append(planned.Warnings, "This also rolls back "+e.subject.String()+".")
	}
	if req.RestoreData {
		first := p.snapshots[0]
		planned.DataWarnings = append(planned.DataWarnings, p.part.String(), fmt.Sprintf(
			"The data goes back to before release %d, which began %s ago. "+
				"That undoes all later writes. The replaced data is kept.", first.Number, human.Age(time.Since(first.CreatedAt))))
		planned.Warnings = append(planned.Warnings, planned.DataWarnings...)
	}
	return planned, nil
}

package deploys

import (
	"context"
	"fmt"

	"lattice/app"
)

// maxRunningPreviews limits the deploys to previews. They take none of the other deploys' turns.
const maxRunningPreviews = 2

// checkBranch returns an ErrConflict if req is meant for a preview, and its project isn't that. If the preview has just been removed,
// the branch would otherwise run in an ordinary project.
func (r *Runner) checkBranch(req Request) error {
	if req.Branch == "" && (req.NoFiles || len(req.Images) > 0) {
		return app.Invalid("only the deploy of a preview can replace images: name its branch")
	}
	if req.Branch == "" {
		return nil
	}
	if f := r.project(req.Project).Fork; f == nil || f.Branch != req.Branch || !f.IsOpen() {
		return app.Conflict("%s isn't the preview of %.250q, or isn't ready: deploy the preview again", req.Project, req.Branch)
	}
	return nil
}

// acquireTurn waits until d may run beside the deploys of other projects. Unless it fails, release must be called once.
func (r *Runner) acquireTurn(ctx context.Context, d app.Release) (release func(), err error) {
	f := r.project(d.Project).Fork
	if f == nil || f.Purpose != app.ForkPreview {
		return r.turnsFor(d).acquire(ctx, app.UserOf(d.User))
	}

	releaseParent, err := r.previewParents.Acquire(ctx, f.Parent) // so that no project takes all
	if err != nil {
		return nil, err
	}
	releaseTurn, err := r.previewTurns.Acquire(ctx, struct{}{})
	if err != nil {
		releaseParent()
		return nil, err
	}
	return func() {
		releaseTurn()
		releaseParent()
	}, nil
}

// previewAdvice returns a line to append to the error of a deploy, if the project is a preview that lacks its parent's secrets.
func (r *Runner) previewAdvice(project string) string {
	f := r.project(project).Fork
	if f == nil || !f.Source.Empty {
		return ""
	}
	return fmt.Sprintf("\nThis preview has none of the variables, secrets and registry logins of %s. If it needs some, "+
		"'ltc fork settings %[1]s --env NAME=VALUE' gives all previews a variable, and 'ltc secret set NAME --project %s' gives this one "+
		"a secret.", f.Parent, project)
}

// UpdateForkVariables stores values as if the fork p had begun with them, except for variables that were set or removed in p since.
func (r *Runner) UpdateForkVariables(who app.Principal, p app.Project, values map[string]string) error {
	began := p.Fork.CreatedAt
	return r.editVariables(p.Name, "", func(vars app.ProjectVariables) (app.ProjectVariables, error) {
		vars = vars.Clone()
		for name, value := range values {
			if _, isRemoved := vars.Removed[name]; !isRemoved && !vars.Values[name].UpdatedAt.After(began) {
				vars.Values[name] = app.Variable{Name: name, Value: value, User: who.Name, UserID: who.ID, UpdatedAt: began, OfFork: true}
			}
		}
		return vars, vars.Validate()
	})
}

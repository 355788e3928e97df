package deploys

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/internal/table"
	"lattice/operations"
)

// Purge implements server.Variables.
func (r *Runner) Purge(project string) error {
	if err := (app.Project{Name: project}).Validate(); err != nil {
		return err
	}

	spec := operations.Spec{Kind: app.OperationPurge, Projects: []string{project}, Unrecorded: true}
	return r.cfg.Operations.Run(r.term, spec, func(context.Context) error { return r.purge(project) })
}

// purge is Purge for a caller that has the project's claim.
func (r *Runner) purge(project string) error {
	all := r.historyOf(project)
	if i := slices.IndexFunc(all, func(rec record) bool { return !rec.Ended() }); i >= 0 {
		return errBusy(project, all[i].ID)
	}
	isInProject := func(s app.Status) bool { return app.ProjectOf(s.App.Name) == project && s.App.Image != "" }
	if slices.ContainsFunc(r.cfg.Apps.Statuses(), isInProject) {
		return app.WithRemedies(app.Conflict("the project %s still has apps, which have to be removed first", project),
			app.NewRemedy("shows them", "list", "--project", project))
	}

	if !r.HasProject(project) {
		return fmt.Errorf("variables or releases of the project %s %w", project, app.ErrNotFound)
	}

	for _, rec := range slices.Backward(all) { // the oldest first, because a rollback needs all later releases
		if err := r.deleteRecord(rec.ID); err != nil {
			return fmt.Errorf("delete the release %s: %w", rec.ID, err)
		}
	}
	return r.variables.Delete(project)
}

// deleteRecord deletes a release with its output and content.
func (r *Runner) deleteRecord(id string) error {
	return r.records.Change(func(changes map[string]*record) error {
		rows := table.Batch{}
		if err := r.deleteContent(rows, id); err != nil {
			return err
		}
		changes[id] = nil
		r.store.along = rows
		return nil
	})
}

package sequences

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"lattice/api"
	"lattice/app"
	"lattice/app/appform"
)

// click makes the requests of a job in the dashboard. It returns errRefused if they fail, and a violation if they hang.
func (r *run) click(job string, requests func(context.Context) error) error {
	r.note("# in the dashboard, %s", job)
	ctx, cancel := context.WithTimeout(r.ctx, patience)
	defer cancel()

	err := requests(ctx)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return violated(noRest, "%q hasn't ended after %v\n%s", job, patience, r.describe())
	}
	r.addOutput(err.Error())
	return fmt.Errorf("%w: %v", errRefused, err)
}

// awaitDeploy returns an error unless a deploy succeeds.
func (r *run) awaitDeploy(ctx context.Context, id string) error {
	d, err := r.api.FollowRelease(ctx, id, r.addOutput)
	if err == nil && d.State != app.ReleaseSucceeded {
		return fmt.Errorf("%s: %s", d.State, d.Error)
	}
	return err
}

var scaleInFile = regexp.MustCompile(`(scale|instances): \d+`)

// editFile changes a variable in the file of the newest release, however that was deployed. Like all later versions, the file
// also gets the current number of instances.
func (r *run) editFile(string) error {
	all, err := r.api.Releases(r.ctx)
	must(r.t, err)
	newest := slices.IndexFunc(all, func(d app.Release) bool {
		return d.Project == r.source.project && d.State == app.ReleaseSucceeded && !d.ByHand
	})
	if newest < 0 {
		return fmt.Errorf("%w: there is no release to edit", errRefused)
	}

	next := r.source
	next.variable = 2*r.nextNumber() + r.source.variable%2 // unlike nextVariable, this keeps the paths of nested mounts
	from, to := fmt.Sprint("VARIABLE: v", r.source.variable), fmt.Sprint("VARIABLE: v", next.variable)
	err = r.click("edit the file to have "+to, func(ctx context.Context) error {
		stored, err := r.api.ReleaseFiles(ctx, all[newest].ID)
		if err != nil || stored.ReadOnly != "" {
			return fmt.Errorf("the file can't be edited: %v %s", err, stored.ReadOnly)
		}
		if r.rewound && !strings.Contains(stored.Files[next.fileName()], next.image()) {
			return fmt.Errorf("the plan would bring back another image than %s, so the user cancels", next.image())
		}

		edited := strings.ReplaceAll(stored.Files[next.fileName()], from, to)
		stored.Files[next.fileName()] = scaleInFile.ReplaceAllString(edited, fmt.Sprint("$1: ", next.instances))
		d, err := r.api.EditRelease(ctx, all[newest].ID, api.ReleaseEdit{Files: stored.Files, Prune: true})
		if err != nil {
			return err
		}
		return r.awaitDeploy(ctx, d.ID)
	})
	if err != nil {
		return err
	}

	r.source = next
	r.recordRelease()
	if got := r.status().App.Env["VARIABLE"]; got != fmt.Sprint("v", next.variable) {
		return violated(wrongRelease, "after the edit, the service has %s instead of %s", got, to)
	}
	return nil
}

// saveForm sets the service's memory in its settings.
func (r *run) saveForm(string) error {
	mb := 500 + r.nextNumber()
	form := appform.UpdateForm{Values: map[string]string{"memory-mb": fmt.Sprint(mb, "M")}}
	err := r.click(fmt.Sprintf("set the memory of %s to %dM", r.source.app(), mb), func(ctx context.Context) error {
		draft, err := r.api.DraftAppUpdate(ctx, r.source.app(), form)
		if err != nil || draft.App == nil {
			return fmt.Errorf("the form is refused: %v %+v", err, draft.Errors)
		}
		_, err = r.api.UpdateApp(ctx, *draft.App, app.RolloutOptions{}, false)
		return err
	})
	if err == nil {
		r.settings["memory"] = func(a app.App) bool { return a.MemoryMB == mb }
	}
	return err
}

func (r *run) stopProjectInDashboard(string) error {
	project := r.source.project
	if err := r.click("stop the project", func(ctx context.Context) error { return r.api.StopProject(ctx, project) }); err != nil {
		return err
	}

	r.leaveStopped(func() error {
		return r.click("start the project", func(ctx context.Context) error { return r.api.StartProject(ctx, project) })
	})
	return nil
}

// canRemoveProject excludes what the file doesn't bring back.
func (r *run) canRemoveProject(string) bool {
	return r.databaseRecords == 0 && !r.source.has("anonymous") && r.source.has("named")
}

// removeProject removes the project without its data, and deploys it again. The service must find all of its records.
func (r *run) removeProject(string) error {
	if err := r.recover(); err != nil {
		return err
	}
	if err := r.deploy(r.way, r.source); err != nil { // so that a refusal afterwards is due to the removal
		return err
	}

	err := r.click("remove the project", func(ctx context.Context) error {
		return r.api.RemoveProject(ctx, r.source.project, api.ProjectRemoval{})
	})
	if err != nil {
		return err
	}

	delete(r.settings, "domain")
	delete(r.settings, "memory")
	return mustSucceed(r.deploy(r.way, r.source))
}

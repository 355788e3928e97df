package api

import "lattice/app"

// The endpoints for previews and restore drills, both of which are forks.
var (
	ListPreviews = declare[None, []app.Preview]("forks.listPreviews", "GET /projects/:name/previews", Operation{
		Role:     Viewers,
		Scope:    ByProject,
		Previews: true,
		Summary:  "List the previews of a project",
		Returns:  "The previews by branch, including those that have failed or were skipped.",
	})
	ProvidePreview = declare[app.PreviewRequest, app.Preview]("forks.providePreview", "PUT /projects/:name/previews", Operation{
		Role:     Editors,
		Scope:    ByProject,
		Previews: true,
		Summary:  "Create the preview of a branch, or postpone its expiry",
		Returns:  "The preview. Wait until its fork is ready, and then upload a deploy to `FORK/SET`.",
	})

	PlanDrill = declare[app.DrillSettings, None]("volumes.planDrill", "PUT /projects/:name/drill", Operation{
		Role:    Editors,
		Scope:   ByProject,
		Summary: "Set the schedule and the check of a project's restore drills. Empty settings also delete the results.",
		Returns: "The settings were saved.",
	})
	RunDrill = declare[None, app.DrillProgress]("volumes.runDrill", "POST /projects/:name/drill", Operation{
		Role:     Editors,
		Scope:    ByProject,
		Produces: JSONLines,
		Summary:  "Restore a project's newest backup into a fork, and check it",
		Returns:  "A stream of progress reports. The last line is the result, or an `ErrorBody`.",
	})
)

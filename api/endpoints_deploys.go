package api

import (
	"cmp"
	"encoding/json"
	"net/http"

	"lattice/app"
)

// ReleaseHeader has the app.ReleaseRequest.Key of the release to which a request belongs.
const ReleaseHeader = "Lattice-Release"

// The endpoints for deploys.
var (
	ListDeploys = declare[None, []app.Release]("logs.listDeploys", "GET /deploys", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "List the releases",
		Returns: "The last deploys, newest first.",
	}).perProject(byProject(func(v app.Release) string { return v.Project }))
	StartDeploy = declare[app.DeployRequest, app.Release]("logs.startDeploy", "POST /deploys", Operation{
		Role:    Editors,
		Scope:   ByBody,
		Status:  http.StatusAccepted,
		Summary: "Deploy a Compose file or other files. The brain runs the engine of `ltc apply` on them.",
		Returns: "The deploy, which goes on in the background.",
	}).naming(func(r app.DeployRequest) Subjects { return worksIn(r.Project) })
	UploadDeploy = declare[None, app.Release]("logs.uploadDeploy", "POST /deploys/upload", Operation{
		Role:     Editors,
		Scope:    ByHandler,
		Status:   http.StatusAccepted,
		Consumes: "application/gzip",
		OwnCheck: "As for git push, the project depends on what has been deployed before.",
		Summary:  "Deploy a directory as `git push` would. The body is a gzipped tar archive.",
		Returns:  "The deploy, once it has received the files or has ended. It continues in the background.",
		Params: []Param{
			param[string](InQuery, "name", "NAME or PROJECT/NAME, as at the end of the URL of a Git remote."),
			param[bool](InQuery, "compose", "The files are a Compose project, which gets a project of its own unless `name` has one."),
			param[bool](InQuery, "rehearse", "Try the deploy on a fork first. The default is the project's setting."),
			param[bool](InQuery, "reset", "Undo the settings that were made by hand."),
			param[[]string](InQuery, "select", "path=DIR, file=FILE, profile=NAME or target=STAGE: what to deploy, from now on.").
				since(Protocol8),
			param[[]string](InQuery, "leave_data", "A directory or volume whose data the services may go on without. It isn't deleted.").
				since(Protocol8),
			param[string](InQuery, "commit", "The full hash of the commit that is checked out in the directory."),
			param[string](InQuery, "subject", "The first line of that commit's message."),
			param[bool](InQuery, "modified", "The directory has uncommitted changes."),
			param[int](InQuery, "commit_time", "When that commit was made, in seconds since 1970.").since(Protocol8),
			param[string](InQuery, "origin", "The last part of the URL of the Git remote origin.").since(Protocol8),
			param[string](InQuery, "path", "Where the directory is in its repository.").since(Protocol8),
			param[[]string](InQuery, "ignored_env", "A variable in a .env that is left out. The deploy stops if it needs that one.").
				since(Protocol8),
			param[string](InQuery, "branch", "Refuse the deploy unless the project is the preview of this branch."),
			param[[]string](InQuery, "image", "APP=IMAGE: give an app of a preview this image instead of the one in the files."),
			param[bool](InQuery, "no_files", "Ignore the files, and only change the images of a preview's apps."),
		},
	})
	PlanDeploy = declare[app.DeployRequest, app.DeployPlan]("logs.planDeploy", "POST /deploys/plan", Operation{
		Role:    Editors,
		Scope:   ByBody,
		Audit:   Unaudited,
		Summary: "Find out what a deploy would do",
		Returns: "The plan, or what is wrong with the files.",
	}).naming(func(r app.DeployRequest) Subjects { return worksIn(r.Project) })
	GetDeploy = declare[None, app.Release]("logs.getDeploy", "GET /deploys/:id", Operation{
		Role:    Viewers,
		Scope:   ByDeploy,
		Summary: "Get a deploy",
		Returns: "The deploy.",
	})
	GetDeployOutput = declare[None, app.ReleaseOutput]("logs.getDeployOutput", "GET /deploys/:id/output", Operation{
		Role:    Editors,
		Scope:   ByDeploy,
		Summary: "Get the output of a deploy",
		Returns: "The next lines.",
		Params: []Param{
			param[int](InQuery, "offset", "Where to begin: the `offset` of the previous response."),
			param[bool](InQuery, "wait", "If there are no new lines yet, wait some seconds for them."),
		},
	})
	CancelDeploy = declare[None, None]("logs.cancelDeploy", "POST /deploys/:id/cancel", Operation{
		Role:    Editors,
		Scope:   ByDeploy,
		Summary: "Cancel a deploy",
		Returns: "The deploy stops, and its changes are reverted.",
	})
	ReserveRelease = declare[app.ReleaseReservation, app.Operation]("logs.reserveRelease", "POST /deploys/reserve", Operation{
		Role:     Editors,
		Scope:    ByBody,
		Audit:    Unaudited,
		Produces: JSONLines,
		Summary:  "Wait until no other operation changes a project, and keep it that way until the release begins or the client disconnects",
		Returns:  "A stream with the operation, once it has the project. An `ErrorBody` with the code `conflict` follows if it is cancelled.",
	}).naming(func(r app.ReleaseReservation) Subjects { return worksIn(r.Project) })
	BeginRelease = declare[app.ReleaseRequest, app.Release]("logs.beginRelease", "POST /deploys/begin", Operation{
		Role:    Editors,
		Scope:   ByBody,
		Deploys: true,
		Audit:   Unaudited,
		Summary: "Begin a release whose changes the client makes. The brain undoes them if the release fails.",
		Returns: "The release. Its ID is empty if it would change neither an app nor the source.",
	}).naming(func(r app.ReleaseRequest) Subjects { return worksIn(r.Project) })
	ExecuteRelease = declare[app.ReleasePlan, json.RawMessage]("logs.executeRelease", "POST /deploys/execute", Operation{
		Role:     Editors,
		Scope:    ByBody,
		Audit:    Unaudited,
		Produces: JSONLines,
		Summary:  "Have the leader carry out the plan of a release that has begun, and end the release. Only `ltc` can make such a plan.",
		Returns:  "A stream with the progress, in the format of `ltc`. The work goes on if the client disconnects, and a report interrupts it.",
	}).naming(func(p app.ReleasePlan) Subjects { return worksIn(cmp.Or(p.Projects...)) }) // a key only finds its user's releases
	ReportRelease = declare[app.ReleaseReport, None]("logs.reportRelease", "POST /deploys/:id/report", Operation{
		Role:    Editors,
		Scope:   ByDeploy,
		Audit:   Unaudited,
		Summary: "Report on a release that the client has begun. After 30 seconds without a report, the release counts as abandoned.",
		Returns: "The report was accepted.",
	})
	RollBackProject = declare[app.ProjectRollback, app.Release]("logs.rollBackProject", "POST /deploys/rollback", Operation{
		Role:    Editors,
		Scope:   ByBody,
		Status:  http.StatusAccepted,
		Summary: "Roll a project back to an earlier release",
		Returns: "The new release, which goes on in the background.",
	}).naming(func(r app.ProjectRollback) Subjects { return worksIn(r.Project) })
	DryRunRollBackProject = dryRunOf[app.DeployPlan](RollBackProject)

	CompareReleases = declare[None, app.DeployPlan]("logs.compareReleases", "GET /deploys/:id/changes", Operation{
		Role:    Editors,
		Scope:   ByDeploy,
		Summary: "Compare the apps of two successful releases",
		Returns: "The steps from the other release to this one.",
		Params:  []Param{param[int](InQuery, "from", "The number of the other release, in the same project.")},
	})
	GetReleaseFiles = declare[None, ReleaseFiles]("logs.getReleaseFiles", "GET /deploys/:id/files", Operation{
		Role:    Editors,
		Scope:   ByDeploy,
		Summary: "Get the files of a successful release. Files from a user's machine are only for that user and admins.",
		Returns: "The files, and whether they can be edited.",
	})
	EditRelease = declare[ReleaseEdit, app.Release]("logs.editRelease", "POST /deploys/:id/edit", Operation{
		Role:    Editors,
		Scope:   ByDeploy,
		Status:  http.StatusAccepted,
		Summary: "Deploy a changed version of a release's files. The error is `conflict` if a later release has changed them.",
		Returns: "The deploy, which goes on in the background.",
	})
	DryRunEditRelease = dryRunOf[app.DeployPlan](EditRelease)
)

const returnsContents = "A stream whose last line is what the project has afterwards, or an `ErrorBody`."

// The endpoints that act on everything in a project.
var (
	GetProjectContents = declare[None, ProjectContents]("cluster.getProjectContents", "GET /projects/:name/contents", Operation{
		Role:    Viewers,
		Scope:   ByProject,
		Summary: "List what a project has",
		Returns: "The names of its apps, tasks, schedules and volumes.",
	})
	StopProject = declare[None, ProjectContents]("cluster.stopProject", "POST /projects/:name/stop", Operation{
		Role:     Editors,
		Scope:    ByProject,
		Produces: JSONLines,
		Summary:  "Stop a project's apps, each before its dependencies",
		Returns:  returnsContents,
	})
	StartProject = declare[None, ProjectContents]("cluster.startProject", "POST /projects/:name/start", Operation{
		Role:     Editors,
		Scope:    ByProject,
		Produces: JSONLines,
		Summary:  "Start a project's apps, each after its dependencies",
		Returns:  returnsContents,
	})
	RemoveProject = declare[ProjectRemoval, ProjectContents]("cluster.removeProject", "POST /projects/:name/remove", Operation{
		Role:     Editors,
		Scope:    ByProject,
		Produces: JSONLines,
		Summary:  "Remove a project's apps, tasks and schedules, and stop following its repository",
		Returns:  returnsContents,
	})
)

// The endpoints for repositories.
var (
	ListRepositories = declare[None, []app.RepositoryStatus]("repositories.listRepositories", "GET /repositories", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "List the Git repositories that projects follow",
		Returns: "The repositories, without their secrets.",
	}).perProject(byProject(func(v app.RepositoryStatus) string { return v.Project }))
	GetRepository = declare[None, app.RepositoryStatus]("repositories.getRepository", "GET /repositories/:project", Operation{
		Role:    Viewers,
		Scope:   ByProject,
		Summary: "Get a project's repository",
		Returns: "The repository.",
	})
	SetRepository = declare[app.Repository, app.RepositoryStatus]("repositories.setRepository", "PUT /repositories/:project", Operation{
		Role:    Editors,
		Scope:   ByProject,
		Summary: "Add or replace a project's repository. It fails unless the branch can be read.",
		Returns: "The repository. Its deploy goes on in the background.",
		Params: []Param{
			param[bool](InQuery, "new_project", "Refuse the request if the project has more than databases and variables.").since(Protocol8),
		},
	})
	DryRunSetRepository = dryRunOf[app.DeployPlan](SetRepository)

	RemoveRepository = declare[None, None]("repositories.removeRepository", "DELETE /repositories/:project", Operation{
		Role:    Editors,
		Scope:   ByProject,
		Summary: "Stop following a repository",
		Returns: "It was removed. The apps stay.",
	})
	SyncRepository = declare[None, app.RepositoryStatus]("repositories.syncRepository", "POST /repositories/:project/sync", Operation{
		Role:    Editors,
		Scope:   ByProject,
		Summary: "Look for a new commit now",
		Returns: "The repository, once a deploy has begun, or after five seconds.",
		Params: []Param{
			param[bool](InQuery, "force", "Deploy the newest commit even if it has been deployed or has failed."),
			param[bool](InQuery, "reset", "Like force, and undo the settings made by hand. Only for admins and the repository's user."),
		},
	})
	GetWebhook = declare[None, app.RepositoryWebhook]("repositories.getWebhook", "GET /repositories/:project/webhook", Operation{
		Role:    Editors,
		Scope:   ByProject,
		Summary: "Get the URL and the secret of a repository's webhook",
		Returns: "The URL and the secret.",
	})
	SendWebhook = declare[None, None]("repositories.sendWebhook", "POST /repositories/:project/webhook", Operation{
		Role:  Anyone,
		Scope: WholeCluster,
		Summary: "Announce new commits. The request needs the webhook's secret in `X-Gitlab-Token`, or the body's HMAC-SHA256 in " +
			"`X-Hub-Signature-256`, `X-Hub-Signature` or `X-Gitea-Signature`. The body is otherwise ignored.",
		Returns: "The branch will be read within a second.",
	})
)

package api

import (
	"net/http"

	"lattice/app"
)

// The endpoints for forks. Changing a fork's settings or data takes an editor of its parent.
var (
	ListForks = declare[None, []app.ForkStatus]("forks.listForks", "GET /forks", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "List the forks, including previews, rehearsals and drills",
		Returns: "The forks, sorted by name.",
		Params:  []Param{param[string](InQuery, "parent", "Only the forks of this project.")},
	}).filtered(byProject(func(f app.ForkStatus) string { return f.Name }))
	CreateFork = declare[app.ForkRequest, app.ForkStatus]("forks.createFork", "POST /projects/:name/forks", Operation{
		Role:    Editors,
		Scope:   ByProject,
		Status:  http.StatusAccepted,
		Summary: "Fork a project",
		Returns: "The fork, which is created in the background until it is ready or has failed.",
	})
	GetFork = declare[None, app.ForkStatus]("forks.getFork", "GET /forks/:name", Operation{
		Role:     Viewers,
		Scope:    ByProject,
		Previews: true,
		Summary:  "Get a fork",
		Returns:  "The fork. Editors get its password, and the details of its error.",
	})
	ChangeFork = declare[app.ForkChange, app.ForkStatus]("forks.changeFork", "PATCH /forks/:name", Operation{
		Role:    Editors,
		Scope:   ByProject,
		Summary: "Change a fork's expiry, password or outgoing connections",
		Returns: "The fork.",
	})
	RefreshFork = declare[app.ForkSource, app.ForkStatus]("forks.refreshFork", "POST /forks/:name/refresh", Operation{
		Role:    Editors,
		Scope:   ByProject,
		Status:  http.StatusAccepted,
		Summary: "Replace a fork's data with its parent's",
		Returns: "The fork, which is refreshed in the background. It keeps its apps.",
	})
	RemoveFork = declare[None, None]("forks.removeFork", "DELETE /forks/:name", Operation{
		Role:     Editors,
		Scope:    ByProject,
		Previews: true,
		Params:   []Param{param[bool](InQuery, "free_name", "Instead, let ordinary projects have the name of a fork that is gone.")},
		Summary:  "Remove a fork with its data",
		Returns:  "It is being removed, and is listed until its cells have deleted everything.",
	})
	ChangeForkSettings = declare[app.ForkSettingsChange, app.ForkSettings](
		"forks.changeForkSettings", "PATCH /projects/:name/fork-settings", Operation{
			Role:    Editors,
			Scope:   ByProject,
			Summary: "Change a project's settings for new forks, previews and rehearsals",
			Returns: "The settings.",
		})
)

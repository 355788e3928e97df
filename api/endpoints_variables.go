package api

import "lattice/app"

// The endpoints for the variables of projects.
var (
	ListVariables = declare[None, []app.Variable]("secrets.listVariables", "GET /variables", Operation{
		Role:    Viewers,
		Scope:   ByFilter,
		Summary: "List the variables of projects",
		Returns: "The variables without their values, sorted by project and name.",
	}).perProject(byProject(func(v app.Variable) string { return v.Project }))
	GetVariables = declare[None, app.ProjectVariables]("secrets.getVariables", "GET /variables/:project", Operation{
		Role:    Editors,
		Scope:   ByProject,
		Summary: "Get the values of a project's variables",
		Returns: "The values, also those that are remembered from local deploys.",
	})
	ChangeVariables = declare[app.VariablesChange, []app.Release]("secrets.changeVariables", "PATCH /variables/:project", Operation{
		Role:    Editors,
		Scope:   ByProject,
		Summary: "Set and remove variables of a project. The project need not have apps yet.",
		Returns: "The releases, which go on in the background. The change is stored when one succeeds, or at once if there are none.",
	})
	ParseEnvFile = declare[app.EnvFile, app.EnvFileValues]("secrets.parseEnvFile", "POST /env-file", Operation{
		Role:    Editors,
		Scope:   ByBody,
		Audit:   Unaudited,
		Summary: "Read the text of a `.env` file as `ltc env import` does. This changes nothing.",
		Returns: "Its variables, without the new ones that would replace the URL of one of the project's databases.",
	}).naming(func(f app.EnvFile) Subjects { return Subjects{WorksIn: f.Project} })
	PurgeVariables = declare[None, None]("secrets.purgeVariables", "DELETE /variables/:project", Operation{
		Role:    Admins,
		Scope:   WholeCluster,
		Summary: "Delete all variables of a project without apps, and its releases, which contain their values",
		Returns: "They were deleted.",
	})
)

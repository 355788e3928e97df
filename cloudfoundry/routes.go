package cloudfoundry

// A route is a path of the API.
type route struct {
	pattern string // for http.ServeMux
	status  int    // of the answer if there is no error
	access  access

	// handle returns the value to send as JSON, or nil for no body. A stream is sent unchanged.
	handle func(*call) (any, error)
}

// access is the minimum role that a path needs. Handlers only find resources in the user's projects.
type access int

const (
	admin  access = iota
	editor        // changes apps, or reads their secrets
	upload        // editor, with a large body that the handler reads itself
	viewer
	public // needs no login
)

// Patterns returns the API's routes as patterns of http.ServeMux, such as "GET /v3/apps/{guid}". It includes the unsupported ones.
func Patterns() []string {
	var patterns []string
	for _, r := range routes() {
		patterns = append(patterns, r.pattern)
	}
	return patterns
}

// routes returns all paths. cloudfoundry.org documents them, apart from the log cache's.
func routes() []route {
	return append(unsupportedRoutes(), []route{
		{"GET /{$}", 200, public, (*call).root},
		{"GET /v3", 200, public, (*call).rootV3},
		{"GET /v3/info", 200, public, (*call).info},
		{"GET /v3/jobs/{job}", 200, viewer, (*call).showJob},

		{"GET /uaa/login", 200, public, loginPage},
		{"GET /uaa/info", 200, public, loginPage},
		{"POST /uaa/oauth/token", 200, public, (*call).issueToken},
		{"GET /uaa/oauth/authorize", 302, editor, (*call).authorizeSSH},
		{"GET /uaa/userinfo", 200, viewer, (*call).userInfo},
		{"GET /uaa/Users", 200, viewer, (*call).findLoginUsers},
		{"POST /uaa/Users", 201, admin, (*call).createLoginUser},
		{"DELETE /uaa/Users/{guid}", 200, admin, (*call).deleteLoginUser},
		{"DELETE /uaa/oauth/token/revoke/{token}", 200, public, (*call).logout},

		{"GET /v3/users", 200, viewer, (*call).listUsers},
		{"POST /v3/users", 201, admin, (*call).registerUser},
		{"GET /v3/users/{guid}", 200, viewer, (*call).showUser},
		{"DELETE /v3/users/{guid}", 202, admin, (*call).deleteUser},

		{"GET /v3/roles", 200, viewer, (*call).listRoles},
		{"POST /v3/roles", 201, admin, (*call).createRole},
		{"DELETE /v3/roles/{role}", 202, admin, (*call).deleteRole},
		{"GET /v3/roles/{role}", 200, viewer, (*call).showRole},

		{"GET /v3/organizations", 200, viewer, (*call).listOrgs},
		{"POST /v3/organizations", 201, admin, (*call).createOrg},
		{"GET /v3/organizations/{guid}", 200, viewer, (*call).showOrg},
		{"PATCH /v3/organizations/{guid}", 200, admin, (*call).changeOrg},
		{"DELETE /v3/organizations/{guid}", 202, admin, (*call).deleteOrg},
		{"GET /v3/organizations/{guid}/relationships/default_isolation_segment", 200, viewer, (*call).noRelation},
		{"GET /v3/organizations/{guid}/domains", 200, viewer, (*call).listDomains},
		{"GET /v3/organizations/{guid}/users", 200, viewer, (*call).listUsers},
		{"GET /v3/organizations/{guid}/domains/default", 200, viewer, (*call).showDomain},
		{"GET /v3/organizations/{guid}/usage_summary", 200, viewer, (*call).showUsage},

		{"GET /v3/spaces", 200, viewer, (*call).listSpaces},
		{"POST /v3/spaces", 201, admin, (*call).createSpace},
		{"GET /v3/spaces/{guid}", 200, viewer, (*call).showSpace},
		{"PATCH /v3/spaces/{guid}", 200, admin, (*call).changeSpace},
		{"DELETE /v3/spaces/{guid}", 202, admin, (*call).deleteSpace},
		{"POST /v3/spaces/{guid}/manifest_diff", 201, editor, (*call).diffManifest},
		{"POST /v3/spaces/{guid}/actions/apply_manifest", 202, editor, (*call).applyManifest},
		{"GET /v3/spaces/{guid}/relationships/isolation_segment", 200, viewer, (*call).noRelation},
		{"DELETE /v3/spaces/{guid}/routes", 202, editor, (*call).deleteUnmapped},
		{"GET /v3/spaces/{guid}/usage_summary", 200, viewer, (*call).showUsage},
		{"GET /v3/spaces/{guid}/users", 200, viewer, (*call).listUsers},
		{"GET /v3/spaces/{space}/features", 200, viewer, (*call).listFeatures},
		{"GET /v3/spaces/{space}/features/{name}", 200, viewer, (*call).feature},
		{"PATCH /v3/spaces/{space}/features/{name}", 200, admin, (*call).feature},
		{"GET /v3/spaces/{guid}/running_security_groups", 200, viewer, (*call).listGroups},
		{"GET /v3/spaces/{guid}/staging_security_groups", 200, viewer, (*call).listGroups},

		{"GET /v3/apps", 200, viewer, (*call).listApps},
		{"POST /v3/apps", 201, editor, (*call).createApp},
		{"GET /v3/apps/{guid}", 200, viewer, (*call).showApp},
		{"PATCH /v3/apps/{guid}", 200, editor, (*call).changeApp},
		{"DELETE /v3/apps/{guid}", 202, editor, (*call).deleteApp},
		{"POST /v3/apps/{guid}/actions/start", 200, editor, (*call).startApp},
		{"POST /v3/apps/{guid}/actions/restart", 200, editor, (*call).restartApp},
		{"POST /v3/apps/{guid}/actions/stop", 200, editor, (*call).stopApp},
		{"GET /v3/apps/{guid}/env", 200, editor, (*call).showEnv},
		{"GET /v3/apps/{guid}/environment_variables", 200, editor, (*call).showVariables},
		{"PATCH /v3/apps/{guid}/environment_variables", 200, editor, (*call).changeVariables},
		{"GET /v3/apps/{guid}/packages", 200, viewer, (*call).listPackages},
		{"GET /v3/apps/{guid}/droplets", 200, viewer, (*call).listDroplets},
		{"GET /v3/apps/{guid}/builds", 200, viewer, (*call).listBuilds},
		{"GET /v3/apps/{guid}/droplets/current", 200, viewer, (*call).showCurrentDroplet},
		{"GET /v3/apps/{guid}/relationships/current_droplet", 200, viewer, (*call).showDropletRelation},
		{"PATCH /v3/apps/{guid}/relationships/current_droplet", 200, editor, (*call).setDroplet},
		{"GET /v3/apps/{guid}/processes", 200, viewer, (*call).listProcesses},
		{"GET /v3/apps/{guid}/processes/{type}", 200, viewer, (*call).showProcess},
		{"PATCH /v3/apps/{guid}/processes/{type}", 200, editor, (*call).changeProcess},
		{"POST /v3/apps/{guid}/processes/{type}/actions/scale", 202, editor, (*call).scaleProcess},
		{"GET /v3/apps/{guid}/processes/{type}/stats", 200, viewer, (*call).showStats},
		{"DELETE /v3/apps/{guid}/processes/{type}/instances/{index}", 204, editor, (*call).restartInstance},
		{"POST /v3/apps/{guid}/tasks", 202, editor, (*call).createTask},
		{"GET /v3/apps/{guid}/tasks", 200, viewer, (*call).listTasks},
		{"GET /v3/apps/{guid}/revisions", 200, viewer, (*call).listRevisions},
		{"GET /v3/apps/{guid}/revisions/deployed", 200, viewer, (*call).listRevisions},
		{"GET /v3/apps/{guid}/features/{name}", 200, viewer, (*call).feature},
		{"PATCH /v3/apps/{guid}/features/{name}", 200, editor, (*call).feature},
		{"GET /v3/apps/{guid}/ssh_enabled", 200, viewer, (*call).showSSHEnabled},
		{"GET /v3/apps/{guid}/manifest", 200, editor, (*call).showManifest},
		{"GET /v3/apps/{guid}/routes", 200, viewer, (*call).listRoutes},
		{"GET /v3/apps/{guid}/features", 200, viewer, (*call).listFeatures},
		{"GET /v3/apps/{guid}/permissions", 200, viewer, (*call).showPermissions},

		{"GET /v3/processes", 200, viewer, (*call).listProcesses},
		{"GET /v3/processes/{guid}", 200, viewer, (*call).showProcess},
		{"PATCH /v3/processes/{guid}", 200, editor, (*call).changeProcess},
		{"POST /v3/processes/{guid}/actions/scale", 202, editor, (*call).scaleProcess},
		{"GET /v3/processes/{guid}/stats", 200, viewer, (*call).showStats},
		{"DELETE /v3/processes/{guid}/instances/{index}", 204, editor, (*call).restartInstance},
		{"GET /v3/processes/{guid}/process_instances", 200, viewer, (*call).listInstances},

		{"GET /v3/packages", 200, viewer, (*call).listPackages},
		{"POST /v3/packages", 201, editor, (*call).createPackage},
		{"GET /v3/packages/{package}", 200, viewer, (*call).showPackage},
		{"POST /v3/packages/{package}/upload", 200, upload, (*call).uploadPackage},
		{"GET /v3/packages/{package}/droplets", 200, viewer, (*call).listDroplets},
		{"PATCH /v3/packages/{package}", 200, editor, (*call).changePackage},
		{"DELETE /v3/packages/{package}", 202, editor, (*call).deletePackage},
		{"GET /v3/packages/{package}/download", 200, editor, (*call).downloadPackage},

		{"POST /v3/resource_matches", 201, upload, (*call).matchResources},

		{"GET /v3/builds", 200, viewer, (*call).listBuilds},
		{"POST /v3/builds", 201, editor, (*call).createBuild},
		{"GET /v3/builds/{build}", 200, viewer, (*call).showBuild},
		{"PATCH /v3/builds/{build}", 200, editor, (*call).changeBuild},

		{"GET /v3/droplets", 200, viewer, (*call).listDroplets},
		{"GET /v3/droplets/{droplet}", 200, viewer, (*call).showDroplet},
		{"POST /v3/droplets", 201, editor, (*call).createDroplet},
		{"PATCH /v3/droplets/{droplet}", 200, editor, (*call).changeDroplet},
		{"DELETE /v3/droplets/{droplet}", 202, editor, (*call).deleteDroplet},
		{"POST /v3/droplets/{droplet}/upload", 202, upload, (*call).uploadDroplet},

		{"GET /v3/deployments", 200, viewer, (*call).listDeployments},
		{"POST /v3/deployments", 201, editor, (*call).createDeployment},
		{"GET /v3/deployments/{deployment}", 200, viewer, (*call).showDeployment},
		{"PATCH /v3/deployments/{deployment}", 200, editor, (*call).changeDeployment},
		{"POST /v3/deployments/{deployment}/actions/cancel", 200, editor, (*call).cancelDeployment},
		{"POST /v3/deployments/{deployment}/actions/continue", 200, editor, (*call).continueDeployment},

		{"GET /v3/tasks", 200, viewer, (*call).listTasks},
		{"GET /v3/tasks/{task}", 200, viewer, (*call).showTask},
		{"PATCH /v3/tasks/{task}", 200, editor, (*call).changeTask},
		{"POST /v3/tasks/{task}/actions/cancel", 202, editor, (*call).cancelTask},
		{"PUT /v3/tasks/{task}/cancel", 202, editor, (*call).cancelTask},

		{"GET /v3/audit_events", 200, viewer, (*call).listEvents},
		{"GET /v3/audit_events/{event}", 200, viewer, (*call).showEvent},
		{"GET /v3/app_usage_events", 200, admin, (*call).listUsageEvents},
		{"GET /v3/app_usage_events/{event}", 200, admin, (*call).showUsageEvent},

		{"GET /v3/feature_flags", 200, viewer, (*call).listFlags},
		{"GET /v3/feature_flags/{name}", 200, viewer, (*call).showFlag},
		{"PATCH /v3/feature_flags/{name}", 200, admin, (*call).setFlag},

		{"GET /v3/organization_quotas", 200, viewer, (*call).listQuotas},
		{"GET /v3/organization_quotas/{quota}", 200, viewer, (*call).showQuota},
		{"POST /v3/organization_quotas", 201, admin, (*call).setQuota},
		{"PATCH /v3/organization_quotas/{quota}", 200, admin, (*call).setQuota},
		{"DELETE /v3/organization_quotas/{quota}", 202, admin, (*call).deleteQuota},
		{"POST /v3/organization_quotas/{quota}/relationships/organizations", 201, admin, (*call).applyQuota},

		{"GET /v3/buildpacks", 200, viewer, (*call).listBuildpacks},
		{"GET /v3/buildpacks/{buildpack}", 200, viewer, (*call).showBuildpack},

		{"GET /networking/v1/external/policies", 200, viewer, (*call).listPolicies},
		{"POST /networking/v1/external/policies", 200, editor, (*call).addPolicies},
		{"POST /networking/v1/external/policies/delete", 200, editor, (*call).deletePolicies},

		{"GET /v3/stacks", 200, viewer, (*call).listStacks},
		{"GET /v3/stacks/{stack}", 200, viewer, (*call).showStack},

		{"GET /v3/routes", 200, viewer, (*call).listRoutes},
		{"POST /v3/routes", 201, editor, (*call).createRoute},
		{"GET /v3/routes/{route}", 200, viewer, (*call).showRoute},
		{"DELETE /v3/routes/{route}", 202, editor, (*call).deleteRoute},
		{"GET /v3/routes/{route}/destinations", 200, viewer, (*call).showDestinations},
		{"POST /v3/routes/{route}/destinations", 200, editor, (*call).changeDestinations},
		{"PATCH /v3/routes/{route}/destinations", 200, editor, (*call).changeDestinations},
		{"DELETE /v3/routes/{route}/destinations/{destination}", 204, editor, (*call).removeDestination},
		{"PATCH /v3/routes/{route}", 200, editor, (*call).changeRoute},
		{"PATCH /v3/routes/{route}/destinations/{destination}", 200, editor, (*call).changeDestination},

		{"GET /v3/domains", 200, viewer, (*call).listDomains},
		{"POST /v3/domains", 201, admin, (*call).createDomain},
		{"GET /v3/domains/{domain}", 200, viewer, (*call).showDomain},
		{"DELETE /v3/domains/{domain}", 202, admin, (*call).deleteDomain},
		{"GET /v3/domains/{domain}/route_reservations", 200, viewer, (*call).showReservation},
		{"PATCH /v3/domains/{domain}", 200, admin, (*call).changeDomain},

		{"GET /api/v1/info", 200, viewer, (*call).logCacheInfo},
		{"GET /api/v1/read/{guid}", 200, viewer, (*call).readLogs},

		{"GET /v3/revisions/{revision}", 200, viewer, (*call).showRevision},
		{"PATCH /v3/revisions/{revision}", 200, editor, (*call).changeRevision},
		{"GET /v3/revisions/{revision}/environment_variables", 200, editor, (*call).showRevisionVariables},

		{"GET /v3/environment_variable_groups/{name}", 200, editor, (*call).showEnvGroup},
		{"PATCH /v3/environment_variable_groups/{name}", 200, admin, (*call).changeEnvGroup},

		{"GET /routing/v1/router_groups", 200, viewer, (*call).listRouterGroups},

		{"GET /v3/space_quotas", 200, viewer, (*call).listQuotas},
		{"POST /v3/space_quotas", 201, admin, (*call).setQuota},
		{"GET /v3/space_quotas/{quota}", 200, viewer, (*call).showQuota},
		{"PATCH /v3/space_quotas/{quota}", 200, admin, (*call).setQuota},
		{"DELETE /v3/space_quotas/{quota}", 202, admin, (*call).deleteQuota},
		{"POST /v3/space_quotas/{quota}/relationships/spaces", 200, admin, (*call).applyQuota},
		{"DELETE /v3/space_quotas/{quota}/relationships/spaces/{space}", 204, admin, (*call).unapplyQuota},

		{"GET /v3/service_offerings", 200, viewer, (*call).listOfferings},
		{"GET /v3/service_offerings/{offering}", 200, viewer, (*call).showOffering},
		{"GET /v3/service_plans", 200, viewer, (*call).listPlans},
		{"GET /v3/service_plans/{plan}", 200, viewer, (*call).showPlan},

		{"GET /v3/service_instances", 200, viewer, (*call).listServices},
		{"POST /v3/service_instances", 201, editor, (*call).createService},
		{"GET /v3/service_instances/{service}", 200, viewer, (*call).showService},
		{"PATCH /v3/service_instances/{service}", 200, editor, (*call).changeService},
		{"DELETE /v3/service_instances/{service}", 204, editor, (*call).deleteService},
		{"GET /v3/service_instances/{service}/credentials", 200, editor, (*call).showCredentials},
		{"GET /v3/service_instances/{service}/parameters", 200, viewer, (*call).showServiceParameters},
		{"GET /v3/service_instances/{service}/permissions", 200, viewer, (*call).showServicePermissions},
		{"GET /v3/service_instances/{service}/relationships/shared_spaces", 200, viewer, (*call).showSharedSpaces},
		{"GET /v3/service_instances/{service}/relationships/shared_spaces/usage_summary", 200, viewer, (*call).showSharedSpaces},

		{"GET /v3/service_credential_bindings", 200, viewer, (*call).listBindings},
		{"POST /v3/service_credential_bindings", 201, editor, (*call).createBinding},
		{"GET /v3/service_credential_bindings/{binding}", 200, viewer, (*call).showBinding},
		{"PATCH /v3/service_credential_bindings/{binding}", 200, editor, (*call).changeBinding},
		{"DELETE /v3/service_credential_bindings/{binding}", 204, editor, (*call).deleteBinding},
		{"GET /v3/service_credential_bindings/{binding}/details", 200, editor, (*call).showBindingDetails},

		{"GET /v3/security_groups", 200, viewer, (*call).listGroups},
		{"POST /v3/security_groups", 201, admin, (*call).setGroup},
		{"GET /v3/security_groups/{group}", 200, viewer, (*call).showGroup},
		{"PATCH /v3/security_groups/{group}", 200, admin, (*call).setGroup},
		{"DELETE /v3/security_groups/{group}", 202, admin, (*call).deleteGroup},
		{"POST /v3/security_groups/{group}/relationships/running_spaces", 200, admin, (*call).bindGroup},
		{"POST /v3/security_groups/{group}/relationships/staging_spaces", 200, admin, (*call).bindGroup},
		{"DELETE /v3/security_groups/{group}/relationships/running_spaces/{space}", 204, admin, (*call).unbindGroup},
		{"DELETE /v3/security_groups/{group}/relationships/staging_spaces/{space}", 204, admin, (*call).unbindGroup},
	}...)
}

package cloudfoundry

import (
	"net/http"
)

// Messages for the features that Lattice lacks, with alternatives.
const (
	noBrokers = "Service brokers are not supported. " +
		"Choose a database from `cf marketplace`, push one as an app and bind to it by its name, or use `cf create-user-provided-service`."
	noSharing       = "Sharing and moving between spaces or organizations is not supported. Create another one there."
	noRouteServices = "Route services are not supported. " +
		"Routes have their own passwords, rate limits and headers: see --route-option in `ltc update --help --all`."
	noSegments   = "Isolation segments are not supported. Choose the machines of an app with `ltc update APP --require KEY=VALUE`."
	noSidecars   = "Sidecars are not supported. Push them as separate apps: apps of a space reach each other by name."
	noBuildpacks = "Changing buildpacks and stacks is not supported. " +
		"Put Cloud Native Buildpacks into a builder, and use it with `cf push -s IMAGE`."
	noDownload    = "Downloading droplets is not supported: they are images here. Use `ltc export-droplet DROPLET`."
	noUsageEvents = "Service usage events and purging app usage events are not supported. Use /v3/audit_events or `ltc events`."
	noPasswords   = "Changing passwords with cf is not supported. An admin can use `ltc user passwd NAME`."
)

// unsupported returns a handler that refuses each request. cf shows the text only for some status codes, including the
// code that Cloud Foundry uses for unsupported features.
func unsupported(text string) func(*call) (any, error) {
	return func(*call) (any, error) {
		if text == noSegments { // cf would say that the segment already exists, and succeed
			return nil, &apiError{http.StatusBadRequest, 1004, "CF-BadRequest", text}
		}
		return nil, unprocessable("%s", text)
	}
}

// unsupportedRoutes returns the paths of the features that Lattice lacks. Their lists are empty.
func unsupportedRoutes() []route {
	var all []route
	for _, path := range []string{"service_brokers", "service_route_bindings",
		"isolation_segments", "apps/{guid}/sidecars", "processes/{guid}/sidecars"} {
		all = append(all, route{"GET /v3/" + path, 200, viewer, func(c *call) (any, error) { return pageOf[common](c, nil) }})
	}

	for text, patterns := range map[string][]string{
		noBrokers: {"POST /v3/service_brokers"},
		noSharing: {
			"POST /v3/service_instances/{service}/relationships/shared_spaces", "POST /v3/domains/{domain}/relationships/shared_organizations",
			"POST /v3/routes/{route}/relationships/shared_spaces", "PATCH /v3/routes/{route}/relationships/space",
		},
		noRouteServices: {"POST /v3/service_route_bindings"},
		noSegments: {"POST /v3/isolation_segments", "PATCH /v3/spaces/{guid}/relationships/isolation_segment",
			"PATCH /v3/organizations/{guid}/relationships/default_isolation_segment"},
		noSidecars: {"POST /v3/apps/{guid}/sidecars"},
		noBuildpacks: {
			"POST /v3/buildpacks", "PATCH /v3/buildpacks/{buildpack}", "DELETE /v3/buildpacks/{buildpack}", "POST /v3/buildpacks/{buildpack}/upload",
			"POST /v3/stacks", "PATCH /v3/stacks/{stack}", "DELETE /v3/stacks/{stack}",
		},
		noDownload:    {"GET /v3/droplets/{droplet}/download"},
		noUsageEvents: {"POST /v3/app_usage_events/actions/destructively_purge_all_and_reseed", "GET /v3/service_usage_events"},
		noPasswords:   {"PUT /uaa/Users/{guid}/password"},
	} {
		for _, pattern := range patterns {
			all = append(all, route{pattern, 200, viewer, unsupported(text)})
		}
	}

	return all
}

package cloudfoundry

import (
	"strings"

	"lattice/app"
)

// change calls the handler of a request that isn't a GET, and emits an event regardless of the outcome. Many changes,
// such as changes to spaces and routes, are only in this package's records, and never pass through Lattice's API.
func (c *call) change(to route) (any, error) {
	if c.query.Has("dry_run") {
		return nil, app.Invalid("This API has no dry runs, so nothing was changed. Leave out dry_run to make the change.")
	}

	onlyCompares := strings.HasSuffix(to.pattern, "/manifest_diff") || strings.HasSuffix(to.pattern, "/resource_matches")
	if onlyCompares || to.access == public || c.cfg.Emit == nil { // Lattice's API records logins and logouts
		return to.handle(c)
	}

	request := app.RequestEvent(c.who.Name, c.r.Method, c.r.URL.EscapedPath())
	event := request.Failed("it may have been done in part")
	defer func() { c.cfg.Emit(event) }()

	body, err := to.handle(c)
	if err == nil {
		event = request
	}
	return body, err
}

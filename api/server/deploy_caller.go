package server

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"

	"lattice/app"
)

type deployCallerKey struct{}

// WithDeployCaller returns the context for requests of a deploy, which need no token. identify is called for each of them, so that
// they have the rights that the user has by then.
func WithDeployCaller(ctx context.Context, identify func() (app.Principal, error)) context.Context {
	return context.WithValue(ctx, deployCallerKey{}, identify)
}

// DeployCallerOf returns the caller of a request, if it comes from a deploy.
func DeployCallerOf(r *http.Request) (who app.Principal, isDeploy bool, err error) {
	identify, isDeploy := r.Context().Value(deployCallerKey{}).(func() (app.Principal, error))
	if isDeploy {
		who, err = identify()
	}
	return who, isDeploy, err
}

// deployPaths are the paths that the deploy engine needs. None of them deletes a volume, or gives out a credential.
const deployPaths = `
	GET /info
	GET /session
	GET /cells
	GET /projects
	GET /volumes
	GET /events
	GET /apps
	POST /apps
	GET /apps/:name
	PUT /apps/:name
	DELETE /apps/:name
	GET /apps/:name/logs
	GET /apps/:name/exec
	POST /apps/:name/orders
	POST /apps/:name/restart
	POST /apps/:name/start
	POST /apps/:name/stop
	POST /builds
	PUT /builds/:name/source
	GET /tasks/:name
	POST /tasks/:name/cancel
	DELETE /tasks/:name
	PUT /secrets/:name
	GET /log-drains
	PUT /log-drains/:name
	DELETE /log-drains/:name
	GET /images/tags
	POST /images/tag
	POST /images/pull
`

// authorizeDeploy is authorize for the request of a deploy.
func (s *server) authorizeDeploy(c *gin.Context, who app.Principal, r route, known bool) {
	path := r.method + " " + strings.TrimPrefix(r.path, "/api/v1")
	switch _, volumes := c.GetQuery("volumes"); {
	case !known || !strings.Contains(deployPaths, "\t"+path+"\n"):
		s.respondError(c, app.Forbidden("a deploy on the brain can't use %s %.200s: do that with ltc", c.Request.Method, c.Request.URL.Path))
	case volumes && c.Query("volumes") != "false":
		s.respondError(c, app.Forbidden("a deploy on the brain never deletes a volume: use 'ltc volumes remove VOLUME'"))
	default:
		s.authorizeUser(c, who, r, known)
	}
}

// CheckoutDir is the directory in a deploy's sandbox that has the files, in a directory with the deploy's name.
const CheckoutDir = "/repository"

// withoutCheckout returns an app for display. If a deploy has applied it, it names that instead of the paths in its sandbox.
func withoutCheckout(a app.App) app.App {
	trigger, dir, _ := strings.Cut(a.AppliedFrom, ":"+CheckoutDir+"/")
	from, ok := map[app.DeployTrigger]string{
		app.TriggerPush: "git push", app.TriggerGit: "the project's repository", app.TriggerAPI: "the dashboard or the API",
	}[app.DeployTrigger(trigger)]
	if !ok {
		return a
	}
	name, _, _ := strings.Cut(dir, "/")
	a.AppliedFrom, a.Origin.Files = from, slices.Clone(a.Origin.Files)
	for i, file := range a.Origin.Files {
		a.Origin.Files[i] = strings.TrimPrefix(file, CheckoutDir+"/"+name+"/")
	}
	return a
}

// checkDeploy returns an error if the caller is a deploy that may not have an app, or else the app's project with
// the permissions that the caller has in it.
func (s *server) checkDeploy(who app.Principal, a app.App) (app.Project, error) {
	p := s.cfg.Projects.Project(app.ProjectOf(a.Name))
	if who.Deploy == nil {
		return p, nil
	}
	return p.For(who), p.CheckRepository(who.Deploy.Repository, a)
}

package server

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"lattice/app"
)

type internalCallerKey struct{}

// WithInternalCaller returns the context for requests that the brain makes on somebody's behalf, as in a deploy. Such
// requests need no token. identify is called for each request, so that the user's current rights apply.
func WithInternalCaller(ctx context.Context, identify func() (app.Principal, error)) context.Context {
	return context.WithValue(ctx, internalCallerKey{}, identify)
}

// IsInternal reports whether ctx belongs to a request that the brain made itself.
func IsInternal(ctx context.Context) bool { return ctx.Value(internalCallerKey{}) != nil }

// InternalCallerOf returns the caller of a request that the brain itself has made.
func InternalCallerOf(r *http.Request) (who app.Principal, isInternal bool, err error) {
	identify, isInternal := r.Context().Value(internalCallerKey{}).(func() (app.Principal, error))
	if isInternal {
		who, err = identify()
	}
	return who, isInternal, err
}

// CheckoutDir is the directory in a deploy's sandbox that has the files, in a directory with the deploy's name.
const CheckoutDir = "/repository"

// withoutCheckout returns an app for display. For an app applied by a deploy, the deploy's trigger is shown instead of
// paths in the sandbox.
func withoutCheckout(a app.App) app.App {
	trigger, dir, _ := strings.Cut(a.AppliedFrom, ":"+CheckoutDir+"/")
	from, ok := map[app.ReleaseTrigger]string{
		app.TriggerPush: "an upload or a git push", app.TriggerGit: "the project's repository", app.TriggerAPI: "the dashboard or the API",
	}[app.ReleaseTrigger(trigger)]
	if !ok {
		return a
	}

	name, _, _ := strings.Cut(dir, "/")
	a.AppliedFrom = from
	a.Origin.Files = slices.Clone(a.Origin.Files)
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
	return p.For(who), p.CheckDeploy(*who.Deploy, a)
}

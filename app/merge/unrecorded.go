package merge

import (
	"maps"

	"lattice/app"
)

// This file has the merges for apps and requests that have no record of what their source said.

// LastFromSource returns the newest version of an app that is known to have no settings made by hand: the revision of a
// commit, or the first revision. If neither is left, the result is a blank app.
func LastFromSource(current app.App, newestFirst []app.Revision) app.App {
	for _, r := range newestFirst {
		isFromSource := r.Cause == "create" || (r.Cause == "update" && r.Commit != "")
		if isFromSource && r.App.Revision <= current.Revision {
			return r.App.WithDefaults()
		}
	}
	return current.Blank()
}

// RefineEstimate returns the estimated record of current, without the variables and the memory limit that were added since
// known, the result of LastFromSource. A deploy then keeps them. Other settings could give access that a file has just
// taken away, so they remain the file's.
func RefineEstimate(current, known app.App) *app.Declared {
	d := current.LastDeclared()
	d.MemoryMB = known.MemoryMB
	d.Env = maps.Clone(d.Env)
	maps.DeleteFunc(d.Env, func(name, _ string) bool {
		_, wasInSource := known.Env[name]
		return !wasInSource
	})
	return &d
}

// PossiblyOverridden is Overridden for an app with an estimated record. known is the result of LastFromSource.
func PossiblyOverridden(known, current, next app.App) []app.Change {
	base := current
	base.Spec = known.Spec.WithResolved(current.Spec)
	base.Image = current.Image
	base.Scale = known.Scale
	base.Instances = current.Instances
	base.Routing = known.Routing
	return Overridden(base, current, next)
}

// DeployUnmerged returns what becomes of current when a client that doesn't merge sends the app of its file. The routes,
// passwords and allow lists that were set by hand stay. The rest is replaced, because the client waits for exactly that.
func DeployUnmerged(sent, current app.App) app.App {
	next := sent
	if record := sent.LastDeclared(); record.Estimated { // otherwise no file is known to manage the app
		if sent.Compose {
			current.Declared = nil // the client can't have read the routes in x-lattice
		}
		merged := Deploy(Source{App: sent}, current)
		next.Routes = merged.Routes
		next.NoRoutes = merged.NoRoutes

		record.Estimated = false
		record.Routes = sent.Routes
		record.NoRoutes = sent.NoRoutes
		record.Access = sent.Access
		next.Declared = &record
	}

	next, _ = next.KeepProtections(current)
	return next
}

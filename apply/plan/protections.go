package plan

import (
	"cmp"
	"slices"

	"lattice/app"
	"lattice/app/imagetag"
	"lattice/app/merge"
	"lattice/apply/manifest"
	"lattice/apply/source"
)

// keepProtections returns an app of the files with the passwords and allow lists that no file has set. have is the app so far, or zero.
func (d *Deployment) keepProtections(a, have app.App, apps []app.Status) app.App {
	if have.Name == "" && !a.NoRoutes {
		have = d.protectedPredecessor(a, apps)
	}

	var defaults []app.Route
	if a.HasDefaultRoutes() && a.Name == have.Name { // only a rename carries domains over
		defaults = source.WrittenOutRoutes(a, have)
		a.Routes = defaults
	}

	a, notes := a.KeepProtections(have)
	if merge.Equal(a.Routes, defaults) {
		a.Routes = nil
	}
	d.Notes = append(d.Notes, notes...)
	return a
}

// protectedPredecessor returns an app with manual protections that may have been renamed to the new app a, or the zero
// value. Files don't record renames, so the candidate is any app that has left the files and has the same image, or
// else the same primary port or a host in common. A wrong guess only protects too much.
func (d *Deployment) protectedPredecessor(a app.App, apps []app.Status) (found app.App) {
	repository, _ := imagetag.Split(a.Image)
	hasHost := func(r app.Route) bool {
		return slices.ContainsFunc(a.Routes, func(own app.Route) bool { return own.Host == r.Host })
	}

	for _, s := range apps {
		old := s.App
		inFiles := slices.ContainsFunc(d.Files.Specs, func(spec manifest.Spec) bool { return spec.App.Name == old.Name })
		hasLeft := !inFiles && d.Files.Owns(old.Name, old.ApplySet) && !d.Files.Compose.Disables(old.Name)
		if !hasLeft || app.ProjectOf(old.Name) != app.ProjectOf(a.Name) || !old.HasManualProtections() {
			continue
		}

		if its, _ := imagetag.Split(old.Image); its == repository {
			return old
		}
		if cmp.Or(old.Ports...) == cmp.Or(a.Ports...) || slices.ContainsFunc(old.Routes, hasHost) {
			found = old
		}
	}

	return found
}

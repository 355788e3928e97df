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
	// Only a new app takes domains over here. For an existing one, the merge has done that.
	var defaults []app.Route
	switch {
	case have.Name == "" && !a.NoRoutes:
		have = d.predecessor(a, apps)
	case a.HasDefaultRoutes():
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

// predecessor returns the app whose protections the new app a gets, or the zero value: a itself before it was removed, or an app that
// may have been renamed to a.
func (d *Deployment) predecessor(a app.App, apps []app.Status) app.App {
	project := d.State.Project(app.ProjectOf(a.Name))
	if removed := project.RemovedApp(a.Name); removed.Name != "" {
		return withoutTakenRoutes(removed, apps)
	}

	var candidates []app.App
	for _, s := range apps {
		if app.ProjectOf(s.App.Name) == project.Name && d.Files.Owns(s.App.Name, s.App.ApplySet) {
			candidates = append(candidates, s.App)
		}
	}
	if isDown := len(candidates) == 0; isDown {
		for _, r := range project.RemovedApps {
			candidates = append(candidates, withoutTakenRoutes(r.App(), apps))
		}
	}
	return d.renamedFrom(a, candidates)
}

// withoutTakenRoutes returns a removed app without the routes that other apps have got since.
func withoutTakenRoutes(removed app.App, apps []app.Status) app.App {
	removed.Routes = slices.DeleteFunc(slices.Clone(removed.Routes), func(r app.Route) bool {
		isSame := func(o app.Route) bool { return o.Host == r.Host && o.Path == r.Path }
		return slices.ContainsFunc(apps, func(s app.Status) bool { return slices.ContainsFunc(s.App.Routes, isSame) })
	})
	return removed
}

// renamedFrom returns a candidate with manual protections that may have been renamed to the new app a, or the zero
// value. Files don't record renames, so that is any app that has left the files and has the same image, or
// else the same primary port or a host in common. A wrong guess only protects too much.
func (d *Deployment) renamedFrom(a app.App, candidates []app.App) (found app.App) {
	repository, _ := imagetag.Split(a.Image)
	hasHost := func(r app.Route) bool {
		return slices.ContainsFunc(a.Routes, func(own app.Route) bool { return own.Host == r.Host })
	}

	for _, old := range candidates {
		inFiles := slices.ContainsFunc(d.Files.Specs, func(spec manifest.Spec) bool { return spec.App.Name == old.Name })
		hasLeft := !inFiles && d.Files.Owns(old.Name, old.ApplySet) && !d.Files.Compose.Disables(old.Name)
		if !hasLeft || !old.HasManualProtections() {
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

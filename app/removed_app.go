package app

import "slices"

// A RemovedApp is what a project remembers of an app that came from a file, until an app of that name exists again. With it,
// 'compose down' and 'up' are held to the rules of an update: no protection is lost, and no data is left behind.
type RemovedApp struct {
	Name  string `json:"name"`          // the app's unique name
	Set   string `json:"set,omitempty"` // as in App.ApplySet
	Image string `json:"image"`         // to recognize the app under another name

	Pattern string `json:"pattern,omitempty"` // the Follow.Tags by which Image may be newer than the file's

	HostLabel string   `json:"host_label,omitempty"`                   // as in App
	Ports     []int    `json:"ports,omitempty"`                        // as in Spec
	Routes    []Route  `json:"routes,omitempty"`                       // without any options but the protections that no file had set
	BasicAuth []string `json:"basic_auth,omitempty" secret:"password"` // as in AccessRules, unless a file had set it

	Volumes      []Volume `json:"volumes,omitempty"`       // those that it wrote to, except for anonymous ones and copies of directories
	ImageVolumes []string `json:"image_volumes,omitempty"` // as in Spec
}

// maxRemovedApps is the maximum length of Project.RemovedApps. The oldest records make room for new ones.
const maxRemovedApps = 256

// App returns as much of the app as r knows.
func (r RemovedApp) App() App {
	a := App{Name: r.Name}
	a.ApplySet = r.Set
	a.Image = r.Image
	a.Follow.Tags = r.Pattern
	a.HostLabel = r.HostLabel
	a.Ports = r.Ports
	a.Routes = r.Routes
	a.Access.BasicAuth = r.BasicAuth
	a.Volumes = r.Volumes
	a.ImageVolumes = r.ImageVolumes
	return a
}

func (a App) asRemoved() RemovedApp {
	r := RemovedApp{Name: a.Name, Set: a.ApplySet, Image: a.Image, HostLabel: a.HostLabel, Ports: a.Ports, ImageVolumes: a.ImageVolumes}
	if a.Follow.HasPattern() && !a.Follow.Notify {
		r.Pattern = a.Follow.Tags
	}
	if password := a.accessPassword(); !a.isFromFile(password) {
		r.BasicAuth = password.values()
	}

	for _, route := range a.Routes {
		bare := Route{Host: route.Host, Path: route.Path, Port: route.Port}
		for _, p := range slices.DeleteFunc(protectionsOf(route), a.isFromFile) {
			bare = protection{bare, p.option}.with(p.values())
		}
		r.Routes = append(r.Routes, bare)
	}

	for _, v := range a.Volumes {
		isDirectory := v.Files != "" || v.CopyOf != ""
		if v.IsNamed() && !v.ReadOnly && !isDirectory && !v.Key(a.Name, 0).IsAnonymous() {
			r.Volumes = append(r.Volumes, v)
		}
	}
	return r
}

// AfterRemovalOf returns p with a record of a, unless no deploy would bring that app back. exists is as for RemembersApps.
func (p Project) AfterRemovalOf(a App, exists func(VolumeKey) bool) Project {
	isFromFile := a.Declared != nil || a.ApplySet != "" || a.Compose
	isTemporary := a.Origin.OneOff || (p.Fork != nil && p.Fork.Purpose != ForkManual)
	if !isFromFile || isTemporary {
		return p
	}

	// An app with nothing to keep has a record, too, so that it isn't taken for another one under a new name.
	records := append(p.AfterCreationOf(a.Name).RemovedApps, a.asRemoved())
	p.RemovedApps = records[max(0, len(records)-maxRemovedApps):]
	if !p.RemembersApps(exists) {
		p.RemovedApps = nil
	}
	return p
}

// AfterCreationOf returns p without the record of an app that exists again.
func (p Project) AfterCreationOf(name string) Project {
	var rest []RemovedApp
	for _, r := range p.RemovedApps {
		if r.Name != name {
			rest = append(rest, r)
		}
	}
	p.RemovedApps = rest
	return p
}

// RemembersApps reports whether any of p.RemovedApps matters to a deploy, because it has a protection or a volume that exists.
func (p Project) RemembersApps(exists func(VolumeKey) bool) bool {
	return slices.ContainsFunc(p.RemovedApps, func(r RemovedApp) bool {
		hasData := slices.ContainsFunc(r.Volumes, func(v Volume) bool { return exists(v.Key(r.Name, 0)) })
		return hasData || len(r.BasicAuth) > 0 || slices.ContainsFunc(r.Routes, Route.IsProtected)
	})
}

// RemovedApp returns as much as p remembers of the app with a unique name, or the zero value.
func (p Project) RemovedApp(name string) App {
	if i := slices.IndexFunc(p.RemovedApps, func(r RemovedApp) bool { return r.Name == name }); i >= 0 {
		return p.RemovedApps[i].App()
	}
	return App{}
}

// HasSettings reports whether p differs from a new project in more than its RemovedApps.
func (p Project) HasSettings() bool {
	p.RemovedApps = nil
	return !p.IsBlank()
}

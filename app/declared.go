package app

// Declared records what an app's source said at the last deploy. Wherever the app differs from the record, somebody has
// changed it by hand. The record is only used for comparisons, and its secrets are hidden like the app's.
// Copies of an app share the record, so it must not be modified.
type Declared struct {
	Spec
	Scale
	Routing

	Follow Follow `json:"follow,omitzero"` // without the owner and host access

	// Variables lists the names in Env that came with a Dockerfile or with source for buildpacks, sorted.
	Variables []string `json:"variables,omitempty"`

	// Edition is a random text that changes when a deploy of files changes the Spec, apart from its image. A change of the
	// project's variables keeps it, and a rollback restores it. It is empty at first.
	Edition string `json:"edition,omitempty"`
}

// Declare returns the record of a source that describes a. It omits the values that the brain sets.
func Declare(a App) *Declared {
	a = a.WithDefaults()
	d := &Declared{Spec: a.Spec.WithResolved(Spec{}), Scale: a.Scale, Routing: a.Routing, Follow: a.Follow.Settings()}
	d.Follow.HostAccess = false
	return d
}

// WithResolved returns s with the values that the brain has looked up for the image and the secrets of other.
func (s Spec) WithResolved(other Spec) Spec {
	s.Digest = other.Digest
	s.ImageVolumes = other.ImageVolumes
	s.ImagePlatforms = other.ImagePlatforms
	s.ImageCheck = other.ImageCheck
	s.SecretVersions = other.SecretVersions
	return s
}

// Blank returns the app of a source that only names the image.
func (a App) Blank() App {
	blank := App{Name: a.Name, Spec: Spec{Image: a.Image, Compose: a.Compose}, Scale: Scale{Instances: 1}}
	if a.Compose {
		blank.Check.Type = CheckNone
	}
	return blank.WithDefaults()
}

// IsFromFile reports whether a file is known to describe a.
func (a App) IsFromFile() bool { return a.ApplySet != "" || a.IsFromCompose() }

// LastDeclared returns a.Declared, or an estimate if a has no record, as when a client of the API has sent none. An app that no file
// has described was made by hand. Otherwise its settings count as the file's, except for those that people usually add by hand.
func (a App) LastDeclared() Declared {
	switch {
	case a.Declared != nil:
		return *a.Declared
	case !a.IsFromFile():
		return *Declare(a.Blank())
	}

	d := Declare(a)
	d.NoRoutes = a.NoRoutes || (a.Compose && len(a.Routes) > 0 && len(a.PortRoutes) == 0)
	d.Routes = a.loopbackRoutes()
	d.Access.BasicAuth = nil
	d.Clients = nil
	if a.Compose {
		d.Services = nil
	}
	d.SleepAfter = 0
	d.SleepMode = ""
	d.SleepPaths = nil
	d.Follow = Follow{}
	return *d
}

// WithRecoveredRecord returns a with a record, if a file describes it and the record was lost with the store. Nobody can tell which
// variables and which memory limit the file had, so they count as set by hand, and the next deploy keeps them. Other settings could
// give access that the file has just taken away, so they remain the file's.
func (a App) WithRecoveredRecord() App {
	if a.Declared != nil || !a.IsFromFile() {
		return a
	}

	a.Declared = new(a.LastDeclared())
	a.Declared.Env = nil
	a.Declared.MemoryMB = 0
	return a
}

// loopbackRoutes returns the routes of a that its Compose file implies by publishing ports at loopback only.
func (a App) loopbackRoutes() (routes []Route) {
	for _, r := range a.Routes {
		isDefault := r.Path == "" && (r.Host == a.DefaultHost(0) || r.Host == a.DefaultHost(r.Port))
		if a.Compose && isDefault && a.isFromFile(protection{r, allowOption}) {
			r.Options = LoopbackClients()
			routes = append(routes, r)
		}
	}
	return routes
}

// AsDeclared returns a without the changes that were made by hand. Changes that Lattice has made itself remain.
// Nobody has checked the permissions for the result, so it must only be used for comparisons.
func (a App) AsDeclared() App {
	d := a.LastDeclared()
	declared := a
	declared.Spec = d.Spec.WithResolved(a.Spec)
	declared.Scale = d.Scale
	declared.Routing = d.Routing
	declared.PortRoutes = WithAssignedPorts(d.PortRoutes, a.PortRoutes)
	d.Follow.HostAccess = a.Follow.HostAccess && d.Follow.IsOn() // no source can grant it
	if d.Follow != a.Follow.Settings() {
		declared.Follow = d.Follow
	}
	if a.Follows().HasPattern() {
		declared.Image = a.Image
	}
	if a.Global {
		declared.Instances = a.Instances
	}
	return declared
}

// WithAssignedPorts returns a copy of routes, in which each route that asks for any free port has its port from assigned, and each
// that names no address has the one that GuardPorts has chosen there.
func WithAssignedPorts(routes, assigned []PortRoute) []PortRoute {
	taken := map[string]bool{}
	for _, r := range routes {
		taken[r.Plain().Endpoint()] = true
	}

	var all []PortRoute
	for _, r := range routes {
		for _, other := range assigned {
			isOpen := r.ExternalPort == 0 && !r.PerInstance && r.Size() == 1
			matches := other.Port == r.Port && other.Protocol == r.Protocol && other.SNI == r.SNI && !other.PerInstance
			if isOpen && matches && !taken[other.Plain().Endpoint()] {
				r.ExternalPort = other.ExternalPort
				taken[other.Plain().Endpoint()] = true
			}
		}
		all = append(all, r.keptLocal(assigned))
	}
	return all
}

// DeclaredAt returns the record that a has after going back to the revision earlier. Only the Spec goes back.
func (a App) DeclaredAt(earlier App) *Declared {
	if a.Declared == nil {
		return nil
	}

	then := earlier.LastDeclared()
	d := *a.Declared
	d.Spec = then.Spec
	d.Variables = then.Variables
	d.Edition = then.Edition
	return &d
}

package app

import (
	"maps"
	"path"
	"slices"
	"strings"
	"time"
)

// WithDefaults returns a deep copy of a with defaults for all unset fields
// and lower-case host names.
//
// Zero values that have a meaning are kept: Instances 0 stops the app,
// MemoryMB 0 and DiskMB 0 mean no limit, and Interval and Failures 0 mean
// the check's defaults. Ports and Routes stay empty because their defaults
// depend on the image and the cluster's domain.
func (a App) WithDefaults() App {
	a.Command = slices.Clone(a.Command)
	a.Args = slices.Clone(a.Args)
	a.Env = maps.Clone(a.Env)
	a.RemoveEnv = sortedUnique(a.RemoveEnv)
	a.Origin.Files = slices.Clone(a.Origin.Files)
	a.Origin.Labels = maps.Clone(a.Origin.Labels)
	a.Origin.DependsOn = slices.Clone(a.Origin.DependsOn)
	a.Origin.Schedules = slices.Clone(a.Origin.Schedules)
	a.Ports = slices.Clone(a.Ports)
	a.StopBefore = sortedUnique(a.StopBefore)
	a.SleepPaths = sortedUnique(a.SleepPaths)
	a.Routes = slices.Clone(a.Routes)
	a.Access.BasicAuth = slices.Clone(a.Access.BasicAuth)
	a.PortRoutes = slices.Clone(a.PortRoutes)
	a.Volumes = normalizeVolumes(a.Volumes)
	a.VolumeSettings = maps.Clone(a.VolumeSettings)
	a.PreStart = cloneHooks(a.PreStart)
	a.PostStart = cloneHooks(a.PostStart)
	a.PreStop = cloneHooks(a.PreStop)
	a.PreSnapshot = cloneHooks(a.PreSnapshot)
	a.AliasNetworks = maps.Clone(a.AliasNetworks)
	a.Links = maps.Clone(a.Links)
	a.Services = slices.Clone(a.Services)
	a.Secrets = secretsWithDefaults(a.Secrets)
	for i, r := range a.PortRoutes {
		a.PortRoutes[i] = r.withDefaults()
	}

	a.ConfigFiles = slices.Clone(a.ConfigFiles)
	for i, f := range a.ConfigFiles {
		if strings.HasPrefix(f.Path, "/") {
			a.ConfigFiles[i].Path = path.Clean(f.Path)
		}
	}

	for i, r := range a.Routes {
		a.Routes[i].Host = strings.ToLower(r.Host)
		a.Routes[i].Options = r.Options.clone()
	}

	if a.CPUWeight == 0 {
		a.CPUWeight = DefaultCPUWeight
	}
	a.PlacementRules = a.PlacementRules.normalized()
	a.ContainerOptions = a.ContainerOptions.clone()
	if a.Restart == "always" {
		a.Restart = RestartAlways
	}

	setDefault(&a.StartTimeout, DefaultStartTimeout)
	setDefault(&a.StopGrace, DefaultStopGrace)
	a.Check = a.Check.withDefaults()
	a.Startup = a.Startup.cloneWithDefaults()
	a.Readiness = a.Readiness.cloneWithDefaults()
	return a
}

func setDefault(d *Duration, to time.Duration) {
	if *d == 0 {
		*d = Duration(to)
	}
}

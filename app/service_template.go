package app

import "slices"

// ServicePlan is the name of the only plan that each template has in Cloud Foundry's marketplace.
const ServicePlan = "standard"

// A DatabaseTemplate describes a kind of database that Lattice can create. The result is a managed database: a Service,
// and an ordinary app with the same name and a volume.
type DatabaseTemplate struct {
	Name        string   `json:"name"`        // such as postgres
	Description string   `json:"description"` // one line
	Image       string   `json:"image"`       // the default, with a pinned major version
	Tags        []string `json:"tags"`        // for ServiceSpec.Tags
}

// A DatabaseVersion is a volume of a managed database, with the image that can read it.
type DatabaseVersion struct {
	Volume string `json:"volume"`          // Volume.Source in the service's app
	Image  string `json:"image"`           // as in Spec
	Major  string `json:"major,omitempty"` // the engine's major version, such as 18 or 11.8; empty if it's unknown

	// Variant is the system that the image is built on, such as Alpine or Debian 13, if the order of text in indexes depends on that.
	// It's empty if it's unknown.
	Variant string `json:"variant,omitempty"`
}

// A DatabaseBackup says how to run the data in a backup of a managed database. The server takes its password from the database that
// the backup is restored to.
type DatabaseBackup struct {
	Template string `json:"template"`          // a DatabaseTemplate.Name
	Image    string `json:"image"`             // as in Spec
	Digest   string `json:"digest,omitempty"`  // as in Spec
	Major    string `json:"major,omitempty"`   // as in DatabaseVersion
	Variant  string `json:"variant,omitempty"` // as in DatabaseVersion

	Command  string `json:"command,omitempty" secret:"value"` // Spec.Command, separated by NUL; empty: the template's
	Args     string `json:"args,omitempty" secret:"value"`    // Spec.Args, in the same way
	MemoryMB int    `json:"memory_mb,omitempty"`              // the limit in MiB; 0: none
}

// Key returns the volume of v in the service with a unique name.
func (v DatabaseVersion) Key(service string) VolumeKey {
	return VolumeKey{App: service, Name: v.Volume}
}

// A Database describes the app behind a managed database.
type Database struct {
	DatabaseVersion
	State string            `json:"state"`          // ready, starting, unready, upgrading, restoring, stopped or failing
	Kept  []DatabaseVersion `json:"kept,omitempty"` // what upgrades and rollbacks have replaced, the latest first

	Awaited []string `json:"awaited,omitempty"` // the sorted names of the bound apps that don't exist now

	CanRecover bool      `json:"can_recover,omitempty"` // it can have point-in-time recovery
	Recovery   *Recovery `json:"recovery,omitempty"`    // nil unless that is on
}

// ServerState returns Database.State for the app of a managed database that isn't being upgraded.
func (s Status) ServerState() string {
	switch {
	case s.App.DesiredInstances() == 0:
		return "stopped"
	case slices.ContainsFunc(s.Instances, Instance.Accepting):
		return "ready"
	case slices.ContainsFunc(s.Instances, Instance.OnItsWay):
		return "starting"
	case slices.ContainsFunc(s.Instances, func(in Instance) bool { return in.AwaitsReadiness() && in.Crashes == 0 }):
		return "unready"
	}
	return "failing"
}

// IsDatabase reports whether a is the app of a managed database.
func (a App) IsDatabase() bool { return a.ServiceTemplate != "" }

// UpgradeDir is where a managed database mounts the volume that carries its dump from the old version to the new one, or the volume
// whose archive it is being restored from.
const UpgradeDir = "/lattice-upgrade"

// IsUpgrading reports whether s is a step in the upgrade or the restore of a managed database, and so accepts no clients.
func (s Spec) IsUpgrading() bool {
	return slices.ContainsFunc(s.Volumes, func(v Volume) bool { return v.Path == UpgradeDir })
}

// IsRestoring reports whether a is a managed database that runs no server, because its volume is being filled for a point in time.
// Such a container has nothing to check, and nothing to shut down. Its command can't tell, because viewers don't get that.
func (a App) IsRestoring() bool {
	hasReadiness := a.Readiness != nil && a.Readiness.Type != CheckNone
	return a.IsDatabase() && a.Check.Type == CheckNone && !hasReadiness && a.StopSignal == "SIGKILL"
}

// Maintenance returns the reason why a managed database accepts no clients for now. It's empty for all other apps.
func (a App) Maintenance() Maintenance {
	switch {
	case a.IsRestoring():
		return Restoring
	case a.IsDatabase() && a.IsUpgrading():
		return Upgrading
	}
	return ""
}

// Maintenance is the work for which a managed database is closed to its clients.
type Maintenance string

// The kinds of maintenance, which are also values of Database.State.
const (
	Restoring Maintenance = "restoring" // to a point in time
	Upgrading Maintenance = "upgrading" // to another major version
)

// Passive returns "being restored" or "being upgraded", for sentences about the database. It's empty if m is.
func (m Maintenance) Passive() string {
	return map[Maintenance]string{Restoring: "being restored", Upgrading: "being upgraded"}[m]
}

// ServiceNameTaken returns the ErrInvalid for an app that would replace a managed database.
func ServiceNameTaken(name string) error {
	return Invalid("%s is a database that Lattice manages, so an app can't replace it: give the app another name", name)
}

// CheckDatabase returns an ErrInvalid if a is the app of a managed database, and has settings that would endanger its data.
func (a App) CheckDatabase() error {
	switch {
	case !a.IsDatabase():
		return nil
	case a.Compose || a.ApplySet != "" || a.ProcessOf != "": // it could be removed along with other apps
		return ServiceNameTaken(a.Name)
	case len(a.Services) > 0: // two databases could wait for each other
		return Invalid("%s is a database, so apps are bound to it, and not the other way round: use 'ltc database bind APP %[1]s'", a.Name)
	case a.Instances > 1 || a.Global || a.AllowOverlap:
		return Invalid("%s is a database, and can only have one instance at a time: "+
			"to survive the loss of a machine, run 'ltc volume set %[1]s --copies 1'", a.Name)
	}
	return nil
}

// Needs returns the unique names of the apps that a depends on, which need not exist. A binding refers to the app with
// the service's name.
func (a *App) Needs() (names []string) {
	for _, name := range a.StopBefore {
		names = append(names, JoinName(name, ProjectOf(a.Name)))
	}
	for _, name := range a.BoundServices() {
		if name != a.Name && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// BoundServices returns the unique names of the services that a is bound to.
func (a *App) BoundServices() (names []string) {
	for _, b := range a.Services {
		names = append(names, JoinName(b.Service, ProjectOf(a.Name)))
	}
	return names
}

package app

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// A Permission lets the editors of a project use something outside their containers. Admins need no permissions.
type Permission string

// Permissions.
const (
	PermissionPorts       Permission = "ports"        // publish ports on the routers
	PermissionPassthrough Permission = "passthrough"  // get the connections to the HTTP router's ports for hosts without a route
	PermissionFolders     Permission = "folders"      // mount directories of cells and NFS servers; called "directories" in ltc
	PermissionDevices     Permission = "devices"      // use devices of cells
	PermissionHostNetwork Permission = "host-network" // use the network of cells
	PermissionPrivileged  Permission = "privileged"   // run privileged containers
)

// String returns the name that people see and type, which differs from the stored name only for PermissionFolders.
func (p Permission) String() string {
	if p == PermissionFolders {
		return "directories"
	}
	return string(p)
}

// ParsePermission is the inverse of String, and also accepts stored names. Project.Validate rejects unknown
// permissions.
func ParsePermission(name string) Permission {
	if name == PermissionFolders.String() {
		return PermissionFolders
	}
	return Permission(name)
}

// Permissions returns all permissions.
func Permissions() []Permission {
	return []Permission{
		PermissionPorts, PermissionPassthrough, PermissionFolders, PermissionDevices, PermissionHostNetwork, PermissionPrivileged,
	}
}

// A Project holds the settings of a project. Apart from Name, zero values are the defaults, which apply to every
// project that was never changed. Settings outlive the project's apps.
type Project struct {
	Name    string       `json:"name"`
	Allowed []Permission `json:"allowed,omitempty"` // the permissions of editors, sorted
	Egress  *Egress      `json:"egress,omitempty"`  // nil: apps may connect to everything outside

	// Repositories holds the sorted permissions of deploys from each repository, keyed by Release.Repository. See
	// Project.For.
	Repositories map[string][]Permission `json:"repositories,omitempty"`

	// Domains is the sorted list of domains, including their subdomains, in which users who are limited to projects may
	// add routes.
	Domains []string `json:"domains,omitempty"`

	// Networks is the sorted list of shared networks, besides the project's own, that its editors and deploys may let apps join.
	Networks []string `json:"networks,omitempty"`

	Quota           Quota       `json:"quota,omitzero"`
	SharedQuota     SharedQuota `json:"shared_quota,omitzero"`
	DefaultMemoryMB int         `json:"default_memory_mb,omitempty"` // MiB, for apps without a limit under a memory quota; 0: 128

	BuildMemoryMB int `json:"build_memory_mb,omitempty"` // MiB, for builds that don't choose; 0: see BuildRequest.WithLimitsOf
	BuildDiskMB   int `json:"build_disk_mb,omitempty"`   // MiB, likewise; 0: DefaultBuildDiskMB

	VolumeSettings VolumeSettings `json:"volume_settings,omitzero"` // the settings for all volumes in the project

	Follow Follow `json:"follow,omitzero"` // the default for apps that have no such settings of their own

	// SleepAfter and SleepMode are the defaults for apps in the project, see Scale.
	SleepAfter Duration  `json:"sleep_after,omitzero"`
	SleepMode  SleepMode `json:"sleep_mode,omitempty"` // freeze, stop or never; empty: freeze

	// Directories records where the directories in the project's Compose files have their data. The brain updates the
	// list as services change.
	Directories []DirectoryUse `json:"directories,omitempty"`

	// RemovedApps records the apps from files that have been removed, newest last. The brain updates the list.
	RemovedApps []RemovedApp `json:"removed_apps,omitempty"`

	Fork  *Fork        `json:"fork,omitempty"` // nil unless the project is a fork
	Forks ForkSettings `json:"forks,omitzero"` // for the forks of this project

	Usage QuotaUsage `json:"usage,omitzero"` // only in the list of projects; never stored

	// OwnURLs has a fork's SCHEME://HOST[:PORT] for each public host of its parent. It's only in the list of projects, and never stored.
	OwnURLs map[string]string `json:"own_urls,omitempty"`
}

// IsBlank reports whether p has only the default settings, and so needn't be stored.
func (p Project) IsBlank() bool { return reflect.DeepEqual(p, Project{Name: p.Name}) }

// Validate returns an ErrInvalid unless p can be stored.
func (p Project) Validate() error {
	if !isDNSLabel(p.Name) {
		return Invalid("invalid project %s: use a-z, 0-9 and hyphens", quote(p.Name))
	}
	if p.Egress != nil && len(p.Egress.Allow) > MaxEgressRules {
		return Invalid("too many rules for outgoing connections: %d (maximum %d)", len(p.Egress.Allow), MaxEgressRules)
	}

	for _, domain := range p.Domains {
		if err := ValidateDomain(domain); err != nil {
			return err
		}
	}

	if mb := p.DefaultMemoryMB; mb != 0 && (mb < MinMemoryMB || mb > MaxSizeMB) {
		return Invalid("invalid default memory limit of %d MiB: use %d to %d", mb, MinMemoryMB, MaxSizeMB)
	}

	for _, mb := range []int{p.BuildMemoryMB, p.BuildDiskMB} {
		if mb != 0 && (mb < minBuildMemoryMB || mb > MaxSizeMB) {
			return Invalid("invalid limit of %d MiB for builds: use %d to %d", mb, minBuildMemoryMB, MaxSizeMB)
		}
	}

	sharesStorage := p.SharedQuota.Volumes != nil || p.SharedQuota.VolumeMB != nil || p.SharedQuota.ImageMB != nil
	if p.SharedQuota.IsSet() != (p.SharedQuota.Name != "") || sharesStorage {
		return Invalid("a shared quota needs a name, and a limit for memory or instances")
	}

	checks := []func() error{
		p.Quota.validate, p.SharedQuota.validate, p.VolumeSettings.Validate, p.validateRepositories, p.validateNetworks,
		p.Follow.Validate, p.Forks.Validate,
	}
	for _, check := range checks {
		if err := check(); err != nil {
			return err
		}
	}

	var sleep problems
	sleep.sleep(p.SleepAfter, p.SleepMode)
	if err := sleep.err(); err != nil {
		return err
	}
	if p.Follow.HostAccess {
		return Invalid("host access can't be granted to the images of a whole project: grant it for each app")
	}

	for _, perm := range p.Allowed {
		if !slices.Contains(Permissions(), perm) {
			return Invalid("unknown permission %s: use %s", quote(string(perm)), joinPermissions(Permissions()))
		}
	}
	return nil
}

// WithPermissions returns p with other permissions.
func (p Project) WithPermissions(allow, disallow []Permission) Project {
	all := slices.Concat(p.Allowed, allow)
	slices.Sort(all)
	p.Allowed = slices.DeleteFunc(slices.Compact(all), func(x Permission) bool { return slices.Contains(disallow, x) })
	return p
}

// WithNetworks returns p with other Networks.
func (p Project) WithNetworks(allow, disallow []string) Project {
	all := slices.DeleteFunc(slices.Concat(p.Networks, allow), func(name string) bool { return slices.Contains(disallow, name) })
	p.Networks = slices.Compact(slices.Sorted(slices.Values(all)))
	return p
}

func (p Project) validateNetworks() error {
	if len(p.Networks) > MaxConnections {
		return Invalid("too many shared networks: %d (maximum %d)", len(p.Networks), MaxConnections)
	}
	for _, name := range p.Networks {
		if !networkName().MatchString(name) {
			return Invalid("invalid network %s: use letters, digits, dots, - and _, such as proxy", quote(name))
		}
	}
	return nil
}

func joinPermissions(all []Permission) string {
	var names []string
	for _, p := range all {
		names = append(names, p.String())
	}
	return strings.Join(names, ", ")
}

// permissionsNeeded maps each resource that a uses outside the containers, such as "port 5432", to the required
// permission.
func (a App) permissionsNeeded() map[string]Permission {
	uses := map[string]Permission{}
	for _, r := range a.PortRoutes {
		uses[r.use()] = PermissionPorts
		if r.Passthrough {
			uses[r.use()+" for all hosts without a route"] = PermissionPassthrough
		}
	}

	if a.Privileged {
		uses["privileged containers"] = PermissionPrivileged
	}
	for _, name := range riskyCapabilities {
		if a.Privileged || slices.Contains(a.CapAdd, name) {
			uses["the capability "+name] = PermissionPrivileged
		}
	}

	if a.AppArmor != "" {
		uses["the AppArmor profile "+a.AppArmor] = PermissionPrivileged
	}
	if a.HostNetwork {
		uses["the network of cells"] = PermissionHostNetwork
	}

	for _, d := range a.Data(0) {
		if d.Kind == DataVolume {
			continue
		}

		what := d.Mount.Source // an NFS server, which trusts the cell and not the app
		if d.Kind == DataHostPath {
			what = "the directory " + what + " of cells"
		}
		uses[what] = PermissionFolders
		if !d.Mount.ReadOnly {
			uses[what+" for writing"] = PermissionFolders
		}
	}

	for _, text := range a.Devices {
		if d, err := ParseDevice(text); err != nil || !d.IsHarmless() {
			uses["the device "+text+" of cells"] = PermissionDevices
		}
	}
	return uses
}

// use describes the port that r opens.
func (r PortRoute) use() string {
	if r.ExternalPort == 0 {
		return fmt.Sprintf("any port of the routers for port %s", portSpanText(r.Port, r.LastPort))
	}
	return "port " + r.Endpoint() + " of the routers"
}

// CheckPermissions returns an ErrForbidden if an editor may not change an app of p from before to after. Access that
// the app already has needs no permission, except as described for CheckEntry. before is the zero App for a new app.
func (p Project) CheckPermissions(before, after App) error {
	if err := p.CheckEntry(before); err != nil {
		return err
	}
	if err := p.CheckEntry(after); err != nil {
		return err
	}
	return p.CheckNewAccess(before, after)
}

// CheckNewAccess returns an ErrForbidden if after uses something that before doesn't, and p lacks the permission for it.
func (p Project) CheckNewAccess(before, after App) error {
	had := before.permissionsNeeded()
	uses := after.permissionsNeeded()
	for _, r := range before.PortRoutes {
		if !r.Address.IsValid() {
			had[r.madeLocal().use()] = PermissionPorts
		}
		r.ExternalPort = 0 // a new route without a port keeps the old port
		had[r.use()] = PermissionPorts
	}

	for _, what := range slices.Sorted(maps.Keys(uses)) {
		if _, ok := had[what]; !ok {
			if err := p.Check(uses[what], what); err != nil {
				return err
			}
		}
	}
	return nil
}

// Check returns an ErrForbidden, naming the resource, unless the editors of p have the permission perm.
func (p Project) Check(perm Permission, what string) error {
	if slices.Contains(p.Allowed, perm) {
		return nil
	}
	refusal := perm.withCause(Forbidden("the project %s may not use %s", p.Name, what), what)
	return WithRemedies(refusal, NewAdminRemedy("allows it", "project", "allow", p.Name, perm.String()))
}

// withCause marks the refusal of a resource that takes perm as an ErrDirectoryNotAllowed, if the resource is a directory of a cell.
func (perm Permission) withCause(refusal error, resource string) error {
	if perm != PermissionFolders || strings.HasPrefix(resource, nfsScheme) {
		return refusal
	}
	return WithCause(refusal, ErrDirectoryNotAllowed)
}

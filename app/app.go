package app

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/netip"
	"strings"
	"time"
)

// Limits and defaults for App.
const (
	DefaultMemoryMB  = 128 // only under a memory quota; other apps have no limit unless they ask for one
	DefaultCPUWeight = 100
	DefaultPort      = 8080 // used if neither the app nor the image declares a port
	MinMemoryMB      = 16   // runc can't reliably start a process with less
	MaxInstances     = 1000
	MaxPIDs          = 1024 // processes and threads per instance

	DefaultStartTimeout = 60 * time.Second
	DefaultStopGrace    = 10 * time.Second
	DefaultCheckTimeout = time.Second

	DefaultStartupInterval = 250 * time.Millisecond // upper bound; the first attempts run more often
	DefaultCheckInterval   = 5 * time.Second
	DefaultCheckFailures   = 3
)

// An App describes a workload that the user wants to run, along with the status that the brain maintains. The effect of
// changing a field depends on the part of the App that the field belongs to.
type App struct {
	Name string `json:"name"` // NAME.PROJECT, or NAME in the default project

	Spec    // a change makes a new revision, with new containers
	Scale   // takes effect at once, without new containers
	Routing // also takes effect at once

	// ApplySet names the set of apps that `ltc apply` manages together. A later apply of the same set may delete apps
	// that are missing from the files. An app without a set is never pruned.
	ApplySet string `json:"set,omitempty"`

	// AppliedFrom is the directory of the Compose project that describes the app, as HOST:PATH.
	// Another directory changes the app only if the user agrees.
	AppliedFrom string `json:"applied_from,omitempty"`

	// DataPeers lists this app and the apps that the files allow to write to the same data. Any other app in the set
	// that writes to this data, such as the service before a rename, can't run at the same time. The list is empty if
	// the files are unknown.
	DataPeers []string `json:"data_peers,omitempty"`

	Origin ComposeOrigin `json:"origin,omitzero"` // zero unless the app comes from a Compose file

	Follow Follow `json:"follow,omitzero"` // automatic image updates; zero means the project's settings

	// Declared is what the app's source said at the last deploy; nil if that is unknown. An update without it keeps it.
	Declared *Declared `json:"declared,omitempty"`

	AppStatus // set by the brain
}

// A Spec describes how to create the containers of an app. All instances of a revision have the same Spec.
type Spec struct {
	Image string `json:"image"` // Docker image reference, or a bundled image such as lattice/hello

	// Digest is the digest (sha256:…) that Image resolved to when the app was created or updated, and pins the image.
	// Set by the brain; empty for bundled images. If the tag has moved in the cluster's registry or in the project, an
	// update may name the new digest to deploy that image.
	Digest string `json:"digest,omitempty"`

	// ImageVolumes lists the clean paths that the pinned image declares as volumes, plus the paths that the app keeps
	// from earlier versions. Set by the brain.
	ImageVolumes []string `json:"image_volumes,omitzero"`

	// ImagePlatforms is the sorted list of platforms that the pinned image is built for, such as linux/arm64. Set by
	// the brain. If the list is empty, every cell may try the image.
	ImagePlatforms []string `json:"image_platforms,omitempty"`

	// Compose marks a service of a Compose file. The service's containers follow Docker's conventions rather than
	// Lattice's, as described in docs/guides/from-compose.md.
	Compose bool `json:"compose,omitempty"`

	Command []string `json:"command,omitempty" secret:"command"` // replaces the image's ENTRYPOINT and CMD; empty: use the image's
	// replaces the image's CMD; appended to Command or the image's ENTRYPOINT
	Args      []string          `json:"args,omitempty" secret:"command"`
	Dir       string            `json:"dir,omitempty"`                // working directory; empty: the image's, or /
	User      string            `json:"user,omitempty"`               // name[:group] or uid[:gid]; empty: the image's
	Env       map[string]string `json:"env,omitempty" secret:"value"` // the values must never be logged
	MemoryMB  int               `json:"memory_mb"`                    // MiB; 0: no limit
	DiskMB    int               `json:"disk_mb"`                      // MiB; 0: no limit
	CPUWeight int               `json:"cpu_weight"`                   // 1 to 100, relative to other instances on the same cell

	// RemoveEnv names the variables of the image that containers don't get. A value in Env still applies.
	RemoveEnv []string `json:"remove_env,omitempty"`

	// CPUMilli reserves CPU on the cell, in thousandths of a core. The reservation only affects scheduling and is not a
	// limit; 0 reserves nothing.
	CPUMilli int `json:"cpu_milli,omitempty"`

	PlacementRules PlacementRules `json:"rules,omitzero"` // which cells may run the app

	// Ports are the TCP ports the app listens on; the first is the primary
	// port. Empty: the image's EXPOSE ports in ascending order, or
	// DefaultPort.
	Ports []int `json:"ports,omitempty"`

	// Check is the liveness check: a failing instance is restarted. Unless Startup is set, this check also decides when
	// a starting instance is healthy, and runs every DefaultStartupInterval until then.
	Check Check `json:"check"`

	Startup *Check `json:"startup,omitempty"` // decides when a starting instance is healthy; nil: use Check

	// Readiness is the readiness check: a failing instance gets no requests, but keeps running. The default is the
	// image's HEALTHCHECK, if any. See ReadinessCheck.
	Readiness *Check `json:"readiness,omitempty"`

	// ImageCheck is the HEALTHCHECK of the pinned image, if any. Set by the brain whenever the app gets an image.
	ImageCheck *Check `json:"image_check,omitempty"`

	// PreStart lists the hooks that 'ltc compose' runs in order, as one-off containers, before starting the service.
	PreStart []Hook `json:"pre_start,omitempty"`
	// PostStart lists the hooks that run in order after each start. The instance is Running after the last hook has
	// ended.
	PostStart []Hook `json:"post_start,omitempty"`
	PreStop   []Hook `json:"pre_stop,omitempty"` // run in order before the stop signal

	Volumes     []Volume     `json:"volumes,omitempty"`      // mounted into each container
	ConfigFiles []ConfigFile `json:"config_files,omitempty"` // copied into each container
	Secrets     []SecretFile `json:"secrets,omitempty"`      // mounted as files

	Services []ServiceBinding `json:"services,omitempty"` // the services listed in VCAP_SERVICES

	// SecretVersions are the versions of all secrets that the app uses, by name. Set by the brain.
	SecretVersions map[string]string `json:"secret_versions,omitempty"`

	// Privileged runs instances without user namespaces and with all capabilities, so root in an instance is root on
	// the cell. Such apps only run on cells that allow privileged apps.
	Privileged bool `json:"privileged,omitempty"`

	// HostNetwork runs instances in their cell's network, so the app's ports are ports of the cell. The app can't find
	// other apps by name, or be found by name. Such apps only run on cells that allow host networking.
	HostNetwork bool `json:"host_network,omitempty"`

	// NetworkOf names another app in the project whose network this app shares. Instances with the same index share an
	// address, reach each other at localhost, run on the same cell, and restart together. If empty, each instance has a
	// separate network.
	NetworkOf string `json:"network_of,omitempty"`

	ContainerOptions

	Access AccessRules `json:"access,omitzero"`

	// StartTimeout limits the time from process start to healthy. With the default of 1m, an instance that can write to
	// a volume gets up to 6 hours while visibly making progress.
	StartTimeout Duration `json:"start_timeout"`
}

// Equal reports whether s and o make the same containers. Nil and empty lists
// are equal.
func (s Spec) Equal(o Spec) bool {
	s.ImageVolumes, o.ImageVolumes = nil, nil // they follow from Digest
	s.ImagePlatforms = nil
	o.ImagePlatforms = nil
	s.Volumes = WithoutCopyOf(s.Volumes)
	o.Volumes = WithoutCopyOf(o.Volumes)
	a, errA := json.Marshal(s)
	b, errB := json.Marshal(o)
	return errA == nil && errB == nil && bytes.Equal(a, b)
}

// Scale specifies how many instances of an app run, how the instances are stopped and restarted, and how their data is
// protected.
type Scale struct {
	Instances int `json:"instances"` // 0 stops the app but keeps the configuration
	// Global runs an instance on every eligible cell, including cells that join later. The brain sets Instances.
	Global    bool     `json:"global,omitempty"`
	StopGrace Duration `json:"stop_grace"` // the time between the stop signal and SIGKILL

	// DrainTimeout is how long a draining instance has to finish open requests before getting the stop signal. If 0,
	// the limit depends on the kinds of open requests; see DrainLimit.
	DrainTimeout Duration `json:"drain_timeout,omitzero"`

	Restart RestartPolicy `json:"restart,omitempty"`

	// SleepAfter is how long the app must be idle before sleeping. If 0, the project's setting applies, which defaults
	// to never.
	SleepAfter Duration  `json:"sleep_after,omitzero"`
	SleepMode  SleepMode `json:"sleep_mode,omitempty"` // freeze, stop or never; defaults to the project's mode, or else freeze

	// PreSnapshot lists the hooks that run in order in each running container before a snapshot or a backup of its data, so
	// that the app can write out what it only has in memory. They don't run for the copies on other cells.
	PreSnapshot []Hook `json:"pre_snapshot,omitempty"`

	// AutoRestoreData automatically rolls volumes that a failed update has changed back to their snapshots.
	AutoRestoreData bool `json:"auto_restore_data,omitempty"`

	// AllowOverlap lets a new container start while the old container still writes to the same data. Overlapping avoids
	// downtime during an update, but destroys most databases.
	AllowOverlap bool `json:"allow_overlap,omitempty"`

	// NoImpliedChecks accepts a new version that doesn't open the ports or answer HTTP as the old version did, and keeps a
	// release although the app crashes in its first minute.
	NoImpliedChecks bool `json:"no_implied_checks,omitempty"`

	// StopBefore lists other apps in the project that this app needs while stopping. When a machine shuts down, this
	// app's instances are stopped first. The listed apps need not exist.
	StopBefore []string `json:"stop_before,omitempty"`

	// VolumeSettings holds the settings of the app's named volumes, keyed by Volume.Source. The key "*" applies to all
	// the named volumes.
	VolumeSettings map[string]VolumeSettings `json:"volume_settings,omitempty"`
}

// Routing is how clients reach an app.
type Routing struct {
	Routes     []Route     `json:"routes,omitempty"`     // empty: NAME.domain for the primary port and NAME-PORT.domain for every port
	NoRoutes   bool        `json:"no_routes,omitempty"`  // disables all routes, including the default routes
	PortRoutes []PortRoute `json:"tcp_routes,omitempty"` // in addition to Routes; the JSON name is older than UDP routes
	Aliases    []string    `json:"aliases,omitempty"`    // additional host names by which apps in the project reach this app
	// Addresses lists additional IPv4 addresses, chosen by the user, at which apps in the project reach this app.
	Addresses []string `json:"addresses,omitempty"`
	Clients   []string `json:"clients,omitempty"` // the apps in other projects that may connect to this app, see Client
	// Networks lists the shared networks that the app joins. Apps in a network reach each other by name across
	// projects. The default is the project's network.
	Networks []string `json:"networks,omitempty"`

	// AliasNetworks restricts Aliases of a Compose service to particular Networks. An unlisted alias is valid in all of
	// the service's networks.
	AliasNetworks map[string][]string `json:"alias_networks,omitempty"`

	// Links maps additional names, by which a Compose service finds other services, to the real names.
	Links map[string]string `json:"links,omitempty"`

	// Isolated restricts the app to reaching apps that share a network with it or list it in Clients. By default, an
	// app reaches all apps in the project.
	Isolated bool `json:"isolated,omitempty"`

	// ProcessOf marks this app as an additional process, such as a worker, and is the unique name of the main app in
	// the same project. The process shares the main app's Clients, may connect to the same apps in other projects, and
	// is removed with the main app. Set by `cf push`, and for a task that runs as an app.
	ProcessOf string `json:"process_of,omitempty"`

	// NoEgress blocks the app's connections to anything outside the private network, regardless of the project's rules.
	NoEgress bool `json:"no_egress,omitempty"`

	// SleepPaths are paths for which routers answer GET and HEAD themselves while the app has a healthy instance, so
	// that monitors don't wake the app or prevent sleep.
	SleepPaths []string `json:"sleep_paths,omitempty"`
}

// An AppStatus is the part of an App that the brain sets.
type AppStatus struct {
	Revision uint64 `json:"revision"`          // the revision all instances should run; see type Revision
	Stopped  bool   `json:"stopped,omitempty"` // no instances run; Instances is the count to restore on start
	// DisabledBy names a disabled feature that the app requires. No instances run until the feature is enabled again.
	DisabledBy string    `json:"held,omitempty"`
	Rollout    *Rollout  `json:"rollout,omitempty"` // the latest rollout, if any
	CreatedAt  time.Time `json:"created_at"`

	// ServiceTemplate names the template of the managed database that the app provides. It's empty for other apps.
	ServiceTemplate string `json:"service_template,omitempty"`

	Orders Orders `json:"orders,omitzero"` // the latest orders for the containers of a Compose service

	Following FollowStatus `json:"following,omitzero"` // new and rolled-back versions of the image

	// Unproven is set until an instance has been healthy for a while. A new app that fails before then can be created
	// again.
	Unproven bool `json:"unproven,omitempty"`

	// TakeoverSnapshot names the snapshots that are taken before a new service first uses volumes that already have
	// data, as after a rename. If empty, no snapshots are taken.
	TakeoverSnapshot string `json:"takeover_snapshot,omitempty"`

	// RestorePoint is set if the app's last update was part of a release that may have changed data outside the app's
	// own containers.
	RestorePoint *RestorePoint `json:"restore_point,omitempty"`

	RestoredBy   string       `json:"restored_by,omitempty"`  // the ID of the last rollback that has taken the app's data back
	DelayedStart DelayedStart `json:"delayed_start,omitzero"` // set when the data of its dependencies is restored

	FilesChange FilesChange `json:"files_change,omitzero"` // decides whether cells delete files from copied directories

	// HostLabel replaces NAME-PROJECT in the host names of the default routes. The label is only set if another project
	// already had the usual host name.
	HostLabel string `json:"host_label,omitempty"`

	// ProjectHosts is the sorted list of hosts in Routes that are outside the cluster's domain and were added by a user
	// who is limited to projects. These hosts resolve to the routers only for containers in the app's project.
	ProjectHosts []string `json:"project_hosts,omitempty"`

	// RouterPorts records when the app requested each port in PortRoutes that the brain's router itself uses. On these
	// ports, requests for localhost go to the app that asked first.
	RouterPorts map[int]time.Time `json:"router_ports,omitempty"`

	// ChosenPorts are the PortRoutes that are PerInstance, once for each instance, with the ports that the brain has chosen.
	ChosenPorts []PortRoute `json:"chosen_ports,omitempty"`

	// Address is the virtual IP address at which other apps reach this app. The address stays the same for the life of
	// the app, even as instances change.
	Address netip.Addr `json:"address,omitzero"`
}

// DesiredInstances returns how many instances should be running now.
func (a App) DesiredInstances() int {
	if a.Stopped || a.DisabledBy != "" {
		return 0
	}
	return a.Instances
}

// PinnedImage returns the image reference that cells pull. The reference includes the digest, so every cell runs the
// same image.
func (a App) PinnedImage() string {
	if a.Digest == "" || strings.Contains(a.Image, "@") {
		return a.Image
	}
	return a.Image + "@" + a.Digest
}

// A Route sends HTTP requests for a host and path to a port of an app.
type Route struct {
	// Host is lower case. The cluster's domain is appended to a name without
	// a dot. "*.x.y" matches one or more labels in front of x.y.
	Host string `json:"host"`

	Path string `json:"path,omitempty"` // path prefix, starts with /; empty: all paths
	Port int    `json:"port,omitempty"` // 0: the primary port

	Options *RouteOptions `json:"options,omitempty"` // nil: defaults
}

// Duration is a time.Duration that is encoded as text, such as "1m30s".
type Duration time.Duration

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler, using the syntax of time.ParseDuration. Errors are ErrInvalid.
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := time.ParseDuration(string(b))
	if err != nil {
		return Invalid("invalid duration %s: use a value such as 30s, 1m30s or 500ms", quote(string(b)))
	}
	*d = Duration(v)
	return nil
}

func (d Duration) String() string { return time.Duration(d).String() }

// Inherit returns a with the values that the brain would set if a replaced now without pulling the image again. A
// different Digest in a is kept, as a request for the image to which the tag has moved.
func (a App) Inherit(now App) App {
	a.SecretVersions = now.SecretVersions
	if a.Image == now.Image && cmp.Or(a.Digest, now.Digest) == now.Digest {
		a.Digest = now.Digest
		a.ImageVolumes = now.ImageVolumes
		a.ImageCheck = now.ImageCheck
		a.ImagePlatforms = now.ImagePlatforms
	}
	if a.Follow.Settings() == now.Follow.Settings() {
		a.Follow = a.Follow.OwnedLike(now.Follow)
	}
	if a.Global && now.Global {
		a.Instances = now.Instances
	}
	return a
}

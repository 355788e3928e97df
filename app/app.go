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
	DefaultMemoryMB  = 128
	DefaultCPUWeight = 100
	DefaultPort      = 8080 // if neither the app nor its image declares a port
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

// An App is what the user wants to run, and what the brain knows about it. Which of
// its parts a field belongs to decides what happens when it changes.
type App struct {
	Name string `json:"name"` // NAME.PROJECT, or NAME in the default project

	Spec    // a change makes a new revision, with new containers
	Scale   // takes effect at once, without new containers
	Routing // also takes effect at once

	// ApplySet names the set of apps managed by one `ltc apply`. A later
	// apply of the same set may delete apps that are missing from its files.
	// Empty: never pruned.
	ApplySet string `json:"set,omitempty"`

	// AppliedFrom is the directory of the Compose project that describes the app, as HOST:PATH.
	// Another directory changes the app only if the user agrees.
	AppliedFrom string `json:"applied_from,omitempty"`

	// DataPeers are the apps that the files let write to the same data as this one, including itself. Another app of its set
	// that writes there, such as the service before a rename, can't run beside it. Empty: the files are unknown.
	DataPeers []string `json:"data_peers,omitempty"`

	Origin ComposeOrigin `json:"origin,omitzero"` // zero unless it was made from a Compose file

	Follow Follow `json:"follow,omitzero"` // automatic updates of its image; zero: as its project says

	AppStatus // set by the brain
}

// A Spec is what the containers of an app are made from. All instances of a
// revision have the same Spec.
type Spec struct {
	Image string `json:"image"` // Docker image reference, or a bundled image such as lattice/hello

	// Digest pins Image to the digest (sha256:…) it resolved to when the app
	// was created or updated. Set by the brain; empty for bundled images. An update may name
	// the digest to which the tag has moved in the cluster's registry or in the project, to deploy that.
	Digest string `json:"digest,omitempty"`

	// ImageVolumes are the clean paths that the image with that digest declares as
	// volumes, and those that the app keeps from its earlier versions. The brain sets them.
	ImageVolumes []string `json:"image_volumes,omitzero"`

	// ImagePlatforms are the platforms that the image with that digest is built for, such as linux/arm64, in order.
	// The brain sets them. If there are none, every cell may try the image.
	ImagePlatforms []string `json:"image_platforms,omitempty"`

	// Compose marks a service of a Compose file. Its containers behave as Docker's do, rather than by Lattice's
	// conventions; docs/from-compose.md says how.
	Compose bool `json:"compose,omitempty"`

	Command []string `json:"command,omitempty"` // replaces the image's ENTRYPOINT and CMD; empty: use the image's
	// replaces the image's CMD; appended to Command or the image's ENTRYPOINT
	Args      []string          `json:"args,omitempty"`
	Dir       string            `json:"dir,omitempty"`                // working directory; empty: the image's, or /
	User      string            `json:"user,omitempty"`               // name[:group] or uid[:gid]; empty: the image's
	Env       map[string]string `json:"env,omitempty" secret:"value"` // the values must never be logged
	MemoryMB  int               `json:"memory_mb"`                    // MiB; 0: no limit
	DiskMB    int               `json:"disk_mb"`                      // MiB; 0: no limit
	CPUWeight int               `json:"cpu_weight"`                   // 1 to 100, relative to other instances on the same cell

	// CPUMilli reserves CPU on the cell, in thousandths of a core. It
	// affects scheduling only and is not a limit; 0 reserves nothing.
	CPUMilli int `json:"cpu_milli,omitempty"`

	PlacementRules PlacementRules `json:"rules,omitzero"` // which cells may run it

	// Ports are the TCP ports the app listens on; the first is the primary
	// port. Empty: the image's EXPOSE ports in ascending order, or
	// DefaultPort.
	Ports []int `json:"ports,omitempty"`

	// Check is the liveness check: an instance that fails it is restarted. Unless
	// Startup is set, it also decides when a starting instance is healthy, and then
	// runs every DefaultStartupInterval.
	Check Check `json:"check"`

	Startup *Check `json:"startup,omitempty"` // decides when a starting instance is healthy; nil: use Check

	// Readiness is the readiness check: an instance that fails it gets no requests, but
	// keeps running. Nil: the HEALTHCHECK of the image, if it has one. See ReadinessCheck.
	Readiness *Check `json:"readiness,omitempty"`

	// ImageCheck is the HEALTHCHECK of the image with that digest. The brain sets it when an app
	// gets an image; nil: there is none.
	ImageCheck *Check `json:"image_check,omitempty"`

	PreStart  []Hook `json:"pre_start,omitempty"`  // 'ltc compose' runs them in order, as one-off containers, before it starts the service
	PostStart []Hook `json:"post_start,omitempty"` // run in order after each start; the instance is Running when they have ended
	PreStop   []Hook `json:"pre_stop,omitempty"`   // run in order before the stop signal

	Volumes     []Volume     `json:"volumes,omitempty"`      // mounted into each container
	ConfigFiles []ConfigFile `json:"config_files,omitempty"` // copied into each container
	Secrets     []SecretFile `json:"secrets,omitempty"`      // mounted as files

	Services []ServiceBinding `json:"services,omitempty"` // in VCAP_SERVICES

	// SecretVersions are the versions of all secrets that the app uses, by name. Set by the brain.
	SecretVersions map[string]string `json:"secret_versions,omitempty"`

	// Privileged runs instances without user namespaces and with all
	// capabilities, so root in an instance is root on the cell. Only cells
	// that allow it run such apps.
	Privileged bool `json:"privileged,omitempty"`

	// HostNetwork runs instances in the network of their cell, where each of their ports is one of
	// the cell. Apps with names can't find them, nor they others. Only cells that allow it run
	// such apps.
	HostNetwork bool `json:"host_network,omitempty"`

	// NetworkOf is another app of the project whose network the instances use: instance N has the
	// address of instance N there, and both reach each other at localhost. They run on the same cell,
	// and start again together. Empty: they have their own network.
	NetworkOf string `json:"network_of,omitempty"`

	ContainerOptions

	Access AccessRules `json:"access,omitzero"`

	// StartTimeout is the time from process start to healthy. With the default of 1m, an instance that can write to a volume
	// gets up to 6 hours while it's visibly at work.
	StartTimeout Duration `json:"start_timeout"`
}

// Equal reports whether s and o make the same containers. Nil and empty lists
// are equal.
func (s Spec) Equal(o Spec) bool {
	s.ImageVolumes, o.ImageVolumes = nil, nil // they follow from Digest
	s.ImagePlatforms, o.ImagePlatforms = nil, nil
	s.Volumes, o.Volumes = WithoutCopyOf(s.Volumes), WithoutCopyOf(o.Volumes)
	a, errA := json.Marshal(s)
	b, errB := json.Marshal(o)
	return errA == nil && errB == nil && bytes.Equal(a, b)
}

// Scale is how many instances of an app run, how they are stopped and started again, and how their data is protected.
type Scale struct {
	Instances int `json:"instances"` // 0 stops the app but keeps its configuration
	// one instance on each cell that may run the app, also on those that join later; the brain sets Instances
	Global    bool     `json:"global,omitempty"`
	StopGrace Duration `json:"stop_grace"` // from the stop signal to SIGKILL

	// DrainTimeout is how long a draining instance may finish its open requests before it
	// gets the stop signal. 0: it depends on what is open; see DrainLimit.
	DrainTimeout Duration `json:"drain_timeout,omitzero"`

	Restart RestartPolicy `json:"restart,omitempty"`

	// SleepAfter is how long the app must be idle before it sleeps; 0: as its project says, which by default is never.
	SleepAfter Duration  `json:"sleep_after,omitzero"`
	SleepMode  SleepMode `json:"sleep_mode,omitempty"` // freeze, stop or never; empty: as its project says, or else freeze
	// SleepInFile is set if the settings for sleep come from a file, so that they go when the file no longer has them.
	SleepInFile bool `json:"sleep_in_file,omitempty"`

	// AutoRestoreData rolls volumes back to their snapshots, unasked, if a failed update has changed them.
	AutoRestoreData bool `json:"auto_restore_data,omitempty"`

	// AllowOverlap lets a new container start while the one that it replaces still writes to the same data. That avoids the gap
	// in an update, and destroys most databases.
	AllowOverlap bool `json:"allow_overlap,omitempty"`

	// StopBefore are other apps of the project that this one needs until it has ended. When a machine shuts down, their
	// instances there are stopped after its own. They need not exist.
	StopBefore []string `json:"stop_before,omitempty"`

	// VolumeSettings are for its named volumes, by Volume.Source, and under "*" for all of them.
	VolumeSettings map[string]VolumeSettings `json:"volume_settings,omitempty"`
}

// Routing is how clients reach an app.
type Routing struct {
	Routes     []Route     `json:"routes,omitempty"`     // empty: NAME.domain for the primary port and NAME-PORT.domain for every port
	NoRoutes   bool        `json:"no_routes,omitempty"`  // no routes at all, not even the default ones
	PortRoutes []PortRoute `json:"tcp_routes,omitempty"` // in addition to Routes; the JSON name is older than UDP routes
	Aliases    []string    `json:"aliases,omitempty"`    // host names by which other apps of the project also reach it
	// IPv4 addresses, chosen by the user, at which other apps of the project also reach it
	Addresses []string `json:"addresses,omitempty"`
	Clients   []string `json:"clients,omitempty"` // apps of other projects that may connect to it, see Client
	// shared networks, whose apps reach each other by name across projects; empty: its project's
	Networks []string `json:"networks,omitempty"`

	// FileProtections are fingerprints of the passwords and allow lists that the app's file has set. A deploy removes no others.
	FileProtections []string `json:"file_protections,omitempty" secret:"value"`

	// AliasNetworks limits some Aliases of a Compose service to some of its Networks. The others count in all of them.
	AliasNetworks map[string][]string `json:"alias_networks,omitempty"`

	// Links are further names by which a Compose service finds others, each with the name that it stands for.
	Links map[string]string `json:"links,omitempty"`

	// Isolated apps only reach those that are in one of their networks, or have them as Clients. Others
	// reach all apps of their project.
	Isolated bool `json:"isolated,omitempty"`

	// ProcessOf is the unique name of another app of the project that this one is a further process of, such as its worker. It
	// has the Clients of that app, may connect to the same apps of other projects, and is removed with it. `cf push` sets it.
	ProcessOf string `json:"process_of,omitempty"`

	// NoEgress keeps the app from connecting to anything outside of the private network, whatever its project may.
	NoEgress bool `json:"no_egress,omitempty"`

	// SleepPaths are paths for which routers answer GET and HEAD themselves while the app has a healthy instance, so that
	// monitors neither wake it nor keep it awake.
	SleepPaths []string `json:"sleep_paths,omitempty"`
}

// An AppStatus is the part of an App that the brain sets.
type AppStatus struct {
	Revision   uint64    `json:"revision"`          // the revision all instances should run; see type Revision
	Stopped    bool      `json:"stopped,omitempty"` // no instances run; Instances is the count to restore on start
	DisabledBy string    `json:"held,omitempty"`    // the disabled feature this app requires; no instances run until it is enabled again
	Rollout    *Rollout  `json:"rollout,omitempty"` // the latest rollout; nil: there has been none
	CreatedAt  time.Time `json:"created_at"`

	Orders Orders `json:"orders,omitzero"` // for the containers of a Compose service

	Following FollowStatus `json:"following,omitzero"` // new versions of its image, and those that were rolled back

	// Unproven is set until an instance has been healthy for a while. If a new app fails before, it can
	// be created again.
	Unproven bool `json:"unproven,omitempty"`

	// TakeoverSnapshot names the snapshots that are taken before a new service first uses volumes that already have data, as after
	// a rename. Empty: none are.
	TakeoverSnapshot string `json:"takeover_snapshot,omitempty"`

	// HostLabel replaces NAME-PROJECT in the host names of the default routes, because another
	// project had that host name already. Empty: it is free.
	HostLabel string `json:"host_label,omitempty"`

	// ProjectHosts are the hosts of Routes outside of the cluster's domain that a user who is limited to projects has
	// added, in order. Inside containers, they resolve to the routers only in the app's project.
	ProjectHosts []string `json:"project_hosts,omitempty"`

	// RouterPorts are the ports of PortRoutes that the brain's router uses itself, with when the
	// app asked for them. There, requests for localhost go to the first app that did.
	RouterPorts map[int]time.Time `json:"router_ports,omitempty"`

	// ChosenPorts are the PortRoutes that are PerInstance, once for each instance, with the ports that the brain has chosen.
	ChosenPorts []PortRoute `json:"chosen_ports,omitempty"`

	// Address is where other apps reach this one, whichever instances it has.
	// It stays the same for the life of the app.
	Address netip.Addr `json:"address,omitzero"`
}

// DesiredInstances returns how many instances should be running now.
func (a App) DesiredInstances() int {
	if a.Stopped || a.DisabledBy != "" {
		return 0
	}
	return a.Instances
}

// PinnedImage returns the image reference that cells pull. It includes the
// digest, so every cell runs the same image.
func (a App) PinnedImage() string {
	if a.Digest == "" || strings.Contains(a.Image, "@") {
		return a.Image
	}
	return a.Image + "@" + a.Digest
}

// A Route sends HTTP requests for a host and path to one port of an app.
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

// UnmarshalText implements encoding.TextUnmarshaler. It accepts what
// time.ParseDuration accepts and otherwise returns ErrInvalid.
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := time.ParseDuration(string(b))
	if err != nil {
		return Invalid("invalid duration %s: use a value such as 30s, 1m30s or 500ms", quote(string(b)))
	}
	*d = Duration(v)
	return nil
}

func (d Duration) String() string { return time.Duration(d).String() }

// Inherit returns a with the values that the brain sets itself, as they will be if a replaces now without pulling its
// image again. Another Digest in a stays: it asks for the image to which the tag has moved.
func (a App) Inherit(now App) App {
	a.SecretVersions = now.SecretVersions
	if a.Image == now.Image && cmp.Or(a.Digest, now.Digest) == now.Digest {
		a.Digest, a.ImageVolumes, a.ImageCheck = now.Digest, now.ImageVolumes, now.ImageCheck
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

package wire

import (
	"net/netip"
	"time"

	"lattice/app"
)

// An Assignment is a Placement as sent to the cell, with the complete App.
type Assignment struct {
	ID    string  `json:"id"` // Placement.ID
	Index int     `json:"index"`
	App   app.App `json:"app"`

	Task *app.TaskAssignment `json:"task,omitempty"` // set if this is an attempt of the task named App.Name

	Volumes []app.AssignedVolume `json:"volumes,omitempty"` // the named volumes of App.Volumes

	// ChangedAt is when the app got its current revision. A cell keeps the first value that it gets for an instance. It's zero for
	// tasks, and in a cell's record that was saved without it.
	ChangedAt time.Time `json:"changed_at,omitzero"`

	Update app.UpdateSnapshot `json:"update,omitzero"`

	// Trial is set while the instance's revision is being rolled out, and says what the instance must do before it gets requests.
	Trial *app.Baseline `json:"trial,omitempty"`

	// Outdated means that the app has another revision now. The instance keeps its last Trial, so that a version that has
	// failed gets no requests on its way out.
	Outdated bool `json:"outdated,omitempty"`

	Survey uint64 `json:"survey,omitempty"` // the revision whose rollout waits for a survey of this instance; 0: none

	Ended *app.Instance `json:"ended,omitempty"` // Placement.Ended: the container is kept, but must not be started

	// Suspended is the reason why a kept container must not run for now, such as a volume backup. The container's
	// process is stopped, and started again when the reason is cleared.
	Suspended string `json:"suspended,omitempty"`

	Sleep *app.SleepOrder `json:"sleep,omitempty"` // nil: the instance never sleeps

	Fork app.ForkRole `json:"fork,omitempty"` // empty outside of forks
}

// CellDesiredState is everything that a cell should run, and the state that the cell reconciles containers against.
// Each message is complete, so a lost or repeated message does no harm.
type CellDesiredState struct {
	StoreID       string       `json:"store"`             // ID of the brain's store; the cell only stops instances assigned by the same store
	Domain        string       `json:"domain"`            // of the cluster, for VCAP_APPLICATION
	Assignments   []Assignment `json:"assigned"`          // instances of apps
	Tasks         []Assignment `json:"tasks,omitempty"`   // task attempts
	DiscardStrays []string     `json:"discard,omitempty"` // IDs of strays that a user wants to stop

	// Stopped are the containers of Compose services that are kept, but don't run.
	Stopped []Assignment `json:"stopped,omitempty"`

	DeleteVolumes []string `json:"drop_volumes,omitempty"` // IDs of volumes to delete

	Expendable []app.ExpendableVolume `json:"expendable,omitempty"` // by ID

	Volumes []app.DesiredVolume `json:"volumes,omitempty"` // by ID; unlisted volumes are left unchanged

	// StandbyImages are the images of the apps whose volumes have a copy on the cell. The cell keeps these images so
	// that the apps can start quickly.
	StandbyImages []string `json:"standby_images,omitempty"`

	Draining bool `json:"draining,omitempty"` // the cell is draining, so the cell's router hands over floating addresses

	PruneImages *ImagePrune `json:"prune,omitempty"` // the latest request; nil: no recent request

	Network *CellNetwork `json:"network,omitempty"` // nil: the cell is in no private network

	ReportInterval app.Duration `json:"report_interval,omitempty"` // while only usage changes; 0: MinReportInterval

	// Checksums identify the content of the assignments, by ID, so that the cell can skip those that it has seen. The
	// API client sets them, and they're only comparable within a process.
	Checksums map[string]uint64 `json:"-"`
}

// A CellNetwork is a cell's part of the private network.
type CellNetwork struct {
	Range  netip.Prefix `json:"range"`  // of the cluster
	Subnet netip.Prefix `json:"subnet"` // for the containers of the cell

	NoHostPorts bool `json:"no_host_ports,omitempty"` // as in NetworkCell

	Domains []string `json:"domains,omitempty"` // see ClusterNetwork

	Egress map[string]app.Egress `json:"egress,omitempty"` // by app.ForkRole.EgressKey

	Nodes   app.Node             `json:"nodes,omitzero"`   // all nodes of the cluster, merged; closed to containers
	Sources app.ContainerSources `json:"sources,omitzero"` // for the cell's router
}

// ImagePrune tells cells to delete unused images. Cells act on each request
// once.
type ImagePrune struct {
	At        time.Time    `json:"at"`
	UnusedFor app.Duration `json:"unused"` // only images unused for at least this long

	BuildCache bool `json:"build_cache,omitempty"` // also empty the cache of Dockerfile builds
}

// A CellReport lists everything that runs on a cell. Like CellDesiredState, a report is always complete, so the latest
// report replaces all earlier reports.
type CellReport struct {
	Cell       string          `json:"cell"`
	Instances  []app.Instance  `json:"instances"`
	Strays     []Assignment    `json:"strays,omitempty"` // the assignments of stray instances, for the brain to adopt
	Images     []string        `json:"images,omitempty"` // names of some images that don't need to be pulled
	HostStatus *app.HostStatus `json:"vitals,omitempty"` // nil: not reported by the cell's version

	Problems []app.Problem `json:"problems,omitempty"` // persistent failures on the cell; the brain sets their Cell

	Volumes []app.ReportedVolume `json:"volumes"` // on the cell's disk; null: unknown

	DiskFault app.DiskFault `json:"disk_fault,omitzero"` // zero if the disk with the volumes works

	Fences []app.VolumeFence `json:"fences,omitempty"` // the fences that the cell has carried out, as a copy or a witness
	Leases []app.VolumeLease `json:"leases,omitempty"` // the leases that the cell enforces as the primary; omitting a lease revokes nothing
	Lapses []app.VolumeLapse `json:"lapses,omitempty"` // the lapses that the cell reports as a witness

	Snapshots   bool   `json:"snapshots,omitempty"`    // the cell follows CellDesiredState.Volumes
	NoSnapshots string `json:"no_snapshots,omitempty"` // why snapshots are unavailable, with advice

	HostResources app.HostResources `json:"host,omitzero"`

	Tunnel app.Tunnel `json:"tunnel,omitzero"`
	Node   app.Node   `json:"node,omitzero"`

	// Checksum identifies Instances, ignoring their usage. While the checksum is unchanged, a cell may send Usage
	// instead of Instances, in the same order. The API client sets both fields.
	Checksum string    `json:"checksum,omitempty"`
	Usage    UsageList `json:"usage,omitempty"` // replaces Instances if only their usage has changed
}

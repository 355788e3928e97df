package app

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app/human"
)

// State is the lifecycle state of an instance or task.
type State string

// States of an instance, in the order of its life.
const (
	Unclaimed State = "UNCLAIMED" // not placed on a cell yet
	Claimed   State = "CLAIMED"   // placed on a cell and starting
	Running   State = "RUNNING"   // started; whether it gets requests depends on its flags
	Crashed   State = "CRASHED"   // waiting to be restarted
)

// A HealthStatus is the result of the health check of a Compose service, in Docker's words.
type HealthStatus string

// Health statuses.
const (
	HealthStarting  HealthStatus = "starting" // the check has neither passed nor failed often enough yet
	HealthHealthy   HealthStatus = "healthy"
	HealthUnhealthy HealthStatus = "unhealthy" // it has failed Check.Failures times in a row; it may pass again
)

// ListenTimeout is how long an Instance is NotListening at most.
const ListenTimeout = 30 * time.Second

// Cause classifies Instance.Reason. Reason is for people and its wording may
// change; programs decide by Cause. It may be empty or unknown, since cells and
// brains of other versions know other causes.
type Cause string

// Causes set by the cell. A process that fails with an exit code has none: why
// is for its log to say.
const (
	CauseImage        Cause = "image"         // the image can't be pulled
	CauseCommand      Cause = "command"       // the start command doesn't exist or can't be executed
	CauseStarting     Cause = "starting"      // the container runs, but its health check hasn't passed yet
	CauseAtWork       Cause = "at-work"       // it isn't healthy in time, but gets more time; it has a volume and is visibly at work
	CauseDataChanged  Cause = "data-changed"  // it isn't started, because a failed update has changed its volumes
	CauseStartTimeout Cause = "start-timeout" // the health check didn't pass within App.StartTimeout
	CauseUnhealthy    Cause = "unhealthy"     // the health check fails after it had passed
	CauseUnready      Cause = "unready"       // it runs, but its readiness check fails, so it gets no requests
	CauseReadyTimeout Cause = "ready-timeout" // the readiness check has never passed, although there was plenty of time
	CauseCompleted    Cause = "completed"     // the process ended by itself, with exit code 0
	CauseMemory       Cause = "memory"        // the instance exceeded its memory limit
	CauseDisk         Cause = "disk"          // the instance exceeded its disk limit
	CauseCellDisk     Cause = "cell-disk"     // the disk of the cell is full
	CauseKilled       Cause = "killed"        // the instance was stopped, and had to be killed after App.StopGrace
	CauseStopped      Cause = "stopped"       // a user has stopped the container of a Compose service, or not started it yet
	CauseLease        Cause = "lease"         // it's frozen, or not started, because its cell has no lease for one of its volumes
	CauseClosedPort   Cause = "closed-port"   // the instance is healthy, but doesn't listen on one of its ports
)

// Causes set by the scheduler.
const (
	CauseRoom   Cause = "room"   // no cell has room for the instance, or none that its rules allow
	CauseTurn   Cause = "turn"   // it starts by itself later: too many instances are starting, or its volume is being copied
	CauseVolume Cause = "volume" // the cell that has its volume can't run it now; or, set by the cell, another instance still uses the volume

	CauseHostPath Cause = "host-path" // the cell on which it has written to a host path can't run it now
	CausePeer     Cause = "peer"      // a rollout doesn't stop it while another instance of its app is down
	CausePlatform Cause = "platform"  // no cell has a platform that its image and its rules allow
	CauseNetwork  Cause = "network"   // it waits for the instance whose network it uses; also set by the cell
)

// A Placement is the scheduler's decision to run an instance on a cell.
type Placement struct {
	ID       string    `json:"id,omitempty"` // globally unique; a new decision gets a new ID
	App      string    `json:"app"`
	Index    int       `json:"index"`
	Cell     string    `json:"cell"`
	Revision uint64    `json:"revision"`          // App.Revision to run
	Replace  bool      `json:"replace,omitempty"` // the instance must be replaced by a new container
	At       time.Time `json:"at,omitzero"`

	// Withheld means that its cell isn't told of it yet, because a container on another cell still writes to its data.
	Withheld bool `json:"withheld,omitempty"`

	// Ended is the instance as it was last reported, once it is Completed. It then needs no cell, unless its container is kept.
	Ended *Instance `json:"ended,omitempty"`
}

// An Instance is the state of one running copy of an app, as its cell
// reports it. The brain adds the instances that have no cell yet.
type Instance struct {
	ID       string `json:"id,omitempty"` // Placement.ID; empty while Unclaimed
	App      string `json:"app"`
	Index    int    `json:"index"`
	Revision uint64 `json:"revision"`
	GUID     string `json:"guid,omitempty"` // every start of a process gets a new one
	Cell     string `json:"cell,omitempty"`

	State    State     `json:"state"`
	Since    time.Time `json:"since"`              // when State last changed
	Unready  bool      `json:"unready,omitempty"`  // Running, but its readiness check fails: gets no new requests
	Draining bool      `json:"draining,omitempty"` // Running, but gets no new requests; stopped when its open requests have finished
	Stopping bool      `json:"stopping,omitempty"` // gets no requests and no longer counts as running
	Stray    bool      `json:"stray,omitempty"`    // running, but unknown to this brain's store

	// NotListening is set for a Running instance of a Compose service until it accepts connections, for ListenTimeout at most.
	// Until then requests wait for it, and it doesn't replace an instance that listens.
	NotListening bool `json:"not_listening,omitempty"`

	SharesNetwork bool `json:"-"` // only known on its cell: IP belongs to an instance of another app, see Spec.NetworkOf

	// Health is set for a Running instance of a Compose service with a health check. Unless it's healthy, the instance is
	// Unready, but gets requests while no other one is ready.
	Health HealthStatus `json:"health,omitempty"`

	// PausedFor says why its cell has paused it for a moment, such as "a backup". Requests wait meanwhile, and it isn't checked.
	PausedFor string `json:"paused_for,omitempty"`

	Sleep *SleepStatus `json:"sleep,omitempty"` // nil unless it is Running, and its app sleeps when idle

	HookFailure string `json:"hook_failure,omitempty"` // why a hook of Spec.PostStart has failed; the container keeps running

	// OpenRequests are what a Draining instance waits for, until DrainUntil at most.
	OpenRequests OpenRequests `json:"open_requests,omitzero"`
	DrainUntil   time.Time    `json:"drain_until,omitzero"` // while it drains: when it is stopped at the latest

	Crashes int           `json:"crashes"`           // in a row; reset after it has run for a while, see lifecycle.CrashReset
	Reason  string        `json:"reason,omitempty"`  // why it last crashed, or what it is waiting for
	Cause   Cause         `json:"cause,omitempty"`   // of Reason
	RetryAt time.Time     `json:"retry_at,omitzero"` // when a Crashed instance restarts
	Pull    *PullProgress `json:"pull,omitempty"`    // set while its image is being pulled

	MemoryMB int `json:"memory_mb,omitempty"` // limits, in MiB; 0: none
	DiskMB   int `json:"disk_mb,omitempty"`

	IP    string        `json:"ip,omitempty"`    // of the container, in the private network
	Host  string        `json:"host,omitempty"`  // of the cell, where Ports[i].Host is reachable
	Ports []PortMapping `json:"ports,omitempty"` // the first is the primary port

	// Listeners are where its processes accept connections, in order, at most MaxListeners. Nil:
	// not known yet, or the cell's version doesn't report it.
	Listeners   []Listener   `json:"listeners,omitzero"`
	ClosedPorts []ClosedPort `json:"closed_ports,omitempty"` // on which it should listen and doesn't

	MemoryBytes int64   `json:"memory_bytes,omitempty"` // in use
	CPUPercent  float64 `json:"cpu_percent,omitempty"`  // of one core
	DiskBytes   int64   `json:"disk_bytes,omitempty"`   // written by the container; may be minutes old

	ContainerStatus // of a Compose service

	Task *AttemptStatus `json:"task,omitempty"` // set if this is an attempt of the task named App

	// Only known on its cell:
	DNS     *DNSConfig `json:"-"` // nil: the default; must not be modified
	Routing *Routing   `json:"-"` // of the app when the instance was created, or of the task; must not be modified
}

// A DNSConfig is ContainerOptions.DNS and ContainerOptions.DNSSearch.
type DNSConfig struct{ Servers, Search []string }

// Name returns APP/INDEX, or the name of the task.
func (in Instance) Name() string {
	if in.Task != nil {
		return in.App
	}
	return in.App + "/" + strconv.Itoa(in.Index)
}

// An instance is in a crash loop after CrashLoop crashes in a row, until it has been healthy for
// StableTime.
const (
	CrashLoop  = 3
	StableTime = time.Minute
)

// PullProgress is the progress of an image pull, in bytes. Total is 0 until
// it is known.
type PullProgress struct {
	Done  int64 `json:"done"`  // bytes
	Total int64 `json:"total"` // bytes; 0: not known yet
}

// A PortMapping is a port of a container. Routers that can't use the private
// network reach it at a port of its cell.
type PortMapping struct {
	Container int `json:"container"` // port in the container
	Host      int `json:"host"`      // 0: closed, because all routers use the private network
}

// CellState is the brain's view of a cell's health.
type CellState string

// Cell states.
const (
	CellAlive   CellState = "ALIVE"
	CellSuspect CellState = "SUSPECT" // not responding: keeps its routes but gets no new instances
	CellDead    CellState = "DEAD"    // its instances are replaced on other cells
)

// A Cell is a node that runs containers.
type Cell struct {
	ID      string            `json:"id"`
	Zone    string            `json:"zone"`             // failure zone
	Labels  map[string]string `json:"labels,omitempty"` // for placement rules
	Address string            `json:"address"`          // hostname or IP address, without port
	State   CellState         `json:"state"`
	// SlowUntil is set while a suspect cell is only slow: its machine still accepts connections for it.
	// It is considered dead at that time, unless it responds before.
	SlowUntil time.Time `json:"slow_until,omitzero"`
	// gets no new instances, and its instances are moved to other cells
	Draining         bool          `json:"draining,omitempty"`
	AllowsPrivileged bool          `json:"allows_privileged,omitempty"` // runs apps with App.Privileged
	Version          string        `json:"version"`
	Protocol         PeerProtocol  `json:"protocol,omitempty"` // what that version understands; 0: unknown
	Platform         string        `json:"platform,omitempty"` // such as linux/arm64; empty if the cell's labels leave no room for it
	RunsRouter       bool          `json:"router,omitempty"`   // it also runs a router
	Capacity         Resources     `json:"capacity"`
	Used             Resources     `json:"used"`                   // by placements; set by the brain
	UnlimitedMB      int           `json:"unlimited_mb,omitempty"` // the part of Used.MemoryMB that instances and tasks without a limit use
	HostResources    HostResources `json:"host,omitzero"`
	HostStatus       *HostStatus   `json:"vitals,omitempty"` // from the latest report; nil: none yet

	// Unreachable has the IDs of alive cells that it doesn't reach through the
	// private network, although no firewall of theirs is known to block it.
	Unreachable []string `json:"unreachable,omitempty"`

	FloatingAddresses []netip.Addr `json:"floating_addresses,omitempty"` // that its router holds now

	NoSnapshots string `json:"no_snapshots,omitempty"` // why its volumes can't have snapshots, and what to do
}

// Slow reports whether the cell doesn't respond although Lattice is still running there.
func (c Cell) Slow() bool { return c.State == CellSuspect && !c.SlowUntil.IsZero() }

// InstanceCount is the number of running and starting instances on a cell.
type InstanceCount struct{ Running, Claimed int }

// Resources are the resources of a cell, or those an instance needs.
type Resources struct {
	MemoryMB   int `json:"memory_mb"`           // MiB
	DiskMB     int `json:"disk_mb"`             // MiB
	Containers int `json:"containers"`          // number of containers
	CPUMilli   int `json:"cpu_milli,omitempty"` // thousandths of a core
}

// A Status is an app with the state of its instances.
type Status struct {
	App       App        `json:"app"`
	Instances []Instance `json:"instances"` // ordered by index; never null

	// Awaited means that no instance can take requests, but one will soon: routers let them wait.
	Awaited bool `json:"awaited,omitempty"`

	URLs []string `json:"urls"` // public URLs of the app, such as http://web.lattice.localhost:8080

	PortAddresses []PortAddress `json:"tcp,omitempty"` // public addresses of its PortRoutes

	HostPaths []HostPath `json:"host_paths,omitempty"` // the cells on which its project has written to the host paths that it mounts

	// PortsClosed means that it is a Compose service of which nothing runs, so that others may have its ports.
	PortsClosed bool `json:"ports_closed,omitempty"`
}

// KnownPorts returns the ports of the app, the primary one first. The image's ports are only known
// while it has an instance on a cell; otherwise the result is empty.
func (s Status) KnownPorts() []int {
	ports := s.App.Ports
	for _, in := range s.Instances {
		if len(ports) > 0 {
			break
		}
		for _, p := range in.Ports {
			ports = append(ports, p.Container)
		}
	}
	return ports
}

// SameLabels reports whether two cells have the same labels. It is quick if they share the map, as they do in one plan after another.
func (c *Cell) SameLabels(other *Cell) bool {
	return reflect.ValueOf(c.Labels).UnsafePointer() == reflect.ValueOf(other.Labels).UnsafePointer() || maps.Equal(c.Labels, other.Labels)
}

// SortInstances puts an app's instances in the order of Status.Instances: by index, and within an index, the one that users mean by it
// first. That is the newest running instance that isn't on its way out, if there is one. revision is the app's current revision.
func SortInstances(all []Instance, revision uint64) {
	rank := func(in *Instance) int {
		switch {
		case in.Leaving():
			return 3
		case in.IsRolledBack(revision):
			return 2
		case in.State != Running:
			return 1
		}
		return 0
	}

	slices.SortFunc(all, func(a, b Instance) int {
		if a.Index != b.Index {
			return cmp.Compare(a.Index, b.Index)
		}
		return cmp.Or(cmp.Compare(rank(&a), rank(&b)), cmp.Compare(b.Revision, a.Revision), strings.Compare(a.ID, b.ID))
	})
}

// IsRolledBack reports whether the app has returned from the instance's revision to an earlier one, which is now current.
// Such an instance stays until its predecessor counts as healthy.
func (in Instance) IsRolledBack(current uint64) bool { return in.Revision > current }

// SameRoutes reports whether two instances are equal in the fields that RouteConfig keeps.
func (in *Instance) SameRoutes(other *Instance) bool {
	return in.ID == other.ID && in.App == other.App && in.Index == other.Index &&
		in.Revision == other.Revision && in.GUID == other.GUID && in.Cell == other.Cell &&
		in.State == other.State && in.Since.Equal(other.Since) && in.Unready == other.Unready &&
		in.Draining == other.Draining && in.Stopping == other.Stopping && in.Stray == other.Stray &&
		in.Health == other.Health && in.NotListening == other.NotListening && in.StopsWhenIdle() == other.StopsWhenIdle() &&
		in.IP == other.IP && in.Host == other.Host && slices.Equal(in.Ports, other.Ports)
}

// String describes the progress of an image pull.
func (p PullProgress) String() string {
	if p.Total <= 0 {
		return "pulling the image: " + human.Size(p.Done) + " so far"
	}
	return fmt.Sprintf("pulling the image: %s of %s (%d%%)", human.Size(p.Done), human.Size(p.Total), min(100, p.Done*100/p.Total))
}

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

// States of an instance, in lifecycle order.
const (
	Unclaimed State = "UNCLAIMED" // not placed on a cell yet
	Claimed   State = "CLAIMED"   // placed on a cell and starting
	Running   State = "RUNNING"   // started; the flags decide whether the instance gets requests
	Crashed   State = "CRASHED"   // waiting to be restarted
)

// A HealthStatus is the result of the health check of a Compose service, in Docker's words.
type HealthStatus string

// Health statuses.
const (
	HealthStarting  HealthStatus = "starting" // the check has neither passed nor failed often enough yet
	HealthHealthy   HealthStatus = "healthy"
	HealthUnhealthy HealthStatus = "unhealthy" // the check has failed Check.Failures times in a row, but may pass again
)

// ListenTimeout is how long an Instance is NotListening at most, unless it has a Baseline to meet.
const ListenTimeout = 30 * time.Second

// Cause classifies Instance.Reason. Reason is for people and may be reworded; programs should use Cause. The cause may
// be empty or unknown, since cells and brains of other versions know other causes.
type Cause string

// Causes set by the cell. A process that fails with an exit code has no cause, because only the log can explain the
// failure.
const (
	CauseImage        Cause = "image"         // the image can't be pulled
	CauseCommand      Cause = "command"       // the start command doesn't exist or can't be executed
	CauseStarting     Cause = "starting"      // the container runs, but the health check hasn't passed yet
	CauseAtWork       Cause = "at-work"       // not healthy in time, but gets longer: the instance has a volume and is visibly busy
	CauseDataChanged  Cause = "data-changed"  // not started, because a failed update has changed the volumes
	CauseNewerData    Cause = "newer-data"    // not started, because the data is newer than the records of a restored brain
	CauseStartTimeout Cause = "start-timeout" // the health check didn't pass within App.StartTimeout
	CauseUnhealthy    Cause = "unhealthy"     // the health check fails after having passed
	CauseUnready      Cause = "unready"       // the readiness check fails, so the running instance gets no requests
	CauseReadyTimeout Cause = "ready-timeout" // the readiness check has never passed, although there was plenty of time
	CauseCompleted    Cause = "completed"     // the process ended by itself, with exit code 0
	CauseMemory       Cause = "memory"        // the instance exceeded the memory limit
	CauseDisk         Cause = "disk"          // the instance exceeded the disk limit
	CauseCellDisk     Cause = "cell-disk"     // the disk of the cell is full
	CauseCellMemory   Cause = "cell-memory"   // the cell has run out of memory, although the instance was within its limit
	CauseKilled       Cause = "killed"        // the instance was stopped, and had to be killed after App.StopGrace
	CauseStopped      Cause = "stopped"       // a user has stopped, or not yet started, the container of a Compose service
	CauseLease        Cause = "lease"         // frozen or not started, because the cell lacks the lease for a volume
	CauseClosedPort   Cause = "closed-port"   // the instance is healthy, but doesn't listen on an expected port
)

// Causes set by the scheduler.
const (
	CauseRoom Cause = "room" // no cell that the placement rules allow has room for the instance
	CauseTurn Cause = "turn" // will start later: too many instances are starting, or the volume is being copied
	// CauseVolume means that the cell with the volume can't run the instance now. Cells also set this cause while
	// another instance still uses the volume.
	CauseVolume Cause = "volume"

	CauseHostPath Cause = "host-path" // the cell with the instance's host path can't run it now
	CausePeer     Cause = "peer"      // a rollout won't stop the instance while another instance of the app is down
	CausePlatform Cause = "platform"  // no cell has a platform that the image and the placement rules allow
	CauseNetwork  Cause = "network"   // waiting for the instance that owns the shared network; also set by the cell
)

// An Obstacle says what keeps an instance off the cells that the scheduler has examined. It may be empty or unknown, like a Cause.
type Obstacle string

// Obstacles.
const (
	ObstacleRoom       Obstacle = "room"        // the cells that would do are full
	ObstaclePlatform   Obstacle = "platform"    // no cell has a platform that the instance can run on
	ObstacleHostAccess Obstacle = "host-access" // cells don't allow a path or their network
	ObstaclePrivileged Obstacle = "privileged"  // cells don't allow privileged apps
	ObstacleLabel      Obstacle = "label"       // cells lack a required label
	ObstacleZone       Obstacle = "zone"        // cells are in other zones
	ObstacleOwnCell    Obstacle = "own-cell"    // the cell that has the instance's data is gone, or a host path ties the instance to it
	ObstacleOther      Obstacle = "other"       // cells are ruled out for another reason, such as a drain or a missing device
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

	// Withheld means that the placement isn't sent to the cell yet, because a container on another cell still writes to
	// the same data.
	Withheld bool `json:"withheld,omitempty"`

	// Ended is the last report of a Completed instance. Such an instance needs no cell, unless the container is kept.
	Ended *Instance `json:"ended,omitempty"`
}

// An Instance is the state of a running copy of an app, as reported by the cell. The brain adds the instances that have
// no cell yet.
type Instance struct {
	ID       string `json:"id,omitempty"` // Placement.ID; empty while Unclaimed
	App      string `json:"app"`
	Index    int    `json:"index"`
	Revision uint64 `json:"revision"`
	GUID     string `json:"guid,omitempty"` // changes with every start of a process
	Cell     string `json:"cell,omitempty"`

	State    State     `json:"state"`
	Since    time.Time `json:"since"`              // when State last changed
	Unready  bool      `json:"unready,omitempty"`  // Running, but gets no new requests because the readiness check fails
	Draining bool      `json:"draining,omitempty"` // Running, but gets no new requests; stopped when the open requests have finished
	Stopping bool      `json:"stopping,omitempty"` // gets no requests and no longer counts as running
	Stray    bool      `json:"stray,omitempty"`    // running, but unknown to this brain's store

	// NotListening is set while a Running instance of a Compose service doesn't accept connections yet, for at most
	// ListenTimeout, or in an update until it meets the Baseline. Meanwhile requests wait, and the instance doesn't replace
	// a listening instance.
	NotListening bool `json:"not_listening,omitempty"`

	// Settling is set for a Running instance of a Compose service without a health check, until its cell has seen it run for
	// half a second. In an update, it must run for 3 seconds and meet the Baseline.
	Settling bool `json:"settling,omitempty"`

	// NoClients is set with CauseDataChanged if the cell has watched every container of the failed version from start to
	// end, and no client has sent it anything.
	NoClients bool `json:"no_clients,omitempty"`

	Survey *Survey `json:"survey,omitempty"` // set for an old instance while an update waits for its Baseline

	// SharesNetwork means that IP belongs to an instance of another app; see Spec.NetworkOf. Known only on the cell.
	SharesNetwork bool `json:"-"`

	// Health is set for a Running instance of a Compose service with a health check. An instance that isn't healthy is
	// Unready, but still gets requests while no other instance is ready.
	Health HealthStatus `json:"health,omitempty"`

	// PausedFor is the reason why the cell has briefly paused the instance, such as "a backup". Meanwhile requests
	// wait, and health checks are suspended.
	PausedFor string `json:"paused_for,omitempty"`

	Sleep *SleepStatus `json:"sleep,omitempty"` // set only for a Running instance of an app that sleeps when idle

	HookFailure string `json:"hook_failure,omitempty"` // why a hook of Spec.PostStart has failed; the container keeps running

	// SnapshotHookFailed is set from a failure of the hooks in Scale.PreSnapshot until they succeed.
	SnapshotHookFailed bool `json:"snapshot_hook_failed,omitempty"`

	// OpenRequests counts the requests that a Draining instance is waiting for, until DrainUntil at the latest.
	OpenRequests OpenRequests `json:"open_requests,omitzero"`
	DrainUntil   time.Time    `json:"drain_until,omitzero"` // the deadline for stopping a draining instance

	Crashes int           `json:"crashes"`           // in a row; reset after it has run for a while, see lifecycle.CrashReset
	Reason  string        `json:"reason,omitempty"`  // why the instance last crashed, or is waiting
	Cause   Cause         `json:"cause,omitempty"`   // classifies Reason
	RetryAt time.Time     `json:"retry_at,omitzero"` // when a Crashed instance restarts
	Pull    *PullProgress `json:"pull,omitempty"`    // set while the image is being pulled

	// Obstacle is set by the brain if Reason says why the instance, or its successor, fits on no cell.
	Obstacle Obstacle `json:"obstacle,omitempty"`

	// Irreplaceable is set by the brain for a stopped or crashed container of an old revision whose successor fits on no cell.
	Irreplaceable bool `json:"irreplaceable,omitempty"`

	CrashingSince  time.Time      `json:"crashing_since,omitzero"`  // the first of Crashes; zero if there are none
	RecentFailures RecentFailures `json:"recent_failures,omitzero"` // unlike Crashes, only reset after an hour
	MemoryGrowth   MemoryGrowth   `json:"memory_growth,omitzero"`   // set if the instance has made its cell run out of memory

	MemoryMB int `json:"memory_mb,omitempty"` // limits, in MiB; 0: unlimited
	DiskMB   int `json:"disk_mb,omitempty"`

	IP    string        `json:"ip,omitempty"`    // of the container, in the private network
	Host  string        `json:"host,omitempty"`  // of the cell, where Ports[i].Host is reachable
	Ports []PortMapping `json:"ports,omitempty"` // the first is the primary port

	// Listeners lists, in order, up to MaxListeners addresses at which the instance accepts connections. Nil: not known
	// yet, or not reported by the cell's version.
	Listeners   []Listener   `json:"listeners,omitzero"`
	ClosedPorts []ClosedPort `json:"closed_ports,omitempty"` // the ports on which the instance should listen but doesn't

	MemoryBytes int64   `json:"memory_bytes,omitempty"` // in use
	CPUPercent  float64 `json:"cpu_percent,omitempty"`  // 100 is a full core
	DiskBytes   int64   `json:"disk_bytes,omitempty"`   // written by the container; may be minutes old

	ContainerStatus // of a Compose service

	Task *AttemptStatus `json:"task,omitempty"` // set if this is an attempt of the task named App

	// Known only on the instance's cell:
	DNS     *DNSConfig `json:"-"` // nil: the default; must not be modified
	Routing *Routing   `json:"-"` // of the app when the instance was created, or of the task; must not be modified
	Fork    ForkRole   `json:"-"`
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

// An instance enters a crash loop after CrashLoop consecutive crashes, and recovers by staying healthy for StableTime.
const (
	CrashLoop  = 3
	StableTime = time.Minute
)

// PullProgress is the progress of an image pull, in bytes. Total is 0 until the size is known.
type PullProgress struct {
	Done  int64 `json:"done"`  // bytes
	Total int64 `json:"total"` // bytes; 0: not known yet
}

// A PortMapping maps a container port to a port on the cell, for routers that can't use the private network.
type PortMapping struct {
	Container int `json:"container"` // port in the container
	Host      int `json:"host"`      // 0: closed, because all routers use the private network

	// StandIn is the port that really gets the traffic for Container, or 0. Only routers set it; see WithStandIns.
	StandIn int `json:"-"`
}

// CellState is the brain's view of a cell's health.
type CellState string

// Cell states.
const (
	CellAlive   CellState = "ALIVE"
	CellSuspect CellState = "SUSPECT" // not responding; routes are kept, but the cell gets no new instances
	CellDead    CellState = "DEAD"    // the cell's instances are replaced on other cells
)

// A Cell is a node that runs containers.
type Cell struct {
	ID      string            `json:"id"`
	Zone    string            `json:"zone"`             // failure zone
	Labels  map[string]string `json:"labels,omitempty"` // for placement rules
	Address string            `json:"address"`          // hostname or IP address, without port
	State   CellState         `json:"state"`
	// SlowUntil is set while a suspect cell is merely slow, meaning that the cell's machine still accepts connections.
	// A cell that hasn't responded by this time is considered dead.
	SlowUntil time.Time `json:"slow_until,omitzero"`
	// DisconnectedSince is set while a live cell's reports don't reach the leader. It's the time of the last one, or when the leader
	// began to expect one. Such a cell keeps its instances and routes, but gets no changes and no new instances.
	DisconnectedSince time.Time `json:"disconnected_since,omitzero"`
	// Draining means that the cell gets no new instances, and existing instances are moved to other cells.
	Draining         bool          `json:"draining,omitempty"`
	AllowsPrivileged bool          `json:"allows_privileged,omitempty"` // runs apps with App.Privileged
	Version          string        `json:"version"`
	Protocol         PeerProtocol  `json:"protocol,omitempty"` // the protocol number of that version; 0 if unknown
	Platform         string        `json:"platform,omitempty"` // such as linux/arm64; empty if the cell's labels leave no room in gossip
	RunsRouter       bool          `json:"router,omitempty"`   // the cell also runs a router
	Capacity         Resources     `json:"capacity"`
	Used             Resources     `json:"used"`                   // by placements; set by the brain
	UnlimitedMB      int           `json:"unlimited_mb,omitempty"` // the part of Used.MemoryMB that instances and tasks without a limit use
	HostResources    HostResources `json:"host,omitzero"`
	HostStatus       *HostStatus   `json:"vitals,omitempty"`    // from the latest report, if any
	DiskFault        DiskFault     `json:"disk_fault,omitzero"` // why the cell can't write to its disk; zero if it can

	// VolumesUnknown means that the cell's latest report doesn't list its volumes, as just after its start. Volumes that it has lost
	// don't show as lost meanwhile.
	VolumesUnknown bool `json:"volumes_unknown,omitempty"`

	// Unreachable lists the IDs of live cells that this cell can't reach through the private network, although no
	// firewall there is known to block the traffic.
	Unreachable []string `json:"unreachable,omitempty"`

	FloatingAddresses []netip.Addr `json:"floating_addresses,omitempty"` // the addresses that the cell's router holds now

	NoSnapshots string `json:"no_snapshots,omitempty"` // why the cell doesn't support snapshots, with advice
}

// Slow reports whether the cell doesn't respond although Lattice is still running there.
func (c Cell) Slow() bool { return c.State == CellSuspect && !c.SlowUntil.IsZero() }

// IsDisconnected reports whether the cell is alive but doesn't reach the leader.
func (c Cell) IsDisconnected() bool { return c.State == CellAlive && !c.DisconnectedSince.IsZero() }

// IsConnected reports whether the cell is alive and reaches the leader. Only then is its last report up to date.
func (c Cell) IsConnected() bool { return c.State == CellAlive && !c.IsDisconnected() }

// IsSchedulable reports whether the cell takes new instances.
func (c Cell) IsSchedulable() bool {
	return c.IsConnected() && !c.Draining && c.Protocol.IsSupported() && !c.DiskFault.IsBroken()
}

// InstanceCount is the number of running and starting instances on a cell.
type InstanceCount struct{ Running, Claimed int }

// Resources describes the capacity of a cell, or the needs of an instance.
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

	// Awaited means that no instance can take requests yet, but an instance soon will, so routers hold the requests.
	Awaited bool `json:"awaited,omitempty"`

	URLs []string `json:"urls"` // public URLs of the app, such as http://web.lattice.localhost:8080

	PortAddresses []PortAddress `json:"tcp,omitempty"` // the public addresses of the app's PortRoutes

	HostPaths []HostPath `json:"host_paths,omitempty"` // the cells on which the project has written to the app's host paths

	// PortsClosed is set for a Compose service with no running containers, whose ports other apps may take.
	PortsClosed bool `json:"ports_closed,omitempty"`

	ForkOf   string   `json:"fork_of,omitempty"`   // the parent, if the app's project is a fork
	ForkAuth []string `json:"-" secret:"password"` // Fork.BasicAuth of the app's project, for routers
	ForkKey  string   `json:"-" secret:"value"`    // signs the cookies of the fork's visitors; unlike ForkAuth, no user can read it
}

// KnownPorts returns the ports of the app, starting with the primary port. The image's ports are only known while the
// app has an instance on a cell; otherwise the result is empty.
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

// SameLabels reports whether two cells have the same labels. The comparison is fast if the map is shared, as is usual
// between consecutive plans.
func (c *Cell) SameLabels(other *Cell) bool {
	return reflect.ValueOf(c.Labels).UnsafePointer() == reflect.ValueOf(other.Labels).UnsafePointer() || maps.Equal(c.Labels, other.Labels)
}

// SortInstances sorts an app's instances in the order of Status.Instances, which is by index. Within an index, the
// instance that users mean comes first: preferably the newest running instance that isn't being retired. revision is
// the app's current revision.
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

// IsRolledBack reports whether the app has been rolled back from the instance's revision to the earlier revision
// current. Such an instance stays until the restored instance counts as healthy.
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

package scheduler

import (
	"log/slog"
	"net/netip"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
)

// Store persists the desired state. Commit is atomic and returns once the change is on
// disk.
type Store interface {
	ID() string
	Load() (app.StoreState, error)
	Commit(app.StoreChange) error
}

// Members returns the cells that gossip knows now, and a channel that is closed when the list changes. Dead cells may
// be missing.
type Members func() (cells []app.Cell, changed <-chan struct{})

// Config configures a Scheduler. All functions but Members may be nil.
type Config struct {
	Store         Store
	Members       Members
	Domain        string            // of the cluster
	ReservedHosts []string          // Lattice's own full host names, which no app may take
	ForkKey       string            // see app.Status.ForkKey
	Placement     placement.Options // how to choose cells
	Overcommit    bool              // sleeping instances count with their current memory usage, not their size when awake
	// RestartGrace is how long after a start of the brain a missing cell counts as suspect instead of dead, and how
	// long a task waits for a dead cell to return.
	RestartGrace time.Duration

	// MachineRuns reports whether a cell's machine and containers are running, even if the cell is dead. The channel of
	// Members must announce changes. The function must return quickly. Nil means always false.
	MachineRuns func(cell string) bool

	// SeenDead reports whether a missing cell is known to be dead, and so needs no RestartGrace. The channel of Members
	// must announce changes. The function must return quickly. Nil means always false.
	SeenDead func(cell string) bool

	// OnlyBrain returns the name of the brain if the cluster has no other, or else "". It must be quick, and must not call
	// the Scheduler. Nil means always "".
	OnlyBrain func() string

	// Joined are the cells that were already there in the previous term. Their first appearance is no event.
	// The scheduler owns the slice.
	Joined []string

	// EditedProjects returns the projects that have editors who are limited to projects, including projects without
	// apps.
	EditedProjects func() []string

	// Accounts returns all users and named tokens. It must return quickly, and must not call the Scheduler.
	Accounts func() []app.Principal

	// Rights returns the current rights of the owner of a record. The function must return quickly, and must not call the Scheduler.
	// It is only needed for tasks that run as an app.
	Rights func(app.Owner) app.Principal

	RebalanceNewCells bool // move instances to cells that join, one at a time
	// OpenRequests returns the open requests of an instance that was removed from the routers at the given time. Nil
	// means no open requests.
	OpenRequests func(in app.Instance, out time.Time) app.OpenRequests
	// EmitEvent receives all events, and must return quickly.
	EmitEvent func(app.Event)
	// TasksDeleted is called after tasks have been deleted. Until it returns, nothing else can be changed.
	TasksDeleted func(names ...string)
	Log          *slog.Logger

	// DefaultEgress returns the egress limit for a project without such a setting, or nil. The function must return
	// quickly, and must not call the Scheduler.
	DefaultEgress func(project string) *app.Egress

	Forks *app.ForkIndex // the scheduler keeps it up to date; may be nil

	// TCP and UDP routes without a port are assigned a port from FirstTCPPort to LastTCPPort. ReservedPorts returns
	// ports that no route can have, with the user of each, and RouterPorts the ports of the HTTP router, see
	// app.AppStatus.
	FirstTCPPort, LastTCPPort int
	ReservedPorts             func() map[int]string
	RouterPorts               func() []int
	// PortsInUse returns the ports that other programs have on the machines of the routers. By
	// also names the machine.
	PortsInUse func() []app.PortInUse
	// LacksAddress reports whether an address is known to be absent from all routers' machines. Nil means always false.
	LacksAddress func(netip.Addr) bool

	// NetworkRange is the range of the private network for a store that has no range yet. If zero, apps and cells get
	// no addresses.
	NetworkRange netip.Prefix
	// NeedsHostPorts reports whether a router can't reach the containers of a cell through the private network. If that
	// isn't certain, a cell that has joined before keeps the previous setting. The function must return quickly. Nil
	// means that host ports are never needed.
	NeedsHostPorts func(cell string) (needs, certain bool)
}

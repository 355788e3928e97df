package placement

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"lattice/app"
)

// Input is everything a plan depends on. Plan does not modify the Input.
type Input struct {
	Apps        []app.App
	Revisions   map[app.RevisionKey]*app.App // every revision that Apps and Instances refer to
	Instances   []Instance
	Stopping    map[string]app.Resources // by cell: still used by instances that are no longer placed
	Tasks       []Task                   // the tasks that have not ended
	Cells       []app.Cell
	Drains      map[string]app.CellDrain // by cell; only draining cells
	Images      map[string][]string      // by cell: images already there; may be incomplete
	VolumeCells map[app.VolumeKey]string // which cell holds each named volume that an instance or task has used
	HostPaths   map[string]app.HostPaths // by project
	Headroom    []app.Headroom           // of the projects that have a quota
	Options
}

// Options control how cells are chosen.
type Options struct {
	Pack             bool // fill each cell in turn (bin packing) instead of spreading the load
	MaxStarts        int  // limit of instances and tasks starting at the same time; 0: no limit
	MaxStartsPerCell int  // the same limit for each cell; 0: no limit
}

// An Instance is a placement together with its observed state.
type Instance struct {
	app.Placement
	Health   Health
	Starting bool // neither healthy nor failed yet; cleared once the start takes too long
	UsedMB   int  // memory in use, in MiB, for an instance without a limit; 0 if not measured
	// AsleepMB is the MiB that count instead of the limit or UsedMB, while the instance sleeps and memory is
	// overcommitted.
	AsleepMB    int
	Crashes     int
	CrashReason string // the reason for the last crash, or for not being ready
	Kept        bool   // the cell keeps the container while the instance isn't running
	NeverReady  bool   // running, but didn't become ready in time
	Busy        bool   // running, and may have open requests, or get new requests from a router with an old table
}

// Health says whether an instance can serve requests.
type Health int

// Health values, from worst to best.
const (
	Unhealthy Health = iota // starting, crashed or not ready
	Unknown                 // not reported since the brain started, or on a suspect cell
	Healthy
)

// A Task is placed on a cell or waiting for placement. Tasks are never moved: if the cell is gone, the scheduler
// decides whether to retry.
type Task struct {
	Name     string
	App      *app.App
	Cell     string // empty: waiting for a cell
	Starting bool   // like Instance.Starting
	UsedMB   int    // like Instance.UsedMB

	LimitedBuild bool // the task counts against app.MaxProjectBuilds
}

// A Decision lists the changes that give every app its instances and every task
// a cell.
type Decision struct {
	Stop        []app.Placement // no longer wanted, or on a dead cell
	Drain       []app.Placement // the instances to keep out of the routers; a later plan stops each once no longer Busy
	Start       []app.Placement // ID and At are for the caller to set
	Tasks       []Task          // the tasks that get a cell
	Unplaceable []app.Unplaceable
	Rollouts    []RolloutChange
}

// A RolloutChange moves a rollout to another state.
type RolloutChange struct {
	App    string
	State  app.RolloutState
	Reason string
}

// Plan compares the desired apps with the current placements and decides on the changes. Plan is a pure function: the
// same input, in any order, gives the same output.
//
// Reconciling. Each index of an app gets one up-to-date placement: at the desired revision, on a cell that is neither
// dead nor draining, and not marked Replace. A placement on a dead or unknown cell is removed at once. An outdated
// placement is kept until the replacement is healthy, then drained, and stopped once no longer busy; only a few are
// replaced at a time. So a healthy instance is never removed before its replacement serves, except with the strategy
// Recreate.
//
// Ended instances. An instance whose process has ended for good takes no resources and needs no cell. Such an instance
// counts as healthy if the process succeeded, and is only replaced at a new revision or on request.
//
// Compose services. Their containers outlive their processes, so a stopped service keeps its placements, and an
// instance that has ended keeps its share of the disk. A placement on a dead cell is only removed when another cell
// takes over, which doesn't happen if the service is stopped or never restarted.
//
// Volume affinity. An instance can only run on the cell that holds its named volumes. If that cell is dead the
// placement stays, and the instance continues when the cell returns. Two containers of the same instance never write to
// the same volume, so an outdated instance with a volume is stopped first, as soon as there is room for the
// replacement. Shared volumes of a project are created on the same cell, if there is room.
//
// Host paths. The same goes for a path of a cell's machine that the instance or its project has written to, except that
// a shared path is on every cell that declares the path. NFS ties an instance to no cell, but is handed over like a
// volume.
//
// Order. Instances that are down are replaced first. While any instance is down, a rollout stops no healthy instance
// before its replacement serves.
//
// Shared networks. An instance that uses the network of another app runs on the cell of that app's instance with the
// same index, and moves along. So the network's owner is placed where both can run.
//
// Choosing a cell. Candidates are alive, have room, and satisfy the app's placement rules. Plan prefers, in this order:
//
//  1. the zone with the fewest instances of the app
//  2. the cell with the fewest instances of the app
//  3. the cell with the most preferred labels
//  4. the least loaded cell: the root mean square of the memory, disk, cpu and container shares, where a starting
//     instance counts 33 times. A cell that already has the image may be up to 3 % more loaded.
//  5. the zone with the fewest containers
//  6. the lowest cell ID
//
// Memory. An instance without a limit counts with its measured usage. A new instance is expected to use as much as the
// app's other instances do on average. Usage only decides where new instances go, and never moves or stops an instance.
// The same goes for Instance.AsleepMB, so a cell may be over capacity once instances wake.
//
// Priority. Missing instances come before replacements. The first instance of each app comes before tasks, and tasks
// before further instances; larger before smaller.
//
// Projects. Nothing is placed beyond a project's headroom. A project that has less than an eighth of the limits for
// starts in use may exceed these limits, up to twice their value.
//
// The cost of a placement hardly depends on the number of cells or instances.
func Plan(in Input) Decision { return newPlannerFor(in).Plan(in.Tasks) }

// newPlannerFor returns a Planner with everything from in except the tasks.
func newPlannerFor(in Input) *Planner {
	p := NewPlanner(in.Options, in.Revisions)
	p.SetCells(in.Cells, in.Drains)
	p.SetImages(in.Images)
	p.SetHeadroom(in.Headroom)
	p.SetVolumeCells(in.VolumeCells)
	p.SetHostPaths(in.HostPaths)
	for cell, r := range in.Stopping {
		p.SetStopping(cell, r)
	}

	instances := slices.Clone(in.Instances)
	slices.SortFunc(instances, func(a, b Instance) int { return cmp.Or(strings.Compare(a.App, b.App), compareInstances(a, b)) })
	byApp := map[string][]Instance{}
	for len(instances) > 0 {
		name := instances[0].App
		n := 1
		for n < len(instances) && instances[n].App == name {
			n++
		}
		byApp[name] = instances[:n:n]
		instances = instances[n:]
	}

	for i := range in.Apps {
		a := &in.Apps[i]
		p.SetApp(a.Name, a, byApp[a.Name])
		delete(byApp, a.Name)
	}

	for _, name := range slices.Sorted(maps.Keys(byApp)) { // removed apps
		p.SetApp(name, nil, byApp[name])
	}
	return p
}

// compareInstances orders the instances of an app by index, the oldest first.
func compareInstances(a, b Instance) int {
	return cmp.Or(cmp.Compare(a.Index, b.Index), a.At.Compare(b.At), strings.Compare(a.ID, b.ID))
}

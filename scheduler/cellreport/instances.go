package cellreport

import (
	"encoding/json"
	"math"
	"net/netip"
	"slices"

	"lattice/app"
	"lattice/app/wire"
)

// An Instance is an instance or a task attempt as assigned to a cell by the brain.
type Instance struct {
	Cell     string
	App      string // or the task
	Index    int
	Revision uint64 // 0: unknown
	IsTask   bool

	HasPortRoutes bool // routers may send UDP to the instance's address, even if no ports are reported
}

var cellStates = []app.State{app.Claimed, app.Running, app.Crashed, app.Completed}

// checkInstances leaves out instances that contradict their placements. Instances that the cell was never given become
// strays, which still keep their volumes busy, but have no part in any app's routes, network, events or quota.
func (o *Objections) checkInstances(r *wire.CellReport, given Given) []app.Instance {
	kept := make([]app.Instance, 0, len(r.Instances))
	seen := make(map[string]bool, len(r.Instances))
	for i := range r.Instances {
		in := &r.Instances[i]
		placed, known := given.Instance(in.ID, in.App)
		isTask := in.Task != nil
		hasValidName := in.ID != "" && len(in.ID) <= maxNameBytes && app.IsAppName(in.App) && in.Index >= 0 && in.Index < app.MaxInstances

		fault := ""
		switch {
		case in.Cell != r.Cell, known && placed.Cell != r.Cell:
			fault = "belongs to another cell"
		case known && (in.App != placed.App || in.Index != placed.Index || isTask != placed.IsTask):
			fault = "has the ID of another instance"
		case known && placed.Revision != 0 && in.Revision > placed.Revision && !in.Stray: // an adoption can change the number
			fault = "has a newer revision than the cell was given"
		case !known && !hasValidName:
			fault = "has an invalid ID, name or index"
		case !slices.Contains(cellStates, in.State):
			fault = "has an invalid state"
		case seen[in.ID]:
			fault = "is listed twice"
		}
		if fault != "" {
			o.add("instance %.80q %s", in.Name(), fault)
			continue
		}

		seen[in.ID] = true
		kept = append(kept, *in)
		in = &kept[len(kept)-1] // only the copy is corrected
		in.Obstacle = ""        // only the brain knows these
		in.Irreplaceable = false

		if !known && !in.Stray && !given.FirstReport {
			o.add("instance %.80q was never placed on the cell, so it counts as a stray", in.Name())
			in.Stray = true
		}
		if !in.Stray {
			o.checkAddresses(in, placed, given)
		}
	}

	return kept
}

// checkAddresses removes addresses that would lead routers anywhere but to the cell, such as to another project's database.
func (o *Objections) checkAddresses(in *app.Instance, placed Instance, given Given) {
	if slices.ContainsFunc(in.Ports, isInvalidPort) {
		o.add("instance %.80q has an invalid port", in.Name())
		in.Ports = slices.DeleteFunc(slices.Clone(in.Ports), isInvalidPort)
	}

	if in.Host != "" && given.Address != "" && in.Host != given.Address {
		o.add("instance %.80q is at %.80q, but the cell is at %s", in.Name(), in.Host, given.Address)
		in.Host = ""
	}

	if in.IP == "" {
		return
	}
	ip, err := netip.ParseAddr(in.IP)
	isOnCell := in.IP == in.Host || !given.Subnet.IsValid() || given.Subnet.Contains(ip)

	// A container keeps its address when the cell gets another subnet. Other machines then use the container's host
	// ports.
	lacksHostPort := slices.ContainsFunc(in.Ports, func(p app.PortMapping) bool { return p.Host == 0 })
	isDialed := lacksHostPort || (len(in.Ports) == 0 && placed.HasPortRoutes)
	if err != nil || (isDialed && !isOnCell) {
		o.add("instance %.80q has the address %.80q, which is outside of the cell's subnet", in.Name(), in.IP)
		in.IP = ""
	}
}

func isInvalidPort(p app.PortMapping) bool {
	return p.Container < 1 || p.Container > math.MaxUint16 || p.Host > math.MaxUint16
}

// checkStrays keeps the assignments that could be stored if an admin adopts them.
func (o *Objections) checkStrays(r *wire.CellReport) []wire.Assignment {
	if len(r.Strays) == 0 {
		return r.Strays // an Assignment is so large that DeleteFunc's frame would grow the stack for every report
	}

	return slices.DeleteFunc(slices.Clone(r.Strays), func(as wire.Assignment) bool {
		_, err := json.Marshal(as)
		if err == nil && as.Task == nil {
			err = as.App.Validate()
		}
		need := as.App.Resources()
		if err == nil && min(need.MemoryMB, need.DiskMB, need.CPUMilli) >= 0 {
			return false
		}

		o.add("the stray %.80q can't be adopted, because its settings are invalid", as.App.Name) // err might quote a variable
		return true
	})
}

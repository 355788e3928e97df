package simulate

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// A Stage is the settled state of the cluster after an event.
type Stage struct {
	Event        string        `json:"event"`
	PlanningTime time.Duration `json:"took_ns"`
	Plans        int           `json:"plans"`
	Started      int           `json:"started"` // instances and tasks
	Stopped      int           `json:"stopped"`
	Placed       int           `json:"placed"` // instances that are running
	Wanted       int           `json:"wanted"`
	Tasks        int           `json:"tasks,omitempty"` // that have a cell
	Waiting      int           `json:"waiting,omitempty"`
	Unplaceable  []Unplaceable `json:"refused"`         // by app
	NotDrained   []string      `json:"stuck,omitempty"` // cells that could not be drained for their upgrade
	// how often an app had fewer instances than desired during an upgrade or rebalance, although there was room
	Degraded int `json:"below"`

	Cells []CellUsage             `json:"cells"` // by ID
	All   UsageSummary            `json:"all"`
	Zones map[string]UsageSummary `json:"zones"`
}

// Unplaceable counts the instances of an app, or a task, that fit on no cell.
type Unplaceable struct {
	App    string `json:"app,omitempty"`
	Task   string `json:"task,omitempty"`
	Count  int    `json:"count"`
	Reason string `json:"reason"` // of the first instance
}

// A CellUsage is the capacity and usage of a cell.
type CellUsage struct {
	ID       string        `json:"id"`
	Zone     string        `json:"zone"`
	Used     app.Resources `json:"used"`
	Capacity app.Resources `json:"capacity"`
}

// A UsageSummary summarizes the usage of several cells.
type UsageSummary struct {
	Cells      int        `json:"cells"`
	Instances  int        `json:"instances"`
	Memory     ShareStats `json:"memory"`
	Disk       ShareStats `json:"disk"`
	CPU        ShareStats `json:"cpu"`
	Containers ShareStats `json:"containers"`
}

// ShareStats are statistics of the used shares of a resource; 1 means fully used.
type ShareStats struct {
	Min    float64 `json:"min"`
	Mean   float64 `json:"mean"`
	Max    float64 `json:"max"`
	StdDev float64 `json:"stddev"` // of the population
}

// CV returns the coefficient of variation: the standard deviation divided by the mean.
func (s ShareStats) CV() float64 {
	if s.Mean == 0 {
		return 0
	}
	return s.StdDev / s.Mean
}

// Summary describes the stage in one line.
func (st Stage) Summary() string {
	text := fmt.Sprintf("%d of %d instances placed", st.Placed, st.Wanted)
	if st.Tasks > 0 {
		text += fmt.Sprintf(", %d tasks", st.Tasks)
	}

	refused := 0
	for _, r := range st.Unplaceable {
		refused += r.Count
	}

	text += fmt.Sprintf(", %d refused, %d started, %d stopped; %d plans took %s",
		refused, st.Started, st.Stopped, st.Plans, st.PlanningTime.Round(100*time.Microsecond))
	if len(st.NotDrained) > 0 {
		text += fmt.Sprintf("; %d cells could not be emptied", len(st.NotDrained))
	}
	return text
}

// Fits reports whether everything has a cell and all cells could be upgraded.
func (st Stage) Fits() bool { return len(st.Unplaceable) == 0 && len(st.NotDrained) == 0 }

// recordUnplaceable replaces the unplaceable instances and tasks with the results of the last plan.
func (st *Stage) recordUnplaceable(refused []app.Unplaceable) {
	st.Unplaceable = []Unplaceable{}
	st.Waiting = 0
	at := map[Unplaceable]int{}
	for _, r := range refused {
		if r.Cause == app.CauseTurn {
			st.Waiting++
			continue
		}

		who := Unplaceable{App: r.App, Task: r.Task}
		i, known := at[who]
		if !known {
			i = len(st.Unplaceable)
			at[who] = i
			who.Reason = r.Reason
			st.Unplaceable = append(st.Unplaceable, who)
		}
		st.Unplaceable[i].Count++
	}

	slices.SortFunc(st.Unplaceable, func(a, b Unplaceable) int {
		return cmp.Or(strings.Compare(a.App, b.App), strings.Compare(a.Task, b.Task))
	})
}

// countDegraded counts apps with missing instances. An upgrade or a rebalance must not cause
// any.
func (st *Stage) countDegraded(w *Cluster) {
	if !strings.HasPrefix(st.Event, "upgrade") && !strings.HasPrefix(st.Event, "rebalance") {
		return
	}

	short := map[string]bool{}
	for _, r := range st.Unplaceable {
		short[r.App] = true
	}

	for name, a := range w.apps {
		if len(w.instances[name]) < a.DesiredInstances() && !short[name] {
			st.Degraded++
		}
	}
}

// measure computes the usage of all cells.
func (st *Stage) measure(w *Cluster) {
	used := map[string]app.Resources{}
	take := func(cell string, a app.App) {
		u := used[cell]
		u.Add(a.Resources(), 1)
		used[cell] = u
	}

	for name, a := range w.apps {
		st.Wanted += a.DesiredInstances()
		st.Placed += len(w.instances[name])
		for _, p := range w.instances[name] {
			take(p.Cell, a)
		}
	}

	for _, t := range w.tasks {
		if t.Cell != "" {
			st.Tasks++
			take(t.Cell, *t.App)
		}
	}

	st.Zones = map[string]UsageSummary{}
	byZone := map[string][]CellUsage{}
	for _, id := range w.cellIDs() {
		c := w.cells[id]
		f := CellUsage{ID: id, Zone: c.Zone, Used: used[id], Capacity: c.Capacity}
		st.Cells = append(st.Cells, f)
		byZone[c.Zone] = append(byZone[c.Zone], f)
	}

	st.All = summarize(st.Cells)
	for zone, fills := range byZone {
		st.Zones[zone] = summarize(fills)
	}
}

func summarize(fills []CellUsage) UsageSummary {
	s := UsageSummary{Cells: len(fills)}
	for _, f := range fills {
		s.Instances += f.Used.Containers
	}
	s.Memory = shareStats(fills, func(r app.Resources) int { return r.MemoryMB })
	s.Disk = shareStats(fills, func(r app.Resources) int { return r.DiskMB })
	s.CPU = shareStats(fills, func(r app.Resources) int { return r.CPUMilli })
	s.Containers = shareStats(fills, func(r app.Resources) int { return r.Containers })
	return s
}

func shareStats(fills []CellUsage, of func(app.Resources) int) ShareStats {
	if len(fills) == 0 {
		return ShareStats{}
	}

	s := ShareStats{Min: math.Inf(1)}
	share := func(f CellUsage) float64 { return float64(of(f.Used)) / float64(max(1, of(f.Capacity))) }
	for _, f := range fills {
		v := share(f)
		s.Min = min(s.Min, v)
		s.Max = max(s.Max, v)
		s.Mean = s.Mean + v/float64(len(fills))
	}

	for _, f := range fills {
		d := share(f) - s.Mean
		s.StdDev += d * d / float64(len(fills))
	}

	s.StdDev = math.Sqrt(s.StdDev)
	return s
}

package simulate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
)

// A Cluster is a simulated cluster.
type Cluster struct {
	cells     map[string]app.Cell
	lost      map[string]app.Cell
	apps      map[string]app.App
	instances map[string][]placement.Instance // by app
	tasks     []placement.Task
	planner   *placement.Planner
	options   placement.Options
	drains    map[string]app.CellDrain
	lastID    int
}

// New returns the cluster of a scenario before any events. Nothing is placed except for the instances that the cells
// already run.
func New(s Scenario) (*Cluster, error) {
	w := newCluster(s.Options())
	return w, w.Add(s)
}

// Add adds the cells, apps and tasks of a scenario.
func (cl *Cluster) Add(s Scenario) error {
	if err := s.Validate(); err != nil {
		return err
	}
	for i, c := range s.Cells {
		if err := cl.addCells(c, fmt.Sprint("running", i)); err != nil {
			return err
		}
	}

	for _, a := range s.Apps {
		if err := cl.addApps(a); err != nil {
			return err
		}
	}

	for _, t := range s.Tasks {
		cl.addTasks(t)
	}
	return nil
}

// FromCluster returns a simulation of a real cluster's current state.
func FromCluster(cells []app.Cell, apps []app.Status, tasks []app.Task, o placement.Options) *Cluster {
	w := newCluster(o)
	for _, c := range cells {
		w.cells[c.ID] = c
	}

	for _, s := range apps {
		a := s.App
		a.Rollout = nil // assume that it has finished
		a.MemoryMB = cmp.Or(a.MemoryMB, averageUsage(s.Instances))
		w.apps[a.Name] = a
		for _, in := range s.Instances {
			if in.ID != "" && !in.Leaving() {
				w.addInstance(a, in.Index, in.Cell)
			}
		}
	}

	for _, t := range tasks {
		if cur := t.CurrentAttempt(); cur != nil {
			if t.Instance != nil {
				t.App.MemoryMB = cmp.Or(t.App.MemoryMB, t.Instance.CountedMemoryMB())
			}
			w.tasks = append(w.tasks, placement.Task{Name: t.Name, App: &t.App, Cell: cur.Cell})
		}
	}
	return w
}

// averageUsage returns the memory in MiB that the measured instances without a limit use on average, or 0.
func averageUsage(instances []app.Instance) int {
	sum, n := 0, 0
	for _, in := range instances {
		if mb := in.CountedMemoryMB(); mb > 0 {
			sum, n = sum+mb, n+1
		}
	}
	return sum / max(1, n)
}

func newCluster(o placement.Options) *Cluster {
	return &Cluster{
		cells:     map[string]app.Cell{},
		lost:      map[string]app.Cell{},
		apps:      map[string]app.App{},
		instances: map[string][]placement.Instance{},
		planner:   placement.NewPlanner(o, nil),
		options:   o,
		drains:    map[string]app.CellDrain{},
	}
}

func (cl *Cluster) addCells(cs CellGroup, running string) error {
	for i, c := range cs.expand() {
		if _, taken := cl.cells[c.ID]; taken {
			return app.Invalid("two cells are called %q: give each kind of cell a unique name", c.ID)
		}

		cl.cells[c.ID] = c
		for j, r := range cs.Running {
			r.Name = fmt.Sprintf("%s-%d-%d-%s", running, i, j, cmp.Or(r.Name, "app"))
			for _, a := range r.expand("") {
				cl.apps[a.Name] = a
				for index := range a.Instances {
					cl.addInstance(a, index, c.ID)
				}
				cl.updatePlanner(a.Name)
			}
		}
	}

	return nil
}

func (cl *Cluster) addApps(as AppGroup) error {
	for _, a := range as.expand("app") {
		if _, taken := cl.apps[a.Name]; taken {
			return app.Invalid("two apps are called %q: give each kind of app a unique name", a.Name)
		}
		cl.apps[a.Name] = a
		cl.updatePlanner(a.Name)
	}
	return nil
}

func (cl *Cluster) addTasks(ts AppGroup) {
	for _, a := range ts.expand("task") {
		cl.tasks = append(cl.tasks, placement.Task{Name: a.Name, App: &a})
	}
}

// addInstance places a healthy instance.
func (cl *Cluster) addInstance(a app.App, index int, cell string) {
	cl.lastID++
	cl.instances[a.Name] = append(cl.instances[a.Name], placement.Instance{
		Health: placement.Healthy,
		Placement: app.Placement{
			ID:       fmt.Sprint(cl.lastID),
			App:      a.Name,
			Index:    index,
			Cell:     cell,
			Revision: a.Revision,
			At:       time.Unix(0, int64(cl.lastID)),
		},
	})
}

// updatePlanner updates an app and its instances in the planner.
func (cl *Cluster) updatePlanner(name string) {
	placed := slices.Clone(cl.instances[name])
	if a, ok := cl.apps[name]; ok {
		cl.planner.SetApp(name, &a, placed)
	} else {
		cl.planner.SetApp(name, nil, placed)
	}
}

// updatePlannerForAll updates all apps in the planner.
func (cl *Cluster) updatePlannerForAll() {
	for name := range cl.apps {
		cl.updatePlanner(name)
	}
}

// planUntilSettled plans and applies the decisions until there is nothing left to do, and
// counts them in st.
func (cl *Cluster) planUntilSettled(st *Stage) {
	for range 1000 {
		cl.planner.SetCells(slices.Collect(maps.Values(cl.cells)), cl.drains)
		start := time.Now()
		d := cl.planner.Plan(cl.tasks)
		st.PlanningTime += time.Since(start)
		st.Plans++
		st.recordUnplaceable(d.Unplaceable)
		if len(d.Start)+len(d.Stop)+len(d.Drain)+len(d.Tasks) == 0 {
			return
		}

		cl.apply(d)
		st.Started += len(d.Start) + len(d.Tasks)
		st.Stopped += len(d.Stop) + len(d.Drain)
		st.countDegraded(cl)
	}
}

func (cl *Cluster) apply(d placement.Decision) {
	touched, gone := map[string]bool{}, map[string]bool{}
	for _, p := range slices.Concat(d.Stop, d.Drain) {
		touched[p.App] = true
		gone[p.ID] = true
	}

	for name := range touched {
		cl.instances[name] = slices.DeleteFunc(cl.instances[name], func(p placement.Instance) bool { return gone[p.ID] })
		if len(cl.instances[name]) == 0 {
			delete(cl.instances, name)
		}
	}

	for _, p := range d.Start {
		touched[p.App] = true
		cl.addInstance(cl.apps[p.App], p.Index, p.Cell)
	}

	for name := range touched {
		cl.updatePlanner(name)
	}

	at := map[string]string{}
	for _, p := range d.Tasks {
		at[p.Name] = p.Cell
	}

	for i, t := range cl.tasks {
		if cell, ok := at[t.Name]; ok {
			cl.tasks[i].Cell = cell
		}
	}
}

// Run places everything, then simulates the events, and returns the state after each. began
// is the name of the first stage.
func (cl *Cluster) Run(began string, events []Event) ([]Stage, error) {
	cl.updatePlannerForAll()
	first := Stage{Event: began}
	cl.planUntilSettled(&first)
	first.measure(cl)

	stages := []Stage{first}
	for _, e := range events {
		st := Stage{Event: e.String()}
		if err := cl.applyEvent(e, &st); err != nil {
			return stages, err
		}
		cl.planUntilSettled(&st)
		st.measure(cl)
		stages = append(stages, st)
	}
	return stages, nil
}

func (cl *Cluster) applyEvent(e Event, st *Stage) error {
	switch {
	case e.LoseCell != "":
		if _, ok := cl.cells[e.LoseCell]; !ok {
			return fmt.Errorf("cell %q %w", e.LoseCell, app.ErrNotFound)
		}
		cl.loseCell(e.LoseCell)
	case e.LoseZone != "":
		n := len(cl.lost)
		for _, id := range cl.cellIDs() {
			if cl.cells[id].Zone == e.LoseZone {
				cl.loseCell(id)
			}
		}
		if len(cl.lost) == n {
			return fmt.Errorf("zone %q %w", e.LoseZone, app.ErrNotFound)
		}
	case e.Return:
		maps.Copy(cl.cells, cl.lost)
		clear(cl.lost)
	case e.Upgrade:
		cl.upgrade(st)
	case e.Rebalance:
		cl.rebalance(st)
	case e.AddCells != nil:
		return cl.addCells(*e.AddCells, fmt.Sprint("added", cl.lastID))
	case e.AddApps != nil:
		return cl.addApps(*e.AddApps)
	case e.AddTasks != nil:
		cl.addTasks(*e.AddTasks)
	case e.Scale != nil:
		return cl.eachApp(e.Scale.App, func(a app.App) {
			a.Instances = e.Scale.Instances
			cl.apps[a.Name] = a
		})
	case e.RemoveApps != "":
		return cl.eachApp(e.RemoveApps, func(a app.App) { delete(cl.apps, a.Name) })
	}

	return nil
}

// eachApp calls do for the app with this name or, if the name ends in *, for all apps with
// this prefix.
func (cl *Cluster) eachApp(name string, do func(app.App)) error {
	prefix, many := strings.CutSuffix(name, "*")
	found := false
	for _, n := range slices.Sorted(maps.Keys(cl.apps)) {
		if n == name || (many && strings.HasPrefix(n, prefix)) {
			found = true
			do(cl.apps[n])
			cl.updatePlanner(n)
		}
	}
	if !found {
		return fmt.Errorf("app %q %w", name, app.ErrNotFound)
	}
	return nil
}

// loseCell removes a cell with the tasks on it.
func (cl *Cluster) loseCell(id string) {
	cl.lost[id] = cl.cells[id]
	delete(cl.cells, id)
	cl.tasks = slices.DeleteFunc(cl.tasks, func(t placement.Task) bool { return t.Cell == id })
}

// upgrade drains and returns each cell in turn, moving all of a cell's instances at once. Tasks on the cell are assumed
// to end in the meantime.
func (cl *Cluster) upgrade(st *Stage) {
	for _, id := range cl.cellIDs() {
		c := cl.cells[id]
		c.Draining = true
		cl.cells[id] = c
		cl.drains[id] = app.CellDrain{Cell: id, Draining: true, MaxInFlight: c.Capacity.Containers}
		cl.planUntilSettled(st)
		cl.tasks = slices.DeleteFunc(cl.tasks, func(t placement.Task) bool { return t.Cell == id })

		if slices.ContainsFunc(slices.Collect(maps.Values(cl.instances)), func(ps []placement.Instance) bool {
			return slices.ContainsFunc(ps, func(p placement.Instance) bool { return p.Cell == id })
		}) {
			st.NotDrained = append(st.NotDrained, id) // a cell that can't be drained isn't upgraded
		}

		c.Draining = false
		cl.cells[id] = c
		delete(cl.drains, id)
	}
}

// PlanInput returns the cluster as the input of placement.Plan.
func (cl *Cluster) PlanInput() placement.Input {
	f := placement.Input{
		Tasks:   cl.tasks,
		Options: cl.options,
		Drains:  cl.drains,
		Cells:   slices.Collect(maps.Values(cl.cells)),
		Apps:    slices.Collect(maps.Values(cl.apps)),
	}
	for _, ps := range cl.instances {
		f.Instances = append(f.Instances, ps...)
	}
	return f
}

func (cl *Cluster) rebalance(st *Stage) {
	f := cl.PlanInput()
	start := time.Now()
	moves := placement.PlanRebalance(f, 0)
	st.PlanningTime += time.Since(start)
	st.Started += len(moves)
	st.Stopped += len(moves)

	for _, m := range moves {
		ps := cl.instances[m.App]
		i := slices.IndexFunc(ps, func(p placement.Instance) bool { return p.ID == m.ID })
		ps[i].Cell = m.To
		cl.updatePlanner(m.App)
	}
}

// cellIDs returns the IDs of all cells in order.
func (cl *Cluster) cellIDs() []string { return slices.Sorted(maps.Keys(cl.cells)) }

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

// New returns the cluster of a scenario before its events. Nothing is placed except for what
// its cells run already.
func New(s Scenario) (*Cluster, error) {
	w := newCluster(s.Options())
	return w, w.Add(s)
}

// Add adds the cells, apps and tasks of a scenario.
func (w *Cluster) Add(s Scenario) error {
	if err := s.Validate(); err != nil {
		return err
	}
	for i, c := range s.Cells {
		if err := w.addCells(c, fmt.Sprint("running", i)); err != nil {
			return err
		}
	}
	for _, a := range s.Apps {
		if err := w.addApps(a); err != nil {
			return err
		}
	}
	for _, t := range s.Tasks {
		w.addTasks(t)
	}
	return nil
}

// FromCluster returns a simulation of a real cluster in its current state.
func FromCluster(cells []app.Cell, apps []app.Status, tasks []app.Task, o placement.Options) *Cluster {
	w := newCluster(o)
	for _, c := range cells {
		w.cells[c.ID] = c
	}
	for _, s := range apps {
		a := s.App
		a.Rollout = nil // assume that it is over
		w.apps[a.Name] = a
		for _, in := range s.Instances {
			if in.ID != "" && !in.Stopping && !in.Draining {
				w.addInstance(a, in.Index, in.Cell)
			}
		}
	}
	for _, t := range tasks {
		if cur := t.CurrentAttempt(); cur != nil {
			w.tasks = append(w.tasks, placement.Task{Name: t.Name, App: &t.App, Cell: cur.Cell})
		}
	}
	return w
}

func newCluster(o placement.Options) *Cluster {
	return &Cluster{cells: map[string]app.Cell{}, lost: map[string]app.Cell{},
		apps: map[string]app.App{}, instances: map[string][]placement.Instance{},
		planner: placement.NewPlanner(o, nil), options: o, drains: map[string]app.CellDrain{}}
}

func (w *Cluster) addCells(cs CellGroup, running string) error {
	for i, c := range cs.expand() {
		if _, taken := w.cells[c.ID]; taken {
			return app.Invalid("two cells are called %q: give each kind of cells a name of its own", c.ID)
		}
		w.cells[c.ID] = c
		for j, r := range cs.Running {
			r.Name = fmt.Sprintf("%s-%d-%d-%s", running, i, j, cmp.Or(r.Name, "app"))
			for _, a := range r.expand("") {
				w.apps[a.Name] = a
				for index := range a.Instances {
					w.addInstance(a, index, c.ID)
				}
				w.updatePlanner(a.Name)
			}
		}
	}
	return nil
}

func (w *Cluster) addApps(as AppGroup) error {
	for _, a := range as.expand("app") {
		if _, taken := w.apps[a.Name]; taken {
			return app.Invalid("two apps are called %q: give each kind of apps a name of its own", a.Name)
		}
		w.apps[a.Name] = a
		w.updatePlanner(a.Name)
	}
	return nil
}

func (w *Cluster) addTasks(ts AppGroup) {
	for _, a := range ts.expand("task") {
		w.tasks = append(w.tasks, placement.Task{Name: a.Name, App: &a})
	}
}

// addInstance places a healthy instance.
func (w *Cluster) addInstance(a app.App, index int, cell string) {
	w.lastID++
	w.instances[a.Name] = append(w.instances[a.Name], placement.Instance{Health: placement.Healthy, Placement: app.Placement{
		ID: fmt.Sprint(w.lastID), App: a.Name, Index: index, Cell: cell, Revision: a.Revision, At: time.Unix(0, int64(w.lastID)),
	}})
}

// updatePlanner updates an app and its instances in the planner.
func (w *Cluster) updatePlanner(name string) {
	placed := slices.Clone(w.instances[name])
	if a, ok := w.apps[name]; ok {
		w.planner.SetApp(name, &a, placed)
	} else {
		w.planner.SetApp(name, nil, placed)
	}
}

// updatePlannerForAll updates all apps in the planner.
func (w *Cluster) updatePlannerForAll() {
	for name := range w.apps {
		w.updatePlanner(name)
	}
}

// planUntilSettled plans and applies the decisions until there is nothing left to do, and
// counts them in st.
func (w *Cluster) planUntilSettled(st *Stage) {
	for range 1000 {
		w.planner.SetCells(slices.Collect(maps.Values(w.cells)), w.drains)
		start := time.Now()
		d := w.planner.Plan(w.tasks)
		st.PlanningTime += time.Since(start)
		st.Plans++
		st.recordUnplaceable(d.Unplaceable)
		if len(d.Start)+len(d.Stop)+len(d.Drain)+len(d.Tasks) == 0 {
			return
		}
		w.apply(d)
		st.Started += len(d.Start) + len(d.Tasks)
		st.Stopped += len(d.Stop) + len(d.Drain)
		st.countDegraded(w)
	}
}

func (w *Cluster) apply(d placement.Decision) {
	touched, gone := map[string]bool{}, map[string]bool{}
	for _, p := range slices.Concat(d.Stop, d.Drain) {
		touched[p.App], gone[p.ID] = true, true
	}
	for name := range touched {
		w.instances[name] = slices.DeleteFunc(w.instances[name], func(p placement.Instance) bool { return gone[p.ID] })
		if len(w.instances[name]) == 0 {
			delete(w.instances, name)
		}
	}
	for _, p := range d.Start {
		touched[p.App] = true
		w.addInstance(w.apps[p.App], p.Index, p.Cell)
	}
	for name := range touched {
		w.updatePlanner(name)
	}
	at := map[string]string{}
	for _, p := range d.Tasks {
		at[p.Name] = p.Cell
	}
	for i, t := range w.tasks {
		if cell, ok := at[t.Name]; ok {
			w.tasks[i].Cell = cell
		}
	}
}

// Run places everything, then simulates the events, and returns the state after each. began
// is the name of the first stage.
func (w *Cluster) Run(began string, events []Event) ([]Stage, error) {
	w.updatePlannerForAll()
	first := Stage{Event: began}
	w.planUntilSettled(&first)
	first.measure(w)
	stages := []Stage{first}
	for _, e := range events {
		st := Stage{Event: e.String()}
		if err := w.applyEvent(e, &st); err != nil {
			return stages, err
		}
		w.planUntilSettled(&st)
		st.measure(w)
		stages = append(stages, st)
	}
	return stages, nil
}

func (w *Cluster) applyEvent(e Event, st *Stage) error {
	switch {
	case e.LoseCell != "":
		if _, ok := w.cells[e.LoseCell]; !ok {
			return fmt.Errorf("cell %q %w", e.LoseCell, app.ErrNotFound)
		}
		w.loseCell(e.LoseCell)
	case e.LoseZone != "":
		n := len(w.lost)
		for _, id := range w.cellIDs() {
			if w.cells[id].Zone == e.LoseZone {
				w.loseCell(id)
			}
		}
		if len(w.lost) == n {
			return fmt.Errorf("zone %q %w", e.LoseZone, app.ErrNotFound)
		}
	case e.Return:
		maps.Copy(w.cells, w.lost)
		clear(w.lost)
	case e.Upgrade:
		w.upgrade(st)
	case e.Rebalance:
		w.rebalance(st)
	case e.AddCells != nil:
		return w.addCells(*e.AddCells, fmt.Sprint("added", w.lastID))
	case e.AddApps != nil:
		return w.addApps(*e.AddApps)
	case e.AddTasks != nil:
		w.addTasks(*e.AddTasks)
	case e.Scale != nil:
		return w.eachApp(e.Scale.App, func(a app.App) {
			a.Instances = e.Scale.Instances
			w.apps[a.Name] = a
		})
	case e.RemoveApps != "":
		return w.eachApp(e.RemoveApps, func(a app.App) { delete(w.apps, a.Name) })
	}
	return nil
}

// eachApp calls do for the app with this name or, if the name ends in *, for all apps with
// this prefix.
func (w *Cluster) eachApp(name string, do func(app.App)) error {
	prefix, many := strings.CutSuffix(name, "*")
	found := false
	for _, n := range slices.Sorted(maps.Keys(w.apps)) {
		if n == name || many && strings.HasPrefix(n, prefix) {
			found = true
			do(w.apps[n])
			w.updatePlanner(n)
		}
	}
	if !found {
		return fmt.Errorf("app %q %w", name, app.ErrNotFound)
	}
	return nil
}

// loseCell removes a cell with the tasks on it.
func (w *Cluster) loseCell(id string) {
	w.lost[id] = w.cells[id]
	delete(w.cells, id)
	w.tasks = slices.DeleteFunc(w.tasks, func(t placement.Task) bool { return t.Cell == id })
}

// upgrade drains one cell after the other, all its instances at once, and returns it. Tasks
// on the cell are assumed to end in the meantime.
func (w *Cluster) upgrade(st *Stage) {
	for _, id := range w.cellIDs() {
		c := w.cells[id]
		c.Draining = true
		w.cells[id], w.drains[id] = c, app.CellDrain{Cell: id, Draining: true, MaxInFlight: c.Capacity.Containers}
		w.planUntilSettled(st)
		w.tasks = slices.DeleteFunc(w.tasks, func(t placement.Task) bool { return t.Cell == id })
		if slices.ContainsFunc(slices.Collect(maps.Values(w.instances)), func(ps []placement.Instance) bool {
			return slices.ContainsFunc(ps, func(p placement.Instance) bool { return p.Cell == id })
		}) {
			st.NotDrained = append(st.NotDrained, id) // it can't be drained, so it isn't upgraded
		}
		c.Draining = false
		w.cells[id] = c
		delete(w.drains, id)
	}
}

// PlanInput returns the cluster as the input of placement.Plan.
func (w *Cluster) PlanInput() placement.Input {
	f := placement.Input{Tasks: w.tasks, Options: w.options, Drains: w.drains,
		Cells: slices.Collect(maps.Values(w.cells)), Apps: slices.Collect(maps.Values(w.apps))}
	for _, ps := range w.instances {
		f.Instances = append(f.Instances, ps...)
	}
	return f
}

func (w *Cluster) rebalance(st *Stage) {
	f := w.PlanInput()
	start := time.Now()
	moves := placement.PlanRebalance(f, 0)
	st.PlanningTime += time.Since(start)
	st.Started += len(moves)
	st.Stopped += len(moves)
	for _, m := range moves {
		ps := w.instances[m.App]
		i := slices.IndexFunc(ps, func(p placement.Instance) bool { return p.ID == m.ID })
		ps[i].Cell = m.To
		w.updatePlanner(m.App)
	}
}

// cellIDs returns the IDs of all cells in order.
func (w *Cluster) cellIDs() []string { return slices.Sorted(maps.Keys(w.cells)) }

package placement_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
	"lattice/test/tier"
)

// randomCluster is a simulated cluster that changes at random.
type randomCluster struct {
	r      *rand.Rand
	apps   []app.App
	cells  []app.Cell
	placed []placement.Instance
	tasks  []placement.Task
	round  int
	starts int // numbers the placements: a rollout that fails can start one index twice in a round

	volumes map[app.VolumeKey]string

	options  placement.Options
	planner  *placement.Planner // gets only what has changed
	lastSent map[string]string
	specs    map[app.RevisionKey]*app.App
}

// FuzzPlanInvariants lets cells die, drain and return, instances fail and recover, and
// apps and tasks change at random. After every plan it checks that no cell is overbooked,
// all constraints hold, and no healthy instance was stopped without need. All seeds but
// the first have failed before. make fuzz tries others.
func FuzzPlanInvariants(f *testing.F) {
	tier.Integration(f)
	f.Add(uint64(1), false, false)
	f.Add(uint64(3665236701612179375), true, false)
	f.Add(uint64(18059834634562897191), true, false)
	f.Add(uint64(1574963750421723899), false, true)

	f.Fuzz(func(t *testing.T, seed uint64, pack, limitStarts bool) {
		o := placement.Options{Pack: pack}
		if limitStarts {
			o.MaxStarts = 9
			o.MaxStartsPerCell = 2
		}
		checkInvariants(t, seed, o)
	})
}

func checkInvariants(t *testing.T, seed uint64, o placement.Options) {
	w := &randomCluster{r: rand.New(rand.NewPCG(seed, 0)), options: o, lastSent: map[string]string{},
		volumes: map[app.VolumeKey]string{}, specs: map[app.RevisionKey]*app.App{}}
	w.planner = placement.NewPlanner(o, w.specs)
	for i := range 12 {
		c := in(cell(fmt.Sprintf("c%02d", i), 256+w.r.IntN(2048)), fmt.Sprint("z", i%3))
		c.Capacity.CPUMilli = 4000
		c.Labels = map[string]string{"disk": []string{"ssd", "hdd"}[i%2]}
		w.cells = append(w.cells, c)
	}

	for w.round = range 500 {
		w.injectFaults()
		w.planUntilSettled(t)
	}
	w.checkConvergence(t)
}

// planUntilSettled plans until there is nothing left to do. Usually that takes one plan.
// The strategy Recreate and the end of a rollout take one more each.
func (w *randomCluster) planUntilSettled(t *testing.T) {
	t.Helper()
	for range 4 {
		d := w.plan(t)
		if len(d.Start)+len(d.Stop)+len(d.Rollouts) == 0 {
			return
		}
		w.checkHealthyInstancesKept(t, d)
		w.apply(d)
		w.checkRoom(t)
		w.shuffle()
	}
	t.Fatalf("round %d: the plan does not converge: %s", w.round, formatDecision(w.plan(t)))
}

// plan plans twice: from the whole input, and incrementally. Both must decide the same.
func (w *randomCluster) plan(t *testing.T) placement.Decision {
	t.Helper()
	f := planInput(w.apps, w.placed, w.cells)
	f.Tasks = w.tasks
	f.Options = w.options
	f.VolumeCells = w.volumes
	d := placement.Plan(f)
	clear(w.specs)
	maps.Copy(w.specs, f.Revisions)
	w.planner.SetCells(w.cells, nil)
	w.planner.SetVolumeCells(w.volumes)

	now := map[string]string{}
	for _, p := range w.placed {
		now[p.App] = ""
	}

	for _, a := range w.apps {
		now[a.Name] = ""
	}
	for name := range w.lastSent {
		now[name] = ""
	}

	for name := range now {
		a := w.app(name)
		placed := w.placedOf(name)
		now[name] = fmt.Sprintf("%+v %+v", a, placed)
		if a != nil && a.Rollout != nil {
			now[name] += fmt.Sprintf("%+v", *a.Rollout)
		}
		if now[name] == w.lastSent[name] {
			continue
		}
		if a != nil {
			c := *a
			a = &c
		}
		w.planner.SetApp(name, a, placed)
	}

	w.lastSent = now
	if got, want := formatDecision(w.planner.Plan(w.tasks)), formatDecision(d); got != want {
		t.Fatalf("round %d: incremental plan: %s\nfull plan: %s", w.round, got, want)
	}
	return d
}

func (w *randomCluster) placedOf(name string) (ps []placement.Instance) {
	for _, p := range w.placed {
		if p.App == name {
			ps = append(ps, p)
		}
	}
	return ps
}

func (w *randomCluster) injectFaults() {
	switch w.r.IntN(6) {
	case 0:
		w.apps = append(w.apps, app.App{Name: fmt.Sprint("app", w.round),
			AppStatus: app.AppStatus{Revision: 1}, Scale: app.Scale{Instances: w.r.IntN(6)}, Spec: app.Spec{
				MemoryMB: w.r.IntN(300), DiskMB: w.r.IntN(100),
				CPUMilli: w.r.IntN(1000), PlacementRules: w.randomRules(), Volumes: w.randomVolumes(),
			}})
	case 1:
		if a := w.randomApp(); a != nil {
			a.Instances = w.r.IntN(8)
		}
	case 2:
		if len(w.apps) > 6 {
			w.apps = slices.Delete(w.apps, 0, 1)
		}
	case 3:
		if a := w.randomApp(); a != nil && (a.Rollout == nil || a.Rollout.State != app.RolloutRunning) {
			strategies := []app.Strategy{app.Rolling, app.Recreate, app.Canary}
			a.Rollout = &app.Rollout{RolloutOptions: app.RolloutOptions{Strategy: strategies[w.r.IntN(3)], MaxInFlight: w.r.IntN(3)},
				From: a.Revision, To: a.Revision + 1, State: app.RolloutRunning}
			a.Revision++
		}
	case 4:
		if len(w.placed) > 0 {
			w.placed[w.r.IntN(len(w.placed))].Replace = true
		}
	}

	if w.r.IntN(3) == 0 {
		w.tasks = append(w.tasks, placement.Task{
			Name: fmt.Sprint("task", w.round), App: &app.App{Spec: app.Spec{MemoryMB: w.r.IntN(200), PlacementRules: w.randomRules()}},
		})
	}

	w.tasks = slices.DeleteFunc(w.tasks, func(placement.Task) bool { return w.r.IntN(8) == 0 })
	for i := range w.tasks {
		w.tasks[i].Starting = w.tasks[i].Starting && w.r.IntN(2) == 0
	}

	c := &w.cells[w.r.IntN(len(w.cells))]
	states := []app.CellState{app.CellAlive, app.CellAlive, app.CellSuspect, app.CellDead}
	c.State = states[w.r.IntN(len(states))]
	c.Draining = w.r.IntN(4) == 0
	for i := range w.placed {
		w.updateInstance(&w.placed[i])
	}
}

// randomVolumes returns up to two private volumes for one app in four, and a shared one for
// another.
func (w *randomCluster) randomVolumes() []app.Volume {
	switch w.r.IntN(4) {
	case 0:
	case 1:
		return []app.Volume{{Source: fmt.Sprint("shared", w.r.IntN(3)), Path: "/data", Shared: true, ReadOnly: w.r.IntN(3) == 0}}
	default:
		return nil
	}
	return []app.Volume{{Source: "data", Path: "/data"}, {Source: "log", Path: "/log"}}[:1+w.r.IntN(2)]
}

// randomRules returns placement rules for some apps, none for most.
func (w *randomCluster) randomRules() (r app.PlacementRules) {
	switch w.r.IntN(12) {
	case 0:
		r.Require = map[string]string{"disk": "ssd"}
	case 1:
		r.Zones = []string{"z0", "z2"}
	case 2:
		r.OnePerCell = true
	case 3:
		if a := w.randomApp(); a != nil {
			r.Avoid = []string{a.Name}
		}
	case 4:
		r.Prefer = map[string]string{"disk": app.AnyLabelValue, "gpu": "1"}
	}

	return r
}

// updateInstance lets an instance become healthy, crash or become idle.
func (w *randomCluster) updateInstance(p *placement.Instance) {
	switch {
	case w.r.IntN(3) == 0:
		p.Health = placement.Healthy
	case w.r.IntN(20) == 0:
		p.Health = placement.Unhealthy
		p.Crashes = p.Crashes + 1
		p.CrashReason = "exited with code 1"
	}

	p.Starting = p.Starting && p.Health != placement.Healthy && w.r.IntN(2) == 0
	p.Busy = w.r.IntN(3) > 0
}

func (w *randomCluster) randomApp() *app.App {
	if len(w.apps) == 0 {
		return nil
	}
	return &w.apps[w.r.IntN(len(w.apps))]
}

func (w *randomCluster) app(name string) *app.App {
	if i := slices.IndexFunc(w.apps, func(a app.App) bool { return a.Name == name }); i >= 0 {
		return &w.apps[i]
	}
	return nil
}

// apply carries out a decision as the Scheduler does.
func (w *randomCluster) apply(d placement.Decision) {
	w.placed = slices.DeleteFunc(w.placed, func(p placement.Instance) bool { return slices.Contains(d.Stop, p.Placement) })
	for _, p := range d.Start {
		w.starts++
		p.ID = fmt.Sprint(w.starts)
		p.At = time.Unix(int64(w.round), 0)
		w.placed = append(w.placed, placement.Instance{Placement: p, Starting: true, Busy: true})
		for _, v := range w.app(p.App).Volumes {
			if key := v.Key(p.App, p.Index); w.volumes[key] == "" {
				w.volumes[key] = p.Cell
			}
		}
	}

	for _, p := range d.Tasks {
		i := slices.IndexFunc(w.tasks, func(t placement.Task) bool { return t.Name == p.Name })
		w.tasks[i].Cell = p.Cell
		w.tasks[i].Starting = true
	}

	for _, t := range d.Rollouts {
		a := w.app(t.App)
		r := *a.Rollout
		r.State = t.State
		if t.State == app.RolloutFailed {
			a.Revision = r.From
		}
		a.Rollout = &r
	}
}

// checkHealthyInstancesKept checks that a healthy instance is only removed if it is surplus,
// its cell is dead, its app is being recreated, or another healthy instance of the same
// index stays.
func (w *randomCluster) checkHealthyInstancesKept(t *testing.T, d placement.Decision) {
	t.Helper()
	gone := slices.Concat(d.Stop, d.Drain)
	for _, p := range w.placed {
		a := w.app(p.App)
		if p.Health != placement.Healthy || !slices.Contains(gone, p.Placement) ||
			a == nil || p.Index >= a.Instances || w.stateOf(p.Cell) == app.CellDead {
			continue
		}
		if r := a.Rollout; r != nil && r.Strategy == app.Recreate && p.Revision != a.Revision {
			continue
		}
		if len(a.Volumes) > 0 && (p.Replace || p.Revision != a.Revision || a.Rollout != nil) {
			continue // its replacement needs the volume
		}
		if !slices.ContainsFunc(w.placed, func(q placement.Instance) bool {
			return q.App == p.App && q.Index == p.Index && q.Health == placement.Healthy && !slices.Contains(gone, q.Placement)
		}) {
			t.Fatalf("round %d: %s/%d was healthy and is removed without a healthy replacement: %s", w.round, p.App, p.Index, formatDecision(d))
		}
	}
}

func (w *randomCluster) stateOf(id string) app.CellState {
	return w.cells[slices.IndexFunc(w.cells, func(c app.Cell) bool { return c.ID == id })].State
}

// checkRoom checks that no cell is overbooked, violates a placement rule, or starts too
// many instances at a time.
func (w *randomCluster) checkRoom(t *testing.T) {
	t.Helper()
	all := 0
	for _, c := range w.cells {
		var used app.Resources
		starting := 0
		on := map[string]int{}

		take := func(a *app.App, starts bool) {
			used.MemoryMB += a.MemoryMB
			used.DiskMB += a.DiskMB
			used.CPUMilli += a.CPUMilli
			used.Containers++
			if starts {
				starting++
			}
		}

		for _, p := range w.placed {
			if p.Cell == c.ID {
				a := w.app(p.App)
				take(a, p.Starting)
				w.checkRules(t, p, a.PlacementRules, c)
				on[p.App]++
				w.checkVolumes(t, p, a)
			}
		}

		for _, task := range w.tasks {
			if task.Cell == c.ID {
				take(task.App, task.Starting)
			}
		}

		if c.State != app.CellDead { // what waits for a dead cell doesn't start
			all += starting
		}
		of := c.Capacity
		if used.MemoryMB > of.MemoryMB || used.DiskMB > of.DiskMB || used.CPUMilli > of.CPUMilli || used.Containers > of.Containers {
			t.Fatalf("round %d: cell %s is overbooked: %+v of %+v", w.round, c.ID, used, of)
		}
		if most := w.options.MaxStartsPerCell; most > 0 && starting > most {
			t.Fatalf("round %d: on cell %s %d are starting", w.round, c.ID, starting)
		}
	}

	if most := w.options.MaxStarts; most > 0 && all > most {
		t.Fatalf("round %d: %d are starting", w.round, all)
	}
}

// checkVolumes checks that an instance is on the cell of its volumes, and that no other
// container of the same instance writes to them.
func (w *randomCluster) checkVolumes(t *testing.T, p placement.Instance, a *app.App) {
	t.Helper()
	for _, v := range a.Volumes {
		if at := w.volumes[v.Key(p.App, p.Index)]; at != p.Cell {
			t.Fatalf("round %d: %s/%d is on %s, its volume on %s", w.round, p.App, p.Index, p.Cell, at)
		}
		if !v.ReadOnly &&
			slices.ContainsFunc(w.placed, func(q placement.Instance) bool { return q.App == p.App && q.Index == p.Index && q.ID != p.ID }) {
			t.Fatalf("round %d: there are two of %s/%d, which has a volume", w.round, p.App, p.Index)
		}
	}
}

func (w *randomCluster) checkRules(t *testing.T, p placement.Instance, r app.PlacementRules, c app.Cell) {
	t.Helper()
	if !r.Matches(c) {
		t.Fatalf("round %d: %s/%d is on %s, which its rules don't admit: %s", w.round, p.App, p.Index, c.ID, r.UnmetConstraint(c))
	}

	for _, q := range w.placed {
		switch {
		case q.Cell != p.Cell:
		case slices.Contains(r.Avoid, q.App):
			t.Fatalf("round %d: %s/%d is on one cell with %s", w.round, p.App, p.Index, q.App)
		case r.OnePerCell && q.App == p.App && q.Index != p.Index:
			t.Fatalf("round %d: %s/%d is on one cell with instance %d", w.round, p.App, p.Index, q.Index)
		}
	}
}

// avoidedAtVolume reports whether the cell with a volume of the instance runs an app that
// must not be on one cell with it. The instance then has nowhere to go.
func (w *randomCluster) avoidedAtVolume(name string, index int) bool {
	for _, v := range w.app(name).Volumes {
		for _, p := range w.placed {
			if a := w.app(p.App); p.Cell == w.volumes[v.Key(name, index)] && a != nil && slices.Contains(a.PlacementRules.Avoid, name) {
				return true
			}
		}
	}
	return false
}

func (w *randomCluster) shuffle() {
	w.r.Shuffle(len(w.apps), func(i, j int) { w.apps[i], w.apps[j] = w.apps[j], w.apps[i] })
	w.r.Shuffle(len(w.placed), func(i, j int) { w.placed[i], w.placed[j] = w.placed[j], w.placed[i] })
	w.r.Shuffle(len(w.cells), func(i, j int) { w.cells[i], w.cells[j] = w.cells[j], w.cells[i] })
}

// checkConvergence lets all faults heal and checks that the cluster reaches the desired
// state: one healthy placement for each index, at the right revision.
func (w *randomCluster) checkConvergence(t *testing.T) {
	for i := range w.cells {
		w.cells[i].State = app.CellAlive
		w.cells[i].Draining = false
		w.cells[i].Capacity.MemoryMB = 1 << 20
		w.cells[i].Capacity.DiskMB = 1 << 20
		w.cells[i].Capacity.CPUMilli = 1 << 20
	}

	var d placement.Decision
	for w.round = range 200 {
		for i := range w.placed {
			w.placed[i].Health = placement.Healthy
			w.placed[i].Busy = false
			w.placed[i].Starting = false
		}

		for i := range w.tasks {
			w.tasks[i].Starting = false
		}

		d = w.plan(t)
		w.apply(d)
	}

	refused := map[string]bool{} // some placement rules can't be satisfied
	for _, r := range d.Unplaceable {
		refused[r.App] = true
		refused[fmt.Sprint(r.App, r.Index)] = true
		if a := w.app(r.App); r.Cause == app.CauseTurn || (a != nil && !a.PlacementRules.HasAny() && !w.avoidedAtVolume(r.App, r.Index)) {
			t.Errorf("%s/%d is unplaceable after all faults have healed: %s", r.App, r.Index, r.Reason)
		}
	}

	count := map[string]int{}
	for _, p := range w.placed {
		count[fmt.Sprint(p.App, p.Index)]++
	}

	for _, a := range w.apps {
		if a.Rollout != nil && a.Rollout.State == app.RolloutRunning && !refused[a.Name] {
			t.Errorf("%s: the rollout never ends", a.Name)
		}
		for i := range a.Instances {
			if n := count[fmt.Sprint(a.Name, i)]; n != 1 && !refused[fmt.Sprint(a.Name, i)] {
				t.Errorf("%s/%d is placed %d times after all faults have healed", a.Name, i, n)
			}
		}
	}
}

// Package simulate runs the planner on simulated clusters. A simulation shows where instances would run, which
// instances would still fit if a cell or a zone died, and how a rolling upgrade of all cells would go. Instances are
// healthy as soon as placed; nothing runs and no time passes.
//
// Begin with Scenario, which describes a cluster and a series of events, and Cluster.Run.
package simulate

import (
	"cmp"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/scheduler/placement"
)

// Limits of a scenario, so that an untrusted one can't exhaust the memory.
const (
	maxCells     = 20_000
	maxInstances = 1_000_000
	maxEvents    = 1000
)

// A Scenario describes a cluster and the events to simulate.
type Scenario struct {
	Name             string      `json:"name,omitempty"`
	Placement        string      `json:"placement,omitempty"` // spread or pack; defaults to spread
	MaxStarts        int         `json:"max_starts,omitempty"`
	MaxStartsPerCell int         `json:"max_starts_per_cell,omitempty"`
	Cells            []CellGroup `json:"cells,omitempty"`
	Apps             []AppGroup  `json:"apps,omitempty"`
	Tasks            []AppGroup  `json:"tasks,omitempty"` // Instances is ignored
	Events           []Event     `json:"events,omitempty"`
}

// A CellGroup describes identical cells.
type CellGroup struct {
	Name       string            `json:"name,omitempty"`       // defaults to "cell"; numbers are appended if there are several
	Count      int               `json:"count,omitempty"`      // defaults to 1
	Zones      []string          `json:"zones,omitempty"`      // cells are assigned in turn; defaults to z1
	MemoryMB   int               `json:"memory_mb"`            // of each
	DiskMB     int               `json:"disk_mb,omitempty"`    // defaults to 10 times the memory
	CPUs       int               `json:"cpus,omitempty"`       // defaults to one for each 4 GiB
	Containers int               `json:"containers,omitempty"` // defaults to 250
	Platform   string            `json:"platform,omitempty"`   // defaults to linux/amd64
	Labels     map[string]string `json:"labels,omitempty"`
	Running    []AppGroup        `json:"running,omitempty"` // the apps that each cell already runs
}

// An AppGroup describes identical apps.
type AppGroup struct {
	Name      string  `json:"name,omitempty"` // numbers are appended if there are several
	Count     int     `json:"count,omitempty"`
	Instances int     `json:"instances,omitempty"` // of each; defaults to 1
	MemoryMB  int     `json:"memory_mb,omitempty"`
	DiskMB    int     `json:"disk_mb,omitempty"`
	CPUs      float64 `json:"cpus,omitempty"` // reserved for each instance
	Rules     Rules   `json:"rules,omitzero"`
}

// Rules are app.PlacementRules with tags for YAML.
type Rules struct {
	Require    map[string]string `json:"require,omitempty"`
	Prefer     map[string]string `json:"prefer,omitempty"`
	Zones      []string          `json:"zones,omitempty"`
	Platform   string            `json:"platform,omitempty"`
	Avoid      []string          `json:"avoid,omitempty"`
	OnePerCell bool              `json:"one_per_cell,omitempty"`
	Cell       string            `json:"cell"`
}

// An Event happens once the cluster has settled after the previous event. Exactly one field is set.
type Event struct {
	LoseCell   string     `json:"lose_cell,omitempty"`
	LoseZone   string     `json:"lose_zone,omitempty"`
	Return     bool       `json:"return,omitempty"`  // all lost cells come back, empty
	Upgrade    bool       `json:"upgrade,omitempty"` // each cell in turn is drained, removed and returned
	Rebalance  bool       `json:"rebalance,omitempty"`
	AddCells   *CellGroup `json:"add_cells,omitempty"`
	AddApps    *AppGroup  `json:"add_apps,omitempty"`
	AddTasks   *AppGroup  `json:"add_tasks,omitempty"`
	Scale      *Scale     `json:"scale,omitempty"`
	RemoveApps string     `json:"remove_apps,omitempty"` // a name, or a prefix followed by *
}

// Scale sets the number of instances of apps.
type Scale struct {
	App       string `json:"app"` // like Event.RemoveApps
	Instances int    `json:"instances"`
}

func (e Event) String() string {
	switch {
	case e.LoseCell != "":
		return "lose cell " + e.LoseCell
	case e.LoseZone != "":
		return "lose zone " + e.LoseZone
	case e.Return:
		return "the lost cells come back"
	case e.Upgrade:
		return "upgrade all cells, one by one"
	case e.Rebalance:
		return "rebalance"
	case e.AddCells != nil:
		return fmt.Sprintf("add %d cells", max(1, e.AddCells.Count))
	case e.AddApps != nil:
		return fmt.Sprintf("add %d apps", max(1, e.AddApps.Count))
	case e.AddTasks != nil:
		return fmt.Sprintf("add %d tasks", max(1, e.AddTasks.Count))
	case e.Scale != nil:
		return fmt.Sprintf("scale %s to %d", e.Scale.App, e.Scale.Instances)
	case e.RemoveApps != "":
		return "remove " + e.RemoveApps
	}

	return "nothing"
}

// Validate returns an app.ErrInvalid if s can't be simulated.
func (s Scenario) Validate() error {
	cells, instances := 0, 0
	for _, c := range s.Cells {
		cells += max(1, c.Count)
		for _, r := range c.Running {
			instances += max(1, c.Count) * max(1, r.Count) * max(1, r.Instances)
		}
		if c.Count < 0 || c.MemoryMB < 0 || c.DiskMB < 0 || c.CPUs < 0 || c.Containers < 0 || c.Count > maxCells {
			return app.Invalid("cells %q: numbers must not be negative, and the count must be at most %d", cmp.Or(c.Name, "cell"), maxCells)
		}
	}

	for _, a := range slices.Concat(s.Apps, s.Tasks) {
		instances += max(1, a.Count) * max(1, a.Instances)
		if a.Count < 0 || a.Instances < 0 || a.MemoryMB < 0 || a.DiskMB < 0 ||
			a.CPUs < 0 || a.Count > maxInstances || a.Instances > maxInstances {
			return app.Invalid("app %q: no number can be below 0 or very large", cmp.Or(a.Name, "app"))
		}
	}

	switch {
	case s.Placement != "" && s.Placement != "spread" && s.Placement != "pack":
		return app.Invalid("placement %q: it is spread or pack", s.Placement)
	case cells > maxCells:
		return app.Invalid("%d cells: at most %d are possible", cells, maxCells)
	case instances > maxInstances:
		return app.Invalid("%d instances: at most %d are possible", instances, maxInstances)
	case len(s.Events) > maxEvents:
		return app.Invalid("%d events: at most %d are possible", len(s.Events), maxEvents)
	}

	for i, e := range s.Events {
		if e == (Event{}) {
			return app.Invalid("event %d is empty: name one of lose_cell, lose_zone, "+
				"return, upgrade, rebalance, add_cells, add_apps, add_tasks, scale, remove_apps",
				i+1)
		}
	}
	return nil
}

// Options returns the options of the planner.
func (s Scenario) Options() placement.Options {
	return placement.Options{Pack: s.Placement == "pack", MaxStarts: s.MaxStarts, MaxStartsPerCell: s.MaxStartsPerCell}
}

// expand returns the cells of the group, without their instances.
func (c CellGroup) expand() []app.Cell {
	const mbPerCPU = 4096
	var all []app.Cell
	for i := range max(1, c.Count) {
		zone := "z1"
		if len(c.Zones) > 0 {
			zone = c.Zones[i%len(c.Zones)]
		}
		all = append(all, app.Cell{
			ID:       numbered(cmp.Or(c.Name, "cell"), i, c.Count),
			Zone:     zone,
			Labels:   c.Labels,
			State:    app.CellAlive,
			Platform: app.NormalizePlatform(cmp.Or(c.Platform, "linux/amd64")),
			Capacity: app.Resources{
				MemoryMB:   c.MemoryMB,
				DiskMB:     cmp.Or(c.DiskMB, 10*c.MemoryMB),
				Containers: cmp.Or(c.Containers, 250),
				CPUMilli:   1000 * cmp.Or(c.CPUs, max(1, c.MemoryMB/mbPerCPU)),
			},
		})
	}

	return all
}

// expand returns the apps of the group. name is used if the group has no name.
func (a AppGroup) expand(name string) []app.App {
	a.Rules.Platform = app.NormalizePlatform(a.Rules.Platform)
	var all []app.App
	for i := range max(1, a.Count) {
		all = append(all, app.App{
			Name:  numbered(cmp.Or(a.Name, name), i, a.Count),
			Scale: app.Scale{Instances: max(1, a.Instances)},
			Spec: app.Spec{
				MemoryMB:       a.MemoryMB,
				DiskMB:         a.DiskMB,
				CPUMilli:       int(a.CPUs*1000 + 0.5),
				PlacementRules: app.PlacementRules(a.Rules),
			},
			AppStatus: app.AppStatus{Revision: 1},
		})
	}
	return all
}

// numbered returns the name of the i-th of several things, padded so that names sort by
// number.
func numbered(name string, i, of int) string {
	if of < 2 {
		return name
	}
	return fmt.Sprintf("%s-%0*d", name, len(fmt.Sprint(of-1)), i)
}

package placement

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
)

// explainUnplaceable returns why an app fits on no cell.
func (p *Planner) explainUnplaceable(spec *app.App) rejection {
	if p.capacity.startLimitReached() {
		return reject(app.CauseTurn, fmt.Sprintf("waiting for its turn: %s starting, which is the limit",
			plural(p.capacity.starting, "instance is", "instances are")))
	}

	key := reasonKey{need: spec.Resources(), platforms: spec.PlatformKey()}
	if spec.HasConstraints() || len(p.capacity.unfitFor) > 0 {
		key.spec = spec
	}

	r, known := p.reasonCache[key]
	if !known {
		s := p.capacity.diagnose(spec, p.capacity.cells)
		r = reject(s.cause(), s.String()).by(s.obstacle())
		p.reasonCache[key] = r
	}
	return r
}

// A reasonKey identifies instances that are rejected for the same reason within a plan.
type reasonKey struct {
	need      app.Resources
	platforms string
	spec      *app.App // nil if the app has no constraints
}

// A rejection is the reason why no cell was found. The zero rejection means that there
// is one.
type rejection struct {
	cause    app.Cause
	reason   string       // one sentence
	obstacle app.Obstacle // may be empty
}

// reject returns a rejection without an obstacle.
func reject(cause app.Cause, reason string) rejection { return rejection{cause: cause, reason: reason} }

// by returns r with an obstacle.
func (r rejection) by(obstacle app.Obstacle) rejection {
	r.obstacle = obstacle
	return r
}

// of returns the record that says that r keeps an instance of an app from being placed.
func (r rejection) of(name string, index int) app.Unplaceable {
	return app.Unplaceable{App: name, Index: index, Cause: r.cause, Reason: r.reason, Obstacle: r.obstacle}
}

// A diagnosis explains why an instance fits on none of some cells.
type diagnosis struct {
	need  app.Resources
	cells int

	excluded  map[string]int  // number of cells that are ruled out, by reason: "singular|plural"
	order     []string        // the keys of excluded, as they were found
	available []*cellCapacity // cells that are not ruled out
	unmet     []app.Obstacle  // the kinds of constraints that rule cells out

	otherPlatform int    // number of cells that are ruled out by their platform
	platformNeed  string // why, if there are any

	startLimited int // of these, cells with room that have startLimit instances starting
	startLimit   int
}

// diagnose examines cells for an instance of an app. For conflicts with other apps it
// must be called between begin and end.
func (cc *clusterCapacity) diagnose(spec *app.App, cells []*cellCapacity) *diagnosis {
	s := &diagnosis{need: spec.Resources(), cells: len(cells), excluded: map[string]int{}, startLimit: cc.MaxStartsPerCell}
	for _, cell := range cells {
		why := ""
		switch {
		case !spec.RunsOn(cell.Platform):
			why = "is " + cell.Platform + "|are " + cell.Platform
			s.otherPlatform++
			if s.otherPlatform == 1 {
				s.platformNeed = spec.PlatformNeed()
			}
		case cell.State == app.CellSuspect:
			why = "does not answer|do not answer"
		case cell.State == app.CellDead:
			why = "is dead|are dead"
		case cell.IsDisconnected():
			why = "is disconnected|are disconnected"
		case !cell.Protocol.IsSupported():
			why = "must be upgraded|must be upgraded"
		case cell.DiskFault.IsBroken():
			why = "has a failed disk|have failed disks"
		case cell.Draining:
			why = "is draining|are draining"
		case cc.unfitFor[cell.index] != "":
			why = fmt.Sprintf("can't run %s, which uses its network|can't run %[1]s, which uses its network", cc.unfitFor[cell.index])
		case cc.conflicts[cell.index] > 0:
			why = "runs an app that it must avoid|run apps that it must avoid"
		case cc.perCell[cell.index] > 0 && spec.OnlyOnePerCell():
			why = "already runs one of its instances|already run one of its instances"
		default:
			why = s.addUnmet(spec.ObstacleOn(cell.Cell))
		}
		if why == "" {
			s.addAvailable(cell, cc.MaxStartsPerCell)
			continue
		}

		s.excluded[why]++
		if s.excluded[why] == 1 {
			s.order = append(s.order, why)
		}
	}

	return s
}

// addUnmet notes the result of App.ObstacleOn, and returns its key for excluded, or "" if the cell meets all constraints.
func (d *diagnosis) addUnmet(obstacle app.Obstacle, lack string) string {
	if obstacle == "" {
		return ""
	}
	if !slices.Contains(d.unmet, obstacle) {
		d.unmet = append(d.unmet, obstacle)
	}

	switch obstacle {
	case app.ObstaclePrivileged:
		return "does not allow privileged apps|do not allow privileged apps"
	case app.ObstacleZone:
		return "is not in " + lack + "|are not in " + lack
	}
	return "lacks " + lack + "|lack " + lack
}

func (d *diagnosis) addAvailable(cell *cellCapacity, starts int) {
	d.available = append(d.available, cell)
	if starts > 0 && cell.starting >= starts && d.fits(cell) {
		d.startLimited++
	}
}

func (d *diagnosis) fits(cell *cellCapacity) bool {
	return !slices.ContainsFunc(resourceKinds(), func(k resourceKind) bool { return k.free(cell) < k.of(d.need) })
}

// throttled reports whether a cell has room and only too many instances are starting.
func (d *diagnosis) throttled() bool { return d.startLimited > 0 }

func (d *diagnosis) cause() app.Cause {
	if d.throttled() {
		return app.CauseTurn
	}
	if d.otherPlatform > 0 && d.otherPlatform == d.cells {
		return app.CausePlatform
	}
	return app.CauseRoom
}

// obstacle returns what a user should change first, or "" if the instance only has to wait for its turn.
func (d *diagnosis) obstacle() app.Obstacle {
	switch {
	case d.throttled():
		return ""
	case d.cause() == app.CausePlatform:
		return app.ObstaclePlatform
	case slices.Contains(d.unmet, app.ObstacleHostAccess):
		return app.ObstacleHostAccess
	case len(d.available) > 0:
		return app.ObstacleRoom
	}

	for _, obstacle := range []app.Obstacle{app.ObstaclePrivileged, app.ObstacleLabel, app.ObstacleZone} {
		if slices.Contains(d.unmet, obstacle) {
			return obstacle
		}
	}
	return app.ObstacleOther
}

// String describes the resources needed, the free resources, and why some cells are ruled out: "needs 512 MiB memory;
// the most any of 3 cells has free is 128 MiB memory (cell-2); 1 cell is draining, 1 lacks label gpu=true".
func (d *diagnosis) String() string {
	switch {
	case d.cells == 0:
		return "no cell has joined yet"
	case d.throttled():
		return fmt.Sprintf("waiting for its turn: %s room, but %s already starting on each",
			plural(d.startLimited, "cell has", "cells have"), plural(d.startLimit, "instance is", "instances are"))
	}

	var parts []string
	if d.otherPlatform > 0 {
		parts = append(parts, d.platformNeed)
	}
	if d.otherPlatform < d.cells {
		parts = append(parts, d.requirements())
	}

	for _, k := range resourceKinds() {
		parts = append(parts, d.shortage(k)...)
	}

	var out []string
	for i, why := range d.order {
		one, many, _ := strings.Cut(why, "|")
		if i == 0 {
			one, many = "cell "+one, "cells "+many
		}
		out = append(out, plural(d.excluded[why], one, many))
	}

	if len(out) > 0 {
		parts = append(parts, strings.Join(out, ", "))
	}
	return strings.Join(parts, "; ")
}

// requirements says what the instance needs.
func (d *diagnosis) requirements() string {
	var all []string
	for _, k := range resourceKinds() {
		if n := k.of(d.need); n > 0 && k.name != "containers" {
			all = append(all, k.format(n))
		}
	}

	switch last := len(all) - 1; {
	case last < 0:
		return "needs a cell"
	case last == 0:
		return "needs " + all[0]
	default:
		return "needs " + strings.Join(all[:last], ", ") + " and " + all[last]
	}
}

// shortage says how much of one resource the cells have, if that is too little for some.
func (d *diagnosis) shortage(k resourceKind) []string {
	var most *cellCapacity
	n, all := 0, len(d.available)
	for _, cell := range d.available {
		if k.free(cell) < k.of(d.need) {
			n++
			if most == nil || k.free(cell) > k.free(most) {
				most = cell
			}
		}
	}

	switch {
	case n == 0:
		return nil
	case k.name == "containers" && all == 1:
		return []string{fmt.Sprintf("%s already runs its maximum of %d containers", most.ID, most.Capacity.Containers)}
	case k.name == "containers":
		return []string{fmt.Sprintf("%d of %d cells are at their container limit", n, all)}
	case all == 1:
		return []string{fmt.Sprintf("%s has %s free", most.ID, k.format(max(0, k.free(most))))}
	case n < all:
		return []string{
			fmt.Sprintf("%d of %d cells have too little %s, at most %s (%s)", n, all, k.name, k.format(max(0, k.free(most))), most.ID),
		}
	}

	return []string{fmt.Sprintf("the most any of %d cells has free is %s (%s)", all, k.format(max(0, k.free(most))), most.ID)}
}

// A resourceKind reads and formats one kind of resource.
type resourceKind struct {
	name   string
	of     func(app.Resources) int
	format func(int) string
}

func (k resourceKind) free(cell *cellCapacity) int {
	if k.name == "memory" {
		return cell.freeMemoryMB()
	}
	return k.of(cell.Capacity) - k.of(cell.Used)
}

func resourceKinds() []resourceKind {
	return []resourceKind{
		{"memory", func(r app.Resources) int { return r.MemoryMB }, func(n int) string { return fmt.Sprint(n, " MiB memory") }},
		{"disk", func(r app.Resources) int { return r.DiskMB }, func(n int) string { return fmt.Sprint(n, " MiB disk") }},
		{"cpu", func(r app.Resources) int { return r.CPUMilli }, formatCores},
		{"containers", func(r app.Resources) int { return r.Containers }, nil},
	}
}

// formatCores formats thousandths of a core, such as "0.5 cores".
func formatCores(milli int) string {
	text := strconv.FormatFloat(float64(milli)/1000, 'f', -1, 64)
	if milli == 1000 {
		return text + " core"
	}
	return text + " cores"
}

func plural(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", many)
}

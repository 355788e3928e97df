package placement

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"lattice/app"
)

// maxDryRunPlans limits the plans of one dry run.
const maxDryRunPlans = 2000

// DryRun predicts the placement of an app by planning repeatedly, as if all instances were healthy as soon as placed,
// until there is nothing left to do or goOn returns false; the result is then Incomplete.
func DryRun(in Input, a app.App, goOn func() bool) app.DryRun {
	r := app.DryRun{App: a, Stop: []app.Placement{}, Start: []app.Placement{}, Unplaceable: []app.Unplaceable{}}
	before := map[string]app.Placement{}
	in.Instances = slices.Clone(in.Instances)
	in.VolumeCells = maps.Clone(in.VolumeCells)

	for i := range in.Instances {
		p := &in.Instances[i]
		if p.Starting { // assume that it comes up
			p.Starting = false
			p.Health = Healthy
		}
		if p.App == a.Name {
			before[p.ID] = p.Placement
		}
	}

	var d Decision
	for n := 0; ; n++ {
		if d = Plan(in); !in.applyDecision(d, n) {
			break
		}
		if n == maxDryRunPlans || !goOn() {
			r.Incomplete = true
			break
		}
	}

	for _, p := range in.Instances {
		switch _, old := before[p.ID]; {
		case p.App != a.Name:
		case old:
			r.Keep++
			delete(before, p.ID)
		default:
			p.ID = ""
			r.Start = append(r.Start, p.Placement)
		}
	}

	r.Stop = slices.AppendSeq(r.Stop, maps.Values(before))
	for _, refused := range d.Unplaceable {
		if refused.App == a.Name && !slices.Contains([]app.Cause{app.CauseTurn, app.CausePeer, app.CauseNetwork}, refused.Cause) {
			r.Unplaceable = append(r.Unplaceable, refused)
		}
	}

	byIndex := func(a, b app.Placement) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), strings.Compare(a.Cell, b.Cell))
	}
	slices.SortFunc(r.Start, byIndex)
	slices.SortFunc(r.Stop, byIndex)
	return r
}

// applyDecision applies a decision to in and reports whether that changed anything. round
// makes the IDs of new placements unique.
func (in *Input) applyDecision(d Decision, round int) bool {
	gone := map[string]bool{}
	for _, p := range d.Stop {
		gone[p.ID] = true
	}

	idle := map[string]bool{}
	for _, p := range d.Drain {
		idle[p.ID] = true
	}

	in.Instances = slices.DeleteFunc(slices.Clone(in.Instances), func(p Instance) bool { return gone[p.ID] })
	changed := len(d.Stop)+len(d.Start)+len(d.Tasks)+len(d.Rollouts) > 0
	for i := range in.Instances {
		if p := &in.Instances[i]; idle[p.ID] && p.Busy {
			p.Busy = false
			changed = true
		}
	}

	for i, p := range d.Start {
		p.ID = fmt.Sprintf("new-%d-%d", round, i)
		in.Instances = append(in.Instances, Instance{Placement: p, Health: Healthy})
		in.addVolumes(p)
	}

	for _, p := range d.Tasks {
		i := slices.IndexFunc(in.Tasks, func(t Task) bool { return t.Name == p.Name })
		in.Tasks[i].Cell = p.Cell
	}

	for _, t := range d.Rollouts {
		i := slices.IndexFunc(in.Apps, func(a app.App) bool { return a.Name == t.App })
		r := *in.Apps[i].Rollout
		r.State = t.State
		in.Apps[i].Rollout = &r
	}
	return changed
}

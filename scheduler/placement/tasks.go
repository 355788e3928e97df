package placement

import (
	"cmp"
	"slices"
	"strings"

	"lattice/app"
)

// reserveTasks reserves the resources of tasks that have a cell, whatever the cell's state, and returns the waiting
// tasks, larger before smaller.
func (p *Planner) reserveTasks(tasks []Task) []*Task {
	var waiting []*Task
	p.builds = map[string]int{}
	for i := range tasks {
		switch t := &tasks[i]; {
		case t.Cell == "":
			waiting = append(waiting, t)
		case p.capacity.byID[t.Cell] != nil:
			need := t.App.Resources()
			need.MemoryMB = cmp.Or(need.MemoryMB, t.UsedMB)
			p.capacity.reserveForPlan(reservation{
				cell:      p.capacity.byID[t.Cell],
				project:   app.ProjectOf(t.Name),
				resources: need,
				starting:  t.Starting,
				task:      true,
			})
			p.builds[p.forks.LimitGroup(app.ProjectOf(t.Name))] += toInt(t.LimitedBuild)
		}
	}

	slices.SortFunc(waiting, func(a, b *Task) int {
		return cmp.Or(cmp.Compare(b.App.MemoryMB, a.App.MemoryMB), strings.Compare(a.Name, b.Name))
	})
	return waiting
}

// placeTasks finds cells for tasks, in this order.
func (p *Planner) placeTasks(tasks []*Task) {
	for _, t := range tasks {
		p.capacity.begin(t.App, true)
		for _, other := range t.App.PlacementRules.Avoid {
			p.capacity.excludeCellsOf(p.apps[other])
		}
		p.placeTask(t)
		p.capacity.end()
	}
}

func (p *Planner) placeTask(t *Task) {
	pending := pendingInstance{task: t, spec: t.App}
	target, r := p.selectCell(pending)
	if target == nil {
		p.reject(pending, r)
		return
	}

	p.capacity.reserveForPlan(reservation{cell: target, project: pending.project(), resources: t.App.Resources(), starting: true, task: true})
	p.countForProject(pending)
	p.capacity.assign(target)
	p.bindSharedVolumes(t.App, target.ID)
	p.bindHostPaths(pending, target)
	p.decision.Tasks = append(p.decision.Tasks, Task{Name: t.Name, App: t.App, Cell: target.ID})
}

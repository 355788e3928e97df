package placement

import (
	"fmt"
	"slices"

	"lattice/app"
)

// This file keeps a single project from taking all cells, or all turns to start.

// SetHeadroom sets how much the next plans may add for projects with a quota. The Planner doesn't modify the slice.
func (p *Planner) SetHeadroom(all []app.Headroom) { p.headroom = all }

// copyHeadroom returns a copy of the headroom for one plan to use up, by project.
func (p *Planner) copyHeadroom() map[string][]*app.Headroom {
	byProject := map[string][]*app.Headroom{}
	for _, h := range p.headroom {
		for _, project := range h.Projects {
			byProject[project] = append(byProject[project], &h)
		}
	}
	return byProject
}

// waitsForProject returns why an instance or task has to wait for others of its project, or the zero value.
func (p *Planner) waitsForProject(pending pendingInstance) rejection {
	project := pending.project()
	for _, h := range p.headroomLeft[project] {
		if h.MemoryMB < pending.spec.MemoryMB || h.Instances < 1 {
			return reject(app.CauseTurn, fmt.Sprintf("waiting for its turn: %s would take more than twice its quota, "+
				"counting the instances that are still stopping or being replaced", h.Owner))
		}
	}

	if pending.task != nil && pending.task.LimitedBuild {
		if group := p.forks.LimitGroup(project); p.builds[group] >= app.MaxProjectBuilds {
			return reject(app.CauseTurn, fmt.Sprintf("waiting for its turn: the project %s is running %d builds", group, p.builds[group]))
		}
	}
	if n := p.capacity.startingByProject[project]; p.extraStarts > 0 && n >= p.extraStarts {
		return reject(app.CauseTurn, "waiting for its turn: the limit for starts is reached, and in its project "+
			plural(n, "instance is", "instances are")+" starting")
	}
	return rejection{}
}

// countForProject records that an instance or task has got a cell.
func (p *Planner) countForProject(pending pendingInstance) {
	for _, h := range p.headroomLeft[pending.project()] {
		h.MemoryMB = h.MemoryMB - pending.spec.MemoryMB
		h.Instances = h.Instances - 1
	}
	if pending.task != nil && pending.task.LimitedBuild {
		p.builds[p.forks.LimitGroup(pending.project())]++
	}
}

// guaranteedStarts returns how many instances each project can start, even if others have used up the limits.
func (o Options) guaranteedStarts() int {
	limits := slices.DeleteFunc([]int{o.MaxStarts, o.MaxStartsPerCell}, func(n int) bool { return n == 0 })
	if len(limits) == 0 {
		return 0
	}
	return max(1, slices.Min(limits)/8)
}

// reject records that an instance or task gets no cell, unless placeExtraStarts or placeOverForks may still find one.
func (p *Planner) reject(pending pendingInstance, r rejection) {
	isFirstAttempt := p.extraStarts == 0 && !p.isOverForks
	switch {
	case isFirstAttempt && p.capacity.startingByProject[pending.project()] < p.capacity.guaranteedStarts() &&
		(r.cause == app.CauseTurn || r.cause == app.CauseNetwork):
		p.postponed = append(p.postponed, pending)
	case p.mayTakeForksRoom(pending, r):
		p.crowdedOut = append(p.crowdedOut, pending)
	case pending.task != nil:
		p.decision.Unplaceable = append(p.decision.Unplaceable, app.Unplaceable{Task: pending.task.Name, Cause: r.cause, Reason: r.reason})
	default:
		p.decision.Unplaceable = append(p.decision.Unplaceable, r.of(pending.spec.Name, pending.index))
	}
}

// placeExtraStarts gives a second chance to projects that have few instances starting: for them, the limits for
// starts are twice as high. Otherwise a project whose instances never become healthy would keep all others waiting.
func (p *Planner) placeExtraStarts() {
	if len(p.postponed) == 0 {
		return
	}

	usual := p.capacity.Options
	defer func() { p.capacity.Options = usual }()

	p.extraStarts = usual.guaranteedStarts()
	p.capacity.MaxStarts = 2 * usual.MaxStarts
	p.capacity.MaxStartsPerCell = 2 * usual.MaxStartsPerCell
	p.placeAgain(p.postponed)
	p.extraStarts = 0
}

// placeAgain is another attempt for instances and tasks, after cells have become better.
func (p *Planner) placeAgain(all []pendingInstance) {
	p.capacity.invalidate()
	clear(p.reasonCache)
	var instances []pendingInstance
	var tasks []*Task

	for _, pending := range all {
		if pending.task != nil {
			tasks = append(tasks, pending.task)
		} else {
			instances = append(instances, pending)
		}
	}

	p.place(instances)
	p.placeTasks(tasks)
}

// project returns the project of an instance or task.
func (pending pendingInstance) project() string {
	if pending.task != nil {
		return app.ProjectOf(pending.task.Name)
	}
	return pending.app.project
}

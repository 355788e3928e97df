package placement

import (
	"fmt"

	"lattice/app"
)

// Forks keep no room from anything else. An instance or task that only fits without them is placed all the same, and overbooks its cell.
// The forks keep running until that cell really runs short of memory or disk space, and then the cell stops them first.

// forkContainerShare is the share of a cell's containers beyond which forks get none. A cell can't have more containers than addresses.
const forkContainerShare = 0.75

func (p *Planner) isFork(project string) bool { return p.forks.Parent(project) != "" }

// noContainerForFork returns why a fork's instance or task can't have one of the remaining containers of a cell, or the zero value.
func (p *Planner) noContainerForFork(pending pendingInstance, cell *cellCapacity) rejection {
	isCrowded := float64(cell.Used.Containers) >= forkContainerShare*float64(cell.Capacity.Containers)
	if !isCrowded || !p.isFork(pending.project()) {
		return rejection{}
	}
	return reject(app.CauseRoom, fmt.Sprintf("no room: cell %s runs %d of at most %d containers, and keeps the rest from forks",
		cell.ID, cell.Used.Containers, cell.Capacity.Containers))
}

// mayTakeForksRoom reports whether placeOverForks should try again after a rejection.
func (p *Planner) mayTakeForksRoom(pending pendingInstance, r rejection) bool {
	mayLackRoom := r.cause == app.CauseRoom || r.cause == app.CauseVolume || r.cause == app.CauseHostPath || r.cause == app.CausePeer
	return mayLackRoom && !p.isOverForks && !p.isFork(pending.project()) && len(p.forkReservations()) > 0
}

// forkReservations returns what forks have reserved so far, by cell, apart from their containers.
func (p *Planner) forkReservations() map[*cellCapacity]app.Resources {
	if p.reservedByForks != nil {
		return p.reservedByForks
	}

	p.reservedByForks = map[*cellCapacity]app.Resources{}
	add := func(cell *cellCapacity, r app.Resources) {
		sum := p.reservedByForks[cell]
		r.Containers = 0
		sum.Add(r, 1)
		p.reservedByForks[cell] = sum
	}

	for _, state := range p.apps {
		for i, cell := range state.cells {
			if cell != nil && p.isFork(state.project) {
				add(cell, state.reserved[i])
			}
		}
	}
	for _, r := range p.capacity.reservations {
		if p.isFork(r.project) {
			add(r.cell, r.resources)
		}
	}
	return p.reservedByForks
}

// placeOverForks tries the instances and tasks that have found no room again, as if there were no forks.
func (p *Planner) placeOverForks() {
	if len(p.crowdedOut) == 0 {
		return
	}

	p.isOverForks = true
	p.reservedByForks = nil // this plan may have added some
	lent := p.forkReservations()
	for cell, r := range lent {
		p.capacity.reserve(cell, r, -1)
	}

	p.placeAgain(p.crowdedOut)

	for cell, r := range lent {
		p.capacity.reserve(cell, r, 1)
	}
}

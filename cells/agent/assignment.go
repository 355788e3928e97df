package agent

import (
	"slices"

	"lattice/app/wire"
	"lattice/cells/agent/lifecycle"
)

// updateAssignment passes on the assignment that a brain has sent. store is the ID of the brain's store. An assignment can
// change while the container runs: when another brain adopts the instance, when the app changes in a way that needs no
// new container, and when a volume was created.
func (in *instance) updateAssignment(store string, as wire.Assignment) {
	known := len(in.state().Assignment.Volumes)
	s := in.send(lifecycle.Assigned{Store: store, Assignment: &as})
	if s.IsKept() || len(s.Assignment.Volumes) == known { // a kept container claims new volumes when it starts
		return
	}

	added := volumeIDs(s.Assignment.Volumes[known:])
	for _, c := range claimsOf(*s.Assignment) {
		if slices.Contains(added, c.volume) {
			in.agent.volumeClaims.tryAcquire(c, in.id) // otherwise the instance waits for the volume when it starts
		}
	}
}

// strays returns the instances that the connected brain doesn't know.
func (a *Agent) strays() (all []wire.Assignment) {
	for _, in := range a.allInstances() {
		if s := in.state(); s.Stray() {
			as := s.Assignment
			all = append(all, wire.Assignment{
				ID:        as.ID,
				Index:     as.Index,
				App:       as.App,
				Task:      as.Task,
				Volumes:   as.Volumes,
				ChangedAt: as.ChangedAt,
				Fork:      as.Fork,
			})
		}
	}
	return all
}

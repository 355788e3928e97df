package agent

import (
	"slices"

	"lattice/app/wire"
	"lattice/cells/agent/lifecycle"
)

// A knownAssignment is one from the brain that has made no difference to an instance.
type knownAssignment struct {
	checksum uint64           // see wire.CellDesiredState.Checksums; 0: unknown
	result   *wire.Assignment // the instance's, before and afterwards
}

// covers reports whether an assignment with this checksum would again make no difference.
func (k knownAssignment) covers(s *lifecycle.State, store string, checksum uint64) bool {
	return checksum != 0 && k == knownAssignment{checksum, s.Assignment} && s.Store == store && !s.Stray()
}

// updateAssignment passes on the assignment that a brain has sent. store is the ID of the brain's store. An assignment can
// change while the container runs: when another brain adopts the instance, when the app changes in a way that needs no
// new container, and when a volume was created. The caller must hold Agent.mu.
func (in *instance) updateAssignment(store string, as wire.Assignment, checksum uint64) {
	before := in.state().Assignment
	s := in.send(lifecycle.Assigned{Store: store, Assignment: &as})
	if s.Assignment == before {
		in.inEffect = knownAssignment{checksum, before}
	}

	known := len(before.Volumes)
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

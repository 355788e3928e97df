package agent

import (
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/wire"
)

// A claim is the right to use a volume, a host path or an NFS directory. Claims keep a new container off the data until the
// container that it replaces has ended.
type claim struct {
	volume string // the ID of a named volume, or else app.Data.String

	user  *app.App // nil: the cell itself, which excludes all others
	index int
	data  app.Data
}

// claimsOf returns the claims that an instance needs before it starts, in the same order for all instances.
func claimsOf(as wire.Assignment) []claim {
	var all []claim
	for _, d := range as.App.Data(as.Index) {
		c := claim{volume: d.String(), user: &as.App, index: as.Index, data: d}
		if d.Kind == app.DataVolume {
			assigned, _, err := assignedVolume(as, d.Mount)
			if err != nil {
				continue // openVolume reports it
			}
			c.volume = assigned.ID
		}

		if d.Kind == app.DataVolume || d.Writable() {
			all = append(all, c)
		}
	}

	slices.SortFunc(all, func(a, b claim) int { return strings.Compare(a.volume, b.volume) })
	return all
}

// blocks reports whether want has to wait until c is released. retired says that c's app was removed or stopped.
func (c claim) blocks(want claim, retired bool) bool {
	if c.user == nil || want.user == nil {
		return overlaps(c.volume, want.volume)
	}

	isVolume := c.data.Kind == app.DataVolume
	switch {
	case isVolume && c.volume != want.volume:
		return false
	case c.user.Name == want.user.Name && c.index == want.index:
		return !want.user.AllowOverlap && c.data.Excludes(want.data)
	case isVolume && (!c.data.Mount.Shared || !want.data.Mount.Shared):
		return true // one of them expects to have the volume to itself
	}

	bothWrite := c.data.Writable() && want.data.Writable()
	mayBeSame := c.data.Overlaps(want.data) || (want.user.IsSibling(c.user) && c.data.Excludes(want.data))
	return bothWrite && mayBeSame && retired && !want.user.MayShareData(c.user)
}

// isSame reports whether two claims of one holder are for the same mount.
func (c claim) isSame(o claim) bool {
	return c.volume == o.volume && c.data.Mount.Path == o.data.Mount.Path
}

// retiredInstances returns the IDs of the instances whose apps were removed or stopped. The caller holds a.mu.
func (a *Agent) retiredInstances(w wire.CellDesiredState) map[string]bool {
	wanted := map[string]bool{}
	for i := range w.Assignments {
		wanted[w.Assignments[i].App.Name] = true
	}

	retired := map[string]bool{}
	for id, in := range a.instances {
		s := in.state()
		mayHaveRival := s.Store == w.StoreID || len(s.Assignment.App.DataPeers) > 0 // a restored brain may know it by a former name
		if mayHaveRival && !s.IsTask() && !wanted[s.Assignment.App.Name] {
			retired[id] = true
		}
	}
	return retired
}

package agent

import (
	"reflect"
	"slices"

	"lattice/app"
	"lattice/app/wire"
)

// updateAssignment applies the assignment that a brain sent, and saves it if it
// has changed. store is the ID of the brain's store. An assignment can change
// while the container is running: when another brain adopts the instance, when
// the app changes in a way that needs no new container, and when a volume was
// created.
func (in *instance) updateAssignment(store string, as wire.Assignment) {
	in.mu.Lock()
	now := in.rec.Assignment
	old := len(now.Volumes)
	now.App, now.Volumes = as.App, updateVolumes(now.Volumes, as.Volumes)
	if in.rec.Container.IsKept() { // its volumes may have been removed or restored while it was stopped
		now.Ended, now.Suspended = as.Ended, as.Suspended
		now.Volumes = slices.DeleteFunc(now.Volumes, func(v app.AssignedVolume) bool {
			return slices.ContainsFunc(as.Volumes, func(o app.AssignedVolume) bool { return o.Name == v.Name && o.ID != v.ID })
		})
		old = len(now.Volumes) // it claims them when it starts
	}
	now.Update, now.Sleep = as.Update, as.Sleep
	changed := in.rec.Store != store || !reflect.DeepEqual(in.rec.Assignment, now)
	in.rec.Store, in.rec.Assignment.App, in.rec.Assignment.Volumes, in.rec.Assignment.Sleep = store, now.App, now.Volumes, now.Sleep
	in.rec.Assignment.Ended, in.rec.Assignment.Suspended, in.rec.Assignment.Update = now.Ended, now.Suspended, now.Update
	in.mu.Unlock()
	if changed {
		in.recordChanged.Notify()
		for _, c := range claimsOf(now) {
			if slices.Contains(volumeIDs(now.Volumes[old:]), c.volume) {
				in.agent.volumeClaims.tryAcquire(c, now.ID) // otherwise it waits for the volume when it starts
			}
		}
		in.tryPersist(func(*record) {})
	}
}

// updateVolumes returns the instance's volumes with MustExist and Files updated. From
// then on, a missing directory means lost data and must not be replaced by an empty
// one. New ones are volumes of the image that the brain didn't know when the container
// started: they get their content when it is removed.
func updateVolumes(have, now []app.AssignedVolume) []app.AssignedVolume {
	have = slices.Clone(have)
	for _, v := range now {
		i := slices.IndexFunc(have, func(o app.AssignedVolume) bool { return o.ID == v.ID && o.Name == v.Name })
		if i < 0 {
			have = append(have, v)
			continue
		}
		have[i].MustExist, have[i].Files = have[i].MustExist || v.MustExist, v.Files
		have[i].Epoch = max(have[i].Epoch, v.Epoch)
	}
	return have
}

// assignment returns the instance's latest assignment.
func (in *instance) assignment() wire.Assignment {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.rec.Assignment
}

// checkOwner reports whether the instance belongs to the store. If not, it is
// reported as a stray.
func (in *instance) checkOwner(store string) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.status.Stray = in.rec.Store != store
	return !in.status.Stray
}

// strays returns the instances that the connected brain doesn't know.
func (a *Agent) strays() []wire.Assignment {
	a.mu.Lock()
	defer a.mu.Unlock()
	var all []wire.Assignment
	for _, in := range a.instances {
		in.mu.Lock()
		if in.status.Stray {
			as := in.rec.Assignment
			all = append(all, wire.Assignment{ID: as.ID, Index: as.Index, App: as.App, Task: as.Task})
		}
		in.mu.Unlock()
	}
	return all
}

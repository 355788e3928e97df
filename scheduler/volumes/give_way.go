package volumes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

// Deleted volumes count against no quota, so they never refuse a change. Instead, they are deleted for good once the project's other
// volumes need the room. When a disk is short, its cell decides: see app.NextToGiveWay.

// The limits keep a loop of 'up' and 'down --volumes' from filling the store.
const (
	maxDeletedPerName    = 10
	maxDeletedPerProject = 500
)

// A room is an amount of what quotas for volumes limit.
type room struct{ volumes, mb int }

func (r room) plus(o room) room { return room{r.volumes + o.volumes, r.mb + o.mb} }

func (r room) minus(o room) room { return room{r.volumes - o.volumes, r.mb - o.mb} }

func (r room) exceeds(q app.Quota) bool {
	isOver := func(limit *int, used int) bool { return limit != nil && used > *limit }
	return isOver(q.Volumes, r.volumes) || isOver(q.VolumeMB, r.mb)
}

// A holding is all that a project and its forks have in volumes.
type holding struct {
	project     app.Project
	own, forked room            // of the volumes that aren't deleted
	byFork      map[string]room // the parts of forked
	deleted     []deletedVolume
}

// A deletedVolume can't grow, so it takes the room of its data, and not that of its size limit.
type deletedVolume struct {
	app.StoredVolume
	mb int
}

// overdue returns why some of the deleted volumes have to go now, by ID. Those of forks go first, and then the oldest. Neither forks nor
// the other projects of an organization count against a project's own deleted volumes. Nor does a fork count against its own, which would
// otherwise give way to the fork that is created to bring them back.
func (h holding) overdue(now time.Time) map[string]string {
	isOwn := func(v deletedVolume) bool { return v.Deleted.ForkOf == "" }
	byPriority := slices.SortedFunc(slices.Values(h.deleted), func(a, b deletedVolume) int {
		if isOwn(a) != isOwn(b) {
			return cmp.Compare(a.Deleted.ForkOf, b.Deleted.ForkOf)
		}
		return cmp.Or(b.Replaced.At.Compare(a.Replaced.At), cmp.Compare(a.ID, b.ID))
	})

	reasons := map[string]string{}
	namesakes := map[app.VolumeKey]int{}
	var kept room
	for _, v := range byPriority {
		withIt := kept.plus(room{1, v.mb})
		used := h.own.plus(withIt)
		if !isOwn(v) {
			used = used.plus(h.forked).minus(h.byFork[app.ProjectOf(v.Owner())])
		}

		switch {
		case !now.Before(v.Deleted.ExpiresAt):
			reasons[v.ID] = "its seven days are over"
		case namesakes[v.Replaced.Volume] >= maxDeletedPerName:
			reasons[v.ID] = fmt.Sprintf("only the last %d deleted volumes of one name are kept", maxDeletedPerName)
		case kept.volumes >= maxDeletedPerProject:
			reasons[v.ID] = fmt.Sprintf("only the last %d deleted volumes of a project are kept", maxDeletedPerProject)
		case used.exceeds(h.project.Quota), used.exceeds(h.project.SharedQuota.Quota):
			reasons[v.ID] = "the quota of the project " + h.project.Name + " needs the room"
		default:
			kept = withIt
			namesakes[v.Replaced.Volume]++
		}
	}
	return reasons
}

// holdings returns the projects that have expendable volumes, by name.
func (s *State) holdings() map[string]*holding {
	all := map[string]*holding{}
	for _, v := range s.records {
		if !s.isExpendable(v) {
			continue
		}
		name := chargedTo(v)
		if all[name] == nil {
			all[name] = &holding{project: s.project(name), byFork: map[string]room{}}
		}
		all[name].deleted = append(all[name].deleted, deletedVolume{v, int(s.reportOf(v).Bytes >> 20)})
	}
	if len(all) == 0 {
		return nil
	}

	for _, v := range s.records {
		p := s.projectOf(v.Owner())
		switch h := all[p.QuotaOwner()]; {
		case h == nil || v.Removing || v.Deleted != nil:
		case p.Fork != nil:
			taken := room{1, s.Policy(v).SizeMB}
			h.forked = h.forked.plus(taken)
			h.byFork[p.Name] = h.byFork[p.Name].plus(taken)
		default:
			h.own = h.own.plus(room{1, s.Policy(v).SizeMB})
		}
	}
	return all
}

// noteGivenWay records the deleted volumes that a cell had in its last report, and no longer has. The new report must be indexed.
func (s *State) noteGivenWay(before, after wire.CellReport) {
	for _, r := range before.Volumes {
		v := s.records[r.ID]
		if after.Volumes != nil && v.Deleted != nil && v.Cell == after.Cell && s.reported[v.ID][v.Cell] == nil {
			s.givenWay[v.ID] = true
		}
	}
}

// endDeletions returns the steps that delete kept volumes for good, and those for records from a backup: these have no expiry until
// their cells confirm the deletion, and then get seven more days.
func (s *State) endDeletions(now time.Time) (steps []Step) {
	reasons := map[string]string{}
	for _, h := range s.holdings() {
		maps.Copy(reasons, h.overdue(now))
	}

	for id, v := range s.records {
		if !v.IsDeleted() || s.held[id] != "" {
			continue
		}
		if s.givenWay[id] && s.reportOf(v).ID == "" {
			reasons[id] = "the disk of cell " + v.Cell + " needed the room"
		}

		var step Step
		switch {
		case reasons[id] != "":
			v.Removing = true
			step.Events = []app.Event{deletionEvent(v, "the kept data of the deleted volume %s is gone for good, because %s",
				v.Replaced.Volume, reasons[id])}
		case !s.isExpendable(v) && s.isStillDeleted(v):
			v.Deleted = new(*v.Deleted)
			v.Deleted.StoreID = s.cluster.StoreID()
			v.Deleted.ExpiresAt = now.UTC().Add(app.KeepDeletedFor)
		case !s.isExpendable(v) && !v.Deleted.ExpiresAt.IsZero():
			v.Deleted = new(*v.Deleted)
			v.Deleted.ExpiresAt = time.Time{}
		default:
			continue
		}
		step.Change.PutVolumes = []app.StoredVolume{v}
		steps = append(steps, step)
	}
	return steps
}

// deletionEvent returns an event about a deleted volume. It's in the volume's project, although no app has the volume.
func deletionEvent(v app.StoredVolume, format string, args ...any) app.Event {
	key := v.Replaced.Volume
	e := volumeEvent(app.EventVolumeRemoved, key, v.Cell, format, args...)
	if key.IsShared() {
		e.App = key.Owner()
		e.Index = app.NoIndex
	}
	return e
}

// giveWay writes the result of endDeletions. The caller holds WriteMu.
func (vc *Controller) giveWay() error {
	vc.cfg.Mu.Lock()
	steps := vc.state.endDeletions(time.Now())
	vc.cfg.Mu.Unlock()
	return vc.cfg.Writer.WriteSteps(steps)
}

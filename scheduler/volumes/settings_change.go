package volumes

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/human"
	"lattice/scheduler/cron"
)

// ClusterVolumeSettings returns the settings for all volumes.
func (vc *Controller) ClusterVolumeSettings() app.VolumeSettings {
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()
	return vc.state.clusterSettings
}

// ChangeVolumeSettings carries out all of r or nothing. The error is app.ErrConflict if that would delete snapshots
// and r.DeleteSnapshots isn't set.
func (vc *Controller) ChangeVolumeSettings(ctx context.Context, r app.VolumeSettingsChange) error {
	if err := r.Validate(); err != nil {
		return err
	}

	vc.cfg.WriteMu.Lock()
	defer vc.cfg.WriteMu.Unlock()

	vc.cfg.Mu.Lock()
	c, err := vc.state.planVolumeSettings(r)
	vc.cfg.Mu.Unlock()

	if err != nil {
		return err
	}
	if err := vc.cfg.Writer.Commit(c); err != nil {
		return err
	}

	emit := func(key app.VolumeKey, cell, whose string, to app.VolumeSettings) {
		e := volumeEvent(app.EventVolumeChanged, key, cell, "%s: %s", whose, cmp.Or(to.String(), "all settings are inherited"))
		e.Actor = app.ActorFromContext(ctx)
		vc.cfg.EmitEvent(e)
	}

	none := app.VolumeKey{Index: app.NoIndex}
	switch {
	case r.Cluster:
		emit(none, "", "the volumes of the cluster", *c.PutVolumeSettings)
	case r.Project != "":
		emit(none, "", "the volumes of the project "+r.Project, c.PutProjects[0].VolumeSettings)
	default:
		for _, v := range c.PutVolumes {
			emit(v.VolumeKey, v.Cell, "volume "+v.VolumeKey.String(), v.Settings)
		}
	}

	vc.state.cluster.RequestPlan()
	return nil
}

// planVolumeSettings returns the writes for r.
func (s *State) planVolumeSettings(r app.VolumeSettingsChange) (c app.StoreChange, err error) {
	for _, id := range r.Volumes {
		if v, ok := s.records[id]; !ok || v.Removing {
			return c, fmt.Errorf("volume %q %w", id, app.ErrNotFound)
		}
	}

	if err := s.checkForkSettings(r); err != nil {
		return c, err
	}

	if r.Cluster {
		c.PutVolumeSettings = new(r.Apply(s.clusterSettings))
		err = r.CheckWayBack("the cluster", app.ResolveVolumeSettings(*c.PutVolumeSettings))
	} else if r.Project != "" {
		p := s.project(r.Project)
		p.VolumeSettings = r.Apply(p.VolumeSettings)
		c.PutProjects = []app.Project{p}
		if err := p.Validate(); err != nil {
			return c, err
		}
		err = r.CheckWayBack("the project "+p.Name, app.ResolveVolumeSettings(p.VolumeSettings, s.clusterSettings))
	}
	if err != nil {
		return c, err
	}

	if app.ResolveVolumeSettings(r.Set).Snapshots {
		if err := s.checkSnapshotCells(r.Volumes); err != nil {
			return c, err
		}
	}
	var losses []string
	for _, id := range slices.Sorted(maps.Keys(s.records)) {
		v := s.records[id]
		if v.Removing || !r.Covers(v) {
			continue
		}
		if len(r.Volumes) > 0 {
			v.Settings = r.Apply(v.Settings)
			if err := r.CheckWayBack("volume "+v.VolumeKey.String(), s.policyAfter(c, v, false)); err != nil {
				return c, err
			}
		}

		wanted := s.policyAfter(c, v, false).Snapshots
		v.DropSnapshots = !wanted && (v.DropSnapshots || (r.TurnsSnapshotsOff() && s.mayBeImage(v)))
		if err := s.checkSettingsOf(v, r); err != nil {
			return c, err
		}
		if len(r.Volumes) > 0 || !reflect.DeepEqual(v, s.records[id]) {
			c.PutVolumes = append(c.PutVolumes, v)
		}
		if lost := s.snapshotsLost(s.records[id], v.DropSnapshots, s.policyAfter(c, v, s.ImageOf(v) != nil)); lost != "" {
			losses = append(losses, lost+" of "+v.VolumeKey.String())
		}
	}

	if err := s.checkGroupsAllowWayBack(c); err != nil {
		return c, err
	}
	if len(losses) > 0 && !r.DeleteSnapshots {
		slices.Sort(losses)
		return c, app.Conflict("this would delete %s", strings.Join(losses, ", "))
	}
	return c, nil
}

// checkGroupsAllowWayBack returns an app.ErrInvalid if a volume is to become a plain directory while being copied along
// with another volume.
func (s *State) checkGroupsAllowWayBack(c app.StoreChange) error {
	after := maps.Collect(afterChange(s.records, c.PutVolumes, nil))
	for _, v := range c.PutVolumes {
		if g := s.groups()[v.ID]; v.DropSnapshots && g != nil {
			for _, id := range g.ids {
				if s.policyAfter(c, after[id], false).Copies > 0 {
					return app.Invalid("volume %s is used together with a volume that has copies, so it needs snapshots too: "+
						"turn off the copies of all volumes of its apps first", v.VolumeKey)
				}
			}
		}
	}

	return nil
}

// checkSettingsOf returns an app.ErrInvalid if r asks for something that can't be done for v.
func (s *State) checkSettingsOf(v app.StoredVolume, r app.VolumeSettingsChange) error {
	stranded := func(snap app.Snapshot) bool { return snap.Kind == app.SnapshotStranded }
	if image := s.ImageOf(v); v.DropSnapshots && r.TurnsSnapshotsOff() && image != nil && slices.ContainsFunc(image.Snapshots, stranded) {
		return app.Invalid("volume %s has a stranded snapshot, with data that exists nowhere else: open it as a new volume or remove it first",
			v.VolumeKey)
	}

	if len(r.Volumes) > 0 && app.ResolveVolumeSettings(r.Set).AutoFailover {
		for _, name := range usersOf(v, s.volumeUsers()) {
			if s.view().Apps[name].HostNetwork {
				return app.Invalid("automatic failover can't cut off %s, because it uses the network of its cell: use manual failover", name)
			}
		}
	}
	return nil
}

// mayBeImage reports whether a volume is an image, or may be or become an image without the brain knowing yet.
func (s *State) mayBeImage(v app.StoredVolume) bool {
	return s.groupPolicy(v).Snapshots || s.cellUnavailable(v.Cell)
}

// snapshotsLost says which snapshots a volume loses by dropping all, or else by getting another policy. The result is
// empty if nothing is lost.
func (s *State) snapshotsLost(v app.StoredVolume, drop bool, after app.VolumePolicy) string {
	fewer := after.Snapshots && after.KeepSnapshots < s.Policy(v).KeepSnapshots
	if v.DropSnapshots || (!drop && !fewer) {
		return ""
	}
	if _, heard := s.view().Reports[v.Cell]; !heard || s.cellUnavailable(v.Cell) {
		return "an unknown number of snapshots"
	}

	lost := 0
	seen := map[app.SnapshotKind]int{}
	for _, snap := range cmp.Or(s.ImageOf(v), &app.VolumeImage{}).Snapshots {
		seen[snap.Kind]++
		automatic := snap.Kind == app.SnapshotScheduled || snap.Kind == app.SnapshotUpdate
		if (drop && !snap.Kind.IsHidden()) || (automatic && seen[snap.Kind] > after.KeepSnapshots) {
			lost++
		}
	}
	if lost == 0 {
		return ""
	}
	return human.Count(lost, "snapshot")
}

// checkSnapshotCells returns an error if the cell of one of the volumes can't take snapshots, or if no cell can.
func (s *State) checkSnapshotCells(ids []string) error {
	unable := func(cell string) error {
		if r, heard := s.view().Reports[cell]; heard && !r.Snapshots {
			return app.Invalid("cell %s can't keep volumes with snapshots, copies or a size limit: %s", cell, r.NoSnapshots)
		}
		return nil
	}

	var first error
	for _, id := range ids {
		first = cmp.Or(first, unable(s.records[id].Cell))
	}

	if len(ids) > 0 {
		return first
	}

	for _, cell := range slices.Sorted(maps.Keys(s.view().Reports)) {
		err := unable(cell)
		first = cmp.Or(first, err)
		if err == nil {
			return nil
		}
	}
	return first
}

// policyAfter returns the policy that v has with the settings of projects and the cluster in c.
func (s *State) policyAfter(c app.StoreChange, v app.StoredVolume, isImage bool) app.VolumePolicy {
	p := s.projectOf(v.Owner())
	if i := slices.IndexFunc(c.PutProjects, func(o app.Project) bool { return o.Name == p.Name }); i >= 0 {
		p = c.PutProjects[i]
	}
	return p.VolumePolicy(v, s.ClusterSettingsAfter(c), isImage)
}

// CheckSettings returns an app.ErrInvalid if c has a schedule of snapshots that isn't valid, or gives a volume a limit that it's
// already beyond.
func (s *State) CheckSettings(c app.StoreChange) error {
	all := []app.VolumeSettings{*cmp.Or(c.PutVolumeSettings, &app.VolumeSettings{})}
	for i := range c.PutApps {
		all = slices.AppendSeq(all, maps.Values(c.PutApps[i].VolumeSettings))
	}

	for _, p := range c.PutProjects {
		all = append(all, p.VolumeSettings)
	}
	for _, v := range c.PutVolumes {
		all = append(all, v.Settings)
	}

	for _, settings := range all {
		if err := checkSnapshotSchedule(settings.SnapshotSchedule); err != nil {
			return err
		}
	}

	changed := s.records
	if len(c.PutProjects) == 0 && c.PutVolumeSettings == nil {
		changed = nil
	}

	for id, v := range afterChange(changed, c.PutVolumes, nil) {
		before, exists := s.records[id]
		mb := s.policyAfter(c, v, false).SizeMB
		if had := s.Policy(before).SizeMB; !exists || v.Removing || v.Deleted != nil || mb == 0 || (had != 0 && mb >= had) {
			continue
		}
		if bytes := s.reportOf(before).Bytes; bytes > int64(mb)<<20 {
			return app.Invalid("volume %s holds %s, which is more than a limit of %s: choose a higher limit for it, or delete files first",
				v.VolumeKey, human.Size(bytes), human.Size(int64(mb)<<20))
		}
	}

	return nil
}

// checkSnapshotSchedule returns an app.ErrInvalid unless a schedule is valid, or there is none.
func checkSnapshotSchedule(schedule *string) error {
	if schedule == nil || *schedule == "" {
		return nil
	}
	c, err := cron.Parse(*schedule, "")
	if err == nil && c.Next(time.Now()).IsZero() {
		return app.Invalid("the schedule %q never runs: choose a day that exists", *schedule)
	}
	return err
}

package scheduler

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"lattice/app"
	"lattice/app/human"
)

// volumePolicy returns what the settings of a volume, its apps, its project and the cluster result in. The zero policy only
// means that an image should become a plain directory if v.DropSnapshots is set: its cell may not have reported yet.
// The caller holds s.mu.
func (s *Scheduler) volumePolicy(v app.StoredVolume) app.VolumePolicy {
	return s.projectOf(v.Owner()).VolumePolicy(v, s.volumeSettings, s.imageOf(v) != nil)
}

// imageOf returns what the cell of a volume has reported about its image, or nil. The caller holds s.mu.
func (s *Scheduler) imageOf(v app.StoredVolume) *app.VolumeImage { return s.reportOf(v).Image }

// reportOf returns what the cell of a volume has reported about it, or the zero value. The caller holds s.mu.
func (s *Scheduler) reportOf(v app.StoredVolume) app.ReportedVolume {
	if r := s.copies.reported[v.ID][v.Cell]; r != nil {
		return *r
	}
	return app.ReportedVolume{}
}

// applyVolumeSettings applies the cluster's settings in c, and tells the cells if any policy may change. The projects of c
// must not have been applied yet. The caller holds s.mu.
func (s *Scheduler) applyVolumeSettings(c app.StoreChange) {
	if c.PutVolumeSettings != nil {
		s.volumeSettings = *c.PutVolumeSettings
	} else if !slices.ContainsFunc(c.PutProjects, func(p app.Project) bool { return !reflect.DeepEqual(p, s.project(p.Name)) }) {
		return
	}
	s.index.volumesChanged, s.index.volumeReportsPending = true, true
	for cell := range s.knownCells {
		s.notifyCell(cell)
	}
}

// appSettingsFor returns what apps say about a volume. Where several that share it disagree, the first by name decides. changed
// replaces the app of its name, unless it's nil. The caller holds s.mu.
func (s *Scheduler) appSettingsFor(v app.StoredVolume, changed *app.App) (all app.VolumeSettings) {
	byApp := map[string]app.VolumeSettings{}
	for name := range s.apps {
		if len(s.apps[name].VolumeSettings) > 0 {
			byApp[name] = new(s.apps[name]).SettingsFor(v)
		}
	}
	if changed != nil {
		byApp[changed.Name] = changed.SettingsFor(v)
	}
	for _, name := range slices.Sorted(maps.Keys(byApp)) {
		all = all.Or(byApp[name])
	}
	if t, ok := s.tasks.byName[v.App]; ok {
		all = all.Or(t.App.SettingsFor(v))
	}
	return all
}

// withAppSettings adds to put the volumes whose AppSettings change when a is written. An app that has never had settings
// leaves those of earlier apps alone, unless it comes from a Compose file, which says everything. The caller holds s.mu.
func (s *Scheduler) withAppSettings(put []app.StoredVolume, a *app.App) []app.StoredVolume {
	before, existed := s.apps[a.Name]
	if len(a.VolumeSettings)+len(before.VolumeSettings) == 0 && (existed || a.AppliedFrom == "" || a.Origin.OneOff) {
		return put
	}
	mounts := a.NamedVolumes()
	for id, v := range s.volumes {
		i := slices.IndexFunc(put, func(o app.StoredVolume) bool { return o.ID == id })
		if i >= 0 {
			v = put[i]
		}
		if !slices.ContainsFunc(mounts, func(m app.Volume) bool { return v.Is(m.Key(a.Name, v.Index)) }) ||
			app.ProjectOf(v.Owner()) != app.ProjectOf(a.Name) {
			continue
		}
		// Falling back to a lower number would delete snapshots.
		now := s.appSettingsFor(v, a).Or(app.VolumeSettings{KeepSnapshots: v.AppSettings.KeepSnapshots})
		if reflect.DeepEqual(now, v.AppSettings) {
			continue
		}
		if v.AppSettings = now; i >= 0 {
			put[i] = v
		} else {
			put = append(put, v)
		}
	}
	return put
}

type keepDataKey struct{}

// KeepingData returns a context in which apps can't be created or updated so that a volume keeps fewer snapshots or copies.
// It's for deploys on the brain, where no person confirms that.
func KeepingData(ctx context.Context) context.Context {
	return context.WithValue(ctx, keepDataKey{}, true)
}

// checkKeepsData returns an app.ErrForbidden if writing a is against KeepingData. The caller holds s.writeMu.
func (s *Scheduler) checkKeepsData(ctx context.Context, a app.App) error {
	if ctx.Value(keepDataKey{}) == nil {
		return nil
	}
	changed := s.withApp(app.StoreChange{}, a).PutVolumes
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range changed {
		was, exists := s.volumes[v.ID]
		if !exists || was.Removing {
			continue
		}
		before, flags := s.volumePolicy(was), ""
		after := s.policyAfter(app.StoreChange{}, v, before.Snapshots)
		if after.Snapshots && after.KeepSnapshots < before.KeepSnapshots {
			flags += fmt.Sprint(" --keep-snapshots ", after.KeepSnapshots)
		}
		if after.Copies < before.Copies {
			flags += fmt.Sprint(" --copies ", after.Copies)
		}
		if flags != "" {
			return app.Forbidden("volume %s would keep fewer snapshots or copies, and a deploy on the brain never deletes them: "+
				"undo that in the file, or run 'ltc volumes set %[1]s%s' and deploy again", was.VolumeKey, flags)
		}
	}
	return nil
}

// withFirstSettings returns a volume that isn't stored yet with the settings of the one that it replaces, or else of its apps.
// The caller holds s.mu.
func (s *Scheduler) withFirstSettings(v app.StoredVolume) app.StoredVolume {
	if _, stored := s.volumes[v.ID]; stored {
		return v
	}
	for _, o := range s.volumes {
		if o.VolumeKey == v.VolumeKey && !o.Removing {
			v.Settings, v.AppSettings = v.Settings.Or(o.Settings), v.AppSettings.Or(o.AppSettings)
			return v
		}
	}
	v.AppSettings = s.appSettingsFor(v, nil).Or(v.AppSettings)
	return v
}

// addFirstSettings calls withFirstSettings for each volume.
func (s *Scheduler) addFirstSettings(put []app.StoredVolume) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range put {
		put[i] = s.withFirstSettings(put[i])
	}
}

// recordPlainVolumes ends DropSnapshots once it's done, or once the settings ask for snapshots again, so that it can't
// delete later ones. The caller holds s.writeMu.
func (s *Scheduler) recordPlainVolumes() error {
	var c app.StoreChange
	s.mu.Lock()
	for _, v := range s.volumes {
		if !v.DropSnapshots {
			continue
		}
		if r := s.reportOf(v); r.ID != "" && r.Image == nil || s.groupPolicy(v).Snapshots {
			v.DropSnapshots = false
			c.PutVolumes = append(c.PutVolumes, v)
		}
	}
	s.mu.Unlock()
	return s.writeEach(c)
}

// withVolumeLimit prepares a project that gets a quota for the sizes of its volumes: later volumes get a default limit.
// Existing ones may hold more than that, so it's an app.ErrInvalid if any has none.
func (s *Scheduler) withVolumeLimit(p app.Project) (app.Project, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.Quota.VolumeMB == nil || s.projects[p.Name].Quota.VolumeMB != nil {
		return p, nil
	}
	if n := s.quotaUsage(app.StoreChange{}, func(app.Project) bool { return true })[p.Name].UnlimitedVolumes; n > 0 {
		return p, app.Invalid("the project %s has %s without a size limit, and this quota counts the limits: "+
			"set one first, with 'ltc volumes set --project %[1]s --size SIZE'", p.Name, human.Count(n, "volume"))
	}
	if app.ResolveVolumeSettings(p.VolumeSettings, s.volumeSettings).SizeMB == 0 {
		p.VolumeSettings.SizeMB = new(max(app.MinVolumeMB, min(app.DefaultVolumeMB, *p.Quota.VolumeMB)))
	}
	return p, nil
}

package volumes

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"lattice/app"
)

// Policy returns the policy that results from the settings of the volume, the apps, the project and the cluster. The
// zero policy only means that an image should become a plain directory if v.DropSnapshots is set: the cell may not have
// reported yet.
func (s *State) Policy(v app.StoredVolume) app.VolumePolicy {
	return s.projectOf(v.Owner()).VolumePolicy(v, s.clusterSettings, s.ImageOf(v) != nil)
}

// ImageOf returns a volume's image as reported by the primary, or nil.
func (s *State) ImageOf(v app.StoredVolume) *app.VolumeImage { return s.reportOf(v).Image }

// reportOf returns a volume as reported by the primary, or the zero value.
func (s *State) reportOf(v app.StoredVolume) app.ReportedVolume {
	if r := s.reported[v.ID][v.Cell]; r != nil {
		return *r
	}
	return app.ReportedVolume{}
}

// applyVolumeSettings applies the cluster's settings in c, and tells the cells if any policy may change. The projects of c must
// not have been applied yet.
func (s *State) applyVolumeSettings(c app.StoreChange) {
	if c.PutVolumeSettings != nil {
		s.clusterSettings = *c.PutVolumeSettings
	} else if !slices.ContainsFunc(c.PutProjects, func(p app.Project) bool { return !reflect.DeepEqual(p, s.project(p.Name)) }) {
		return
	}

	s.changed = true
	s.reportsPending = true
	for cell := range s.view().Cells {
		s.cluster.NotifyCell(cell)
	}
}

// appSettingsFor returns the settings that apps declare for a volume. If apps disagree, the first by name decides.
// changed, if not nil, replaces the app of the same name.
func (s *State) appSettingsFor(v app.StoredVolume, changed *app.App) (all app.VolumeSettings) {
	byApp := map[string]app.VolumeSettings{}
	for name := range s.view().Apps {
		if len(s.view().Apps[name].VolumeSettings) > 0 {
			byApp[name] = new(s.view().Apps[name]).SettingsFor(v)
		}
	}

	if changed != nil {
		byApp[changed.Name] = changed.SettingsFor(v)
	}
	for _, name := range slices.Sorted(maps.Keys(byApp)) {
		all = all.Or(byApp[name])
	}

	if t, ok := s.view().Tasks[v.App]; ok {
		all = all.Or(t.App.SettingsFor(v))
	}
	return all
}

// withAppSettings adds to put the volumes whose AppSettings change when a is written. An app that has never had
// settings leaves the settings of earlier apps alone, unless the app comes from a Compose file, which says everything.
func (s *State) withAppSettings(put []app.StoredVolume, a *app.App) []app.StoredVolume {
	before, existed := s.view().Apps[a.Name]
	if len(a.VolumeSettings)+len(before.VolumeSettings) == 0 && (existed || a.AppliedFrom == "" || a.Origin.OneOff) {
		return put
	}

	mounts := a.NamedVolumes()
	for id, v := range s.records {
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

		v.AppSettings = now
		if i >= 0 {
			put[i] = v
		} else {
			put = append(put, v)
		}
	}

	return put
}

type keepDataKey struct{}

// KeepingData returns a context in which apps can't be created or updated so that a volume keeps fewer snapshots or
// copies. Use this context for deploys on the brain, where no person confirms such a change.
func KeepingData(ctx context.Context) context.Context {
	return context.WithValue(ctx, keepDataKey{}, true)
}

// CheckKeepsData returns an app.ErrForbidden if writing a is against KeepingData. The caller holds WriteMu.
func (vc *Controller) CheckKeepsData(ctx context.Context, a app.App) error {
	if ctx.Value(keepDataKey{}) == nil {
		return nil
	}

	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()

	for _, v := range vc.state.ForApp(nil, a) {
		was, exists := vc.state.records[v.ID]
		if !exists || was.Removing {
			continue
		}

		before := vc.state.Policy(was)
		flags := ""
		after := vc.state.policyAfter(app.StoreChange{}, v, before.Snapshots)
		if after.Snapshots && after.KeepSnapshots < before.KeepSnapshots {
			flags += fmt.Sprint(" --keep-snapshots ", after.KeepSnapshots)
		}
		if after.Copies < before.Copies {
			flags += fmt.Sprint(" --copies ", after.Copies)
		}
		if flags != "" {
			return app.Forbidden("volume %s would keep fewer snapshots or copies, and a deploy on the brain never deletes them: "+
				"undo that in the file, or run 'ltc volume set %[1]s%s' and deploy again", was.VolumeKey, flags)
		}
	}

	return nil
}

// withFirstSettings returns a volume that isn't stored yet with the settings of the replaced volume, or else of the
// apps.
func (s *State) withFirstSettings(v app.StoredVolume) app.StoredVolume {
	if _, stored := s.records[v.ID]; stored {
		return v
	}

	for _, o := range s.records {
		if o.VolumeKey == v.VolumeKey && !o.Removing {
			v.Settings = v.Settings.Or(o.Settings)
			v.AppSettings = v.AppSettings.Or(o.AppSettings)
			return v
		}
	}

	v.AppSettings = s.appSettingsFor(v, nil).Or(v.AppSettings)
	return v
}

// recordPlainVolumes ends DropSnapshots once the conversion is done, or once the settings ask for snapshots again, so
// that later snapshots can't be deleted. The caller holds WriteMu.
func (vc *Controller) recordPlainVolumes() error {
	var c app.StoreChange
	vc.cfg.Mu.Lock()
	for _, v := range vc.state.records {
		if !v.DropSnapshots {
			continue
		}
		if r := vc.state.reportOf(v); (r.ID != "" && r.Image == nil) || vc.state.groupPolicy(v).Snapshots {
			v.DropSnapshots = false
			c.PutVolumes = append(c.PutVolumes, v)
		}
	}
	vc.cfg.Mu.Unlock()
	return vc.cfg.Writer.WriteEach(c)
}

// ClusterSettingsAfter returns the settings that all volumes would inherit after c.
func (s *State) ClusterSettingsAfter(c app.StoreChange) app.VolumeSettings {
	return *cmp.Or(c.PutVolumeSettings, &s.clusterSettings)
}

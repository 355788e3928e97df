package volumes

import (
	"slices"
	"time"

	"lattice/app"
)

// ForApp adds to put the volumes whose records change when the app a is written.
func (s *State) ForApp(put []app.StoredVolume, a app.App) []app.StoredVolume {
	put = append(put, s.ToShare(&a)...)
	put = s.withMountsRecorded(put, s.view().Apps[a.Name], a)
	return s.withAppSettings(put, &a)
}

// ForRemovedApp returns the records to write when an app is removed, and the volumes that are deleted with the app.
// chosen selects the volumes to delete. If chosen is nil, all are kept.
func (s *State) ForRemovedApp(name string, chosen func(app.VolumeKey) bool) (put, removed []app.StoredVolume) {
	a := s.view().Apps[name]
	if chosen == nil {
		if a.DetachesVolumes() {
			put = s.Detach(name, func(int) bool { return true })
		}
		return s.withMountsRecorded(put, a), nil
	}

	put = slices.DeleteFunc(s.volumesOf(name), func(v app.StoredVolume) bool { return v.Deleted != nil || !chosen(v.VolumeKey) })
	count := len(put)
	put = s.withMountsRecorded(put, a)

	now := time.Now()
	for i, v := range put[:count] {
		if isScratch := a.Origin.OneOff && v.IsAnonymous(); isScratch {
			put[i].Removing = true
			continue
		}
		put[i] = s.afterDeletion(v, nil, now)
	}
	return put, slices.Clone(put[:count])
}

// ToShare returns the volumes of an app that now belong to the project, because the app declares the volumes as shared.
// For each name, ToShare picks the volume with the lowest index.
func (s *State) ToShare(a *app.App) (all []app.StoredVolume) {
	for _, v := range a.Volumes {
		key := v.Key(a.Name, 0)
		if !v.Shared || slices.ContainsFunc(all, func(o app.StoredVolume) bool { return o.VolumeKey == key }) {
			continue
		}

		var own *app.StoredVolume
		exists := false
		for _, o := range s.records {
			exists = exists || (!o.Removing && o.VolumeKey == key)
			if !o.Removing && o.App == a.Name && o.Name == key.Name && (own == nil || o.Index < own.Index) {
				own = &o
			}
		}

		if own != nil && !exists {
			own.Before = own.VolumeKey
			own.VolumeKey = key
			all = append(all, *own)
		}
	}

	return all
}

// volumeUsers returns the apps, tasks and schedules that have each named volume. An app's volumes are listed under index 0.
func (s *State) volumeUsers() map[app.VolumeKey][]string {
	users := map[app.VolumeKey][]string{}
	add := func(a *app.App, ended bool) {
		for _, v := range a.NamedVolumes() {
			if key := v.Key(a.Name, 0); !(v.Shared && ended) && !slices.Contains(users[key], a.Name) {
				users[key] = append(users[key], a.Name)
			}
		}
	}

	for _, a := range s.view().Apps {
		add(&a, false)
	}
	for _, t := range s.view().Tasks {
		add(&t.App, t.State == app.Completed)
	}

	for _, sch := range s.view().Schedules {
		add(&sch.Task.App, false)
	}
	return users
}

// usersOf returns the apps, tasks and schedules that have a volume, given the result of volumeUsers.
func usersOf(v app.StoredVolume, users map[app.VolumeKey][]string) []string {
	v.Index = 0
	v.Before.Index = 0
	return slices.Sorted(slices.Values(slices.Concat(users[v.VolumeKey], users[v.Before])))
}

// volumeUser returns what uses a volume on a live cell, or "".
func (s *State) volumeUser(v app.StoredVolume) string {
	if s.cellUnavailable(v.Cell) {
		return ""
	}
	if instance := s.cluster.InstanceUsing(v, s.held[v.ID] != ""); instance != "" {
		return instance
	}
	if task := s.taskWithVolume(v); task != "" {
		return "task " + task
	}
	return ""
}

// taskWithVolume returns a task that uses a volume, or "".
func (s *State) taskWithVolume(v app.StoredVolume) string {
	for name := range s.view().ActiveTasks {
		t := s.view().Tasks[name]
		if t.CurrentAttempt() != nil && slices.ContainsFunc(t.App.NamedVolumes(), func(o app.Volume) bool { return v.Is(o.Key(name, 0)) }) {
			return name
		}
	}
	return ""
}

// volumesOf returns the volumes of an app or task, except volumes being removed. A volume of the project is included if
// no other app uses the volume, and Docker wouldn't keep it.
func (s *State) volumesOf(name string) (all []app.StoredVolume) {
	project := app.ProjectOf(name)
	users := s.volumeUsers()
	for _, v := range s.records {
		its := v.App == name
		if v.Project == project || v.Before.App == name {
			its = slices.Equal(usersOf(v, users), []string{name}) && !outlastsService(v, s.view().Apps[name])
		}
		if its && !v.Removing {
			all = append(all, v)
		}
	}
	return all
}

// outlastsService reports whether a is a Compose service for which a shared volume is a directory or an external volume.
func outlastsService(v app.StoredVolume, a app.App) bool {
	return a.AppliedFrom != "" && (v.Directory || slices.ContainsFunc(a.Volumes, func(m app.Volume) bool {
		return v.Is(m.Key(a.Name, 0)) && (m.Files != "" || (a.Compose && m.ComposeName == ""))
	}))
}

// withMountsRecorded adds to put the existing volumes that have something to remember of how apps mount them, see
// app.StoredVolume.MountedAs.
func (s *State) withMountsRecorded(put []app.StoredVolume, apps ...app.App) []app.StoredVolume {
	for _, a := range apps {
		for _, m := range a.Volumes {
			if m.ComposeName == "" && m.Files == "" && m.CopyOf == "" {
				continue
			}

			for id, v := range s.records {
				i := slices.IndexFunc(put, func(o app.StoredVolume) bool { return o.ID == id })
				if i >= 0 {
					v = put[i]
				}

				switch marked := v.MountedAs(m); {
				case (marked.ComposeName == v.ComposeName && marked.Directory == v.Directory) || !v.Is(m.Key(a.Name, v.Index)):
				case i >= 0:
					put[i] = marked
				default:
					put = append(put, marked)
				}
			}
		}
	}

	return put
}

// WrittenBy returns the volumes that instances of any of the revisions can write to.
func (s *State) WrittenBy(revisions ...*app.App) (all []app.StoredVolume) {
	keys := map[app.VolumeKey]bool{}
	for _, a := range revisions {
		if a != nil {
			for _, d := range a.WrittenData(0) {
				if d.Kind == app.DataVolume {
					keys[d.Volume] = true
				}
			}
		}
	}

	if len(keys) == 0 {
		return nil
	}

	for _, v := range s.records {
		key, before := v.VolumeKey, v.Before
		key.Index = 0
		before.Index = 0
		if !v.Removing && (keys[key] || keys[before]) {
			all = append(all, v)
		}
	}

	slices.SortFunc(all, func(a, b app.StoredVolume) int { return a.Compare(b.VolumeKey) })
	return all
}

// ProtectsUpdates reports whether the app a writes to a volume that has snapshots, or gets snapshots when a is written.
func (s *State) ProtectsUpdates(a *app.App) bool {
	return slices.ContainsFunc(s.WrittenBy(a), func(v app.StoredVolume) bool {
		next := v
		next.AppSettings = s.appSettingsFor(v, a)
		return s.Policy(v).Snapshots || s.Policy(next).Snapshots
	})
}

// Detach returns the anonymous volumes of a Compose service for which the index is chosen, as volumes that no app has.
// As in Docker, such volumes are kept until deleted by a user.
func (s *State) Detach(name string, chosen func(index int) bool) (detached []app.StoredVolume) {
	if !s.view().Apps[name].Compose {
		return nil
	}
	for _, v := range s.records {
		if v.App == name && v.IsAnonymous() && !v.Removing && chosen(v.Index) {
			detached = append(detached, v.Detached())
		}
	}
	return detached
}

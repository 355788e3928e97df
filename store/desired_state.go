package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"lattice/app"
	"lattice/internal/table"
)

// The kinds of the scheduler's records, which are JSON.
const (
	kindApps       = "apps"       // by App.Name
	kindPlacements = "placements" // by Placement.ID
	kindRevisions  = "revisions"  // by revisionKey
	kindDrains     = "orders"     // by CellDrain.Cell
	kindTasks      = "tasks"      // by Task.Name
	kindSchedules  = "schedules"  // by Schedule.Name
	kindVolumes    = "volumes"    // by StoredVolume.ID
	kindHostPaths  = "host-paths" // by HostPath.Key
	kindWriters    = "writers"    // by StoppingWriter.ID
	kindFeatures   = "features"   // by Feature.Name; only changed features
	kindProjects   = "projects"   // by Project.Name; only changed projects
	kindSecrets    = "secrets"    // by StoredSecret.Key
	kindLogDrains  = "log-drains" // by StoredLogDrain.Name
)

// rowVolumeSettings is the row of kindCluster with the cluster's app.VolumeSettings.
const rowVolumeSettings = "volume-settings"

// Load returns the scheduler's records. Records that can't be read are left out and listed in Damaged; a damaged app is
// rebuilt from the newest revision. Lists are sorted: apps, tasks, schedules and log drains by name, placements and
// volumes by ID, revisions by app and number, orders by cell, secrets by name and version. The caller owns the lists.
func (s *Store) Load() (app.StoreState, error) {
	var st app.StoreState
	err := errors.Join(loadAll(s, kindApps, &st.Apps, &st), loadAll(s, kindPlacements, &st.Placements, &st),
		loadAll(s, kindRevisions, &st.Revisions, &st), loadAll(s, kindDrains, &st.Drains, &st),
		loadAll(s, kindTasks, &st.Tasks, &st), loadAll(s, kindSchedules, &st.Schedules, &st),
		loadAll(s, kindVolumes, &st.Volumes, &st), loadAll(s, kindFeatures, &st.Features, &st),
		loadAll(s, kindProjects, &st.Projects, &st), loadAll(s, kindSecrets, &st.Secrets, &st),
		loadAll(s, kindHostPaths, &st.HostPaths, &st), loadAll(s, kindWriters, &st.Writers, &st),
		loadAll(s, kindLogDrains, &st.LogDrains, &st), s.loadCluster(&st))
	if err != nil {
		return app.StoreState{}, err
	}

	for i := range st.Damaged {
		d := &st.Damaged[i]
		d.Problem = fmt.Sprintf("the record of %s in %s can't be read: %s", d.Key, d.Kind, salvageRecord(&st, d))
	}
	return st, nil
}

func (s *Store) loadCluster(st *app.StoreState) error {
	rows, err := s.Rows(kindCluster)
	if data, ok := rows[rowNetwork]; ok && json.Unmarshal(data, &st.Network) != nil {
		return errors.New("the record of the private network is damaged: restore a backup with `lattice brain restore --force FILE`")
	}
	if data, ok := rows[rowVolumeSettings]; ok && json.Unmarshal(data, &st.VolumeSettings) != nil {
		return errors.New("the record of the cluster's volume settings is damaged: restore a backup with `lattice brain restore --force FILE`")
	}
	return err
}

// loadAll reads the records of a kind, and adds unreadable records to st.Damaged.
func loadAll[T any](s *Store, kind string, to *[]T, st *app.StoreState) error {
	rows, err := s.Rows(kind)
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		var one T
		if json.Unmarshal(rows[name], &one) != nil {
			st.Damaged = append(st.Damaged, app.DamagedRecord{Kind: kind, Key: name})
			continue
		}
		*to = append(*to, one)
	}
	return err
}

// Commit applies all of c or nothing, and returns when the change is durable. The errors are the same as for Write.
func (s *Store) Commit(c app.StoreChange) error { return s.commit(c, s.Write) }

// CommitInParts is Commit for a change of any size, in a store that isn't in use. After an error, a part may have been written.
func (s *Store) CommitInParts(c app.StoreChange) error {
	return s.commit(c, func(b table.Batch) error {
		part, size := table.Batch{}, 0
		for key, value := range b {
			part[key] = value
			size += len(key) + len(value)
			if size < MaxWriteBytes/4 {
				continue
			}

			if err := table.WriteInParts(s, part); err != nil {
				return err
			}
			part, size = table.Batch{}, 0
		}
		return table.WriteInParts(s, part)
	})
}

func (s *Store) commit(c app.StoreChange, write func(table.Batch) error) error {
	b := table.Batch{}
	err := errors.Join(
		change(b, kindApps, c.PutApps, func(a app.App) string { return a.Name }, c.DeleteApps),
		s.deleteRevisions(b, c.DeleteApps),
		change(b, kindPlacements, c.PutPlacements, func(p app.Placement) string { return p.ID }, c.DeletePlacements),
		change(b, kindRevisions, c.PutRevisions, func(r app.Revision) string { return revisionKey(r.App.Name, r.App.Revision) }, nil),
		change(b, kindDrains, c.PutDrains, func(o app.CellDrain) string { return o.Cell }, c.DeleteDrains),
		change(b, kindTasks, c.PutTasks, func(t app.Task) string { return t.Name }, c.DeleteTasks),
		change(b, kindSchedules, c.PutSchedules, func(s app.Schedule) string { return s.Name }, c.DeleteSchedules),
		change(b, kindVolumes, c.PutVolumes, func(v app.StoredVolume) string { return v.ID }, c.DeleteVolumes),
		change(b, kindHostPaths, c.PutHostPaths, app.HostPath.Key, nil),
		change(b, kindWriters, c.PutWriters, func(w app.StoppingWriter) string { return w.ID }, c.DeleteWriters),
		change(b, kindFeatures, c.PutFeatures, func(f app.Feature) string { return f.Name }, nil),
		change(b, kindProjects, c.PutProjects, func(p app.Project) string { return p.Name }, nil),
		change(b, kindSecrets, c.PutSecrets, app.StoredSecret.Key, c.DeleteSecrets),
		change(b, kindLogDrains, c.PutLogDrains, func(d app.StoredLogDrain) string { return d.Name }, c.DeleteLogDrains),
	)
	if err != nil {
		return err
	}

	for _, p := range c.PutProjects {
		if p.IsBlank() {
			b.Delete(kindProjects, p.Name)
		}
	}
	for _, h := range c.DeleteHostPaths {
		b.Delete(kindHostPaths, h.Key())
	}
	for _, k := range c.DeleteRevisions {
		b.Delete(kindRevisions, revisionKey(k.App, k.Number))
	}

	if c.PutNetwork != nil {
		if err := b.Put(kindCluster, rowNetwork, c.PutNetwork); err != nil {
			return err
		}
	}
	if c.PutVolumeSettings != nil {
		if err := b.Put(kindCluster, rowVolumeSettings, c.PutVolumeSettings); err != nil {
			return err
		}
	}
	return write(b)
}

// revisionKey returns a key that sorts by app and then by number. Names contain
// no slash.
func revisionKey(name string, number uint64) string { return fmt.Sprintf("%s/%020d", name, number) }

// change adds the records of one kind to b. A record that is both put and deleted is deleted.
func change[T any](b table.Batch, kind string, put []T, name func(T) string, deleted []string) error {
	for _, v := range put {
		if err := b.Put(kind, name(v), v); err != nil {
			return err
		}
	}
	for _, name := range deleted {
		b.Delete(kind, name)
	}
	return nil
}

// deleteRevisions adds the deletion of all revisions of apps to b.
func (s *Store) deleteRevisions(b table.Batch, apps []string) error {
	for _, name := range apps {
		all, err := s.load(kindRevisions + "/" + name + "/")
		if err != nil {
			return fmt.Errorf("%w, and nothing was changed: %v", app.ErrNoLeader, err)
		}
		for key := range all {
			b[key] = nil
		}
	}
	return nil
}

// Check reads the scheduler's records and returns all inconsistencies: damaged pages of a file,
// keys that don't match their values, and references to missing revisions.
func (s *Store) Check() error {
	var st app.StoreState
	errs := []error{
		loadAll(s, kindApps, &st.Apps, &st), loadAll(s, kindPlacements, &st.Placements, &st), loadAll(s, kindRevisions, &st.Revisions, &st),
	}
	if f, ok := s.backend.(*File); ok {
		errs = append(errs, f.check())
	}

	for _, d := range st.Damaged {
		errs = append(errs, fmt.Errorf("%s %q can't be read", d.Kind, d.Key))
	}

	all, err := s.load("")
	has := func(kind, name string) bool { return all[kind+"/"+name] != nil }
	for _, a := range st.Apps {
		if !has(kindApps, a.Name) {
			errs = append(errs, fmt.Errorf("app %q is stored under another name", a.Name))
		}
		if !has(kindRevisions, revisionKey(a.Name, a.Revision)) {
			errs = append(errs, fmt.Errorf("revision %d of app %q is missing", a.Revision, a.Name))
		}
	}

	for _, r := range st.Revisions {
		if !has(kindApps, r.App.Name) {
			errs = append(errs, fmt.Errorf("revision %d belongs to app %q, which doesn't exist", r.App.Revision, r.App.Name))
		}
	}

	for _, p := range st.Placements {
		if !has(kindPlacements, p.ID) {
			errs = append(errs, fmt.Errorf("placement %q is stored under another ID", p.ID))
		}
		if has(kindApps, p.App) && !has(kindRevisions, revisionKey(p.App, p.Revision)) {
			errs = append(errs, fmt.Errorf("%s/%d is placed with revision %d, which is missing", p.App, p.Index, p.Revision))
		}
	}
	return errors.Join(append(errs, err)...)
}

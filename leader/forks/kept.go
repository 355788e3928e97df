package forks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/leader/databases"
	"lattice/leader/deploys"
)

// A removal moves all that a fork has besides its data into a keptFork. No request can read that. It only comes back with one of the
// fork's deleted volumes, so their rights protect it, and it ends with the last of them.

// maxKeptBytes limits a keptFork, as JSON, to what the store is sure to take. A larger one would keep its fork from being removed.
const maxKeptBytes = 12 << 20

// A keptFork is a fork as it was at its removal.
type keptFork struct {
	Project   app.Project `json:"project"`
	RemovedAt time.Time   `json:"removed_at"`

	saved // with the IDs of the volumes that bring the fork back

	Variables app.ProjectVariables `json:"variables"`
	Releases  []deploys.Release    `json:"releases,omitempty"` // the current one of each set
	Databases databases.Kept       `json:"databases,omitzero"`

	// HasImages means that the fork's images and registry logins haven't been deleted. They stay under its reserved name.
	HasImages bool `json:"has_images,omitempty"`
}

// key tells a fork from earlier and later ones of the same name.
func (k keptFork) key() string {
	return fmt.Sprint(k.Project.Name, "@", k.Project.Fork.CreatedAt.UnixNano())
}

// A removal is in the record of a fork from the beginning of its removal until its keptFork is stored.
type removal struct {
	Egress *app.Egress `json:"egress"` // its project has lost this
}

// storeKeptFork saves a fork that is being removed. Nothing of the fork may be deleted until this has succeeded.
func (m *Manager) storeKeptFork(ctx context.Context, name string) error {
	rec, _ := m.records.Get(name)
	if rec.Removal == nil {
		return nil
	}
	if err := m.endDeploys(ctx, name); err != nil {
		return err
	}

	k, err := m.describe(name, rec)
	if err != nil {
		return err
	}
	switch encoded, _ := json.Marshal(k); { // Put reports the error
	case len(k.Volumes) == 0:
	case len(encoded) > maxKeptBytes:
		m.cfg.Log.Warn("can't keep the apps, variables and secrets of a removed fork, because they are too large", "fork", name)
	default:
		if err := m.kept.Put(k.key(), k); err != nil {
			return err
		}
	}
	return m.editRecord(name, func(rec *record) { rec.Removal = nil })
}

// describe returns the keptFork for a fork that is being removed.
func (m *Manager) describe(name string, rec record) (k keptFork, err error) {
	k = keptFork{Project: m.cfg.Scheduler.Project(name), RemovedAt: time.Now().UTC(), Databases: m.cfg.Databases.Keep(name)}
	k.Project.Egress = rec.Removal.Egress
	k.HasImages = !m.hasImageQuota(k)
	k.Variables, _ = m.cfg.Deploys.Variables(name) // damaged ones are lost already

	// During a refresh, the project has the parent's secrets.
	k.saved = saved{Apps: m.ownApps(name), Secrets: m.secretsIn(name)}
	if rec.Saved != nil {
		k.Secrets = rec.Saved.Secrets
	}

	for _, v := range m.cfg.Scheduler.Volumes().WithDeleted() {
		if app.ProjectOf(v.Owner()) != name || v.Removing || v.State == app.VolumeSpare {
			continue
		}
		owner, hasOwner := m.keptWith(v.ID)
		isOfNamesake := v.IsDeleted() && (v.Replaced.At.Before(k.Project.Fork.CreatedAt) || (hasOwner && owner.key() != k.key()))
		if !isOfNamesake {
			k.Volumes = append(k.Volumes, v.ID)
		}
	}

	k.Releases, err = m.cfg.Deploys.Current(name)
	return k, err
}

// keptWith returns the fork that had a volume last.
func (m *Manager) keptWith(volumeID string) (last keptFork, found bool) {
	for _, k := range m.kept.Each {
		if slices.Contains(k.Volumes, volumeID) && k.RemovedAt.After(last.RemovedAt) {
			last, found = k, true
		}
	}
	return last, found
}

// hasImageQuota reports whether the images of a removed fork could keep its parent from deploying.
func (m *Manager) hasImageQuota(k keptFork) bool { return m.parentOf(k.Project).Quota.ImageMB != nil }

// keepsImages reports whether the images under a name belong to a keptFork.
func (m *Manager) keepsImages(name string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(m.kept.All())), func(k keptFork) bool {
		return k.Project.Name == name && k.HasImages
	})
}

// dropImages deletes the images that are kept under a name, unless a fork has come back to them. The caller holds m.requests.
func (m *Manager) dropImages(ctx context.Context, name string) error {
	if !m.keepsImages(name) {
		return nil
	}
	if m.isReserved(name) {
		if err := m.cfg.Images.Purge(ctx, name); err != nil {
			return err
		}
	}

	return m.kept.Change(func(changes map[string]*keptFork) error {
		for key, k := range m.kept.Each {
			if k.Project.Name == name {
				k.HasImages = false
				changes[key] = &k
			}
		}
		return nil
	})
}

// forgetKept deletes the removed forks that have no kept data left, and the images that have to give way. The caller holds m.requests.
func (m *Manager) forgetKept(ctx context.Context) error {
	// A fork that is being removed may not have deleted its volumes yet.
	all := m.kept.All()
	maps.DeleteFunc(all, func(_ string, k keptFork) bool {
		f := m.cfg.Scheduler.Project(k.Project.Name).Fork
		return f != nil && f.State == app.ForkRemoving
	})
	if len(all) == 0 {
		return nil
	}

	isDeleted := map[string]bool{}
	for _, v := range m.cfg.Scheduler.Volumes().WithDeleted() {
		isDeleted[v.ID] = isDeleted[v.ID] || v.IsDeleted()
	}

	var errs []error
	for key, k := range all {
		hasData := slices.ContainsFunc(k.Volumes, func(id string) bool { return isDeleted[id] })
		if k.HasImages && (!hasData || m.hasImageQuota(k)) {
			if err := m.dropImages(ctx, k.Project.Name); err != nil {
				errs = append(errs, err)
				continue
			}
		}
		if !hasData {
			errs = append(errs, m.kept.Delete(key))
		}
	}
	return errors.Join(errs...)
}

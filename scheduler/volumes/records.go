package volumes

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
)

// Find returns the volume with a key, or with an ID. The error is app.ErrNotFound if no volume matches.
func (vc *Controller) Find(id string, key app.VolumeKey) (app.StoredVolume, error) {
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()

	for _, v := range vc.state.records {
		if !v.Removing && (v.ID == id || v.VolumeKey == key) {
			return v, nil
		}
	}

	if id == "" {
		id = key.String()
	}
	return app.StoredVolume{}, fmt.Errorf("volume %q %w", id, app.ErrNotFound)
}

// Locations returns the cell of each volume that isn't being removed.
func (s *State) Locations() map[app.VolumeKey]string {
	at := make(map[app.VolumeKey]string, len(s.records))
	for _, v := range s.records {
		if !v.Removing && v.Before != (app.VolumeKey{}) {
			at[v.Before] = v.Cell
		}
	}

	for _, v := range s.records {
		if !v.Removing {
			at[v.VolumeKey] = v.Cell
		}
	}
	return at
}

// Create adds to c the named volumes that an instance or task uses for the first time, on its cell. at is the result of
// State.Locations. Create returns the events to emit once c is written.
func Create(c *app.StoreChange, at map[app.VolumeKey]string, spec *app.App, index int, cell string) (events []app.Event) {
	for _, v := range spec.NamedVolumes() {
		key := v.Key(spec.Name, index)
		if at[key] == "" && !slices.ContainsFunc(c.PutVolumes, func(o app.StoredVolume) bool { return o.VolumeKey == key }) {
			made := app.StoredVolume{ID: app.NewGUID(), VolumeKey: key, Cell: cell, CreatedAt: time.Now().UTC()}
			c.PutVolumes = append(c.PutVolumes, made.MountedAs(v))
			e := volumeEvent(app.EventVolumeCreated, key, cell, "volume %s was created on cell %s", key, cell)
			e.App = spec.Name
			events = append(events, e)
		}
	}

	return events
}

// ForPlan adds to c the volumes that the new placements of a plan use for the first time, and detaches the anonymous volumes of
// instances that are scaled away. It returns the events to emit once c is written.
func (s *State) ForPlan(c *app.StoreChange, d placement.Decision) (events []app.Event) {
	at := s.Locations()
	for _, p := range d.Start {
		if spec := s.view().Specs[app.RevisionKey{App: p.App, Number: p.Revision}]; spec != nil {
			events = append(events, Create(c, at, spec, p.Index, p.Cell)...)
		}
	}

	for _, p := range d.Stop {
		if a := s.view().Apps[p.App]; p.Index >= a.Instances && !a.Global && a.DetachesVolumes() {
			c.PutVolumes = append(c.PutVolumes, s.Detach(p.App, func(index int) bool { return index == p.Index })...)
		}
	}
	return events
}

func volumeEvent(kind string, key app.VolumeKey, cell, format string, args ...any) app.Event {
	return app.Event{Kind: kind, App: key.App, Index: key.Index, Cell: cell, Message: fmt.Sprintf(format, args...)}
}

// Assigned returns the named volumes of an instance for its cell.
func (s *State) Assigned(spec *app.App, index int) (all []app.AssignedVolume) {
	named := spec.NamedVolumes()
	if len(named) == 0 {
		return nil
	}

	sources := make(map[app.VolumeKey]string, len(named))
	files := map[string]string{}
	origins := map[string]app.FilesOrigin{}
	for _, v := range named {
		sources[v.Key(spec.Name, index)] = v.Source
		if v.Files != "" {
			files[v.Source], origins[v.Source] = s.filesOf(v, spec)
		}
	}

	for _, v := range s.records {
		if source := cmp.Or(sources[v.VolumeKey], sources[v.Before]); source != "" && !v.Removing {
			all = append(all, app.AssignedVolume{
				ID:          v.ID,
				Name:        source,
				MustExist:   v.Provisioned,
				Epoch:       v.Epoch,
				Files:       files[source],
				FilesOrigin: origins[source],
			})
		}
	}

	slices.SortFunc(all, func(a, b app.AssignedVolume) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// filesOf returns the digest of the files for a volume of an app. If several apps have files for it, the most recently changed app
// wins; otherwise instances that restart would replace each other's.
func (s *State) filesOf(v app.Volume, spec *app.App) (files string, origin app.FilesOrigin) {
	files = v.Files
	origin = app.FilesOrigin{Source: spec.AppliedFrom}
	current, isApp := s.view().Apps[spec.Name]
	if !v.Shared {
		if current.CopiedFiles()[v.Source] == files {
			origin = filesOrigin(&current, v)
		}
		return files, origin
	}

	var newest, withdrawnAt time.Time
	var withdrawn string
	var isGuarded bool
	for _, a := range s.view().Apps {
		if a.Stopped && !isApp { // a task may bring the volume up to date
			continue
		}

		for _, o := range a.Volumes {
			if o.Files == "" || o.Key(a.Name, 0) != v.Key(spec.Name, 0) {
				continue
			}

			isGuarded = isGuarded || a.GuardsData()
			switch at := filesChangedAt(&a); {
			case a.FilesChange.Withdrawn && at.After(withdrawnAt):
				withdrawn = o.Files
				withdrawnAt = at
			case !a.FilesChange.Withdrawn && at.After(newest):
				files = o.Files
				origin = filesOrigin(&a, o)
				newest = at
			}
		}
	}

	if withdrawnAt.After(newest) {
		origin.Replaces = withdrawn
		origin.Rollback = true
	}
	origin.AtOnce = origin.Rollback && !isGuarded // the copy would pass for a write of the failed version
	return files, origin
}

// filesChangedAt returns when a last asked for its files.
func filesChangedAt(a *app.App) time.Time {
	at := a.ChangedAt()
	if a.FilesChange.RenewedAt.After(at) {
		return a.FilesChange.RenewedAt
	}
	return at
}

// filesOrigin returns the origin of the files that a has for its volume v.
func filesOrigin(a *app.App, v app.Volume) app.FilesOrigin {
	return app.FilesOrigin{Source: a.AppliedFrom, Replaces: a.FilesChange.From[v.Source], Rollback: a.FilesChange.Rollback}
}

// Prepare completes records that are about to be written. New volumes get their first settings, and volumes that the brain
// creates, as opposed to volumes that cells have found, get app.VolumeHandover.Store.
func (s *State) Prepare(volumes []app.StoredVolume) {
	for i, v := range volumes {
		_, exists := s.records[v.ID]
		_, isReceived := s.reserved[v.ID]
		if isReceived || (!exists && !v.Provisioned) {
			volumes[i].Handover.Store = s.cluster.StoreID()
		}
		volumes[i] = s.withFirstSettings(volumes[i])
	}
}

// Count adds to a counter of quotas the volumes that would exist after c, and the reserved volumes. Deleted volumes give way
// instead.
func (s *State) Count(counter *app.QuotaCounter, c app.StoreChange) {
	for _, v := range afterChange(s.records, c.PutVolumes, c.DeleteVolumes) {
		if v.Deleted != nil {
			continue
		}

		// A restore or a snapshot can bring far more than the limit. A little more may only be another way of measuring.
		if mb, limit := int(s.reportOf(v).Bytes>>20), s.Policy(v).SizeMB; limit > 0 && mb > 2*limit {
			v.Settings.SizeMB = &mb
		}
		counter.AddVolume(s.withFirstSettings(v))
	}

	for _, v := range s.reserved {
		counter.AddVolume(s.withFirstSettings(v))
	}
}

// afterChange yields the records, by ID, that remain of stored after some were put and others deleted.
func afterChange(stored map[string]app.StoredVolume, put []app.StoredVolume, deleted []string) iter.Seq2[string, app.StoredVolume] {
	return func(yield func(string, app.StoredVolume) bool) {
		changed := map[string]bool{}
		for _, id := range deleted {
			changed[id] = true
		}
		for _, v := range put {
			changed[v.ID] = true
			if !yield(v.ID, v) {
				return
			}
		}

		for id, v := range stored {
			if !changed[id] && !yield(id, v) {
				return
			}
		}
	}
}

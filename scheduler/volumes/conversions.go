package volumes

import (
	"maps"
	"slices"

	"lattice/app"
)

// Conversions returns the converted directories that apply to an app or task.
func (s *State) Conversions(a *app.App) app.Conversions {
	return app.ConversionsFor(a, maps.Values(s.records))
}

// CheckConversions returns an app.ErrInvalid if a mounts the original of a converted directory, or would get an empty
// volume in place of one. The error is app.ErrConflict if a would complete a conversion whose copy is out of date.
func (s *State) CheckConversions(a *app.App) error {
	if err := s.CheckConvertedVolumes(a); err != nil {
		return err
	}
	if !slices.ContainsFunc(a.Volumes, app.Volume.IsHostPath) {
		return nil
	}
	return s.Conversions(a).Check(a)
}

// CheckConvertedVolumes is the part of CheckConversions that concerns the volumes, and not the originals.
func (s *State) CheckConvertedVolumes(a *app.App) error {
	for _, m := range a.Volumes {
		if !app.IsConversionName(m.ComposeName) {
			continue
		}

		key := m.Key(a.Name, 0)
		v, exists := s.withKey(key, app.StoreChange{})
		if err := v.CheckConverting(); err != nil {
			return err
		}
		if !exists {
			return app.Invalid("%s would start without its data, because the volume %s, which was made from the %s, no longer exists: "+
				"restore the volume, or deploy the Compose file again to use the directory", a.Name, key, m.ComposeName)
		}
	}
	return nil
}

// CheckHelper returns an app.ErrConflict if the task t would copy a directory into a volume that has restored data. The restore
// may have happened after the client made its plan.
func (s *State) CheckHelper(t *app.Task) error {
	key, _, ok := t.Converts()
	if !ok {
		return nil
	}

	if v, _ := s.withKey(key, app.StoreChange{}); v.HasRestoredData() {
		return v.CheckConverting()
	}
	return nil
}

// HasKey reports whether a volume that isn't being removed has a key.
func (s *State) HasKey(key app.VolumeKey) bool {
	_, exists := s.withKey(key, app.StoreChange{})
	return exists
}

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
// volume in place of one.
func (s *State) CheckConversions(a *app.App) error {
	for _, m := range a.Volumes {
		if key := m.Key(a.Name, 0); app.IsConversionName(m.ComposeName) && !s.hasRecord(key) {
			return app.Invalid("%s would start without its data, because the volume %s, which was made from the %s, no longer exists: "+
				"restore the volume, or deploy the Compose file again to use the directory", a.Name, key, m.ComposeName)
		}
	}

	if !slices.ContainsFunc(a.Volumes, app.Volume.IsHostPath) {
		return nil
	}
	return s.Conversions(a).Check(a)
}

func (s *State) hasRecord(key app.VolumeKey) bool {
	for _, v := range s.records {
		if v.Is(key) && !v.Removing {
			return true
		}
	}
	return false
}

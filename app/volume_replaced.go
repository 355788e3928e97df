package app

import "time"

// A ReplacedVolume says what a volume was until a restore took its place.
type ReplacedVolume struct {
	Volume VolumeKey `json:"volume"` // the name that it had
	At     time.Time `json:"at"`     // when it was replaced; the same for all volumes of one restore
}

// SetAside returns v under a key that no app has, so that another volume can take its place. It keeps its data, its snapshots and its
// settings until a user deletes it.
func (v StoredVolume) SetAside(now time.Time) StoredVolume {
	v.Replaced = &ReplacedVolume{Volume: v.VolumeKey, At: now.UTC()}
	v.ComposeName = "" // or other projects would find it as an external volume
	v.Backups = nil
	return v.Detached()
}

// InPlaceOf returns v with the names and the backup plan of the volume that it replaces.
func (v StoredVolume) InPlaceOf(old StoredVolume) StoredVolume {
	v.VolumeKey, v.Before = old.VolumeKey, old.Before
	v.ComposeName = old.ComposeName
	v.Directory = v.Directory || old.Directory
	v.Backups = old.Backups
	v.Replaced = nil
	return v
}

// IsSetAside reports whether v only exists so that a restore can be undone.
func (v VolumeStatus) IsSetAside() bool { return v.Replaced != nil && len(v.Apps) == 0 }

package app

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A RestorePart says which data a rollback with data takes back, and which it leaves as it is.
type RestorePart struct {
	Snapshots []ReleaseSnapshot // only with the volumes and databases that go back
	GoesBack  []string          // the names of those volumes, and of the current ones of those databases; sorted
	Stays     []string          // the other data that the apps write to, sorted
}

// ChooseRestorePart returns what goes back of the snapshots. apps are those whose versions go back, and all that they depend on.
//
// Data from different moments may not fit together. So unless the snapshots have all data that the apps write to, the user has to name
// the part in only, by apps or volumes. The error is an ErrInvalid, and remedy returns its advice for such a part.
func ChooseRestorePart(
	apps []App, volumes []VolumeStatus, snapshots []ReleaseSnapshot, only []string, remedy func(part string) Remedy,
) (RestorePart, error) {
	var p RestorePart
	names := func(v VolumeStatus) []string { return append(slices.Clip(v.Apps), v.VolumeKey.String()) }
	unknown := slices.Clone(only)

	for _, s := range snapshots {
		var chosen []string
		for _, v := range volumes {
			isNamed := len(only) == 0 || slices.ContainsFunc(names(v), func(name string) bool { return slices.Contains(only, name) })
			item := s.ItemFor(v)
			if !isNamed || v.State == VolumeSpare || !v.IsCurrent() || item == "" || slices.Contains(p.GoesBack, v.VolumeKey.String()) {
				continue
			}
			chosen = append(chosen, item)
			p.GoesBack = append(p.GoesBack, v.VolumeKey.String())
			unknown = slices.DeleteFunc(unknown, func(name string) bool { return slices.Contains(names(v), name) })
		}
		if len(chosen) > 0 {
			p.Snapshots = append(p.Snapshots, s.Only(func(item string) bool { return slices.Contains(chosen, item) }))
		}
	}

	slices.Sort(p.GoesBack)
	p.Stays = slices.DeleteFunc(writtenBy(apps, volumes), func(name string) bool { return slices.Contains(p.GoesBack, name) })
	switch {
	case len(unknown) > 0:
		return p, Invalid("nothing was rolled back, because %.200q is no app or volume with a snapshot from then", unknown[0])
	case len(p.GoesBack) == 0:
		return p, Invalid("no volume has a snapshot from then, or those that had one were deleted or replaced")
	case len(only) > 0 || len(p.Stays) == 0:
		return p, nil
	}

	err := Invalid("nothing was rolled back, because only a part of the data has a snapshot from then: %s would go back, but not %s",
		strings.Join(p.GoesBack, ", "), strings.Join(p.Stays, ", "))
	return p, WithRemedies(err, remedy(strings.Join(p.GoesBack, ",")))
}

// databaseVolume matches the names that a managed database gives its own volumes. A user may have mounted others.
var databaseVolume = lazyRegexp(`^data(-\d+)?$`)

// ItemFor returns the one of Items that has the data of v, or "".
func (s ReleaseSnapshot) ItemFor(v VolumeStatus) string {
	if slices.Contains(s.Volumes, v.ID) {
		return v.ID
	}
	if _, isDatabase := s.Databases[v.App]; isDatabase && databaseVolume().MatchString(v.Name) {
		return v.App
	}
	return ""
}

// writtenBy returns the sorted names of the existing volumes and the directories that apps write to.
func writtenBy(apps []App, volumes []VolumeStatus) []string {
	all := map[string]bool{}
	for _, a := range apps {
		for index := range max(1, a.Instances) {
			for _, d := range a.WrittenData(index) {
				i := slices.IndexFunc(volumes, func(v VolumeStatus) bool { return v.Is(d.Volume) && v.IsCurrent() && !v.Removing })
				switch {
				case d.Kind != DataVolume && !d.IsRuntimeFile():
					all[d.String()] = true
				case d.Kind == DataVolume && i >= 0:
					all[volumes[i].VolumeKey.String()] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(all))
}

// IsRuntimeFile reports whether d is a device, a socket or the like on the machine, which holds no data.
func (d Data) IsRuntimeFile() bool {
	return d.Kind == DataHostPath && (IsWithin(d.Path, "/dev") || IsWithin(d.Path, "/run") || IsWithin(d.Path, "/var/run"))
}

// String returns one or two sentences that list the part, in the present tense.
func (p RestorePart) String() string {
	text := fmt.Sprintf("This goes back: %s.", strings.Join(p.GoesBack, ", "))
	if len(p.Stays) > 0 {
		text += fmt.Sprintf(" This stays as it is: %s.", strings.Join(p.Stays, ", "))
	}
	return text
}

// FromSnapshots returns GoesBack without the databases that are restored to a point in time.
func (p RestorePart) FromSnapshots() []string {
	databases := DatabasesIn(p.Snapshots)
	return slices.DeleteFunc(slices.Clone(p.GoesBack), func(volume string) bool {
		key, _ := ParseVolumeKey(volume) // it was written from one
		return !databases[key.App].IsZero() && databaseVolume().MatchString(key.Name)
	})
}

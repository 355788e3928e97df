package app

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A RestorePart says which data a rollback with data takes back, and which it leaves as it is.
type RestorePart struct {
	Snapshots []ReleaseSnapshot // only with the volumes that go back
	GoesBack  []string          // the names of those volumes, sorted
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
		part := ReleaseSnapshot{Name: s.Name}
		for _, v := range volumes {
			isNamed := len(only) == 0 || slices.ContainsFunc(names(v), func(name string) bool { return slices.Contains(only, name) })
			if !isNamed || v.State == VolumeSpare || !v.IsCurrent() || !slices.Contains(s.Volumes, v.ID) {
				continue
			}
			part.Volumes = append(part.Volumes, v.ID)
			p.GoesBack = append(p.GoesBack, v.VolumeKey.String())
			unknown = slices.DeleteFunc(unknown, func(name string) bool { return slices.Contains(names(v), name) })
		}
		if len(part.Volumes) > 0 {
			p.Snapshots = append(p.Snapshots, part)
		}
	}

	slices.Sort(p.GoesBack)
	p.Stays = slices.DeleteFunc(writtenBy(apps, volumes), func(name string) bool { return slices.Contains(p.GoesBack, name) })
	switch {
	case len(unknown) > 0:
		return p, Invalid("nothing was rolled back, because %.200q is no app or volume with a snapshot from then", unknown[0])
	case len(p.GoesBack) == 0:
		return p, Invalid("no volume has a snapshot from then, or those that had one were deleted or replaced: leave out --restore-data")
	case len(only) > 0 || len(p.Stays) == 0:
		return p, nil
	}

	err := Invalid("nothing was rolled back, because only a part of the data has a snapshot from then: %s would go back, but not %s",
		strings.Join(p.GoesBack, ", "), strings.Join(p.Stays, ", "))
	return p, WithRemedies(err, remedy(strings.Join(p.GoesBack, ",")))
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

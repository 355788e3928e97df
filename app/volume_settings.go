package app

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// VolumeSettings say how named volumes are protected and limited. Settings can be made for the cluster, a project, an
// app and a single volume. For every field, the most specific value that is set applies.
type VolumeSettings struct {
	Snapshots        *bool   `json:"snapshots,omitempty"`         // allow snapshots, and take a snapshot before each update
	SnapshotSchedule *string `json:"snapshot_schedule,omitempty"` // when to take scheduled snapshots, as in Schedule, in UTC; empty: never
	KeepSnapshots    *int    `json:"keep_snapshots,omitempty"`    // how many automatic snapshots of each kind to keep
	Copies           *int    `json:"copies,omitempty"`            // on how many other cells to keep a copy, 0 to MaxVolumeCopies
	AutoFailover     *bool   `json:"auto_failover,omitempty"`     // start on a copy by itself when the volume's cell is lost
	SizeMB           *int    `json:"size_mb,omitempty"`           // the size limit in MiB; 0: no limit
}

// Limits and defaults of VolumeSettings.
const (
	MaxVolumeCopies      = 2
	DefaultKeepSnapshots = 7
	MaxKeepSnapshots     = 50
	MinVolumeMB          = 16
	DefaultVolumeMB      = 1 << 10 // for a project that gets a quota on volume sizes
)

// AllVolumes is the key in App.VolumeSettings for all of the app's named volumes.
const AllVolumes = "*"

// Or returns s with unset fields filled in from o.
func (s VolumeSettings) Or(o VolumeSettings) VolumeSettings {
	return VolumeSettings{
		cmp.Or(s.Snapshots, o.Snapshots), cmp.Or(s.SnapshotSchedule, o.SnapshotSchedule), cmp.Or(s.KeepSnapshots, o.KeepSnapshots),
		cmp.Or(s.Copies, o.Copies), cmp.Or(s.AutoFailover, o.AutoFailover), cmp.Or(s.SizeMB, o.SizeMB),
	}
}

// Validate returns an ErrInvalid if a number is out of range. The schedule is not parsed.
func (s VolumeSettings) Validate() error {
	keep := s.KeepSnapshots
	copies := valueOrZero(s.Copies)
	mb := valueOrZero(s.SizeMB)
	switch {
	case keep != nil && (*keep < 1 || *keep > MaxKeepSnapshots):
		return Invalid("can't keep %d snapshots: use 1 to %d", *keep, MaxKeepSnapshots)
	case copies < 0 || copies > MaxVolumeCopies:
		return Invalid("a volume can't have %d copies: use 0 to %d", copies, MaxVolumeCopies)
	case mb != 0 && (mb < MinVolumeMB || mb > MaxSizeMB):
		return Invalid("invalid size limit of %d MiB for a volume: use %dM to 16T, or none", mb, MinVolumeMB)
	case valueOrZero(s.AutoFailover) && s.Copies != nil && copies == 0:
		return Invalid("automatic failover needs a copy: ask for 1 or 2 copies, or for manual failover")
	case len(valueOrZero(s.SnapshotSchedule)) > MaxCronBytes:
		return Invalid("the schedule of snapshots is longer than %d characters", MaxCronBytes)
	}

	return nil
}

// SettingsFor returns a's settings for v, if a mounts v. An app's settings never apply to the volumes of other
// projects.
func (a *App) SettingsFor(v StoredVolume) (s VolumeSettings) {
	if len(a.VolumeSettings) == 0 || ProjectOf(a.Name) != ProjectOf(v.Owner()) {
		return s
	}
	for _, m := range a.NamedVolumes() {
		if v.Is(m.Key(a.Name, v.Index)) {
			return a.VolumeSettings[m.Source].Or(a.VolumeSettings[AllVolumes])
		}
	}
	return s
}

// UnusedVolumeSettings returns the sorted keys of a.VolumeSettings that can't match any volume of a.
func (a *App) UnusedVolumeSettings() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(a.VolumeSettings)), func(name string) bool {
		return name == AllVolumes || strings.HasPrefix(name, "path_") || // see PathVolume
			slices.ContainsFunc(a.Volumes, func(v Volume) bool { return v.Source == name })
	})
}

func (p *problems) volumeSettings(a App) {
	if len(a.VolumeSettings) > MaxVolumes {
		p.add("too many volume settings: %d (maximum %d)", len(a.VolumeSettings), MaxVolumes)
		return
	}

	for _, name := range slices.Sorted(maps.Keys(a.VolumeSettings)) {
		i := slices.IndexFunc(a.Volumes, func(v Volume) bool { return v.Source == name })
		switch err := a.VolumeSettings[name].Validate(); {
		case err != nil:
			p.add("%s", err)
		case i >= 0 && !a.Volumes[i].IsNamed():
			p.add("%s can't have snapshots, copies or a size limit, because it isn't on a cell's disk as a volume: use a named volume",
				quote(name))
		case len(name) > 2*MaxNameBytes+1:
			p.add("there are settings for %s, which is too long for the name of a volume", quote(name))
		case a.HostNetwork && valueOrZero(a.VolumeSettings[name].AutoFailover):
			p.add("automatic failover can't cut off an app that uses the network of its cell: remove host_network, or use manual failover")
		}
	}
}

// A VolumeSettingsChange changes the settings of some volumes, of a project or of the cluster: exactly one of these.
type VolumeSettingsChange struct {
	Volumes []string `json:"volumes,omitempty"` // the IDs of the volumes
	Project string   `json:"project,omitempty"` // the name of the project
	Cluster bool     `json:"cluster,omitempty"` // change the cluster's settings; only for admins

	Set VolumeSettings `json:"set,omitzero"` // the new values; omitted settings are unchanged

	// Inherit names the settings to clear: snapshots, snapshot-every, keep-snapshots, copies, failover or size.
	Inherit []string `json:"inherit,omitempty"`

	DeleteSnapshots bool `json:"delete_snapshots,omitempty"` // go ahead even if that deletes snapshots
}

// Validate returns an ErrInvalid unless r can be carried out somewhere.
func (r VolumeSettingsChange) Validate() error {
	if one := map[bool]int{true: 1}; one[len(r.Volumes) > 0]+one[r.Project != ""]+one[r.Cluster] != 1 {
		return Invalid("name either volumes, a project or the cluster")
	}
	for _, name := range r.Inherit {
		if !slices.ContainsFunc(VolumeSettingsTable(), func(f VolumeSetting) bool { return f.Name == name }) {
			return Invalid("volumes have no setting %s", quote(name))
		}
	}
	return r.Set.Validate()
}

// Covers reports whether r changes settings that apply to v.
func (r VolumeSettingsChange) Covers(v StoredVolume) bool {
	return r.Cluster || r.Project == ProjectOf(v.Owner()) || slices.Contains(r.Volumes, v.ID)
}

// Apply returns s with the change.
func (r VolumeSettingsChange) Apply(s VolumeSettings) VolumeSettings {
	for _, f := range VolumeSettingsTable() {
		if slices.Contains(r.Inherit, f.Name) {
			_ = f.Set(&s, Inherited) // which can't fail
		}
	}
	return r.Set.Or(s)
}

// TurnsSnapshotsOff reports whether r asks for plain directories.
func (r VolumeSettingsChange) TurnsSnapshotsOff() bool {
	return r.Set.Snapshots != nil && !*r.Set.Snapshots
}

// CheckWayBack returns an ErrInvalid if r turns snapshots off, but the resulting policy still needs snapshots. whose
// names the volumes in the message.
func (r VolumeSettingsChange) CheckWayBack(whose string, after VolumePolicy) error {
	if !r.TurnsSnapshotsOff() || !after.Snapshots {
		return nil
	}

	flags := ""
	for _, need := range []struct {
		is   bool
		flag string
	}{
		{after.SnapshotSchedule != "", " --snapshot-every off"}, {after.Copies > 0, " --copies 0"}, {after.SizeMB > 0, " --size none"},
	} {
		if need.is {
			flags += need.flag
		}
	}

	return Invalid("%s has settings that need snapshots: to turn them off too, add%s", whose, flags)
}

// A VolumePolicy is the result of all VolumeSettings that apply to a volume. The zero value is a plain directory.
type VolumePolicy struct {
	Snapshots        bool   `json:"snapshots,omitempty"`         // the volume is a btrfs image; outside forks, all other fields imply it
	SnapshotSchedule string `json:"snapshot_schedule,omitempty"` // empty: no scheduled snapshots
	KeepSnapshots    int    `json:"keep_snapshots,omitempty"`    // how many automatic snapshots of each kind are kept
	Copies           int    `json:"copies,omitempty"`            // at least 1 with AutoFailover
	ExtraCopy        bool   `json:"extra_copy,omitempty"`        // a second copy is kept if a cell has room, but isn't required
	AutoFailover     bool   `json:"auto_failover,omitempty"`     // the volume's instances only run while the cell has a lease
	SizeMB           int    `json:"size_mb,omitempty"`           // MiB; 0: no limit
}

// ResolveVolumeSettings returns the policy that results from settings, of which the most specific come first.
func ResolveVolumeSettings(levels ...VolumeSettings) VolumePolicy {
	var s VolumeSettings
	for _, l := range levels {
		s = s.Or(l)
	}

	p := VolumePolicy{
		SnapshotSchedule: valueOrZero(s.SnapshotSchedule),
		Copies:           valueOrZero(s.Copies),
		AutoFailover:     valueOrZero(s.AutoFailover),
		SizeMB:           valueOrZero(s.SizeMB),
	}
	if p.AutoFailover && s.Copies == nil {
		p.Copies = 1
		p.ExtraCopy = true
	}
	p.AutoFailover = p.AutoFailover && p.Copies > 0
	p.Snapshots = valueOrZero(s.Snapshots) || p != (VolumePolicy{})
	if p.Snapshots {
		p.KeepSnapshots = cmp.Or(valueOrZero(s.KeepSnapshots), DefaultKeepSnapshots)
	}
	return p
}

func valueOrZero[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

// VolumePolicy combines the settings of a volume, the volume's app, the project p and the cluster. If isImage is set,
// snapshots stay enabled regardless of the settings, unless a user has asked for v.DropSnapshots. A fork's volumes only get the size limit.
func (p Project) VolumePolicy(v StoredVolume, cluster VolumeSettings, isImage bool) VolumePolicy {
	var kept VolumeSettings
	if isImage && !v.DropSnapshots {
		kept.Snapshots = new(true)
	}

	policy := ResolveVolumeSettings(kept, v.Settings, v.AppSettings, p.VolumeSettings, cluster)
	if p.Fork != nil {
		return VolumePolicy{SizeMB: policy.SizeMB}
	}

	// Deleted data only takes room on one cell.
	if v.Deleted != nil {
		policy.Copies = 0
		policy.ExtraCopy = false
		policy.AutoFailover = false
	}
	return policy
}

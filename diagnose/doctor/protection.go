package doctor

import (
	"slices"
	"time"

	"lattice/api"
	"lattice/app"
)

// protectionOrder ranks the levels of protection, from the worst to the best.
var protectionOrder = []api.ProtectionLevel{
	api.ProtectionUnavailable, api.ProtectionNone, api.ProtectionSnapshots, api.ProtectionRecovery, api.ProtectionOldBackup,
	api.ProtectionLocalBackup, api.ProtectionCopy, api.ProtectionBackup, api.ProtectionFull, api.ProtectionExternal,
}

// Protections returns the least protected data of each project that stores any, by the project's name. Data below
// api.ProtectionCopy is what Losses reports. It uses Now, Cells, Apps, Volumes, Databases and the fields about backups.
func Protections(in ClusterInput) map[string]api.Protection {
	worst := map[string]api.Protection{}
	add := func(owner string, p api.Protection) {
		project := app.ProjectOf(owner)
		if other, found := worst[project]; found {
			p = weakerProtection(other, p)
		}
		worst[project] = p
	}

	for _, v := range in.Volumes {
		if holdsCurrentData(v) || v.State == app.VolumeLost {
			add(v.Owner(), api.Protection{Level: in.volumeProtection(v), Data: v.VolumeKey.String(), LastBackup: v.LastBackup})
		}
	}

	for _, st := range in.Apps {
		for _, p := range in.mountProtections(st) {
			add(st.App.Name, p)
		}
	}
	return worst
}

// weakerProtection returns the lower level of the two, or else the older backup.
func weakerProtection(a, b api.Protection) api.Protection {
	partial := a.Partial || a.Level != b.Level
	isLower := slices.Index(protectionOrder, b.Level) < slices.Index(protectionOrder, a.Level)
	isOlder := a.Level == b.Level && b.LastBackup.Before(a.LastBackup)
	if isLower || isOlder {
		a = b
	}
	a.Partial = partial
	return a
}

// holdsCurrentData reports whether v exists, and is neither outdated nor about to be deleted.
func holdsCurrentData(v app.VolumeStatus) bool {
	isGone := slices.Contains([]app.VolumeState{app.VolumeSpare, app.VolumeRemoving, app.VolumeLost}, v.State)
	return v.Provisioned && !isGone && v.IsCurrent()
}

func (in ClusterInput) volumeProtection(v app.VolumeStatus) api.ProtectionLevel {
	backup := in.backupProtection(v.Cell, v.LastBackup)
	hasCopy := len(in.usableCopies(v, RecentBackup)) > 0
	switch {
	case v.IsLost():
		return api.ProtectionUnavailable
	case hasCopy && (backup == api.ProtectionBackup || backup == api.ProtectionLocalBackup):
		return api.ProtectionFull
	case hasCopy:
		return api.ProtectionCopy
	case backup == api.ProtectionNone && in.canRewind(v):
		return api.ProtectionRecovery
	case backup == api.ProtectionNone && v.Image != nil && len(v.Image.Snapshots) > 0:
		return api.ProtectionSnapshots
	}
	return backup
}

// backupProtection returns what a backup from a certain time, which may be zero, does for data on a machine.
func (in ClusterInput) backupProtection(machine string, backup time.Time) api.ProtectionLevel {
	switch {
	case backup.IsZero():
		return api.ProtectionNone
	case in.Now.Sub(backup) > RecentBackup:
		return api.ProtectionOldBackup
	case in.BackupsOn == machine:
		return api.ProtectionLocalBackup
	}
	return api.ProtectionBackup
}

// mountProtections covers the data of an app that isn't in volumes.
func (in ClusterInput) mountProtections(st app.Status) (all []api.Protection) {
	for _, d := range st.App.WrittenData(0) {
		if d.Kind == app.DataNFS {
			all = append(all, api.Protection{Level: api.ProtectionExternal, Data: d.String()})
		}
		if d.Kind != app.DataHostPath {
			continue
		}

		for _, machine := range machinesWithPath(st, d.Path) {
			p := api.Protection{Data: d.Path, LastBackup: in.directoryBackup(st, machine, d.Path)}
			p.Level = in.backupProtection(machine, p.LastBackup)
			if in.cell(machine).HostResources.IsShared(d.Path) {
				p.Level = api.ProtectionExternal
			}
			all = append(all, p)
		}
	}
	return all
}

// machinesWithPath returns the machines on which an app writes to a host path, or has done so, sorted.
func machinesWithPath(st app.Status, path string) (machines []string) {
	for _, in := range st.Instances {
		if occupiesCell(in) {
			machines = append(machines, in.Cell)
		}
	}

	for _, h := range st.HostPaths {
		if h.Path == path {
			machines = append(machines, h.Cell)
		}
	}

	if pinned := st.App.PlacementRules.Cell; pinned != "" {
		machines = append(machines, pinned)
	}
	slices.Sort(machines)
	return slices.Compact(machines)
}

// directoryBackup returns the time of the last backup of an app's directory, or zero.
func (in ClusterInput) directoryBackup(st app.Status, machine, path string) time.Time {
	return in.DirectoryBackups[app.DirectoryName(app.ProjectOf(st.App.Name), machine, path)]
}

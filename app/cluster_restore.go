package app

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// A MountedPath is a file or directory of a Compose project on a cell's machine.
type MountedPath struct {
	Project string
	Cell    string
	Mount   Volume // has a Grant
}

// Name is the VolumeBackup.Source of the path's backups.
func (p MountedPath) Name() string { return DirectoryName(p.Project, p.Cell, p.Mount.Source) }

// Rights returns a digest of what the mount's grant allows, for VolumeBackup.Rights.
func (p MountedPath) Rights() string {
	g := p.Mount.Grant
	return fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendf(nil, "%q %d:%d %t %t", g.Dir, g.UID, g.GID, g.File, p.Mount.ReadOnly)))
}

// MountedPaths returns each file and directory that apps mount with a grant once. Those that any app writes to come first,
// with a writable mount.
func MountedPaths(apps []App) (all []MountedPath) {
	seen := map[string]bool{}
	for _, readOnly := range []bool{false, true} {
		for _, a := range apps {
			for _, v := range a.Volumes {
				p := MountedPath{ProjectOf(a.Name), a.PlacementRules.Cell, v}
				if v.IsGranted() && v.ReadOnly == readOnly && !seen[p.Name()] {
					seen[p.Name()] = true
					all = append(all, p)
				}
			}
		}
	}
	return all
}

// LeftOutOfBackups returns a clause that names the data of apps and projects which no backup includes, or "" if there is none.
// apps must have all apps of the projects.
func LeftOutOfBackups(apps []App, projects []Project) string {
	var kinds []string
	if all := outsideData(apps); len(all) > 0 {
		kinds = append(kinds, "host paths and NFS: "+strings.Join(all, ", "))
	}
	if all := unmountedDirectories(apps, projects); len(all) > 0 {
		kinds = append(kinds, "the directories of removed services, until they are up again: "+strings.Join(all, ", "))
	}
	if len(kinds) == 0 {
		return ""
	}
	return "backups leave out " + strings.Join(kinds, "; and ")
}

// unmountedDirectories describes the directories that removed services have written to, and that no app mounts now, sorted.
func unmountedDirectories(apps []App, projects []Project) (all []string) {
	mounted := MountedPaths(apps)
	for _, p := range projects {
		for _, u := range p.Directories {
			includes := func(m MountedPath) bool { return m.Cell == u.Cell && IsWithin(u.HostPath(), m.Mount.Source) }
			if u.IsMounted() && u.App != "" && !slices.ContainsFunc(mounted, includes) {
				all = append(all, fmt.Sprintf("%s (%s)", u.HostPath(), u.App))
			}
		}
	}

	slices.Sort(all)
	return slices.Compact(all)
}

// outsideData describes the host paths and NFS volumes of apps, sorted.
func outsideData(apps []App) (all []string) {
	for _, a := range apps {
		for _, d := range a.Data(0) {
			d.Mount.ReadOnly = false // files that an app only reads are missed, too
			if d.Kind != DataVolume && !d.Mount.IsGranted() && d.Writable() && !d.IsRuntimeFile() {
				all = append(all, fmt.Sprintf("%s (%s)", d, a.Name))
			}
		}
	}

	slices.Sort(all)
	return slices.Compact(all)
}

// A PathRestore says how a mounted path gets onto the machine that replaces all cells.
type PathRestore struct {
	MountedPath
	Backup  VolumeBackup
	Problem string // why the path can't be restored; empty if it can
}

// PlanPathRestores chooses a backup for each of the MountedPaths of apps. A directory comes before the paths in it.
// backups must have those of each source newest first.
//
// The key that signed the grants is lost with their cell. But that cell has checked the grant for each backup, so a grant is
// genuine if it has the backup's Rights.
func PlanPathRestores(apps []App, backups []VolumeBackup) (all []PathRestore) {
	paths := MountedPaths(apps)
	slices.SortStableFunc(paths, func(a, b MountedPath) int { return cmp.Compare(a.Mount.Source, b.Mount.Source) })

	for _, p := range paths {
		r := PathRestore{MountedPath: p, Backup: p.newestBackup(backups, paths)}
		clash := slices.IndexFunc(all, func(o PathRestore) bool {
			return o.Problem == "" && o.Cell != p.Cell && PathsOverlap(o.Mount.Source, p.Mount.Source)
		})

		switch {
		case r.Backup.Snapshot == "":
			r.Problem = "it has no backup"
		case r.Backup.Rights != "" && r.Backup.Rights != p.Rights():
			r.Problem = "it was mounted with other rights when it was backed up"
		case clash >= 0:
			r.Problem = "its place is taken by " + all[clash].Name()
		}
		all = append(all, r)
	}
	return all
}

// newestBackup falls back on a backup from a cell where no app has the path any more, because the cluster may have been restored since.
func (p MountedPath) newestBackup(backups []VolumeBackup, paths []MountedPath) (newest VolumeBackup) {
	for _, b := range backups {
		switch {
		case b.Problem != "" || b.Project != p.Project || b.Directory != p.Mount.Source:
		case b.Cell == p.Cell:
			return b
		case b.At.After(newest.At) && !slices.ContainsFunc(paths, func(o MountedPath) bool { return o.Name() == b.Source() }):
			newest = b
		}
	}
	return newest
}

// A Relocation moves a cluster that has lost all its cells to one new cell.
type Relocation struct {
	Cell string

	// Mounts has the mounts that the new cell grants, by the former MountedPath.Name. The list is empty for a path that
	// the user has to put back. It keeps a grant that the cell refuses, so no app starts without its files.
	Mounts map[string][]Volume
}

// App returns a as it runs on the new cell. a is not modified.
func (r Relocation) App(a App) App {
	a.Spec = r.spec(ProjectOf(a.Name), a.Spec)
	if a.Declared != nil {
		declared := *a.Declared
		declared.Spec = r.spec(ProjectOf(a.Name), declared.Spec)
		a.Declared = &declared
	}
	return a
}

func (r Relocation) spec(project string, s Spec) Spec {
	s.Volumes = slices.Clone(s.Volumes)
	for i, v := range s.Volumes {
		for _, granted := range r.Mounts[DirectoryName(project, s.PlacementRules.Cell, v.Source)] {
			if v.IsGranted() && v.ReadOnly == granted.ReadOnly {
				s.Volumes[i].Grant = granted.Grant
			}
		}
	}

	if s.PlacementRules.Cell != "" {
		s.PlacementRules.Cell = r.Cell
	}
	return s
}

// Change returns what has to change in a restored store. Volumes and host paths with data stay recorded on their lost cells,
// so that apps wait for that data.
func (r Relocation) Change(st StoreState) StoreChange {
	c := r.forgetCells(st)
	for _, a := range st.Apps {
		c.PutApps = append(c.PutApps, r.App(a))
	}
	for _, rev := range st.Revisions {
		rev.App = r.App(rev.App)
		c.PutRevisions = append(c.PutRevisions, rev)
	}
	for _, s := range st.Schedules {
		s.Task.App.Spec = r.spec(ProjectOf(s.Name), s.Task.App.Spec)
		c.PutSchedules = append(c.PutSchedules, s)
	}

	for _, p := range st.Projects {
		p.Directories = slices.Clone(p.Directories)
		for i, u := range p.Directories {
			if _, planned := r.Mounts[DirectoryName(p.Name, u.Cell, u.HostPath())]; planned && u.IsMounted() {
				p.Directories[i].Cell = r.Cell
			}
		}
		c.PutProjects = append(c.PutProjects, p)
	}
	return c
}

// forgetCells returns a change that ends all waiting for the lost cells.
func (r Relocation) forgetCells(st StoreState) (c StoreChange) {
	for _, p := range st.Placements {
		if p.Ended == nil { // a job that has completed must not run again
			c.DeletePlacements = append(c.DeletePlacements, p.ID)
		}
	}
	for _, w := range st.Writers {
		c.DeleteWriters = append(c.DeleteWriters, w.ID)
	}
	for _, d := range st.Drains {
		c.DeleteDrains = append(c.DeleteDrains, d.Cell)
	}
	for _, v := range st.Volumes {
		if v.Removing || v.Deleted != nil {
			c.DeleteVolumes = append(c.DeleteVolumes, v.ID)
		}
	}

	c.PutNetwork = &st.Network
	c.PutNetwork.Cells = map[string]NetworkCell{}
	c.PutNetwork.Nodes = nil
	return c
}

// IsBack reports whether a restored app serves, sleeps, has done its job, or isn't meant to run.
func (s Status) IsBack() bool {
	return s.App.DesiredInstances() == 0 || slices.ContainsFunc(s.Instances, func(in Instance) bool {
		return in.Ready() || in.Asleep() || in.Succeeded() || in.Halted()
	})
}

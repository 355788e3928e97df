package source

import (
	"errors"
	"path"
	"slices"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/manifest"
	"lattice/registry/archive"
)

// DirectoryRecords returns where the directories of a project's files have their data, according to the project's records
// and to its apps.
func (f *Files) DirectoryRecords(project string, state apply.State) []app.DirectoryUse {
	var records []app.DirectoryUse
	for _, p := range state.Projects {
		if p.Name == project {
			records = slices.Clone(p.Directories)
		}
	}

	for _, s := range state.Apps {
		if app.ProjectOf(s.App.Name) == project {
			records = append(records, s.App.DirectoryUses()...)
		}
	}
	return slices.DeleteFunc(records, func(u app.DirectoryUse) bool { return u.Set != "" && u.Set != f.Set })
}

// A DirectoryMode says whether services mount the files and directories beside their Compose file, or get copies.
type DirectoryMode string

// Directory modes.
const (
	AutoDirectories  DirectoryMode = "auto"  // keep the project's current choice; otherwise mount if a cell on this machine agrees
	MountDirectories DirectoryMode = "mount" // mount the directories; this is refused while their data is in volumes
	CopyDirectories  DirectoryMode = "copy"  // mount nothing; the mounted directories that services write to are turned into volumes

	VolumeDirectories DirectoryMode = "volume" // like auto, but turn the directories and host paths that services write to into volumes
)

// deferBinds replaces the copies of a spec's binds with empty copies, and returns the original app. Reading the files
// may be slow or impossible, and is unnecessary for binds that end up mounted.
func deferBinds(s *manifest.Spec) (app.App, error) {
	before := s.App
	nothing, err := archive.PackNothing()
	s.App.Volumes = slices.Clone(before.Volumes)
	s.App.ConfigFiles = slices.Clone(before.ConfigFiles)

	for _, b := range s.Binds {
		if i := apply.VolumeAt(s.App, b.Path); i >= 0 {
			s.App.Volumes[i].Folder = ""
			s.App.Volumes[i].Files = nothing.Digest
		} else if i := apply.ConfigFileAt(s.App, b.Path); i >= 0 {
			s.App.ConfigFiles[i].Source = ""
			s.App.ConfigFiles[i].Digest = nothing.Digest
		}
	}
	return before, err
}

// checkDirectoryMode returns an error unless mode is one of the constants or empty.
func checkDirectoryMode(mode DirectoryMode) error {
	if !slices.Contains([]DirectoryMode{"", AutoDirectories, MountDirectories, CopyDirectories, VolumeDirectories}, mode) {
		return apply.Fail(apply.BadInput, errors.New("invalid --directories or LATTICE_DIRECTORIES: use auto, mount, copy or volume"))
	}
	return nil
}

// Leaves reports whether the user has allowed services to go on without the data that has a name.
func (f *Files) Leaves(name string) bool {
	return slices.ContainsFunc(f.Source.LeaveData, func(given string) bool { return path.Clean(given) == path.Clean(name) })
}

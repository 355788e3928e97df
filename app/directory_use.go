package app

import (
	"path"
	"slices"
	"strings"
)

// A DirectoryUse records where the data of a Compose project's directory or file is: on a cell's machine if mounted, or
// in a volume if copied. The record outlasts the service, so that a deploy finds the data after 'compose down' and from
// another checkout.
type DirectoryUse struct {
	Name string `json:"name,omitempty"` // as in Volume.CopyOf; empty for a copy whose directory wasn't recorded
	File bool   `json:"file,omitempty"` // the source is a regular file
	Set  string `json:"set,omitempty"`  // see App.DirectorySet

	App  string `json:"app,omitempty"`  // the service; cleared when the service is deployed without the directory
	Path string `json:"path,omitempty"` // in the containers of App

	Volume string `json:"volume,omitempty"` // the Source of the shared volume with the copy; empty for a mount

	Cell string `json:"cell,omitempty"`              // the cell on which the directory was mounted
	Dir  string `json:"project_directory,omitempty"` // on that cell's machine

	// Conversion is the volume's ComposeName if the directory was turned into it, and otherwise empty.
	Conversion string `json:"conversion,omitempty"`

	// MovedFrom is the App.AppliedFrom of the deploy that moved a mounted file into the volume, or empty for other
	// copies.
	MovedFrom string `json:"moved_from,omitempty"`
}

// SingleFileDir is the directory that holds the file when a volume is a copy of a single file.
const SingleFileDir = ".lattice-file"

// maxDirectoryUses is the maximum length of Project.Directories. The oldest records make room for new ones.
const maxDirectoryUses = 256

// IsMounted reports whether the data is on a cell's machine, rather than in a volume.
func (u DirectoryUse) IsMounted() bool { return u.Volume == "" }

// HostPath returns the path of a mounted directory or file on the cell's machine.
func (u DirectoryUse) HostPath() string { return path.Join(u.Dir, u.Name) }

// Mount returns the mount that u records, without a grant or options.
func (u DirectoryUse) Mount() Volume {
	if u.IsMounted() {
		return Volume{Source: u.HostPath(), Path: u.Path}
	}
	return Volume{Source: u.Volume, Path: u.Path, Shared: true, CopyOf: u.Name}
}

// DirectorySet distinguishes the Compose projects that share the default project. The result is empty in all other
// projects.
func (a *App) DirectorySet() string {
	if ProjectOf(a.Name) == DefaultProject {
		return a.ApplySet
	}
	return ""
}

// DirectoryUses returns the directories of a Compose project that a has a copy of, or mounts with write access.
func (a *App) DirectoryUses() (uses []DirectoryUse) {
	for _, v := range a.Volumes {
		u := DirectoryUse{Set: a.DirectorySet()}
		if !a.Origin.OneOff {
			u.App = a.Name
			u.Path = v.Path
		}

		switch {
		case v.IsGranted() && !v.ReadOnly:
			u.Name = v.nameInProject()
			u.Cell = a.PlacementRules.Cell
			u.Dir = v.Grant.Dir
			u.File = v.Grant.File
		case (v.Files != "" || v.CopyOf != "") && v.Shared && a.AppliedFrom != "":
			u.Name = v.CopyOf
			u.Volume = v.Source
			u.File = path.Dir(v.Subpath) == SingleFileDir
			if IsConversionName(v.ComposeName) {
				u.Conversion = v.ComposeName
			}
		default:
			continue
		}
		uses = append(uses, u)
	}

	return uses
}

// nameInProject returns the source of a granted mount relative to the project's directory, such as ./data.
func (v Volume) nameInProject() string {
	return "." + strings.TrimPrefix(v.Source, strings.TrimSuffix(v.Grant.Dir, "/"))
}

// RecordDirectories returns a project's records, newest last, after an app has changed from before to after. before is
// the zero App for a new app, and equals after for a removed app. records is not modified.
func RecordDirectories(records []DirectoryUse, before, after *App) []DirectoryUse {
	had, has := before.DirectoryUses(), after.DirectoryUses()

	var result []DirectoryUse
	for _, old := range slices.Concat(records, had, has) {
		if !slices.Contains(has, old) {
			i := slices.IndexFunc(has, func(u DirectoryUse) bool { return !slices.Contains(had, u) && u.replaces(old) })
			movesFile := i >= 0 && has[i].File && old.IsMounted() && !has[i].IsMounted()
			switch {
			case movesFile:
				old = DirectoryUse{Name: old.Name, File: true, Set: old.Set, Volume: has[i].Volume, MovedFrom: after.AppliedFrom}
			case i >= 0:
				continue
			case old.App == after.Name:
				old.App = ""
				old.Path = ""
			}

			isOriginal := func(v Volume) bool { return v.Source == old.Name || (v.IsGranted() && v.nameInProject() == old.Name) }
			if slices.ContainsFunc(after.Volumes, isOriginal) {
				old.Conversion = ""
			}
		}

		identifiable := old.Name != "" || old.App != ""
		if identifiable && !slices.Contains(result, old) {
			result = append(result, old)
		}
	}

	return result[max(0, len(result)-maxDirectoryUses):]
}

// CheckEarlierCopies returns an ErrInvalid if a, an earlier version of an app, would get a new copy of a directory that has been
// mounted since. records are the project's.
func CheckEarlierCopies(a *App, records []DirectoryUse, exists func(VolumeKey) bool) error {
	for _, u := range a.DirectoryUses() {
		i := slices.IndexFunc(records, func(r DirectoryUse) bool { return r.IsMounted() && u.replaces(r) })
		if i >= 0 && !u.IsMounted() && !exists(u.Mount().Key(a.Name, 0)) {
			r := records[i]
			return Invalid("%s would start without its data, which is in %s on cell %s now: go back to a version that mounts it, "+
				"or run 'ltc compose up -d' with the earlier file in %s on that machine", a.Name, r.HostPath(), r.Cell, r.Dir)
		}
	}
	return nil
}

// replaces reports whether the data is no longer where old says, once a service begins to use u. The record of a volume stays when
// its directory is mounted, so that a deploy can tell that the volume is outdated.
func (u DirectoryUse) replaces(old DirectoryUse) bool {
	switch {
	case u.Set != old.Set || u.Name == "":
		return false
	case old.IsMounted():
		return IsWithin(old.Name, u.Name) && (u.Cell != old.Cell || u.Dir != old.Dir)
	}
	return !u.IsMounted() && u.Name == old.Name && u.Volume != old.Volume
}

// WithoutCopyOf returns volumes without Volume.CopyOf, which makes no difference to containers.
func WithoutCopyOf(volumes []Volume) []Volume {
	volumes = slices.Clone(volumes)
	for i := range volumes {
		volumes[i].CopyOf = ""
	}
	return volumes
}

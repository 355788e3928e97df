package directories

import (
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/compose"
	"lattice/registry/archive"
)

// A single file that a service can write to is copied to a volume. Some existing services have such a file in their containers instead.
// It stays there until the user has had a chance to save it.

// IsInContainer reports whether an app has its copy of a local file at a path in its containers, and can write to it. The other writable
// config files of a Compose service, which have a mode, end with their container in Docker, too.
func IsInContainer(a app.App, at string) bool {
	i := apply.ConfigFileAt(a, at)
	return i >= 0 && a.ConfigFiles[i].Writable && a.ConfigFiles[i].Mode == ""
}

// NameInContainer returns the name of such a copy, for source.Source.LeaveData and 'compose cp'.
func NameInContainer(a app.App, at string) string { return a.ServiceName() + ":" + at }

// staysInContainer reports whether a volume would take the place of what a service may have written to its copy of d.
func (b *binder) staysInContainer(d *directory, u bindUse) bool {
	return d.file && !u.ReadOnly && IsInContainer(b.live[u.app.Name], u.Path) && !b.Leaves(NameInContainer(*u.app, u.Path))
}

// copyToOwnVolumes gives each instance of a global service a volume with the single file d.
func (b *binder) copyToOwnVolumes(d *directory, u bindUse) error {
	v := app.Volume{Source: b.ownVolumeName(d, u), Path: u.Path, Subpath: d.placeOf(d)}
	parts := []archive.Part{{Source: d.Source, Subpath: v.Subpath}}
	files, err := archive.PackParts(b.Reader(), parts, func(name, why string) { b.note("skipped %s: %s", name, why) })
	if err != nil {
		return apply.Fail(apply.BadFile, fmt.Errorf("read %s: %w", d.name, err))
	}
	b.Uploads.Add(files, u.Path)
	v.Files = files.Digest

	b.note("%s is copied to a volume on each cell, which keeps what %s writes to it; append :ro if it only reads it", d.name, u.app.Name)
	u.app.ConfigFiles = slices.DeleteFunc(u.app.ConfigFiles, func(f app.ConfigFile) bool { return f.Path == u.Path })
	u.app.Volumes = append(u.app.Volumes, v)
	return nil
}

// ownVolumeName returns a name for the copy of d that the service's other volumes don't have. If possible, it's the name that a shared
// copy would get, so that the data stays when the service is no longer global, as in a fork.
func (b *binder) ownVolumeName(d *directory, u bindUse) string {
	plain := compose.DirVolumeName(d.Dir, d.Source)
	if plain != "" && !slices.ContainsFunc(u.app.Volumes, func(v app.Volume) bool { return v.Source == plain }) {
		return plain
	}
	return withDigest(plain, d.name+":"+u.Path)
}

package app

import (
	"path"
	"slices"
	"strings"
)

// A DataKind says where data is stored.
type DataKind string

// Kinds of data.
const (
	DataVolume   DataKind = "volume"    // a named or anonymous volume, which may hold a copy of a project's directory or file
	DataHostPath DataKind = "host-path" // a directory or file on a cell's machine, which may be part of a Compose project
	DataNFS      DataKind = "nfs"       // a directory on an NFS server
)

// Data is a directory or file that a container mounts, and that outlives the container. This type describes every kind
// of mount: placement, updates, backups, permissions and diagnosis all list mounts with [App.Data], and compare mounts
// with [Data.Overlaps].
type Data struct {
	Kind   DataKind  `json:"kind"`
	Volume VolumeKey `json:"volume,omitzero"`  // only for DataVolume
	Server string    `json:"server,omitempty"` // only for DataNFS: the host in lower case, without the port
	Path   string    `json:"path"`             // clean and absolute: in the volume, on the machine or on the server
	Mount  Volume    `json:"mount"`            // how the container mounts the data
}

// Data returns everything mounted by the instance with the given index, including the volumes that the image declares.
// Tasks have index 0. The caller owns the result.
func (a *App) Data(index int) []Data {
	var all []Data
	for _, mount := range a.MountedVolumes() {
		all = append(all, mount.Data(a.Name, index))
	}
	return all
}

// WrittenData returns the part of [App.Data] that is [Data.Writable].
func (a *App) WrittenData(index int) []Data {
	return slices.DeleteFunc(a.Data(index), func(d Data) bool { return !d.Writable() })
}

// Data returns the data that v mounts into an instance of an app. v must be valid, and v.Source must not be NoVolume.
func (v Volume) Data(app string, index int) Data {
	switch {
	case v.IsNamed():
		return Data{Kind: DataVolume, Volume: v.Key(app, index), Path: path.Join("/", v.Subpath), Mount: v}
	case v.IsHostPath():
		return Data{Kind: DataHostPath, Path: path.Clean(v.Source), Mount: v}
	}

	host, _, dir, _ := v.NFS()
	return Data{Kind: DataNFS, Server: strings.ToLower(host), Path: path.Join(dir, v.Subpath), Mount: v}
}

// machinePaths describe a machine, and hold no app's files. Compose files often mount them without :ro.
var machinePaths = []string{"/proc", "/sys", "/etc/localtime", "/etc/timezone"}

// Writable reports whether the container can store anything in d.
func (d Data) Writable() bool {
	describesMachine := d.Kind == DataHostPath && slices.ContainsFunc(machinePaths, func(dir string) bool { return IsWithin(d.Path, dir) })
	return !d.Mount.ReadOnly && !describesMachine
}

// Overlaps reports whether d and o have files in common, that is, whether either equals or contains the other. Host
// paths are assumed to be on the same machine.
func (d Data) Overlaps(o Data) bool {
	sameStorage := d.Kind == o.Kind && d.Volume == o.Volume && d.Server == o.Server
	return sameStorage && PathsOverlap(d.Path, o.Path)
}

// PathsOverlap reports whether either of two clean paths equals or contains the other.
func PathsOverlap(a, b string) bool { return IsWithin(a, b) || IsWithin(b, a) }

// String names d for messages, as in "volume data.shop", "/srv/db" or "nfs://nas/media".
func (d Data) String() string {
	switch {
	case d.Kind == DataHostPath:
		return d.Path
	case d.Kind == DataNFS:
		return nfsScheme + d.Server + d.Path
	case d.Path != "/":
		return d.Path[1:] + " in volume " + d.Volume.String()
	}
	return "volume " + d.Volume.String()
}

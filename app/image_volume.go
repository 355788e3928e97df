package app

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"lattice/app/imagetag"
)

// NoVolume, as the Source of a Volume, disables persistence at that path: files written there are deleted with the
// container, even if the image declares a volume.
const NoVolume = "none"

// MaxImageVolumes is the maximum length of Spec.ImageVolumes.
const MaxImageVolumes = 64

// temporaryPaths are directories that can be emptied at any time, and so don't tie an app to a cell. As in Docker, a
// Compose service keeps these directories anyway: BIND stores zones in /var/cache.
var temporaryPaths = []string{"/tmp", "/var/tmp", "/run", "/var/run", "/var/cache"}

// NamedVolumes returns the volumes of a on a cell's disk, including volumes that the image declares.
func (a *App) NamedVolumes() []Volume {
	if len(a.Volumes)+len(a.ImageVolumes) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Concat(a.Volumes, a.ImplicitVolumes()), func(v Volume) bool { return !v.IsNamed() })
}

// MountedVolumes returns NamedVolumes plus a's mounts of host paths and NFS directories.
func (a *App) MountedVolumes() []Volume {
	return slices.DeleteFunc(slices.Concat(a.Volumes, a.ImplicitVolumes()), func(v Volume) bool { return v.Source == NoVolume })
}

// ImplicitVolumes returns the volumes that the image declares, except where
// something else is mounted.
func (a *App) ImplicitVolumes() (all []Volume) {
	for _, at := range a.ImageVolumes {
		mounted := func(v Volume) bool { return v.Path == at }
		temporary := slices.ContainsFunc(temporaryPaths, func(t string) bool { return at == t || strings.HasPrefix(at, t+"/") })
		if at == "/" || (temporary && !a.Compose) ||
			slices.ContainsFunc(a.Volumes, mounted) || slices.ContainsFunc(all, mounted) || a.hasTmpfs(at) ||
			slices.ContainsFunc(a.ConfigFiles, func(f ConfigFile) bool { return f.Path == at }) {
			continue
		}
		all = append(all, Volume{Source: PathVolume(at), Path: at})
	}

	return all
}

func (a *App) hasTmpfs(at string) bool {
	return slices.ContainsFunc(a.Tmpfs, func(t string) bool {
		p, _, _ := strings.Cut(t, ":")
		return p == at
	})
}

// PathVolume derives the name of an anonymous volume from the mount path, such as path_var_lib_mysql for
// /var/lib/mysql.
func PathVolume(at string) string {
	exact := true
	name := "path" + strings.Map(func(r rune) rune {
		switch {
		case r == '/':
			return '_'
		case 'a' <= r && r <= 'z', '0' <= r && r <= '9', r == '-':
			return r
		}
		exact = false
		return '-'
	}, at)
	if exact && isDNSLabel(name) {
		return name
	}

	h := fnv.New32a()
	h.Write([]byte(at))
	return fmt.Sprintf("%s-%08x", strings.TrimRight(name[:min(len(name), MaxNameBytes-9)], "-_"), h.Sum32())
}

// HasSameRepository reports whether the images of two apps differ at most in their tags and digests.
func (a *App) HasSameRepository(other *App) bool {
	own, _ := imagetag.Split(a.Image)
	theirs, _ := imagetag.Split(other.Image)
	return own == theirs
}

// ImageVolumesAfter returns the ImageVolumes that a needs when replacing the revision before, so that existing files
// stay at their paths even if the new image has dropped or moved a VOLUME.
func (a *App) ImageVolumesAfter(before *App) []string {
	paths := a.ImageVolumes
	for _, old := range before.ImplicitVolumes() {
		isMoved := slices.ContainsFunc(a.ImageVolumes, func(at string) bool { return PathsOverlap(at, old.Path) })
		if slices.Contains(paths, old.Path) || (!isMoved && !a.HasSameRepository(before)) || len(paths) >= MaxImageVolumes {
			continue
		}

		hidesFiles := func(at string) bool { return IsWithin(at, old.Path) && !slices.Contains(before.ImageVolumes, at) }
		paths = sortedUnique(append(slices.DeleteFunc(slices.Clone(paths), hidesFiles), old.Path))
	}
	return paths
}

// UnusedVolumes returns the volumes that the revision before has written to, and that a doesn't mount.
func (a *App) UnusedVolumes(before *App) []Data {
	return slices.DeleteFunc(before.WrittenData(0), func(old Data) bool {
		return old.Kind != DataVolume || slices.ContainsFunc(a.Data(0), func(d Data) bool { return d.Volume.Name == old.Volume.Name })
	})
}

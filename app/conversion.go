package app

import (
	"cmp"
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"
)

// A Conversion is a directory that has been turned into a shared volume. The original still exists but is out of date,
// so the project's apps must not mount it. The volume's record is the only state: a conversion begins in the commit
// that gives the volume to its first app, and ends when the volume is removed.
type Conversion struct {
	Name   string // ./data for a directory of a Compose project, or an absolute path for a directory of the host
	Cell   string // the cell that has the original; empty for a directory of a Compose project
	Volume VolumeKey
}

// conversionPrefix begins the ComposeName of a converted directory. No declared volume has such a name.
const conversionPrefix = "directory "

// IsConversionName reports whether a ComposeName is a result of Conversion.ComposeName.
func IsConversionName(composeName string) bool {
	return strings.HasPrefix(composeName, conversionPrefix)
}

// ComposeName returns the ComposeName of the volume, such as "directory ./data" or "directory cell-1:/srv/db".
func (c Conversion) ComposeName() string {
	if c.IsOfHost() {
		return conversionPrefix + c.Cell + ":" + c.Name
	}
	return conversionPrefix + c.Name
}

// IsOfHost reports whether the original is a host path, rather than a part of a project's directory.
func (c Conversion) IsOfHost() bool { return c.Cell != "" }

// Conversion returns the directory that v was made from. ok is false for other volumes, and for a copy that no app has
// had yet, which may be incomplete.
func (v StoredVolume) Conversion() (c Conversion, ok bool) {
	name, ok := strings.CutPrefix(v.ComposeName, conversionPrefix)
	c = Conversion{Name: name, Volume: v.VolumeKey}
	if cell, dir, found := strings.Cut(name, ":/"); found && !IsWithin(name, ".") {
		c.Cell = cell
		c.Name = "/" + dir
	}
	isNamed := c.IsOfHost() || IsWithin(c.Name, ".")
	return c, ok && isNamed && v.Directory && v.IsShared() && !v.Removing
}

// nameOf returns the source of a mount in the form of c.Name, or "" if it has no such form.
func (c Conversion) nameOf(v Volume) string {
	switch {
	case c.IsOfHost() && v.IsHostPath():
		return path.Clean(v.Source)
	case v.IsGranted():
		return v.nameInProject()
	}
	return ""
}

// Conversions are the converted directories of a project, with inner directories before outer ones.
type Conversions []Conversion

// ConversionsFor returns the conversions among volumes that apply to an app or task.
func ConversionsFor(a *App, volumes iter.Seq[StoredVolume]) (all Conversions) {
	for v := range volumes {
		c, ok := v.Conversion()
		project := ProjectOf(a.Name)
		if !c.IsOfHost() {
			project = cmp.Or(a.DirectorySet(), project)
		}
		if ok && v.Project == project {
			all = append(all, c)
		}
	}

	slices.SortFunc(all, func(x, y Conversion) int { return cmp.Or(cmp.Compare(y.Name, x.Name), x.Volume.Compare(y.Volume)) })
	return all
}

// Apply returns a copy of the mounts of an app in a project, with the volumes in place of the originals and their parts.
func (all Conversions) Apply(project string, mounts []Volume) []Volume {
	mounts = slices.Clone(mounts)
	for i, v := range mounts {
		k := slices.IndexFunc(all, func(c Conversion) bool { return c.nameOf(v) != "" && IsWithin(c.nameOf(v), c.Name) })
		if k < 0 {
			continue
		}

		c := all[k]
		mounts[i] = Volume{
			Source:      c.Volume.Name,
			Path:        v.Path,
			ReadOnly:    v.ReadOnly,
			Shared:      true,
			NoCopy:      true,
			ComposeName: c.ComposeName(),
			CopyOf:      c.Name,
			Subpath:     strings.TrimPrefix(c.nameOf(v)[len(c.Name):], "/"),
		}
		if c.Volume.Project != project {
			mounts[i].Source += "." + c.Volume.Project
		}
	}
	return mounts
}

// Check returns an ErrInvalid if an app or task would see an original.
func (all Conversions) Check(a *App) error {
	for _, c := range all {
		for _, v := range a.Volumes {
			name := c.nameOf(v)
			if name == "" || name == "/" || !PathsOverlap(name, c.Name) { // monitoring agents mount the whole machine
				continue
			}

			advice := "deploy its Compose file again, or mount that volume instead"
			if rest, isAround := strings.CutPrefix(c.Name, name+"/"); isAround {
				at := path.Join(v.Path, rest)
				if slices.ContainsFunc(a.Volumes, func(o Volume) bool { return o.Path == at }) {
					continue
				}
				advice = fmt.Sprintf("add %s:%s to the service's volumes, which mounts the volume there", c.Name, at)
			}
			return Invalid("%s would get outdated files, because %s has been turned into the volume %s: %s", a.Name, c.Name, c.Volume, advice)
		}
	}
	return nil
}

// Rebase returns an earlier version of an app as it can run after the conversions: with their volumes, with the copies that
// now has of read-only files, and no longer tied to the cell of the originals. now is zero if the app doesn't exist.
func (all Conversions) Rebase(earlier, now App) App {
	if len(all) == 0 {
		return earlier
	}

	earlier.Spec = all.rebaseSpec(ProjectOf(earlier.Name), earlier.Spec, now.Spec)
	if earlier.Declared != nil { // or the volumes would count as changes by hand
		earlier.Declared = new(*earlier.Declared)
		earlier.Declared.Spec = all.rebaseSpec(ProjectOf(earlier.Name), earlier.Declared.Spec, now.Spec)
	}
	return earlier
}

func (all Conversions) rebaseSpec(project string, s, now Spec) Spec {
	mounts := all.Apply(project, s.Volumes)
	s.Volumes = nil
	for _, v := range mounts {
		if k := slices.IndexFunc(now.Volumes, v.isSameConversion); k >= 0 { // another spelling would be a change
			v = now.Volumes[k]
		}

		i := slices.IndexFunc(now.ConfigFiles, func(f ConfigFile) bool { return f.Path == v.Path })
		if v.IsGranted() && v.ReadOnly && i >= 0 { // a mount would show the current files, too
			s.ConfigFiles = append(slices.Clip(s.ConfigFiles), now.ConfigFiles[i])
		} else {
			s.Volumes = append(s.Volumes, v)
		}
	}

	if s.Compose && !s.HasGrants() && now.PlacementRules.Cell == "" {
		s.PlacementRules.Cell = ""
	}
	return s
}

// isSameConversion reports whether v and o mount a converted directory in the same way.
func (v Volume) isSameConversion(o Volume) bool {
	o.Files = v.Files
	o.NoCopy = v.NoCopy
	return v == o && IsConversionName(v.ComposeName)
}

// systemPaths belong to a machine. A service that mounts one wants to reach the machine's programs, which a copy doesn't.
var systemPaths = []string{"/boot", "/dev", "/lib", "/proc", "/run", "/sys", "/var/run", "/var/lib/docker", "/tmp/.X11-unix"}

// IsSystemPath reports whether a clean host path must never be turned into a volume.
func IsSystemPath(name string) bool {
	isCommon := slices.Contains([]string{"/", "/etc", "/home", "/root", "/tmp", "/usr", "/var", "/var/lib", "/var/log"}, name)
	return isCommon || slices.ContainsFunc(systemPaths, func(dir string) bool { return IsWithin(name, dir) })
}

// PinningMounts returns the paths that keep the app on one machine, sorted.
func (s Status) PinningMounts() (paths []string) {
	for _, v := range s.App.Volumes {
		isLocal := slices.ContainsFunc(s.HostPaths, func(h HostPath) bool { return h.Path == v.Source && !h.Shared })
		if v.IsGranted() || (isLocal && slices.Contains(s.App.BoundPaths(), v.Source)) {
			paths = append(paths, v.Source)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// ConversionAdvice names the command that frees the services of a Compose project from their machine, as a clause.
func ConversionAdvice(program, project string) string {
	return fmt.Sprintf("run '%s compose --project %s up -d --directories volume' in the project's directory", program, project)
}

// Converting records that a helper task has begun to copy a directory into a volume. The zero value means that none has.
type Converting struct {
	Path     string `json:"path"`                // the directory on the volume's cell
	ToVolume bool   `json:"to_volume,omitempty"` // set in every conversion
	Writer   string `json:"writer,omitempty"`    // an app or task that may have written to the source since; empty: none
}

// WrittenByRestore is the Converting.Writer of a volume that was restored during its conversion.
const WrittenByRestore = "a restore"

// IsHelper reports whether a is the workload of a task that runs HelperProgram.
func (a *App) IsHelper() bool { return slices.Index(a.Command, HelperProgram) == 0 }

// Converts returns the volume that a helper task copies a directory to, and the record for it. ok is false for other tasks.
func (t *Task) Converts() (key VolumeKey, c Converting, ok bool) {
	if !t.App.IsHelper() || len(t.App.Volumes) != 2 {
		return key, c, false
	}

	directory, volume := t.App.Volumes[0], t.App.Volumes[1]
	c = Converting{Path: directory.Source, ToVolume: true}
	return volume.Key(t.Name, 0), c, directory.IsHostPath() && volume.IsNamed()
}

// IsConverting reports whether v's conversion has begun and isn't complete. It's complete when an app has the volume.
func (v StoredVolume) IsConverting() bool {
	return v.Converting.Path != "" && !v.Directory && !v.Removing
}

// HasRestoredData reports whether a restore has replaced the copy that v was getting from a directory. Unlike that copy, the
// restored data may exist nowhere else.
func (v StoredVolume) HasRestoredData() bool {
	return v.Converting.Writer == WrittenByRestore
}

// SourceIsWrittenBy reports whether the app or task a can write to the directory that v's conversion copies. Other projects don't
// count, because they may have the same path on another machine.
func (v StoredVolume) SourceIsWrittenBy(a *App) bool {
	return v.Converting.Path != "" && slices.ContainsFunc(a.WrittenData(0), func(d Data) bool {
		isOwnProject := v.Is(Volume{Source: v.Name, Shared: true}.Key(a.Name, 0))
		isWholeMachine := d.Path == "/" // such a service monitors the machine, and isn't stopped
		return isOwnProject && !isWholeMachine && d.Overlaps(Data{Kind: DataHostPath, Path: v.Converting.Path})
	})
}

// CheckConverting returns ErrConflict if v's conversion must not be completed, because its copy may lack writes.
func (v StoredVolume) CheckConverting() error {
	if !v.IsConverting() || v.Converting.Writer == "" {
		return nil
	}

	advice := "run the command again"
	if v.HasRestoredData() {
		advice = fmt.Sprintf("if you no longer need the restored data, delete it with 'ltc volume remove %s' and %s", v.VolumeKey, advice)
	}
	return Conflict("%s has run while its data was being copied between %s and the volume %s, so the copy may be out of date: %s",
		v.Converting.Writer, v.Converting.Path, v.VolumeKey, advice)
}

package directories

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/fork"
	"lattice/apply"
	"lattice/apply/compose"
	"lattice/apply/manifest"
	"lattice/apply/source"
)

// A directory is a local directory or file that services of one project mount.
type directory struct {
	manifest.Bind // of its first use

	project string
	name    string // the same in every checkout; see app.Volume.CopyOf
	file    bool   // it is a regular file
	linked  bool   // reached by a link out of the project's directory, and so not inside the parents in name
	uses    []bindUse

	checkout string // the project's directory that it is mounted or copied from, without links
	hasData  bool   // see holdsData

	forked   bool // its volume is a fork's copy of what the parent mounts
	withheld bool // the fork gets none of the local files

	chosen source.GitPath // see askGit

	stored   app.VolumeStatus // the directory's own existing volume, if any
	volume   string           // the Source of the directory's own volume, existing or planned; empty if there is no such volume
	recorded bool             // the brain knows that stored is its volume
	mounting
}

// A bindUse is a bind of a service.
type bindUse struct {
	manifest.Bind
	app *app.App
}

// isWritten reports whether a service can write to d.
func (d *directory) isWritten() bool {
	return slices.ContainsFunc(d.uses, func(u bindUse) bool { return !u.ReadOnly })
}

// subpathOf returns the path of inner relative to d, or "" if inner isn't inside d.
func (d *directory) subpathOf(inner *directory) string {
	sub, inside := strings.CutPrefix(inner.name, d.name+"/")
	if !inside || d.project != inner.project || d.file || (inner.linked && !d.linked) || app.IsWithin(sub, "..") {
		return ""
	}
	return sub
}

func (d *directory) contains(inner *directory) bool { return d.subpathOf(inner) != "" }

// key returns the key of the shared volume with a source in the project of d.
func (d *directory) key(source string) app.VolumeKey {
	return app.Volume{Source: source, Shared: true}.Key(app.JoinName("app", d.project), 0)
}

// holdsData reports whether services can write to d, to a parent of d, or to something inside d.
func (b *binder) holdsData(d *directory) bool {
	return slices.ContainsFunc(b.directories, func(o *directory) bool {
		return o.isWritten() && (o == d || o.contains(d) || d.contains(o))
	})
}

// holder returns the directory whose volume has the copy of d: d itself, the nearest parent with a volume, or nil.
func (b *binder) holder(d *directory) *directory {
	for _, o := range slices.Backward(b.directories) {
		if o.volume != "" && (o == d || o.contains(d)) {
			return o
		}
	}
	return nil
}

// findCopies matches directories with their existing volumes. A volume with no record of the directory that it is a
// copy of is matched by the services' mounts, or else by name.
func (b *binder) findCopies() {
	for _, d := range b.directories {
		for _, r := range b.records[d.project] {
			sameMount := func(u bindUse) bool { return u.app.Name == r.App && u.Path == r.Path }
			switch {
			case r.IsMounted() || r.File != d.file:
			case r.Name == d.name:
				d.recorded = b.adopt(d, r.Volume) || d.recorded
			case r.Name == "" && !d.recorded && slices.ContainsFunc(d.uses, sameMount) && d.couldBeCalled(d.key(r.Volume).Name):
				b.adopt(d, r.Volume)
			}
		}
	}

	claimed := map[string]bool{}
	for _, d := range b.directories {
		claimed[d.stored.ID] = true
	}
	for _, d := range b.directories {
		for _, source := range b.namesFor(d) {
			v := apply.FindVolume(b.state.Volumes, d.key(source))
			ofAnother := slices.ContainsFunc(b.records[d.project], func(r app.DirectoryUse) bool { return r.Volume == source && r.Name != "" })
			// A volume that has the name and no known purpose counts, too: a new copy beside it would hide its data.
			isCopy := v.Directory || (v.ComposeName == "" && !b.isDeclared(v.VolumeKey))
			if d.volume == "" && !d.file && isCopy && !claimed[v.ID] && !ofAnother {
				b.adopt(d, source)
			}
		}
	}
}

// adopt gives d the volume with a source, and reports whether that exists and hasn't become a named volume of the files.
func (b *binder) adopt(d *directory, source string) bool {
	v := apply.FindVolume(b.state.Volumes, d.key(source))
	if IsConverted(v) && isUnfinished(v, v.ComposeName) { // the record is from an earlier conversion
		return false
	}
	if v.ID == "" || (v.ComposeName != "" && !IsConverted(v) && b.isDeclared(v.VolumeKey)) {
		return false
	}
	d.stored = v
	d.volume = source
	return true
}

// couldBeCalled reports whether an unrecorded copy of d may have got a name, in any checkout.
func (d *directory) couldBeCalled(name string) bool {
	plain := compose.DirVolumeName(d.Dir, d.Source)
	digest, hasPrefix := strings.CutPrefix(name, fmt.Sprintf("%.50s-", cmp.Or(plain, "folder")))
	return d.name == "." || name == plain || (hasPrefix && len(digest) == 8)
}

// namesFor returns the possible sources for the volume of d, best first. The last source contains a digest of the
// directory's full name.
func (b *binder) namesFor(d *directory) (sources []string) {
	suffix := ""
	if d.project == app.DefaultProject && b.Compose.Files.Name != "" { // see keepVolumes
		suffix = "." + b.Compose.Files.Name
	}

	for _, u := range d.uses {
		if i := apply.VolumeAt(*u.app, u.Path); i >= 0 && u.app.Volumes[i].Shared {
			sources = append(sources, u.app.Volumes[i].Source)
		}
	}
	plain := compose.DirVolumeName(d.Dir, d.Source)
	if plain != "" {
		sources = append(sources, plain+suffix)
	}
	return append(sources, withDigest(plain, d.name)+suffix)
}

// withDigest returns a name for a volume that begins like plain, and is different for each unique text.
func withDigest(plain, unique string) string {
	sum := sha256.Sum256([]byte(unique))
	return fmt.Sprintf("%.46s-%x", cmp.Or(plain, "folder"), sum[:6])
}

// isDeclared reports whether a service of the files mounts a volume as a named or anonymous one.
func (b *binder) isDeclared(key app.VolumeKey) bool {
	return slices.ContainsFunc(b.Specs, func(s manifest.Spec) bool {
		return slices.ContainsFunc(s.App.Volumes, func(v app.Volume) bool {
			v.Shared = true // the brain shares an app's own volume once the app mounts a shared volume of that name
			return v.IsNamed() && v.Files == "" && !fork.IsCopyOfMount(v) && v.Key(s.App.Name, 0) == key
		})
	})
}

// nameVolume gives d a volume that no other directory and no named volume has.
func (b *binder) nameVolume(d *directory) error {
	for _, source := range b.namesFor(d) {
		key := d.key(source)
		v := apply.FindVolume(b.state.Volumes, key)
		unfinished := d.converted && isUnfinished(v, d.convertedName())
		planned := slices.ContainsFunc(b.directories, func(o *directory) bool { return o.volume != "" && o.key(o.volume) == key })
		recorded := slices.ContainsFunc(b.records[d.project], func(r app.DirectoryUse) bool {
			return r.Volume == source && r.Name != d.name && r.Name != ""
		})
		if (v.ID == "" || unfinished) && !planned && !recorded && !b.isDeclared(key) {
			d.volume = source
			return nil
		}
	}

	return apply.Fail(apply.BadInput, fmt.Errorf("other volumes have all the names that the copy of %s could get: rename it", d.name))
}

// needsVolume reports whether the copy for a use is in a shared volume. Otherwise each instance gets its own.
func (b *binder) needsVolume(d *directory, u bindUse) bool {
	live := b.live[u.app.Name]
	switch {
	case b.isWithheld(d) && !(d.file && u.ReadOnly && apply.VolumeAt(live, u.Path) < 0): // a new config file isn't in the fork's copy
		return true
	case u.app.Global: // each machine has its own
		return false
	case apply.VolumeAt(*u.app, u.Path) >= 0:
		return true
	case u.Config, b.staysInContainer(d, u):
		return false
	}

	hasCopy := !d.file && d.stored.Directory && (d.recorded || apply.VolumeAt(live, u.Path) >= 0)
	return d.hasData || hasCopy
}

// separateCopies returns the directories in d that have a volume of their own, because they were copied before d was.
func (b *binder) separateCopies(d *directory) []*directory {
	return slices.DeleteFunc(slices.Clone(b.directories), func(o *directory) bool {
		return !d.contains(o) || o.volume == "" || o.cell != ""
	})
}

// hasDiverged reports whether there are unrelated copies of d and of a directory in it. Both may have data there.
func (b *binder) hasDiverged(d *directory) bool {
	return d.stored.ID != "" && !d.recorded && len(b.separateCopies(d)) > 0
}

// mountsFor returns the mounts that give a use the copy of d, without the digests of their files. Each has the directory that
// owns its volume in holders.
func (b *binder) mountsFor(d *directory, u bindUse) (mounts []app.Volume, holders []*directory) {
	add := func(part *directory, at string) {
		holder := b.holder(part)
		v := app.Volume{Source: holder.volume, Path: at, ReadOnly: u.ReadOnly, Shared: true, Subpath: holder.placeOf(part)}
		if !b.hasDiverged(holder) {
			v.CopyOf = holder.name
		}
		v.NoCopy = holder.forked // see fork.IsCopyOfMount
		if holder.converted {
			v.ComposeName = holder.convertedName()
		}
		mounts = append(mounts, v)
		holders = append(holders, holder)
	}

	add(d, u.Path)
	if b.hasDiverged(b.holder(d)) || b.holder(d).forked {
		return mounts, holders
	}
	for _, inner := range b.separateCopies(d) {
		at := path.Join(u.Path, d.subpathOf(inner))
		if apply.VolumeAt(*u.app, at) < 0 && apply.ConfigFileAt(*u.app, at) < 0 {
			add(inner, at)
		}
	}
	return mounts, holders
}

// placeOf returns the subpath in the volume of d at which d itself, or a part of it, is.
func (d *directory) placeOf(part *directory) string {
	if d.file {
		return path.Join(app.SingleFileDir, path.Base(d.name))
	}
	return d.subpathOf(part)
}

// checkCopy returns an error if a new named volume would take over the copy of d. Copies that were merged
// or split are reported, because only the user can sort out the files.
func (b *binder) checkCopy(d *directory) error {
	if d.stored.ID == "" || len(d.uses) == 0 {
		return nil
	}
	if b.isDeclared(d.stored.VolumeKey) {
		return &apply.Failure{
			Kind: apply.BadInput,
			Err:  fmt.Errorf("the volume %s has the data of %s, so it can't also be a named volume", d.stored.VolumeKey, d.name),
			Hint: "give the named volume another name in the file",
		}
	}

	for _, o := range b.directories {
		if o.stored.ID == d.stored.ID && d.name < o.name && len(o.uses) > 0 {
			b.remind("%s and %s are both in the volume %s: "+
				"to separate them, give one of them a named volume in the file", d.name, o.name, d.stored.VolumeKey)
		}
	}
	if b.hasDiverged(d) {
		inner := b.separateCopies(d)[0]
		b.remind("%s and %s don't share their files, because they were copied to two volumes, %s and %s",
			d.name, inner.name, d.stored.VolumeKey, inner.key(inner.volume))
	}
	return nil
}

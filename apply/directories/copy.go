package directories

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/apply/manifest"
	"lattice/internal/safefs"
	"lattice/registry/archive"
)

// findDirectories sets b.directories and b.records. Parent directories come before their subdirectories.
func (b *binder) findDirectories() {
	find := func(project, name string, bind manifest.Bind) *directory {
		for _, d := range b.directories {
			if d.project == project && d.name == name {
				return d
			}
		}

		d := &directory{Bind: bind, project: project, name: name, file: localpath.IsFile(bind.Source), checkout: localpath.WithoutLinks(bind.Dir)}
		d.linked = localpath.IsBelow(bind.Source, bind.Dir) && !localpath.IsBelow(localpath.WithoutLinks(bind.Source), d.checkout)
		if localpath.IsMissing(bind.Source) { // such as a database that Git ignores
			d.file = slices.ContainsFunc(b.records[project], func(r app.DirectoryUse) bool { return r.Name == name && r.File })
		}
		b.directories = append(b.directories, d)
		return d
	}

	b.records = map[string][]app.DirectoryUse{}
	for i := range b.Specs {
		s := &b.Specs[i]
		project := app.ProjectOf(s.App.Name)
		b.records[project] = b.DirectoryRecords(project, b.state)
		for _, bind := range s.Binds {
			d := find(project, portableName(bind), bind)
			d.uses = append(d.uses, bindUse{bind, &s.App})
		}
	}

	// The files may name only a part of a directory that was copied. That part stays in its volume.
	for _, d := range slices.Clone(b.directories) {
		for _, r := range b.records[d.project] {
			outer := directory{project: d.project, name: r.Name}
			if sub := outer.subpathOf(d); sub != "" && !r.IsMounted() {
				source := filepath.Join(d.Source, strings.Repeat("../", strings.Count(sub, "/")+1))
				find(d.project, r.Name, manifest.Bind{Dir: d.Dir, Source: source})
			}
		}
	}

	for _, d := range b.directories {
		d.hasData = b.holdsData(d)
	}
	slices.SortStableFunc(b.directories, func(x, y *directory) int { return cmp.Compare(x.name, y.name) })
}

// portableName returns the name of a bind's source that is the same in every checkout, such as ./data, ../data or ~/data.
func portableName(bind manifest.Bind) string {
	resolved := manifest.Bind{Dir: localpath.WithoutLinks(bind.Dir), Source: localpath.WithoutLinks(bind.Source)}
	switch {
	case localpath.IsBelow(resolved.Source, resolved.Dir):
		return resolved.Name()
	case localpath.IsBelow(bind.Source, bind.Dir):
		return bind.Name()
	case bind.InHome != "":
		return bind.InHome
	}

	rel, err := filepath.Rel(bind.Dir, bind.Source)
	if err != nil { // it is on another drive
		rel = bind.Source
	}
	return filepath.ToSlash(rel)
}

// copyDirectory fills the empty copies that the services have of d.
func (b *binder) copyDirectory(d *directory) error {
	for _, u := range d.uses {
		fill := b.copyAsDescribed
		if b.needsVolume(d, u) {
			fill = b.copyToVolume
		}
		if err := fill(d, u); err != nil {
			return fmt.Errorf("%s: %w", u.app.Name, err)
		}
	}
	return nil
}

// copyToVolume gives a use the shared volumes that have the copy of d.
func (b *binder) copyToVolume(d *directory, u bindUse) (err error) {
	if d.file && !u.ReadOnly {
		b.note("%s is copied to a volume, which keeps what services write to it, and keeps them on one cell; "+
			"append :ro if they only read it", d.name)
	}

	mounts, holders := b.mountsFor(d, u)
	u.app.ConfigFiles = slices.DeleteFunc(u.app.ConfigFiles, func(f app.ConfigFile) bool { return f.Path == u.Path })
	for i, v := range mounts {
		if v.Files, err = b.packVolume(holders[i]); err != nil {
			return err
		}
		if k := apply.VolumeAt(*u.app, v.Path); k >= 0 {
			u.app.Volumes[k] = v
		} else {
			u.app.Volumes = append(u.app.Volumes, v)
		}
	}
	return nil
}

// copyAsDescribed gives a use a copy that it shares with no other.
func (b *binder) copyAsDescribed(d *directory, u bindUse) error {
	if d.chosen.IsIgnored() && b.keepCurrentCopy(u) {
		return nil
	}

	described := b.Deferred[u.app.Name]
	if i := apply.VolumeAt(described, u.Path); i >= 0 {
		u.app.Volumes[apply.VolumeAt(*u.app, u.Path)].Folder = described.Volumes[i].Folder
		return b.Uploads.Pack(u.app, u.Dir)
	}

	f := described.ConfigFiles[apply.ConfigFileAt(described, u.Path)]
	if f.Writable && !b.staysInContainer(d, u) {
		return b.copyToOwnVolumes(d, u)
	}

	u.app.ConfigFiles[apply.ConfigFileAt(*u.app, u.Path)] = f
	if f.Writable {
		b.remind("what %s writes to %s is only in its container: save it with 'ltc compose cp %s %[2]s', "+
			"and then 'ltc compose up -d --leave-data %[3]s' gives it a volume", u.app.Name, d.name, NameInContainer(*u.app, u.Path))
	}
	return b.Uploads.Pack(u.app, u.Dir)
}

// packVolume returns the digest of the local files for the volume of a directory.
func (b *binder) packVolume(holder *directory) (string, error) {
	if digest, packed := b.digests[holder]; packed {
		return digest, nil
	}
	if holder.forked || holder.withheld {
		return b.packForFork(holder)
	}
	if _, isMounted := b.currentFiles(holder); isMounted && (holder.converted || holder.chosen.IsIgnored()) {
		return b.packParts(holder, nil)
	}

	var files archive.Files
	var err error
	switch parts := b.partsOf(holder); {
	case holder.converted, len(parts) == 0: // the files of a converted directory are older than the volume's
		files, err = archive.PackNothing()
	case len(parts) == 1 && parts[0].Subpath == "":
		files.Digest, err = b.Uploads.PackDir(app.Volume{Folder: holder.Source, Path: holder.Path}, holder.Dir)
		files = b.Uploads.Packed(files.Digest)
	default:
		files, err = archive.PackParts(b.Reader(), parts, func(name, why string) { b.note("skipped %s: %s", name, why) })
	}

	if err == nil && b.mayBeOlderThanCopy(holder, files.Digest) {
		b.remind("%s may be older than the mounted file that was moved into the volume %s, so the services keep that one; "+
			"append :ro if they only read it", holder.name, holder.stored.VolumeKey)
		files, err = archive.PackNothing() // the cell then treats the file as the services' own, also in later deploys
	}
	if err != nil {
		return "", apply.Fail(apply.BadFile, fmt.Errorf("read the files for the volume %s: %w", holder.volume, err))
	}

	b.Uploads.Add(files, cmp.Or(holder.Path, holder.name))
	b.digests[holder] = files.Digest
	return files.Digest, nil
}

// mayBeOlderThanCopy reports whether a single file with this digest, such as the empty database in a repository, may
// lack data that services wrote while the file was mounted from another checkout. The cell would mistake the file for
// an edit, and overwrite the copy.
func (b *binder) mayBeOlderThanCopy(d *directory, digest string) bool {
	movedFrom := ""
	for _, r := range b.records[d.project] {
		if r.Volume == d.volume {
			movedFrom = cmp.Or(r.MovedFrom, movedFrom)
		}
	}
	if movedFrom == "" || d.stored.ID == "" || localpath.IsMissing(d.Source) || len(d.uses) == 0 || d.uses[0].app.AppliedFrom == movedFrom {
		return false
	}

	for _, a := range b.live {
		for _, v := range a.NamedVolumes() {
			isCopy := v.Files != "" && d.stored.Is(v.Key(a.Name, 0))
			checkedBefore := a.AppliedFrom != movedFrom
			if isCopy && (v.Files == digest || checkedBefore) {
				return false
			}
		}
	}
	return true
}

// partsOf returns the parts of a directory that the files name. Missing subdirectories are added, so that they can be
// mounted.
func (b *binder) partsOf(holder *directory) (parts []archive.Part) {
	var included []*directory
	for _, d := range b.directories {
		isMissing := localpath.IsMissing(d.Source) || d.chosen.IsIgnored()
		if len(d.uses) == 0 || (d != holder && !holder.contains(d)) || (d.file && isMissing) {
			continue
		}

		needed := isMissing && !b.hasDiverged(holder)
		if needed || !slices.ContainsFunc(included, func(o *directory) bool { return o.contains(d) }) {
			part := archive.Part{Source: d.Source, Subpath: holder.placeOf(d), Omit: d.chosen.Omits}
			if d.name == "." {
				part.Without = ".git"
			}
			parts = append(parts, part)
			included = append(included, d)
		}
	}

	return parts
}

// isEmpty reports whether a local path is known to have no data: it is missing, or a directory with at most Git's placeholders.
func isEmpty(name string) bool {
	entries, err := safefs.List(name)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return !slices.Contains([]string{".gitkeep", ".gitignore", ".keep"}, e.Name())
	})
}

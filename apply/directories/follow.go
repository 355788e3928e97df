package directories

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"lattice/app"
	"lattice/app/human"
	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/apply/source"
	"lattice/internal/safefs"
)

// maxFollowingBytes limits the read-only files of a project that are copied unasked. Every container gets its own copy.
const maxFollowingBytes = 64 << 20

// mayFailOver reports whether the settings ask that a service can leave its machine.
func (b *binder) mayFailOver(u bindUse) bool {
	project := b.state.Project(app.ProjectOf(u.app.Name)).VolumeSettings
	var policies []app.VolumePolicy
	for _, a := range b.neighbours(u.app.Name) {
		levels := a.VolumeSettings[app.AllVolumes].Or(project).Or(b.clusterSettings)
		policies = append(policies, app.ResolveVolumeSettings(levels))
		for _, v := range a.NamedVolumes() {
			stored := apply.FindVolume(b.state.Volumes, v.Key(a.Name, 0))
			policies = append(policies, stored.Policy, app.ResolveVolumeSettings(a.VolumeSettings[v.Source], levels))
		}
		for _, v := range b.state.Volumes { // including those of images and converted directories
			if slices.Contains(v.Apps, a.Name) {
				policies = append(policies, v.Policy)
			}
		}
	}

	isConverted := b.Source.Directories == source.VolumeDirectories ||
		slices.ContainsFunc(b.records[app.ProjectOf(u.app.Name)], func(r app.DirectoryUse) bool { return r.Conversion != "" })
	return slices.ContainsFunc(policies, func(p app.VolumePolicy) bool { return p.AutoFailover || (p.Copies > 0 && isConverted) })
}

// gainsFromCopy reports whether a service should fail over, and no mounted data of the project keeps it from doing so.
func (b *binder) gainsFromCopy(u bindUse) bool {
	near := b.neighbours(u.app.Name)
	isPinned := slices.ContainsFunc(b.directories, func(d *directory) bool {
		return d.cell != "" && d.hasData && slices.ContainsFunc(d.uses, func(o bindUse) bool { return slices.Contains(near, o.app) })
	})
	return !isPinned && b.mayFailOver(u)
}

// copyForFailover replaces the read-only mounts that would prevent a failover by copies.
func (b *binder) copyForFailover() {
	budget := int64(maxFollowingBytes)
	for _, d := range b.directories {
		isReadHere := d.cell != "" && d.cell == b.layout.local.cell && !d.hasData && b.holder(d) == nil
		if !isReadHere {
			continue
		}

		mode := b.Source.Directories
		gains := slices.ContainsFunc(d.uses, b.gainsFromCopy)
		wasKept := b.mountOf(d.project, d.Bind).volumes[true].KeepMounted && mode != source.VolumeDirectories
		if wasKept || b.keepsMounted(d.name) || (gains && mode == source.MountDirectories) {
			v := d.volumes[true]
			v.KeepMounted = true
			d.volumes[true] = v
			continue
		}
		if !gains {
			continue
		}

		left := budget
		if err := b.checkCopyable(d, &left); err != nil {
			b.remind("%s stays mounted, so its services can't fail over: %v", d.name, err)
			continue
		}
		budget = left
		d.mounting = mounting{}
		b.remindOfFollowing(d)
	}
}

func (b *binder) remindOfFollowing(d *directory) {
	b.remind("%s is copied, so that it follows its services in a failover: edits take effect with the next 'ltc compose up -d'", d.name)
}

// checkCopyable returns why a copy can't stand in for a read-only mount, if so. It subtracts the copy's bytes from budget.
func (b *binder) checkCopyable(d *directory, budget *int64) error {
	source := localpath.WithoutLinks(d.Source)
	for _, st := range b.state.Apps {
		writes := func(o app.Data) bool {
			return o.Path != "/" && o.Overlaps(app.Data{Kind: app.DataHostPath, Path: source})
		}
		if slices.ContainsFunc(st.App.WrittenData(0), writes) {
			return errors.New(st.App.Name + " writes to it")
		}
	}
	if slices.ContainsFunc(d.uses, func(u bindUse) bool { return b.needsVolume(d, u) }) {
		return errors.New("it doesn't exist yet")
	}
	if err := subtractSize(source, budget); err != nil {
		return err
	}

	_, err := b.Uploads.Read(d.Source, d.Dir, "") // the service may be able to read more than this user
	return err
}

// subtractSize subtracts the bytes of a file or tree from budget. It fails as soon as that is used up, or at a special file.
func subtractSize(name string, budget *int64) error {
	const entryBytes = 1024 // in an archive
	info, err := safefs.InspectLink(name)
	if err != nil {
		return err
	}

	*budget -= info.Size() + entryBytes
	switch {
	case *budget < 0:
		return fmt.Errorf("only %s are copied unless you add --directories copy", human.Size(maxFollowingBytes))
	case info.Mode().Type()&^(fs.ModeDir|fs.ModeSymlink) != 0:
		return fmt.Errorf("%q is a socket, a pipe or a device", name)
	case !info.IsDir():
		return nil
	}

	entries, err := safefs.List(name)
	for _, e := range entries {
		if err := subtractSize(filepath.Join(name, e.Name()), budget); err != nil {
			return err
		}
	}
	return err
}

package directories

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/source"
)

// A Conversion copies a mounted directory into a new volume, which the services use from then on.
type Conversion struct {
	Name       string // as in app.Conversion
	From, To   app.Volume
	Cell       string
	Project    string
	Privileged bool             // only the machine's root may be able to read the files
	Users      []string         // the apps that mount the directory
	Leftover   app.VolumeStatus // the volume of an attempt that didn't get to the end; zero: none
}

func (c Conversion) key() app.VolumeKey { return (&directory{project: c.Project}).key(c.To.Source) }

// helper returns the workload of a task on the directory's cell.
func (c Conversion) helper(mounts []app.Volume, args ...string) app.App {
	a := helperApp(helperName(app.NewGUID(), c.Project), c.Cell, mounts, args...)
	a.Privileged = c.Privileged
	return a
}

// convertedName returns the ComposeName of the volume that d is turned into.
func (d *directory) convertedName() string {
	return cmp.Or(d.stored.ComposeName, app.Conversion{Name: d.name}.ComposeName())
}

// IsConverted reports whether a volume was made from a mounted directory.
func IsConverted(v app.VolumeStatus) bool { return app.IsConversionName(v.ComposeName) }

// isUnfinished reports whether v was made for a conversion with this ComposeName, and no app has ever had it.
func isUnfinished(v app.VolumeStatus, composeName string) bool {
	return v.ComposeName == composeName && !v.Directory && len(v.Apps) == 0
}

// recallConversions looks for converted directories whose volumes were removed. A volume that has been restored since
// counts again, and is marked in b.state. Otherwise the user is told that the original is out of date.
func (b *binder) recallConversions() {
	for _, project := range slices.Sorted(maps.Keys(b.records)) {
		for _, r := range b.records[project] {
			if r.Conversion == "" {
				continue
			}

			key := (&directory{project: project}).key(r.Volume)
			id := apply.FindVolume(b.state.Volumes, key).ID
			i := slices.IndexFunc(b.state.Volumes, func(v app.VolumeStatus) bool { return v.ID == id && v.State != app.VolumeSpare })
			switch {
			case i < 0 && r.App != "":
				b.remind("%s may be out of date, unless you have put an export there: it was turned into the volume %s, which has been removed",
					r.Name, key)
			case i >= 0 && b.state.Volumes[i].ComposeName == "":
				b.state.Volumes[i].ComposeName = r.Conversion
				b.state.Volumes[i].Directory = true
			}
		}
	}
}

// remindOfUnconverted says why source.VolumeDirectories leaves written parts of the project's directory mounted.
func (b *binder) remindOfUnconverted() {
	for _, d := range b.directories {
		switch {
		case b.Source.Directories != source.VolumeDirectories || d.cell == "" || !d.isWritten() || b.keepsMounted(d.name) || b.Leaves(d.name):
		case d.file:
			b.remind("%s stays mounted, because it is a single file: 'ltc compose stop' and 'ltc compose up -d --directories copy' "+
				"move it into a volume", d.name)
		default:
			b.remind("%s stays mounted, because %s", d.name, notMountedYet)
		}
	}
}

// checkConverted returns an error if either a directory or the volume made from that directory could have the newer data.
// That is the case if 'up' was interrupted between two services, or a service was rolled back.
func (b *binder) checkConverted(d *directory, last app.DirectoryUse, wasMounted bool) error {
	if wasMounted && !b.Leaves(last.Name) {
		return &apply.Failure{
			Kind: apply.BadInput,
			Err:  fmt.Errorf("%s was turned into the volume %s, but a service has mounted it since", d.name, d.stored.VolumeKey),
			Hint: fmt.Sprintf("keep using the volume by running 'ltc compose up -d --leave-data %s', or switch to the directory by "+
				"stopping the services and running 'ltc volume remove %s'", apply.ShellWord(last.Name), d.stored.VolumeKey),
		}
	}
	b.note("%s has been turned into the volume %s: the services don't see the directory", d.name, d.stored.VolumeKey)
	return nil
}

// shouldConvert reports whether the mode asks for a volume in place of the mounted directory recorded in last. An upload
// would lose the owners of the files, and any data that the services write before being replaced.
func (b *binder) shouldConvert(d *directory, last app.DirectoryUse) bool {
	if d.file || !d.isWritten() || b.Leaves(last.Name) || b.keepsMounted(d.name) {
		return false
	}
	isHere := last.Cell == b.layout.local.cell && last.Dir == d.checkout
	return b.Source.Directories == source.VolumeDirectories || (b.Source.Directories == source.CopyDirectories && isHere)
}

// planConversion adds a Conversion to the files and sets d.converted, unless the user declines.
// The directories in d become parts of its volume.
func (b *binder) planConversion(d *directory, last app.DirectoryUse) error {
	refuse := func(format string, args ...any) error {
		return apply.Fail(apply.BadInput, fmt.Errorf("can't turn %s into a volume: %s", d.name, fmt.Sprintf(format, args...)))
	}
	if d.stored.ID != "" {
		return refuse("the volume %s has an older copy: if you no longer need it, run 'ltc volume remove %[1]s'", d.stored.VolumeKey)
	}
	for _, outer := range b.directories {
		if outer.contains(d) && outer.cell != "" && b.keepsMounted(outer.name) {
			b.declined = append(b.declined, d.name)
			b.remind("%s stays mounted, because it is in %s, which stays mounted", d.name, outer.name)
			return nil
		}
		if outer.contains(d) && outer.cell != "" {
			return refuse("it is in %s, which would stay mounted: use --directories copy", outer.name)
		}
	}

	source := path.Join(last.Dir, d.name)
	u := d.uses[0]
	u.ReadOnly = true // a container that can write to it couldn't copy set-ID bits
	m, refusal, err := b.ask(d.project, []bindUse{u}, mounting{cell: last.Cell})
	if err == nil && refusal == "" && m.volumes[true].Source != source {
		refusal = "the services mount " + source + ", so run this in that project's directory"
	}
	if err != nil {
		return err
	}
	if refusal != "" {
		return refuse("%s", refusal)
	}

	d.converted = true
	if err := b.nameVolume(d); err != nil {
		return err
	}

	d.converted, err = b.offerConversion(Conversion{
		Name:    d.name,
		Cell:    last.Cell,
		Project: d.project,
		From:    m.volumes[true],
		To:      app.Volume{Source: d.volume, ComposeName: d.convertedName()},
	})
	if !d.converted {
		d.volume = ""
	}
	return err
}

// offerConversion completes c, and adds it to the files if the user agrees.
func (b *binder) offerConversion(c Conversion) (chosen bool, err error) {
	c.From.Path = "/from"
	c.To.Path = "/to"
	c.To.Shared = true
	c.To.NoCopy = true
	c.Leftover = apply.FindVolume(b.state.Volumes, c.key())
	if c.Leftover.Converting.Writer == app.WrittenByRestore {
		return false, apply.Fail(apply.BadInput, fmt.Errorf("can't turn %s into a volume, because that would replace the data "+
			"that was restored to %s: if you no longer need it, run 'ltc volume remove %[2]s'", c.Name, c.Leftover.VolumeKey))
	}

	for _, name := range slices.Sorted(maps.Keys(b.live)) {
		a := b.live[name]
		isConcerned := a.HasGrants() || app.ProjectOf(name) == c.Project
		if isConcerned && mountsPath(a, c.From.Source) {
			c.Users = append(c.Users, name)
		}
	}

	if b.Source.Directories == source.VolumeDirectories {
		if chosen, err := b.choose(c); !chosen {
			b.declined = append(b.declined, c.Name)
			return false, err
		}
	}

	b.layout.Conversions = append(b.layout.Conversions, c)
	b.layout.local.carried = append(b.layout.local.carried, c.From.Data("", 0))
	b.note("%s is turned into the volume %s; the directory is left as it is, and changes to it no longer reach the services",
		c.Name, c.key())
	return true, nil
}

// copyIntoVolume lets a task copy a directory whose users are stopped.
func copyIntoVolume(ctx context.Context, e *apply.Env, c Conversion) error {
	e.Progress.Info("Copying %s into the volume %s", c.From.Source, c.To.Source)
	if c.Leftover.ID != "" {
		if err := e.Brain.PurgeVolume(ctx, c.Leftover.ID); err != nil {
			return err
		}
	}

	owner := fmt.Sprintf("%d:%d", c.From.Grant.UID, c.From.Grant.GID)
	_, err := runHelper(ctx, e, c.helper([]app.Volume{c.From, c.To}, "copy", c.From.Path, c.To.Path, owner), "")
	return err
}

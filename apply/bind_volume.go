package apply

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply/manifest"
)

// A directoryTurn copies a mounted directory into a new volume, which the services use from then on.
type directoryTurn struct {
	from, to app.Volume
	cell     string
	project  string
	users    []string // the apps that mount the directory
	leftover string   // the ID of the volume of an attempt that didn't get to the end; empty: none
}

// turnedName returns the ComposeName of the volume that a directory was turned into; no declared volume has such a name. The volume
// only counts once StoredVolume.Directory is set, which happens when the first service is changed to use it, after the copy is complete.
func turnedName(bind manifest.Bind) string { return turnedPrefix + bind.Name() }

const turnedPrefix = "directory "

func isTurned(v app.VolumeStatus) bool { return strings.HasPrefix(v.ComposeName, turnedPrefix) }

// checkTurned returns an error if either a directory or the volume made from that directory could have the newer data.
// That is the case if 'up' was interrupted between two services, or a service was rolled back.
func (b *binder) checkTurned(d *directory, last app.DirectoryUse, wasMounted bool) error {
	if wasMounted && !b.leaves(last.Name) {
		return &Failure{
			Kind: BadInput, Err: fmt.Errorf("%s was turned into the volume %s, but a service has mounted it since", d.name, d.stored.VolumeKey),
			Hint: fmt.Sprintf("go on with the volume by running 'ltc compose up -d --leave-data %s', or with the directory by "+
				"stopping the services and running 'ltc volumes remove %s'", shellWord(last.Name), d.stored.VolumeKey),
		}
	}
	b.note("%s has been turned into the volume %s: the services don't see the directory", d.name, d.stored.VolumeKey)
	return nil
}

// shouldTurn reports whether the mode asks for a volume in place of the mounted directory recorded in last. An upload
// would lose the owners of the files, and any data that the services write before being replaced.
func (b *binder) shouldTurn(d *directory, last app.DirectoryUse) bool {
	if d.file || !d.isWritten() || b.leaves(last.Name) {
		return false
	}
	isHere := last.Cell == b.local.cell && last.Dir == d.checkout
	return b.source.Directories == VolumeDirectories || (b.source.Directories == CopyDirectories && isHere)
}

// planTurn adds a directoryTurn to the files. The directories in d become parts of its volume.
func (b *binder) planTurn(d *directory, last app.DirectoryUse) error {
	refuse := func(format string, args ...any) error {
		return fail(BadInput, fmt.Errorf("can't turn %s into a volume: %s", d.name, fmt.Sprintf(format, args...)))
	}
	if d.stored.ID != "" {
		return refuse("the volume %s has an older copy: if you no longer need it, run 'ltc volumes remove %[1]s'", d.stored.VolumeKey)
	}
	for _, outer := range b.directories {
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
	if err != nil || refusal != "" {
		return cmp.Or(err, refuse("%s", refusal))
	}

	d.turned = true
	if err := b.nameVolume(d); err != nil {
		return err
	}

	t := directoryTurn{
		from: m.volumes[true],
		to:   app.Volume{Source: d.volume, Path: "/to", Shared: true, NoCopy: true, ComposeName: turnedName(d.Bind)},
		cell: last.Cell, project: d.project,
		leftover: findVolume(b.state.Volumes, d.key(d.volume)).ID,
	}

	t.from.Path = "/from"
	for _, name := range slices.Sorted(maps.Keys(b.live)) {
		if slices.ContainsFunc(b.live[name].Volumes, func(v app.Volume) bool { return v.IsGranted() && app.PathsOverlap(v.Source, source) }) {
			t.users = append(t.users, name)
		}
	}

	b.turns = append(b.turns, t)
	b.local.carried = append(b.local.carried, t.from.Data("", 0))
	b.note("%s is turned into the volume %s; the directory is left as it is, and changes to it no longer reach the services",
		d.name, d.key(d.volume))
	return nil
}

// turnIntoVolume lets a task copy a directory whose users are stopped.
func (e *Engine) turnIntoVolume(ctx context.Context, t directoryTurn) error {
	e.Progress.Info("Copying %s into the volume %s", t.from.Source, t.to.Source)
	if t.leftover != "" {
		if err := e.Brain.RemoveVolume(ctx, t.leftover); err != nil {
			return err
		}
	}

	return e.runHelper(ctx, app.App{Name: app.JoinName("switch-"+app.NewGUID()[:8], t.project), Spec: app.Spec{
		Image: "lattice/hello", User: "0:0", Volumes: []app.Volume{t.from, t.to}, PlacementRules: app.PlacementRules{Cell: t.cell},
		Command: []string{helperPath, "copy", t.from.Path, t.to.Path, fmt.Sprintf("%d:%d", t.from.Grant.UID, t.from.Grant.GID)},
	}})
}

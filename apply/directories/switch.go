package directories

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"lattice/api"
	"lattice/app"
	"lattice/app/human"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/localpath"
	"lattice/apply/manifest"
	"lattice/apply/source"
)

// A copySwitch moves the content of a directory's copy into that directory.
type copySwitch struct {
	stored app.VolumeStatus
	from   app.Volume // the copy, with the directory's files as they are now
	to     app.Volume
	cell   string
	app    string // an app that uses the copy
	file   string // if the copy is of a single file: its name in from and to

	privileged bool // as in directoryTurn
}

// planSwitch adds a copySwitch to the files, for a directory whose copy is in the volume of holder.
func (b *binder) planSwitch(d, holder *directory, m mounting) error {
	stored := holder.stored
	u := d.uses[0]
	switch {
	case holder != d && holder.cell != "": // d moves with the holder
		return nil
	case holder != d:
		return &apply.Failure{
			Kind: apply.BadInput,
			Err:  fmt.Errorf("can't mount %s: its data is in the volume %s, the copy of %s", d.name, stored.VolumeKey, holder.name),
			Hint: fmt.Sprintf("let a service mount all of %s while you switch", holder.name),
		}
	case slices.ContainsFunc(b.directories, func(o *directory) bool { return o != d && o.stored.ID == stored.ID }):
		return &apply.Failure{
			Kind: apply.BadInput,
			Err:  fmt.Errorf("can't mount %s: the volume %s also has the data of another directory", d.name, stored.VolumeKey),
			Hint: "first give one of them a named volume in the file",
		}
	}

	if err := b.checkSnapshots(stored, u.Name()); err != nil {
		return err
	}

	s := copySwitch{stored: stored, from: app.Volume{Source: d.volume, Shared: true}, cell: m.cell, app: u.app.Name}
	u.ReadOnly = false // the directory may have data even if nobody writes there any more
	if d.file {
		s.file = path.Base(d.name)
		s.from.Subpath = app.SingleFileDir
		u.Source = filepath.Dir(localpath.WithoutLinks(u.Source))
	}
	to, refusal, err := b.cell.grant(b.Reader(), d.project, u.Bind)
	if err != nil {
		return err
	}
	if refusal != "" {
		return apply.Fail(apply.BadInput, fmt.Errorf("can't write to %s: %s", u.Name(), refusal))
	}

	s.to = to
	d.turned = IsConverted(stored)
	if b.mayHaveMovedFiles(d) {
		s.from.NoCopy = true
	} else {
		s.from.Files, err = b.packVolume(d)
	}
	b.layout.switches = append(b.layout.switches, s)
	b.layout.local.carried = append(b.layout.local.carried, app.Data{Kind: app.DataVolume, Volume: d.key(d.volume), Path: "/"})
	return err
}

// mayHaveMovedFiles reports whether an unfinished switch may have changed the local files of d. They must not pass for edits,
// because the services may have changed the volume since. Any checkout may be a copy of the one that was changed, except the
// brain's own clone of a repository.
func (b *binder) mayHaveMovedFiles(d *directory) bool {
	isClone := b.Source.Repository != "" && b.Source.Host == string(app.TriggerGit)
	if d.stored.ID == "" || d.turned || isClone {
		return false
	}

	return slices.ContainsFunc(b.state.Volumes, func(v app.VolumeStatus) bool {
		c := v.Converting
		isUnfinished := v.IsMovingToDirectory() && v.Replaced == nil
		return isUnfinished && c.Name != "" && v.Project == d.stored.Project && app.PathsOverlap(c.Name, d.name)
	})
}

// checkMoves returns the error with which the brain would refuse one of the apps, before any data is copied for them.
func (b *binder) checkMoves() error {
	exists := func(key app.VolumeKey) bool { return apply.FindVolume(b.state.Volumes, key).ID != "" }
	for _, s := range b.Specs {
		if err := app.CheckMoves(&s.App, b.records[app.ProjectOf(s.App.Name)], b.live, exists); err != nil {
			return apply.Fail(apply.BadInput, err)
		}
	}
	return nil
}

// checkSnapshots returns an error if mounting the named directory in place of a volume would delete snapshots, unless the user agrees.
func (b *binder) checkSnapshots(stored app.VolumeStatus, name string) error {
	if stored.Image == nil {
		return nil
	}

	var removals []string
	for _, s := range stored.Image.Snapshots {
		if s.Kind != app.SnapshotTransient {
			removals = append(removals, fmt.Sprintf("ltc volume snapshots remove %s %s", stored.VolumeKey, s.Name))
		}
	}

	loss := fmt.Sprintf("%s would delete %s of the volume %s", name, human.Count(len(removals), "snapshot"), stored.VolumeKey)
	if len(removals) == 0 || (b.confirm != nil && b.confirm("Mounting "+loss+". Its current data is kept. Continue?")) {
		return nil
	}
	return &apply.Failure{
		Kind:    apply.BadInput,
		Err:     errors.New("mounting " + loss),
		Details: removals,
		Hint:    "if you no longer need the earlier states, run the commands above first, or run this in a terminal to confirm",
	}
}

// Moves yields a description of each piece of data that moves, and the apps that use it.
func (l Layout) Moves() iter.Seq2[string, []string] {
	return func(yield func(string, []string) bool) {
		for _, s := range l.switches {
			if !yield("the copy of "+s.to.Source, s.stored.Apps) {
				return
			}
		}
		for _, t := range l.turns {
			if !yield(t.from.Source, t.users) {
				return
			}
		}
	}
}

// ConvertingApps returns the apps that have to stop while their data moves between a directory and a volume.
func (l Layout) ConvertingApps() (names []string) {
	for _, users := range l.Moves() {
		names = append(names, users...)
	}
	return names
}

// MoveData moves the data of l between directories and volumes, outer directories first. The apps that use it must have stopped.
func MoveData(ctx context.Context, e *apply.Env, l Layout, uploads *source.Uploads, releaseKey string) error {
	if err := moveCopies(ctx, e, l, uploads, releaseKey); err != nil {
		return err
	}

	var filled []app.VolumeKey
	for _, t := range l.turns {
		if err := turnIntoVolume(ctx, e, t); err != nil {
			return &apply.Failure{
				Kind: apply.Failed,
				Err:  fmt.Errorf("copy %s into the volume %s: %w", t.from.Source, t.to.Source, err),
				Hint: "the directory is unchanged, and the services go back to it: try again",
			}
		}
		filled = append(filled, t.key())
	}
	return checkConverting(ctx, e, filled)
}

// checkConverting returns an error if one of the volumes' conversions has been disturbed. The brain would refuse to complete
// that one, but perhaps only after the others.
func checkConverting(ctx context.Context, e *apply.Env, keys []app.VolumeKey) error {
	if len(keys) == 0 {
		return nil
	}

	all, err := e.Brain.Volumes(ctx)
	if err != nil {
		return err
	}
	for _, key := range keys {
		if err := apply.FindVolume(all, key).CheckConverting(); err != nil {
			return err
		}
	}
	return nil
}

// moveCopies carries out the switches of d. The volumes have to be removed, or the project would go back to them after 'down'.
// That comes last, so that a service that is started during the copying still finds all of its data.
func moveCopies(ctx context.Context, e *apply.Env, l Layout, uploads *source.Uploads, releaseKey string) error {
	var backups []string
	var mirrored []app.VolumeKey
	for _, s := range l.switches {
		backup, err := mirrorCopy(app.WithReleaseKey(ctx, releaseKey), e, uploads, s)
		if err != nil {
			return &apply.Failure{
				Kind: apply.Failed,
				Err:  fmt.Errorf("move the volume %s into %s: %w", s.stored.VolumeKey, s.to.Source, err),
				Hint: "the volume is still there, and the services go back to it: try again",
			}
		}
		backups = append(backups, backup)
		mirrored = append(mirrored, s.stored.VolumeKey)
	}

	if err := checkConverting(ctx, e, mirrored); err != nil {
		return err
	}
	for i, s := range l.switches {
		if err := e.Brain.RemoveVolume(app.WithReleaseKey(ctx, releaseKey), s.stored.ID); err != nil {
			return fmt.Errorf("move the volume %s into %s: %w", s.stored.VolumeKey, s.to.Source, err)
		}
		e.Progress.Info("%s has its files now. The volume is kept as the backup %s.", s.to.Source, backups[i])
	}
	return nil
}

// mirrorCopy lets a task make the directory equal to its copy, backs the copy up, and returns the backup's name.
func mirrorCopy(ctx context.Context, e *apply.Env, uploads *source.Uploads, s copySwitch) (string, error) {
	e.Progress.Info("Moving the volume %s into %s", s.stored.VolumeKey, s.to.Source)
	s.from.Path = "/from"
	s.to.Path = "/to"
	name := helperName(s.stored.ID, app.ProjectOf(s.app))
	owner := fmt.Sprintf("%d:%d", s.to.Grant.UID, s.to.Grant.GID)
	if !s.to.IsGranted() && !s.privileged {
		owner = "65534:65534" // the machine's root has this ID in the volume, and no container can give files to it
	}
	a := helperApp(name, s.cell, []app.Volume{s.from, s.to}, "mirror", s.from.Path, s.to.Path, owner)
	a.Privileged = s.privileged
	if s.file != "" {
		a.Command = append(a.Command, s.file)
	}
	if err := source.Upload(ctx, e, uploads, a); err != nil {
		return "", err
	}
	if _, err := runHelper(ctx, e, a, ""); err != nil {
		return "", err
	}

	backup, err := e.Brain.BackUpVolume(ctx, s.stored.ID, api.VolumeBackupRequest{OrArchive: true}, func(app.VolumeProgress) {})
	return backup.Name, err
}

// runHelper runs a as a task, and deletes that afterwards. It returns the content of resultFile, unless that is empty.
func runHelper(ctx context.Context, e *apply.Env, a app.App, resultFile string) (string, error) {
	t := app.Task{Name: a.Name, App: a, TaskOptions: app.TaskOptions{Replace: app.ReplaceFinished, ResultFile: resultFile}}
	if _, err := e.Brain.CreateTask(ctx, t.WithDefaults()); err != nil {
		return "", err
	}
	t, err := await.Task(ctx, e, a.Name)
	if err != nil {
		return "", err
	}

	err = e.Brain.DeleteTask(ctx, a.Name)
	if t.Failed {
		return "", errors.New(t.Reason)
	}
	return t.Result, err
}

// EndHelpers deletes the helper tasks that still have a volume in the projects of f, and updates state. They are left by a command
// that was killed. If that command is alive after all, it fails, which it must: this deploy may start the services that it has stopped.
func EndHelpers(ctx context.Context, e *apply.Env, f *source.Files, state *apply.State) (err error) {
	names := possibleHelpers(f, state.Volumes)
	for _, name := range names {
		t, err := e.Brain.Task(ctx, name)
		if err == nil && t.App.IsHelper() {
			e.Progress.Info("Ending the task %s, which was still copying a directory for an earlier command", name)
			err = e.Brain.DeleteTask(ctx, name)
		}
		if apply.IgnoreNotFound(err) != nil {
			return fmt.Errorf("end the task %s: %w", name, err)
		}
	}

	if len(names) > 0 {
		state.Volumes, err = e.Brain.Volumes(ctx)
	}
	return err
}

// possibleHelpers returns the users of volumes that are named like helper tasks of the projects of f.
func possibleHelpers(f *source.Files, volumes []app.VolumeStatus) (names []string) {
	for _, v := range volumes {
		for _, name := range v.Apps {
			inProject := func(s manifest.Spec) bool { return app.ProjectOf(s.App.Name) == app.ProjectOf(name) }
			if strings.HasPrefix(name, helperPrefix) && slices.ContainsFunc(f.Specs, inProject) {
				names = append(names, name)
			}
		}
	}
	return names
}

const helperPrefix = "switch-"

// helperName returns the name of a helper task. id has at least 8 characters.
func helperName(id, project string) string { return app.JoinName(helperPrefix+id[:8], project) }

// helperApp returns the workload of a task that runs the program in cells/helper.
func helperApp(name, cell string, mounts []app.Volume, args ...string) app.App {
	return app.App{
		Name: name,
		Spec: app.Spec{
			Image:          "lattice/hello",
			User:           "0:0",
			Volumes:        mounts,
			PlacementRules: app.PlacementRules{Cell: cell},
			Command:        append([]string{app.HelperProgram}, args...),
		},
	}
}

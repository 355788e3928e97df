package volumetransfer

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/human"
	"lattice/app/sessions"
	"lattice/scheduler/volumes"
)

const (
	forkSyncTimeout   = 10 * time.Second // for copies to get a snapshot; after that, the fork uses the original
	forkReportTimeout = time.Minute
)

// Forked describes the data that a fork has got.
type Forked struct {
	Data  []app.ForkedData // all of app.Fork.Data, with File set where the cell has found a regular file
	At    time.Time        // the moment of the data; zero if there is none
	Notes []string         // for the user
}

// A forkJob makes the volumes of a fork. Until its last step they are only staged, and are deleted by themselves once they are no longer
// reserved; see volumes.StagingKey.
type forkJob struct {
	*Backups
	project  app.Project
	items    []*volumes.ForkItem
	archived []app.ForkedData // the databases that aren't among the items, because they are restored from their archives
	parts    []*forkPart
	at       time.Time
	notes    []string
	cleanup  []func()

	mu       sync.Mutex // guards the fields below
	progress func(string)
	told     map[string]int64 // the tenths of each activity that were last reported
}

// CheckFork returns an error if Fork is bound to fail, and changes nothing. p need not be stored yet.
func (b *Backups) CheckFork(ctx context.Context, p app.Project) error {
	_, err := b.planFork(ctx, p)
	return err
}

// Fork gives the fork p, which has no containers, the volumes in p.Fork.Data from p.Fork.Source. They replace its volumes with the same
// keys. After an error, its volumes are as they were.
func (b *Backups) Fork(ctx context.Context, p app.Project, progress func(string)) (Forked, error) {
	j, err := b.planFork(ctx, p)
	if err != nil {
		return Forked{}, err
	}
	j.progress = progress
	j.told = map[string]int64{}
	defer func() {
		for _, f := range j.cleanup {
			f()
		}
	}()

	for _, step := range []func(context.Context) error{j.reserveAll, j.copyCurrent, j.restoreAll, j.gather, j.commit} {
		if err := step(ctx); err != nil {
			return Forked{}, err
		}
	}

	j.advise()
	result := Forked{Data: j.archived, At: j.at, Notes: j.notes}
	if len(j.archived) > 0 {
		result.At = p.Fork.Source.At.UTC()
	}
	for _, item := range j.items {
		result.Data = append(result.Data, item.ForkedData)
	}
	return result, nil
}

func (j *forkJob) reserveAll(context.Context) error {
	for _, part := range j.parts {
		if err := j.newVolume(part, part.Cell); err != nil {
			return err
		}
	}
	return nil
}

// newVolume sets part.made, and reserves it until the job ends.
func (j *forkJob) newVolume(part *forkPart, cell string) error {
	part.made = app.StoredVolume{ID: app.NewGUID(), VolumeKey: part.To, Cell: cell, Settings: part.Settings}
	part.made.AppSettings.SizeMB = part.Original.AppSettings.SizeMB

	release, err := j.vc.volumes.Reserve(part.made)
	if err == nil {
		j.cleanup = append(j.cleanup, release)
	}
	return err
}

// staged returns the part's new volume as its cell knows it.
func (part *forkPart) staged() app.StoredVolume {
	v := part.made
	v.VolumeKey = volumes.StagingKey(v.ID, v.VolumeKey)
	return v
}

// syncCopies sends new snapshots to the copies on which the fork should live, and places it elsewhere if that fails.
func (j *forkJob) syncCopies(ctx context.Context, parts []*forkPart) error {
	limited, cancel := context.WithTimeout(ctx, forkSyncTimeout)
	defer cancel()

	synced := map[[2]string]bool{} // by volume ID and cell
	failed := false
	for _, part := range parts {
		id := part.Original.ID
		isWanted := part.snapshot != "" && slices.Contains(part.Copies, part.Target)
		if isWanted && !synced[[2]string{id, part.Target}] {
			order := sessions.VolumeSync{Cell: part.Target}
			_, _, err := j.vc.syncCopy(limited, []app.StoredVolume{part.Original}, order, func(app.VolumeProgress) {})
			failed = failed || err != nil
			for _, v := range j.vc.volumes.Group(id) {
				synced[[2]string{v.ID, part.Target}] = err == nil
			}
		}
		part.Copies = slices.DeleteFunc(part.Copies, func(cell string) bool { return !synced[[2]string{id, cell}] })
	}

	if !failed {
		return nil
	}
	j.note("the fork shares a cell with %s, because a copy of its volumes couldn't be updated in time", j.project.Fork.Parent)
	return j.place()
}

// cloneAll makes the volumes that come from snapshots.
func (j *forkJob) cloneAll(ctx context.Context) error {
	for _, part := range j.parts {
		if part.snapshot == "" {
			continue
		}
		if slices.Contains(part.Copies, part.Target) {
			part.made.Cell = part.Target
		}
		if err := j.vc.snapshots.ForkSnapshot(ctx, part.Original, part.snapshot, part.staged()); err != nil {
			return err
		}
	}
	return nil
}

// restoreAll makes the volumes that come from backups.
func (j *forkJob) restoreAll(ctx context.Context) error {
	parts := slices.DeleteFunc(slices.Clone(j.parts), func(part *forkPart) bool { return part.backup.Name == "" })
	var backups []app.VolumeBackup
	var all []volumes.Restored
	for _, part := range parts {
		part.made.Cell = part.Target
		backups = append(backups, part.backup)
		all = append(all, volumes.Restored{StoredVolume: part.made})
	}
	if err := j.checkRoom(ctx, backups, all); err != nil {
		return err
	}

	for _, part := range parts {
		var directory *sessions.BackupSource
		files := app.WithoutArchiveDir // a backup may contain the archive
		if part.backup.Directory != "" {
			directory = new(j.sourceOf(part))
			files = app.WholeVolume
		}

		progress := j.meter("Restoring " + part.From.String())
		progress(app.VolumeProgress{})
		if err := j.receive(ctx, part.backup, part.staged(), files, directory, progress); err != nil {
			return fmt.Errorf("restore the backup %s: %w", part.backup.Name, err)
		}
	}
	return nil
}

// gather sends the volumes that had to be made on another cell to their targets.
func (j *forkJob) gather(ctx context.Context) error {
	for _, part := range j.parts {
		from := part.staged()
		if from.Cell == part.Target {
			continue
		}
		if err := j.newVolume(part, part.Target); err != nil {
			return err
		}
		if err := j.vc.makeRoom(ctx, part.made, j.vc.measure(ctx, from)); err != nil {
			return err
		}

		meter := j.meter(fmt.Sprintf("Sending %s to cell %s", part.From, part.Target))
		progress := func(p app.VolumeProgress) { meter(app.VolumeProgress{Done: p.Done, Total: part.Bytes}) }
		err := j.vc.send(ctx, from, app.VolumeTransfer{}, progress, func(r io.Reader) error {
			return j.vc.receive(ctx, part.staged(), app.VolumeTransfer{AsImage: j.vc.volumes.RestoresAsImage(part.made)}, r)
		})
		if err != nil {
			return fmt.Errorf("send %s to cell %s: %w", part.From, part.Target, err)
		}
	}
	return nil
}

func (j *forkJob) commit(ctx context.Context) error {
	var made []app.StoredVolume
	var ids []string
	for _, part := range j.parts {
		made = append(made, part.made)
		ids = append(ids, part.made.ID)
	}

	// A stored volume that its cell doesn't report passes for lost or deleted.
	waiting, cancel := context.WithTimeout(ctx, forkReportTimeout)
	defer cancel()
	if err := j.vc.volumes.AwaitReported(waiting, made); err != nil {
		return err
	}

	if err := j.vc.volumes.AddForked(ctx, j.project, made); err != nil {
		return err
	}
	j.renameOnCells(ctx, ids)
	return nil
}

// advise adds the notes about data that was copied file by file.
func (j *forkJob) advise() {
	f := j.project.Fork
	for _, part := range j.parts {
		switch {
		case part.Static || part.snapshot != "":
		case f.Source.NoData && part.File:
			j.note("the file %s was copied, although apps can write to it", part.From)
		case f.Source != app.ForkSource{} || part.File:
		case part.From.Kind == app.DataVolume:
			j.note("volumes were copied in full; with snapshots, forks are instant and share their disk space: "+
				"'ltc volume set --project %s --snapshots on'", app.ProjectOf(part.From.Volume.Owner()))
		default:
			j.note("%s was copied in full; in a volume with snapshots, it would be forked instantly", part.From)
		}
	}
}

func (j *forkJob) note(format string, args ...any) {
	const maxNotes = 40 // cells can add some

	if text := fmt.Sprintf(format, args...); len(j.notes) < maxNotes && !slices.Contains(j.notes, text) {
		j.notes = append(j.notes, text)
	}
}

// meter returns a function that reports the progress of an activity, once for each tenth. It can be called concurrently.
func (j *forkJob) meter(activity string) func(app.VolumeProgress) {
	return func(p app.VolumeProgress) {
		text, tenths := activity, int64(0)
		if p.Total > 0 {
			done := min(p.Done, p.Total)
			text = fmt.Sprintf("%s: %s of %s", activity, human.Size(done), human.Size(p.Total))
			tenths = 10 * done / p.Total
		}

		j.mu.Lock()
		defer j.mu.Unlock()
		if last, began := j.told[activity]; !began || tenths > last {
			j.told[activity] = tenths
			j.progress(text)
		}
	}
}

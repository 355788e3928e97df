package volumetransfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/app/sessions"
	"lattice/internal/backoff"
	"lattice/leader/volumechanges"
	"lattice/operations"
	"lattice/scheduler/volumes"
)

// Restore makes volumes from backups that List has returned. Once all new volumes are complete, they atomically replace
// the existing volumes, which are kept unless req says otherwise. The result is the last line of the progress.
func (b *Backups) Restore(
	ctx context.Context, backups []app.VolumeBackup, req api.VolumeRestoreRequest, progress func(app.VolumeProgress),
) (app.VolumeProgress, error) {
	return b.restore(ctx, backups, req, func(backup app.VolumeBackup, v app.StoredVolume) error {
		return b.receive(ctx, backup, v, app.WholeVolume, nil, progress)
	})
}

// restore is Restore with the function that makes each volume on its cell.
func (b *Backups) restore(
	ctx context.Context, backups []app.VolumeBackup, req api.VolumeRestoreRequest, receive func(app.VolumeBackup, app.StoredVolume) error,
) (result app.VolumeProgress, err error) {
	var all []volumes.Restored
	var replaced []string
	for _, backup := range backups {
		v, err := b.planRestore(backup, req)
		if err != nil {
			return result, err
		}
		if err := b.vc.snapshots.CheckEntry(ctx, v.VolumeKey); err != nil {
			return result, err
		}
		if slices.ContainsFunc(all, func(o volumes.Restored) bool { return o.VolumeKey == v.VolumeKey }) {
			return result, app.Invalid("two of the backups would become the volume %s: choose one", v.VolumeKey)
		}

		unreserve, err := b.reserve(v)
		if err != nil {
			return result, err
		}
		defer unreserve()

		all = append(all, v)
		if v.Replaces != "" {
			replaced = append(replaced, v.Replaces)
		}
	}

	if err := b.checkRoom(ctx, backups, all); err != nil {
		return result, err
	}

	var goals []volumechanges.Goal
	for _, v := range all {
		goals = append(goals, volumechanges.Goal{ID: v.ID, Cell: v.Cell, IsNew: true, NeedsCheck: !req.OnlyLost})
	}
	volumechanges.Expect(ctx, goals...)

	received := 0
	defer func() {
		if err != nil {
			err = errors.Join(err, b.discard(ctx, all[:received]))
		}
	}()

	op := operations.FromContext(ctx)
	for i, v := range all {
		op.SetStep("Filling a new volume for " + v.VolumeKey.String())
		if err := receive(backups[i], v.StoredVolume); err != nil {
			return result, b.adviseOnRoom(v, err)
		}
		received++
	}

	if err := operations.ClaimNow(ctx); err != nil {
		return result, err
	}
	for _, backup := range backups { // that has taken a while
		if v, err := b.planRestore(backup, req); err != nil && slices.Contains(replaced, v.Replaces) {
			return result, err
		}
	}

	for _, v := range all {
		if err := b.vc.snapshots.CheckEntry(ctx, v.VolumeKey); err != nil {
			return result, err
		}
	}

	op.SetStep("Switching to the new data")
	release, err := b.holdAll(ctx, replaced, "is being restored")
	if err != nil {
		return result, err
	}
	defer release()

	if err := b.vc.volumes.AddRestored(ctx, all); err != nil {
		return result, err
	}
	b.renameOnCells(ctx, replaced)
	return app.VolumeProgress{Cell: all[0].Cell, Kept: b.keptNames(replaced)}, nil
}

// discardTimeout is how long a failed restore tries to delete what it has made.
const discardTimeout = 15 * time.Second

// discard deletes the volumes that a failed restore has received, unless they were stored after all. A volume can only be deleted
// once its cell has reported it, and once the brain's disk has room. The error names those that are left as spares.
func (b *Backups) discard(ctx context.Context, received []volumes.Restored) (left error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()

	for _, v := range received {
		if _, err := b.vc.volumes.Find(v.ID, app.VolumeKey{}); err == nil {
			continue
		}

		for b.vc.volumes.RemoveVolume(ctx, v.ID) != nil {
			if !backoff.Sleep(ctx, 250*time.Millisecond) {
				left = errors.Join(left, fmt.Errorf("what was restored of %s is left on cell %s as a spare: 'ltc volume remove %s' deletes it",
					v.VolumeKey, v.Cell, v.ID))
				break
			}
		}
	}
	return left
}

// checkRoom returns app.ErrDiskFull unless each cell has room for all the volumes that it is to get from backups.
func (b *Backups) checkRoom(ctx context.Context, backups []app.VolumeBackup, all []volumes.Restored) error {
	bytes := map[string]int64{}
	count := map[string]int{}
	for i, v := range all {
		size := cmp.Or(backups[i].Bytes, backups[i].ArchiveBytes) // old archives don't know the size of their volume
		bytes[v.Cell] = min(bytes[v.Cell]+size, 1<<62)
		count[v.Cell]++
	}

	for _, v := range all {
		need, unchecked := bytes[v.Cell]
		if !unchecked {
			continue
		}

		delete(bytes, v.Cell)
		err := b.vc.makeRoom(ctx, v.StoredVolume, need)
		if errors.Is(err, app.ErrDiskFull) && count[v.Cell] > 1 {
			err = fmt.Errorf("together with the others of this restore, %w", err)
		}
		if err != nil {
			return b.adviseOnRoom(v, err)
		}
	}
	return nil
}

// adviseOnRoom adds advice to an error from restoring v, if the current data may be what leaves no room.
func (b *Backups) adviseOnRoom(v volumes.Restored, err error) error {
	if old, exists := b.currentData(v); exists && old.Cell == v.Cell && errors.Is(err, app.ErrDiskFull) {
		return fmt.Errorf("%w; as a last resort, and only if 'ltc volumes' shows that the current data is large enough to make "+
			"that room, delete it for good: stop its apps, run 'ltc volume remove %s', and try again", err, v.VolumeKey)
	}
	return err
}

// currentData returns the volume that v replaces, if that volume exists and isn't lost.
func (b *Backups) currentData(v volumes.Restored) (old app.StoredVolume, exists bool) {
	for _, old := range b.vc.volumes.List() {
		if old.ID == v.Replaces && old.State != app.VolumeSpare {
			return old.StoredVolume, !old.IsLost()
		}
	}
	return app.StoredVolume{}, false
}

// reserve counts v against the project's quota until release is called, and also the volume that v is going to set
// aside.
func (b *Backups) reserve(v volumes.Restored) (release func(), err error) {
	releaseNew, err := b.vc.volumes.Reserve(v.StoredVolume)
	old, exists := b.currentData(v)
	if err != nil || !exists || v.DeleteReplaced {
		return releaseNew, err
	}

	releaseOld, err := b.vc.volumes.Reserve(old.SetAside(time.Now()))
	if err != nil {
		releaseNew()
		return nil, fmt.Errorf("there is no room to keep the current data of volume %s: %w", v.VolumeKey, err)
	}
	return func() {
		releaseNew()
		releaseOld()
	}, nil
}

// planRestore returns the volume to make from a backup.
func (b *Backups) planRestore(backup app.VolumeBackup, req api.VolumeRestoreRequest) (v volumes.Restored, err error) {
	v = volumes.Restored{Backup: backup.Name, OnlyLost: req.OnlyLost, DeleteReplaced: req.DeleteCurrent}
	v.ID = app.NewGUID()
	v.VolumeKey = cmp.Or(req.Targets[backup.Name], backup.Volume)
	v.Cell = backup.Cell

	switch {
	case backup.Problem != "":
		return v, app.Invalid("%s can't be restored: %s", backup.Name, backup.Problem)
	case backup.State:
		return v, app.Invalid("%s has the cluster's state: restore it on a brain's machine, as 'lattice brain restore --help' says", backup.Name)
	case req.Volume != "":
		if v.VolumeKey, err = app.ParseVolumeKey(req.Volume); err != nil {
			return v, err
		}
	case backup.Directory != "":
		return v, app.Invalid("%s backs up a mounted directory, which Lattice doesn't overwrite: make a volume of it with --as, or use restic",
			backup.Name)
	}

	for _, old := range b.vc.volumes.List() {
		if old.VolumeKey != v.VolumeKey || old.State == app.VolumeRemoving || old.State == app.VolumeSpare {
			continue
		}

		v.Replaces = old.ID
		v.Cell = old.Cell
		v.StoredVolume = v.InPlaceOf(old.StoredVolume)
		v.Settings = old.Settings
		v.AppSettings = old.AppSettings

		stranded := len(old.Stranded) > 0 ||
			(old.Image != nil && slices.ContainsFunc(old.Image.Snapshots, func(s app.Snapshot) bool { return s.Kind == app.SnapshotStranded }))
		switch {
		case old.IsLost():
		case req.OnlyLost:
			return v, app.Conflict("volume %s is back on cell %s, so it stays as it is", v.VolumeKey, old.Cell)
		case stranded && req.DeleteCurrent:
			return v, app.Conflict("volume %s has stranded snapshots, which would be deleted with it: remove them first, or use --as", v.VolumeKey)
		}
	}

	if v.Replaces == "" && req.Targets[backup.Name].IsValid() && b.vc.checkCell(v.Cell) != nil { // it may be from another cluster
		v.Cell = b.cellFor(v.VolumeKey)
	}
	v.Cell = cmp.Or(req.Cell, v.Cell)
	return v, b.vc.checkCell(v.Cell)
}

// receive makes a volume on its cell. forFork is as in sessions.BackupOrder.
func (b *Backups) receive(
	ctx context.Context, backup app.VolumeBackup, v app.StoredVolume, part app.VolumePart, forFork *sessions.BackupSource,
	progress func(app.VolumeProgress),
) error {
	if backup.Snapshot == "" {
		_, archive, err := b.repos.OpenArchive(ctx, backup.Name)
		if err != nil {
			return err
		}
		defer archive.Close()

		t := app.VolumeTransfer{AsImage: b.vc.volumes.RestoresAsImage(v), Part: part}
		return b.vc.receive(ctx, v, t, &progressReader{archive, progress, 0, backup.ArchiveBytes})
	}

	access, err := b.repos.Read(ctx, backup.Project)
	if err != nil {
		return err
	}
	defer access.Close()

	link, err := b.openSession(access.Context(), v.Cell, sessions.Request{
		Kind:   sessions.KindRestore,
		Volume: &app.VolumeTransfer{ID: v.ID, Key: v.VolumeKey, Bytes: backup.Bytes, Part: part},
		Backup: &sessions.BackupOrder{
			Project:  backup.Project,
			Password: access.Password,
			Snapshot: backup.Snapshot,
			AsImage:  b.vc.volumes.RestoresAsImage(v),
			ForFork:  forFork,
		},
	})
	if err != nil {
		return err
	}
	defer link.Close()

	err = sessions.ServeBackupLink(access.Context(), link, access, func(r sessions.BackupReport) {
		progress(app.VolumeProgress{Done: r.Done, Total: cmp.Or(r.Total, backup.Bytes)})
	})
	if err != nil {
		return access.Explain(err)
	}
	return nil
}

// A progressReader calls progress for every few megabytes that are read.
type progressReader struct {
	io.Reader
	progress    func(app.VolumeProgress)
	done, total int64
}

func (r *progressReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	before := r.done
	if n > 0 {
		r.done += int64(n)
		if r.done>>22 != before>>22 {
			r.progress(app.VolumeProgress{Done: r.done, Total: r.total})
		}
	}
	return n, err
}

// cellFor returns the cell of another volume of the same app, or else any cell that can take a volume, or "".
func (b *Backups) cellFor(key app.VolumeKey) string {
	var candidates []string
	for _, v := range b.vc.volumes.List() {
		if v.App == key.App && v.IsCurrent() {
			candidates = append(candidates, v.Cell)
		}
	}
	for _, c := range b.vc.sched.Cells() {
		candidates = append(candidates, c.ID)
	}

	if i := slices.IndexFunc(candidates, func(cell string) bool { return b.vc.checkCell(cell) == nil }); i >= 0 {
		return candidates[i]
	}
	return ""
}

package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/diskspace"
)

// SendVolume writes an archive of a volume to w. To keep the data from changing, SendVolume waits until no container
// uses the volume or, with t.Pause, pauses the containers that do.
func (a *Agent) SendVolume(ctx context.Context, t app.VolumeTransfer, w io.Writer, progress func(int64)) error {
	done, err := a.UseVolumes(ctx, []string{t.ID})
	if err != nil {
		return err
	}
	defer done()

	if t.Pause { // for a backup without restic
		a.RunSnapshotHooks(ctx, []string{t.ID}) // an archive has no room for warnings, but the log and the alert report a failure
		return a.WhilePaused(ctx, []string{t.ID}, "a backup", 24*time.Hour, func(context.Context) error {
			return a.cfg.Volumes.Pack(t.ID, t.Part, w, progress)
		})
	}
	return a.WhileUnused(ctx, []string{t.ID}, func() error { return a.cfg.Volumes.Pack(t.ID, t.Part, w, progress) })
}

// WhileUnused waits until no container uses any of the volumes, and calls do. No container can claim the volumes until
// do returns.
func (a *Agent) WhileUnused(ctx context.Context, ids []string, do func() error) error {
	holder := "transfer " + app.NewGUID() // never a placement ID
	defer a.volumeClaims.release(holder)
	for _, id := range slices.Sorted(slices.Values(ids)) {
		if err := a.volumeClaims.acquire(ctx, claim{volume: id}, holder, func() {}); err != nil {
			return err
		}
	}
	return do()
}

// VolumesChanged makes the agent list and report the cell's volumes soon.
func (a *Agent) VolumesChanged() { a.volumeClaims.wake.Notify() }

// ReceiveVolume creates a volume from an archive. No instance uses the new volume yet.
func (a *Agent) ReceiveVolume(ctx context.Context, t app.VolumeTransfer, r io.Reader) error {
	err := a.cfg.Volumes.Unpack(ctx, t, r)
	a.volumeClaims.wake.Notify()
	return a.explainNoRoom(err)
}

// MeasureVolume returns the size of a volume in bytes.
func (a *Agent) MeasureVolume(ctx context.Context, t app.VolumeTransfer) (int64, error) {
	return a.cfg.Volumes.Size(ctx, app.ReportedVolume{ID: t.ID, VolumeKey: t.Key})
}

// RenameVolume renames an existing volume after t.Key. The volume must not be in use by a container.
func (a *Agent) RenameVolume(t app.VolumeTransfer) error {
	defer a.VolumesChanged()
	_, err := a.cfg.Volumes.Open(t.ID, t.Key, true)
	return err
}

// MakeRoom returns an error unless a volume of t.Bytes fits on the disk.
func (a *Agent) MakeRoom(ctx context.Context, t app.VolumeTransfer) error {
	return a.explainNoRoom(a.cfg.Volumes.MakeRoom(ctx, t.Bytes))
}

func (a *Agent) explainNoRoom(err error) error {
	if errors.Is(err, diskspace.ErrFull) {
		return fmt.Errorf("cell %s: %w; free up space there, or choose another cell", a.cfg.ID, err)
	}
	return err
}

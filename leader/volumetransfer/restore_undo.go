package volumetransfer

import (
	"context"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/leader/volumechanges"
)

// renameTimeout is how long instances may have to wait for cells to rename the volumes that were set aside.
const renameTimeout = 5 * time.Second

// UndoRestore puts volumes that a restore or a deletion has set aside back in their places, all at once. targets is as for
// volumes.Controller.PlanUndoRestore. The result is the last line of the progress.
func (b *Backups) UndoRestore(ctx context.Context, ids []string, targets map[string]app.VolumeKey) (app.VolumeProgress, error) {
	swaps, err := b.vc.volumes.PlanUndoRestore(ids, targets)
	if err != nil {
		return app.VolumeProgress{}, err
	}

	var both []string
	for _, swap := range swaps {
		if err := b.vc.snapshots.CheckEntry(ctx, swap.Kept.VolumeKey); err != nil {
			return app.VolumeProgress{}, err
		}
		both = append(both, swap.Kept.ID)
		if swap.Current.ID != "" {
			both = append(both, swap.Current.ID)
		}
	}

	if err := b.vc.volumes.CheckRoomFor(swaps); err != nil {
		return app.VolumeProgress{}, err
	}

	volumechanges.Expect(ctx, volumechanges.Goal{ID: swaps[0].Kept.ID, Key: swaps[0].Kept.Replaced.Volume, NeedsCheck: true})
	release, err := b.holdAll(ctx, both, "is being restored")
	if err != nil {
		return app.VolumeProgress{}, err
	}
	defer release()

	// A cell deletes kept data by itself when its disk is short, and may not have reported that yet. A rename needs the data.
	for _, swap := range swaps {
		if swap.Kept.Deleted == nil || !swap.Kept.Provisioned {
			continue
		}
		if err := b.renameOnCell(ctx, swap.Kept); err != nil {
			return app.VolumeProgress{}, app.WithRemedies(
				app.Conflict("nothing was brought back, because cell %s can't open volume %s: %v", swap.Kept.Cell, swap.Kept.VolumeKey, err),
				app.NewRemedy("shows whether it's still there", "volume", "kept"))
		}
	}

	if err := b.vc.volumes.UndoRestore(ctx, swaps); err != nil {
		return app.VolumeProgress{}, err
	}
	b.renameOnCells(ctx, both)
	return app.VolumeProgress{Cell: swaps[0].Kept.Cell, Kept: b.keptNames(both)}, nil
}

// renameOnCells gives the directories of held volumes the names that the store has now. Cells find volumes by ID, so a
// failure does no harm. The names are for people, and for a brain that has lost the store and must tell the current
// volume from the replaced volume.
func (b *Backups) renameOnCells(ctx context.Context, ids []string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), renameTimeout)
	defer cancel()

	for _, id := range ids {
		v, err := b.vc.volumes.Find(id, app.VolumeKey{})
		if err != nil {
			continue // it was lost or deleted
		}
		_ = b.renameOnCell(ctx, v) // a failure does no harm
	}
}

// renameOnCell gives the directory of a held volume the name of v, and fails if the cell doesn't have the volume.
func (b *Backups) renameOnCell(ctx context.Context, v app.StoredVolume) error {
	link, err := b.vc.open(ctx, v, sessions.KindRenameVolume, app.VolumeTransfer{})
	if err != nil {
		return err
	}
	defer link.Close()
	return sessions.WaitEnd(link)
}

// keptNames returns the names of the given volumes that are set aside.
func (b *Backups) keptNames(ids []string) (names []string) {
	for _, id := range ids {
		if v, err := b.vc.volumes.Find(id, app.VolumeKey{}); err == nil && v.Replaced != nil {
			names = append(names, v.VolumeKey.String())
		}
	}
	return names
}

package volumesnapshots

import (
	"context"

	"lattice/app"
	"lattice/app/fork"
	"lattice/app/sessions"
)

// ForkSnapshot makes a fork's volume inside the image that its cell has of v. The caller stores the new volume.
func (k *Keeper) ForkSnapshot(ctx context.Context, v app.StoredVolume, name string, made app.StoredVolume) error {
	_, err := k.order(ctx, []app.StoredVolume{onCell(v, made.Cell)}, sessions.SnapshotOrder{
		Action:   sessions.ForkSnapshot,
		Snapshot: app.Snapshot{Name: name},
		New:      &app.VolumeTransfer{ID: made.ID, Key: made.VolumeKey},
	})
	return err
}

// CheckEntry is fork.CheckEntry for the principal of ctx, and a volume in any project.
func (k *Keeper) CheckEntry(ctx context.Context, key app.VolumeKey) error {
	p := k.sched.Project(app.ProjectOf(key.Owner()))
	if p.Fork == nil {
		return nil
	}
	return fork.CheckEntry(app.PrincipalFromContext(ctx), p, k.sched.Project(p.Fork.Parent))
}

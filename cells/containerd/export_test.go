package containerd

import (
	"context"

	"github.com/containerd/containerd/v2/core/snapshots"
)

// StopSpareShim lets tests tell the spare shim from one that was left behind.
func (r *Runtime) StopSpareShim() {
	if r.shims != nil {
		r.shims.stopSpare()
	}
}

// RemoveFingerprints makes the unpacked layers look as if they were unpacked without being synced and labelled.
func (r *Runtime) RemoveFingerprints(ctx context.Context) error {
	store := r.client.SnapshotService(r.snapshotter)
	r.intactLayers.Clear()
	return store.Walk(r.context(ctx), func(ctx context.Context, s snapshots.Info) error {
		_, err := store.Update(ctx, snapshots.Info{Name: s.Name}, "labels."+labelDir, "labels."+labelFingerprint)
		return err
	})
}

package containerd

import (
	"context"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/core/snapshots"
)

// StopSpareShim lets tests tell the spare shim from one that was left behind.
func (r *Runtime) StopSpareShim() {
	if r.shims != nil {
		r.shims.stopSpare()
	}
}

// RemoveIDOwner makes a container look like one that predatesNamedVolumes.
func (r *Runtime) RemoveIDOwner(ctx context.Context, guid string) error {
	_, err := r.client.ContainerService().Update(r.context(ctx), containers.Container{ID: guid}, "labels."+labelIDOwner)
	return err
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

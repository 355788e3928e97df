package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"

	"lattice/internal/fingerprint"
)

// containerd syncs the record of an unpacked layer, but not the layer's files, which can be empty after a power cut.
// This file syncs a layer's files first, and checks the files before use.

// Labels of an unpacked layer. A layer without them may never have reached the disk.
const (
	labelDir         = "lattice/dir"         // the directory with its files, relative to Config.Root
	labelFingerprint = "lattice/fingerprint" // of that directory
)

// A syncingSnapshotter labels and commits a snapshot only when the files are on the disk.
type syncingSnapshotter struct {
	snapshots.Snapshotter
	root   string
	intact *sync.Map // see Runtime.intactLayers
}

func (s syncingSnapshotter) Commit(ctx context.Context, name, key string, opts ...snapshots.Opt) error {
	mounts, err := s.Mounts(ctx, key)
	if err != nil {
		return err
	}

	dir := writableDir(mounts[0])
	sum, err1 := fingerprint.AfterSync(ctx, dir)
	relative, err2 := filepath.Rel(s.root, dir)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}

	labels := snapshots.WithLabels(map[string]string{labelDir: relative, labelFingerprint: sum})
	if err := s.Snapshotter.Commit(ctx, name, key, append(slices.Clip(opts), labels)...); err != nil {
		return err
	}

	s.intact.Store(name, true)
	return nil
}

// writableDir returns the directory that receives what is written to an overlay or a bind mount.
func writableDir(m mount.Mount) string {
	for _, o := range m.Options {
		if dir, ok := strings.CutPrefix(o, "upperdir="); ok {
			return dir
		}
	}
	return m.Source
}

// dropDamagedLayers deletes the unpacked layers of an image that are damaged or have no fingerprint, to force a new
// unpack. Layers that containers use have to stay. An intact layer is only checked once, until forgetChecks.
func (r *Runtime) dropDamagedLayers(ctx context.Context, image string, diffIDs []digest.Digest) error {
	if r.server == nil {
		return nil // the files belong to an external containerd
	}

	for _, id := range identity.ChainIDs(slices.Clone(diffIDs)) {
		if _, ok := r.intactLayers.Load(id.String()); ok {
			continue
		}
		if err := r.checkLayer(ctx, image, id.String()); err != nil {
			return fmt.Errorf("check the unpacked layers: %w", err)
		}
	}
	return nil
}

func (r *Runtime) checkLayer(ctx context.Context, image, name string) error {
	r.checking.Lock() // else we could delete what another caller has just unpacked again
	defer r.checking.Unlock()

	info, err := r.client.SnapshotService(r.snapshotter).Stat(ctx, name)
	if errdefs.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}

	want := info.Labels[labelFingerprint]
	if want != "" {
		got, err := fingerprint.Of(ctx, filepath.Join(r.cfg.Root, info.Labels[labelDir]))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err == nil && got == want {
			r.intactLayers.Store(name, true)
			return nil
		}
	}

	dropped, err := r.dropLayer(ctx, name)
	switch {
	case err != nil || want == "":
	case dropped:
		r.cfg.Log.Warn("an unpacked layer is damaged, unpacking it again", "image", image)
	default:
		r.cfg.Log.Error("an unpacked layer is damaged; to have it unpacked again, stop the apps that use it on this cell, and start them",
			"image", image)
	}
	return err
}

// dropLayer deletes an unpacked layer and all layers above, unless any of these is in use.
func (r *Runtime) dropLayer(ctx context.Context, name string) (dropped bool, err error) {
	store := r.client.SnapshotService(r.snapshotter)
	children := map[string][]snapshots.Info{}
	err = store.Walk(ctx, func(_ context.Context, s snapshots.Info) error {
		children[s.Parent] = append(children[s.Parent], s)
		return nil
	})
	if err != nil {
		return false, err
	}

	tree := []string{name}
	for i := 0; i < len(tree); i++ {
		for _, s := range children[tree[i]] {
			if s.Kind != snapshots.KindCommitted {
				return false, nil
			}
			tree = append(tree, s.Name)
		}
	}

	for _, name := range slices.Backward(tree) {
		r.images.evictOn(name)
		r.intactLayers.Delete(name)
		switch err := store.Remove(ctx, name); {
		case errdefs.IsFailedPrecondition(err): // a container has just been created
			return false, nil
		case err != nil && !errdefs.IsNotFound(err):
			return false, err
		}
	}

	return true, nil
}

// forgetChecks has the layers of an image checked again before its next use.
func (r *Runtime) forgetChecks(img *image) {
	for _, name := range img.layers {
		r.intactLayers.Delete(name.String())
	}
}

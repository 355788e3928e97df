package containerd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	imagestore "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// containerd checks a blob during the download, and never downloads the blob again. This file finds blobs that were
// damaged later.

var errDamagedBlob = errors.New("its copy on this cell is damaged")

// checkBlob returns errDamagedBlob unless a stored blob matches the digest. An intact blob is only read once.
func (r *Runtime) checkBlob(ctx context.Context, d digest.Digest) error {
	if _, ok := r.intactBlobs.Load(d); ok {
		return nil
	}

	blob, err := r.client.ContentStore().ReaderAt(ctx, ocispec.Descriptor{Digest: d})
	if errdefs.IsNotFound(err) {
		return errDamagedBlob
	}
	if err != nil {
		return err
	}
	defer blob.Close()

	got, err := d.Algorithm().FromReader(content.NewReader(blob))
	if err != nil {
		return err
	}
	if got != d {
		return errDamagedBlob
	}

	r.intactBlobs.Store(d, true)
	return nil
}

// checkBlobsOf is checkBlob for all blobs of an image that is never unpacked, which would check them.
func (r *Runtime) checkBlobsOf(ctx context.Context, img client.Image) error {
	check := imagestore.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		return nil, r.checkBlob(ctx, d.Digest)
	})
	return imagestore.Walk(ctx, imagestore.Handlers(check, imagestore.ChildrenHandler(r.client.ContentStore())), img.Target())
}

// mayBeDamage reports whether a damaged blob could be the reason why a pull has failed.
func mayBeDamage(err error) bool {
	_, network := errors.AsType[*net.OpError](err)
	_, registry := errors.AsType[registryError](err)
	_, platform := errors.AsType[platformError](err)
	return err != nil && !network && !registry && !platform && !errors.Is(err, context.Canceled)
}

// dropDamagedBlobs deletes all blobs that are damaged. Every blob is checked, because a damaged manifest no longer
// lists an image's blobs. The result reports whether any blobs were deleted after a given time, also for other callers.
func (r *Runtime) dropDamagedBlobs(ctx context.Context, since time.Time) (bool, error) {
	r.scanning.Lock()
	defer r.scanning.Unlock()

	store := r.client.ContentStore()
	var all []digest.Digest
	if err := store.Walk(ctx, func(i content.Info) error { all = append(all, i.Digest); return nil }); err != nil {
		return false, fmt.Errorf("list blobs: %w", err)
	}

	dropped := false
	for _, d := range all {
		if ctx.Err() != nil || !errors.Is(r.checkBlob(ctx, d), errDamagedBlob) {
			continue
		}

		switch err := store.Delete(ctx, d); {
		case err == nil:
			r.cfg.Log.Warn("a part of an image is damaged, downloading it again", "digest", d)
			dropped = true
		case !errdefs.IsNotFound(err):
			return false, fmt.Errorf("delete a damaged blob: %w", err)
		}
	}
	if !dropped {
		return r.blobsDropped.After(since), nil
	}
	defer func() { r.blobsDropped = time.Now() }()
	return true, r.collectGarbage(ctx) // deletes the files, which containerd would use again
}

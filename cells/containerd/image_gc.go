package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	imagestore "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"

	"lattice/cells"
)

const (
	labelLastUsed     = "lattice/used" // when the image was last pulled or used, in RFC 3339
	lastUsedPrecision = time.Hour      // so that the label isn't updated all the time
)

// DeleteUnusedImages deletes images that no container uses. Bundled images are
// kept.
func (r *Runtime) DeleteUnusedImages(ctx context.Context, rule cells.ImageGCPolicy) (n int, err error) {
	ctx = r.context(ctx)
	all, err := r.client.ImageService().List(ctx)
	if err != nil {
		return 0, fmt.Errorf("list images: %w", err)
	}

	slices.SortFunc(all, func(a, b imagestore.Image) int { return cmp.Compare(lastUsed(a).UnixNano(), lastUsed(b).UnixNano()) })
	var errs []error
	for _, img := range all {
		if strings.HasPrefix(img.Name, bundledPrefix) {
			continue
		}

		gone, err := r.deleteIfUnused(ctx, img, rule)
		if err != nil {
			errs = append(errs, fmt.Errorf("delete image %s: %w", img.Name, err))
		}
		if gone {
			n++
		}
	}

	return n, errors.Join(errs...)
}

// deleteIfUnused deletes an image unless the image is in use, was used recently, or is being pulled. A pull that begins
// meanwhile waits and then downloads the image again.
func (r *Runtime) deleteIfUnused(ctx context.Context, img imagestore.Image, rule cells.ImageGCPolicy) (gone bool, err error) {
	unlock, ok := r.images.pulls.TryAcquire(img.Name)
	if !ok {
		return false, nil // it's being pulled, and that pull may be waiting for us to make room
	}
	defer unlock()

	needed, err := r.imageInUse(ctx, img.Name, rule.InUse())
	if err != nil {
		return false, err
	}
	if needed {
		return false, r.markUsed(ctx, img)
	}
	if time.Since(lastUsed(img)) < rule.UnusedFor && (rule.DiskFull == nil || !rule.DiskFull()) {
		return false, nil
	}

	r.images.evict(img.Name)
	err = r.client.ImageService().Delete(ctx, img.Name, imagestore.SynchronousDelete())
	if errdefs.IsNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

// imageInUse reports whether a container uses the image, or an instance that is
// about to start.
func (r *Runtime) imageInUse(ctx context.Context, name string, refs []string) (bool, error) {
	for _, ref := range refs {
		if n, _, err := r.resolveRef(ref); err == nil && n == name {
			return true, nil
		}
	}
	all, err := r.client.ContainerService().List(ctx, fmt.Sprintf("image==%q", name))
	return len(all) > 0, err
}

// HasImage reports whether the image is on the cell.
func (r *Runtime) HasImage(ctx context.Context, ref string) bool {
	name, _, err := r.resolveRef(ref)
	if err != nil {
		return false
	}
	_, err = r.client.ImageService().Get(r.context(ctx), name)
	return err == nil
}

// markUsed records that the image was used now.
func (r *Runtime) markUsed(ctx context.Context, img imagestore.Image) error {
	if time.Since(lastUsed(img)) < lastUsedPrecision {
		return nil
	}
	img.Labels = map[string]string{labelLastUsed: time.Now().UTC().Format(time.RFC3339)}
	_, err := r.client.ImageService().Update(ctx, img, "labels."+labelLastUsed)
	return err
}

// lastUsed returns when the image was last used.
func lastUsed(img imagestore.Image) time.Time {
	at, err := time.Parse(time.RFC3339, img.Labels[labelLastUsed])
	if err != nil {
		return img.UpdatedAt
	}
	return at
}

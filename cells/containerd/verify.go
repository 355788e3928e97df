package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	imagestore "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/pkg/archive/compression"
	"github.com/containerd/containerd/v2/pkg/labels"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// containerd keeps a single copy of each blob, and of each unpacked layer, for all images. containerd takes an image's
// word for the digests of both, and skips whatever is already stored. So an image could get the content of another
// project's image by naming the right digests. This file makes each image prove possession of the blobs named.

// labelUnverified marks an image from the pull until verify succeeds. Such an image counts as missing.
const labelUnverified = "lattice/unverified"

const (
	maxMetadataBytes = 16 << 20 // of a manifest or configuration, which are read into memory
	maxLayers        = 500      // the limit of overlayfs
	tarBlockBytes    = 512
)

// verifiedImage returns an image that is on the cell and may be used.
func (r *Runtime) verifiedImage(ctx context.Context, name string) (client.Image, error) {
	img, err := r.client.GetImage(ctx, name)
	if err == nil && img.Labels()[labelUnverified] != "" {
		return nil, fmt.Errorf("image %q: %w", name, errdefs.ErrNotFound)
	}
	return img, err
}

// brainResolver is a Resolver that fetches from the brain only, and remembers the fetched digests.
type brainResolver struct {
	remotes.Resolver
	fetched sync.Map // by digest.Digest
}

func (b *brainResolver) Fetcher(ctx context.Context, ref string) (remotes.Fetcher, error) {
	f, err := b.Resolver.Fetcher(ctx, ref)
	if err != nil {
		return nil, err
	}
	return remotes.FetcherFunc(func(ctx context.Context, d ocispec.Descriptor) (io.ReadCloser, error) {
		d.URLs = nil // containerd would request them from the cell's own network
		b.fetched.Store(d.Digest, true)
		return f.Fetch(ctx, d)
	}), nil
}

// limitManifests wraps containerd's image handlers to refuse oversized content before reading.
func limitManifests(store content.Store, h imagestore.Handler) imagestore.Handler {
	return imagestore.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		children, err := h.Handle(ctx, d)
		if err != nil {
			return children, err
		}
		if len(children) > maxLayers+1 {
			return nil, fmt.Errorf("it has more than %d layers", maxLayers)
		}

		for i, c := range children {
			if i > 0 && imagestore.IsLayerType(c.MediaType) { // the first is the configuration, whatever its type
				continue
			}
			have, _ := store.Info(ctx, c.Digest) // zero if it is missing
			if max(c.Size, have.Size) > maxMetadataBytes {
				return nil, fmt.Errorf("its manifest or configuration has more than %d MiB", maxMetadataBytes>>20)
			}
		}
		return children, nil
	})
}

// separateDownloads wraps containerd's image handlers to name each download after the registry of an image. Downloads with
// the same name wait for each other and continue each other's data, so one user's registry could stall or corrupt any layer.
func separateDownloads(image string, h imagestore.Handler) imagestore.Handler {
	registry, _, _ := strings.Cut(image, "/")
	return imagestore.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		d.Annotations = map[string]string{ocispec.AnnotationRefName: registry} // see remotes.MakeRefKey
		return h.Handle(ctx, d)
	})
}

// verify checks that the repository of an image that was just pulled has the image's configuration and layers, and that
// these layers match the configuration. Then verify removes labelUnverified.
func (r *Runtime) verify(ctx context.Context, img client.Image, from *brainResolver) error {
	store := r.client.ContentStore()
	m, err := imagestore.Manifest(ctx, store, img.Target(), platforms.Default())
	if err != nil {
		return err
	}

	layers := slices.DeleteFunc(m.Layers, func(d ocispec.Descriptor) bool { return !imagestore.IsLayerType(d.MediaType) })
	for _, d := range append([]ocispec.Descriptor{m.Config}, layers...) {
		if err := r.verifyOrigin(ctx, img.Name(), d, from); err != nil {
			return err
		}
	}

	diffIDs, err := imagestore.RootFS(ctx, store, m.Config)
	if err != nil {
		return err
	}
	if len(diffIDs) != len(layers) {
		return fmt.Errorf("it has %d layers, but its configuration lists %d", len(layers), len(diffIDs))
	}

	for i, d := range layers {
		got, err := diffID(ctx, store, d)
		if err != nil {
			return fmt.Errorf("read the layer %s: %w", d.Digest, err)
		}
		if got != diffIDs[i] {
			return fmt.Errorf("layer %s doesn't match the image's configuration", d.Digest)
		}
	}

	_, err = r.client.ImageService().Update(ctx, imagestore.Image{Name: img.Name()}, "labels."+labelUnverified)
	return err
}

// verifyOrigin returns an error unless the repository of an image has a blob. A blob that the cell had before is only
// downloaded again if the brain doesn't have the blob in that repository yet.
func (r *Runtime) verifyOrigin(ctx context.Context, image string, d ocispec.Descriptor, from *brainResolver) error {
	if err := d.Digest.Validate(); err != nil {
		return err
	}
	if _, ok := from.fetched.Load(d.Digest); ok { // containerd has checked its digest
		return nil
	}
	if d.Digest.Algorithm().FromBytes(d.Data) == d.Digest || r.brainHasBlob(ctx, image, d.Digest) {
		return nil
	}

	fetcher, err := from.Fetcher(ctx, image)
	if err != nil {
		return err
	}

	blob, err := fetcher.Fetch(ctx, d)
	if err != nil {
		return err
	}
	defer blob.Close()

	got, err := d.Digest.Algorithm().FromReader(blob)
	if errdefs.IsNotFound(err) || (err == nil && got != d.Digest) {
		return fmt.Errorf("its registry doesn't have the part %s", d.Digest)
	}
	return err
}

// brainHasBlob reports whether the brain has stored a blob in the repository of an image. It doesn't ask other registries.
func (r *Runtime) brainHasBlob(ctx context.Context, image string, d digest.Digest) bool {
	named, err := reference.ParseDockerRef(image)
	if err != nil {
		return false
	}

	base, via := r.cfg.Registry()
	at := url.URL{
		Scheme:   base.Scheme,
		Host:     base.Host,
		Path:     "/v2/" + reference.Path(named) + "/blobs/" + d.String(),
		RawQuery: url.Values{"ns": {reference.Domain(named)}}.Encode(),
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, at.String(), nil)
	if err != nil {
		return false
	}

	resp, err := via.RoundTrip(req)
	if err != nil {
		return false
	}

	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// diffID returns the digest of a layer's uncompressed content. containerd has recorded that digest if this very blob
// was unpacked.
func diffID(ctx context.Context, store content.Store, d ocispec.Descriptor) (digest.Digest, error) {
	info, err := store.Info(ctx, d.Digest)
	if known := info.Labels[labels.LabelUncompressed]; err != nil || known != "" {
		return digest.Digest(known), err
	}

	blob, err := store.ReaderAt(ctx, ocispec.Descriptor{Digest: d.Digest})
	if err != nil {
		return "", err
	}
	defer blob.Close()

	archive, err := compression.DecompressStream(content.NewReader(blob))
	if err != nil {
		return "", err
	}
	defer archive.Close()

	sum := digest.Canonical.Digester()
	n, err := io.Copy(sum.Hash(), archive)
	if err != nil {
		return "", err
	}

	// Layers on top of each other are stored under the digest of a short text (their chain ID). A layer that consists
	// of this text would pass for all of them.
	if 0 < n && n < tarBlockBytes {
		return "", errors.New("it is not a tar archive")
	}

	info.Labels = map[string]string{labels.LabelUncompressed: sum.Digest().String()}
	_, err = store.Update(ctx, info, "labels."+labels.LabelUncompressed)
	return sum.Digest(), err
}

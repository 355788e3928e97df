package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"lattice/app"
	"lattice/internal/atomicfile"
)

// sourcesRepo has the source code of apps, as images that consist of a single blob. So sources are copied to other
// brains and backed up like config files. No client can use this repository, and the tags are only removed by
// DeleteSource.
const sourcesRepo = app.FilesRepo + "/sources"

// SaveSource stores a file with source code under a name, which must be a valid tag. SaveSource returns when the source
// is durable, which in a cluster with several brains means stored on two brains. The file must have been synced, and
// must not be written to anymore.
func (r *Registry) SaveSource(ctx context.Context, name, file string) error {
	own := filepath.Join(r.incomingDir(), app.NewGUID())
	defer os.Remove(own)           // gone already if it was stored
	if os.Link(file, own) != nil { // probably another file system
		f, err := os.Open(file)
		if err != nil {
			return err
		}
		defer f.Close()

		if err := atomicfile.Write(own, 0o600, func(w io.Writer) error {
			_, err := io.Copy(w, r.disk.Reader(ctx, f, r.dir))
			return err
		}); err != nil {
			return err
		}
	}

	dgst, err := digestOfFile(own, digest.Canonical)
	if err != nil {
		return err
	}
	defer r.hold([]blob{{Digest: dgst}})()

	if err := r.driver.moveBlob(own, blobPath(dgst)); err != nil {
		return err
	}
	return r.nameSource(ctx, name, dgst)
}

// nameSource makes an image of a blob that is held.
func (r *Registry) nameSource(ctx context.Context, name string, dgst digest.Digest) error {
	size, _ := r.driver.sizeOf(dgst)
	content := ocispec.Descriptor{MediaType: "application/zip", Digest: dgst, Size: size}
	data, err := json.Marshal(ocispec.Manifest{
		Versioned:   specs.Versioned{SchemaVersion: 2},
		MediaType:   ocispec.MediaTypeImageManifest,
		Config:      content,
		Layers:      []ocispec.Descriptor{},
		Annotations: map[string]string{ocispec.AnnotationRefName: name},
	})
	if err != nil {
		return err
	}
	if err := r.driver.PutContent(ctx, digestLink(sourcesRepo, layersDir, dgst), []byte(dgst)); err != nil {
		return err
	}

	release, err := r.replicateManifest(ctx, sourcesRepo, data)
	defer release()
	if err != nil {
		return err
	}
	_, err = r.storeManifest(ctx, ref{repo: sourcesRepo, tag: name}, data, ocispec.MediaTypeImageManifest)
	return err
}

// source returns the manifest and the blob of a source.
func (r *Registry) source(name string) (manifest digest.Digest, content blob, err error) {
	manifest, _ = r.catalog.tags.Get(link{repo: sourcesRepo, tag: name}.key())
	image, _ := r.catalog.images.Get(link{repo: sourcesRepo, digest: manifest}.key())
	if len(image.Parts) != 1 {
		return "", blob{}, fmt.Errorf("source %s: %w", name, fs.ErrNotExist)
	}
	return manifest, image.Parts[0], nil
}

// SourceSize returns the size of a source in bytes, or 0 if the name is unknown.
func (r *Registry) SourceSize(name string) int64 {
	_, content, _ := r.source(name)
	return content.Size
}

// OpenSource opens a source for reading. The error is fs.ErrNotExist if the name is unknown or no brain has the
// content.
func (r *Registry) OpenSource(ctx context.Context, name string) (*os.File, error) {
	_, content, err := r.source(name)
	if err != nil {
		return nil, err
	}
	if err := r.fetch(withBlobChecks(ctx), content.Digest); err != nil && !errors.Is(err, errNoCopy) {
		return nil, err
	}
	return os.Open(r.driver.file(blobPath(content.Digest)))
}

// CopySource gives a source a second name, which takes no more space. The errors are the same as for OpenSource.
func (r *Registry) CopySource(ctx context.Context, from, to string) error {
	_, content, err := r.source(from)
	if err != nil {
		return err
	}
	defer r.hold([]blob{content})()

	f, err := r.OpenSource(ctx, from)
	if err != nil {
		return err
	}

	f.Close()
	return r.nameSource(ctx, to, content.Digest)
}

// DeleteSource deletes a source. An unknown name is not an error.
func (r *Registry) DeleteSource(ctx context.Context, name string) error {
	manifest, _, err := r.source(name)
	if err != nil {
		return nil
	}
	if err := r.lockForCollection(ctx); err != nil {
		return err
	}
	defer r.gcLock.Unlock()

	image := &imageInfo{repo: sourcesRepo, StoredImage: app.StoredImage{Digest: manifest.String(), Tags: []string{name}}}
	if err := r.deleteImage(ctx, image); err != nil {
		return err
	}
	return r.sweep(ctx, r.heldBlobs(), r.catalog.snapshot())
}

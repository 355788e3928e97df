package containerd

import (
	"context"
	"io"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/diff"
	imagestore "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/archive/compression"
	"github.com/containerd/typeurl/v2"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// checkRoom wraps containerd's image handlers to refuse an image that can't fit, before its layers are downloaded.
func (r *Runtime) checkRoom(image string, h imagestore.Handler) imagestore.Handler {
	return imagestore.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		children, err := h.Handle(ctx, d)
		if err != nil || !imagestore.IsManifestType(d.MediaType) {
			return children, err
		}

		need := missingBytes(ctx, r.client.ContentStore(), children)
		if !isFilesImage(image) {
			need *= 2 // layers are kept, and are at least as large again when they're unpacked
		}
		if need == 0 {
			return children, nil
		}
		return children, r.cfg.Disk.Need(ctx, r.cfg.Root, need)
	})
}

// missingBytes returns the size of the blobs that aren't on the cell.
func missingBytes(ctx context.Context, store content.Store, blobs []ocispec.Descriptor) (sum int64) {
	for _, b := range blobs {
		if _, err := store.Info(ctx, b.Digest); err != nil {
			sum += b.Size
		}
	}
	return sum
}

// runtimeKey is the key of the context value that withRoomChecks adds.
type runtimeKey struct{}

// withRoomChecks returns a context for a pull whose downloads and unpacking stop when the disk has no more room.
// The context is the only way to reach the code in containerd that unpacks.
func (r *Runtime) withRoomChecks(ctx context.Context) context.Context {
	return context.WithValue(ctx, runtimeKey{}, r)
}

// checkingRoom returns a reader for data that is written to the disk, if ctx is from withRoomChecks.
func checkingRoom(ctx context.Context, data io.Reader) io.Reader {
	if r, ok := ctx.Value(runtimeKey{}).(*Runtime); ok {
		return r.cfg.Disk.Reader(ctx, data, r.cfg.Root)
	}
	return data
}

// A layer's size says little about the unpacked size, so this replaces containerd's decompression with a version that
// keeps checking for room.
func init() {
	diff.RegisterProcessor(func(ctx context.Context, mediaType string) (diff.StreamProcessorInit, bool) {
		kind, err := imagestore.DiffCompression(ctx, mediaType)
		return func(ctx context.Context, layer diff.StreamProcessor, _ map[string]typeurl.Any) (diff.StreamProcessor, error) {
			if kind == "" {
				return tarStream{checkingRoom(ctx, layer), io.NopCloser(nil)}, nil
			}
			files, err := compression.DecompressStream(layer)
			return tarStream{checkingRoom(ctx, files), files}, err
		}, err == nil
	})
}

// A tarStream is a layer without compression.
type tarStream struct {
	io.Reader
	io.Closer
}

func (tarStream) MediaType() string { return ocispec.MediaTypeImageLayer }

package containerd

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/containerd/errdefs"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"
	"github.com/opencontainers/go-digest"
	"golang.org/x/sys/unix"
)

func init() {
	registry.Register(&plugin.Registration{
		Type: plugins.ContentPlugin,
		ID:   "content",
		InitFn: func(ic *plugin.InitContext) (any, error) {
			root := ic.Properties[plugins.PropertyRootDir]
			ic.Meta.Exports["root"] = root
			// Unfinished downloads aren't synced, so after a power cut they can't be resumed.
			if err := os.RemoveAll(filepath.Join(root, "ingest")); err != nil {
				return nil, err
			}
			store, err := local.NewStore(root)
			return blobStore{store, root}, err
		},
	})
}

// blobStore is containerd's content store, except that writing a blob to disk starts during the download. The original
// store syncs a blob once complete and only unpacks the layer after that, so unpacking and all other downloads would
// wait for the disk.
type blobStore struct {
	content.Store
	root string
}

func (b blobStore) Writer(ctx context.Context, opts ...content.WriterOpt) (content.Writer, error) {
	// The store tries to create this directory only once. If the disk was full then, it would fail until the next restart.
	if err := os.MkdirAll(filepath.Join(b.root, "ingest"), 0o755); err != nil {
		return nil, err
	}

	w, err := b.Store.Writer(ctx, opts...)
	if err != nil {
		return nil, err
	}

	s, err := w.Status()
	if err != nil {
		return nil, errors.Join(err, w.Close())
	}

	// The store's own file for the incoming data. Without it the download is
	// only slower.
	data, err := os.OpenFile(filepath.Join(b.root, "ingest", digest.FromString(s.Ref).Encoded(), "data"), os.O_WRONLY, 0)
	if err != nil {
		return w, nil
	}
	return &blobWriter{Writer: w, data: data}, nil
}

// flushBytes is the amount of data that is written to disk at a time.
const flushBytes = 2 << 20

type blobWriter struct {
	content.Writer
	data    *os.File
	written int
}

func (w *blobWriter) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	w.written += n
	if w.written >= flushBytes {
		w.written = 0
		// this only starts the write; errors show up when the store syncs
		_ = unix.SyncFileRange(int(w.data.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE)
	}
	return n, err
}

// Commit discards a download that has the wrong content. Otherwise the store would resume that download, and fail in
// the same way forever.
func (w *blobWriter) Commit(ctx context.Context, size int64, expected digest.Digest, opts ...content.Opt) error {
	err := w.Writer.Commit(ctx, size, expected, opts...)
	if errdefs.IsFailedPrecondition(err) {
		return errors.Join(err, w.data.Truncate(0))
	}
	return err
}

func (w *blobWriter) Close() error {
	w.data.Close()
	return w.Writer.Close()
}

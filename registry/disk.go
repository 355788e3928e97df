package registry

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"

	"github.com/distribution/distribution/v3/registry/storage/driver"
	"github.com/distribution/distribution/v3/registry/storage/driver/factory"
	"github.com/distribution/distribution/v3/registry/storage/driver/filesystem"
	"github.com/opencontainers/go-digest"

	"lattice/internal/atomicfile"
	"lattice/internal/ratelimit"
)

// A disk is the distribution library's driver for files, with three additions. Directories are synced, where the
// library only syncs files. A damaged blob is treated as missing, where the library would never store the blob again.
// And the catalog is changed before the link of an image or tag.
type disk struct {
	driver.StorageDriver
	dir     string // StorageConfig.Dir
	log     *slog.Logger
	catalog func() *catalog // returns nil unless this brain leads

	checks ratelimit.Slots[digest.Digest] // one at a time for each blob
	intact sync.Map                       // by digest.Digest: the blobState at the last successful check
}

// A blobState changes when the file of a blob is written to.
type blobState struct{ size, modified int64 }

// damagedDir is where damaged blobs are moved, relative to StorageConfig.Dir. A pushed one may be the only copy.
const damagedDir = "damaged"

// maxEagerCheck is the size in bytes up to which a blob is checked on any use, as manifests are when images are listed.
// Larger blobs are only checked with a context from withBlobChecks.
const maxEagerCheck = 256 << 10

type blobChecksKey struct{}

func withBlobChecks(ctx context.Context) context.Context {
	return context.WithValue(ctx, blobChecksKey{}, true)
}

// diskFactory passes our disk to the library's handlers, which only accept a driver by name.
type diskFactory struct{}

const diskDriver = "lattice"

func init() { factory.Register(diskDriver, diskFactory{}) }

func (diskFactory) Create(_ context.Context, parameters map[string]any) (driver.StorageDriver, error) {
	return parameters["disk"].(*disk), nil
}

func newDisk(dir string, log *slog.Logger, catalog func() *catalog) *disk {
	files := filesystem.New(filesystem.DriverParameters{RootDirectory: filepath.Join(dir, storageRoot), MaxThreads: 100})
	return &disk{StorageDriver: files, dir: dir, log: log, catalog: catalog, checks: ratelimit.Slots[digest.Digest]{PerKey: 1}}
}

// file returns the file for a path of the driver.
func (d *disk) file(name string) string {
	return filepath.Join(d.dir, storageRoot, path.Clean("/"+name))
}

// isUpload reports whether a path belongs to an unfinished upload, which may be lost.
func isUpload(name string) bool { return strings.Contains(name, "/_uploads/") }

func (d *disk) PutContent(ctx context.Context, name string, content []byte) error {
	write := func() error { return d.write(context.WithoutCancel(ctx), name, content) }
	if l, ok := catalogLink(name); ok {
		return d.changeName(ctx, func(c *catalog) error { return c.put(d, l, digest.Digest(content)) }, write)
	}
	return write()
}

func (d *disk) write(ctx context.Context, name string, content []byte) error {
	if !isUpload(name) {
		if err := atomicfile.MkdirAll(filepath.Dir(d.file(name)), 0o777); err != nil {
			return err
		}
	}
	return d.StorageDriver.PutContent(ctx, name, content)
}

// Move is only used for uploads whose digest has been verified.
func (d *disk) Move(_ context.Context, from, to string) error {
	err := d.moveBlob(d.file(from), to)
	if errors.Is(err, fs.ErrNotExist) {
		return driver.PathNotFoundError{Path: from}
	}
	return err
}

// moveBlob makes a blob of a file that has been synced and verified.
func (d *disk) moveBlob(file, name string) error {
	to := d.file(name)
	info, err := os.Stat(file)
	if err != nil {
		return err
	}
	if err := atomicfile.MkdirAll(filepath.Dir(to), 0o777); err != nil {
		return err
	}
	if err := os.Rename(file, to); err != nil {
		return err
	}
	if dgst, ok := digestOfDir(name); ok {
		d.intact.Store(dgst, blobState{info.Size(), info.ModTime().UnixNano()})
	}
	return atomicfile.SyncDir(filepath.Dir(to))
}

func (d *disk) Delete(ctx context.Context, name string) error {
	remove := func() error { return d.remove(ctx, name) }
	if l, ok := catalogLink(name); ok {
		return d.changeName(ctx, func(c *catalog) error { return c.delete(l) }, remove)
	}
	return remove()
}

func (d *disk) remove(ctx context.Context, name string) error {
	if dgst, ok := digestOfDir(name + "/data"); ok && isBlob(name+"/data") {
		d.intact.Delete(dgst)
	}
	if err := d.StorageDriver.Delete(ctx, name); err != nil || !strings.Contains(name, "/_manifests/") {
		return err // anything else that comes back is garbage, and is collected again
	}
	return atomicfile.SyncDir(filepath.Dir(d.file(name)))
}

// GetContent tolerates damaged links. Most links only repeat their directory's name, but the tag of a cached image is
// lost.
func (d *disk) GetContent(ctx context.Context, name string) ([]byte, error) {
	if c := d.catalog(); c != nil {
		if l, ok := catalogLink(name); ok && l.tag != "" { // a full disk may have an old link
			if dgst, exists := c.tags.Get(l.key()); exists {
				return []byte(dgst), nil
			}
			return nil, driver.PathNotFoundError{Path: name}
		}
	}

	content, err := d.StorageDriver.GetContent(ctx, name)
	if err != nil || path.Base(name) != "link" || digest.Digest(content).Validate() == nil {
		return content, err
	}
	if dgst, ok := digestOfDir(name); ok {
		return []byte(dgst), nil
	}

	d.log.Warn("a tag of a cached image is damaged, so its registry will be asked again", "file", d.file(name))
	return nil, driver.PathNotFoundError{Path: name}
}

// Stat verifies a blob on first use. The library calls Stat before reading or storing a blob.
func (d *disk) Stat(ctx context.Context, name string) (driver.FileInfo, error) {
	info, err := d.StorageDriver.Stat(ctx, name)
	dgst, ok := digestOfDir(name)
	if err != nil || !ok || !isBlob(name) || (info.Size() > maxEagerCheck && ctx.Value(blobChecksKey{}) == nil) {
		return info, err
	}

	release, err := d.checks.Acquire(ctx, dgst)
	if err != nil {
		return nil, err
	}
	defer release()

	state := blobState{info.Size(), info.ModTime().UnixNano()}
	if was, _ := d.intact.Load(dgst); was == state {
		return info, nil
	}

	switch got, err := digestOfFile(d.file(name), dgst.Algorithm()); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, driver.PathNotFoundError{Path: name}
	case err != nil:
		return nil, err
	case got == dgst:
		d.intact.Store(dgst, state)
		return info, nil
	}

	kept := filepath.Join(d.dir, damagedDir, dgst.Encoded())
	if err := errors.Join(os.MkdirAll(filepath.Dir(kept), 0o700), os.Rename(d.file(name), kept)); err != nil {
		return nil, err
	}

	d.log.Warn("a part of an image is damaged and was moved away; push or build the image again unless it is from another registry",
		"digest", dgst, "file", kept)
	return nil, driver.PathNotFoundError{Path: name}
}

// hasLink reports whether a directory of a repository, such as _layers, has a link to a blob.
func (d *disk) hasLink(repo, dir string, dgst digest.Digest) bool {
	_, err := os.Stat(d.file(digestLink(repo, dir, dgst)))
	return err == nil
}

// lacks reports whether a blob is missing or damaged.
func (d *disk) lacks(ctx context.Context, dgst digest.Digest) bool {
	_, err := d.Stat(ctx, blobPath(dgst))
	return isPathNotFound(err)
}

// blobPath returns the driver's path of a blob.
func blobPath(dgst digest.Digest) string { return strings.TrimPrefix(blobFile(dgst), storageRoot) }

func isBlob(name string) bool {
	return strings.HasPrefix(name, distributionRoot+"/blobs/") && path.Base(name) == "data"
}

// digestOfDir returns the digest in a path that ends with ALGORITHM/HEX/FILE, or for a blob ALGORITHM/XX/HEX/FILE.
func digestOfDir(name string) (digest.Digest, bool) {
	above := path.Dir(path.Dir(name))
	if isBlob(name) {
		above = path.Dir(above)
	}
	d := digest.NewDigestFromEncoded(digest.Algorithm(path.Base(above)), path.Base(path.Dir(name)))
	return d, d.Validate() == nil
}

func digestOfFile(file string, algorithm digest.Algorithm) (digest.Digest, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return algorithm.FromReader(f)
}

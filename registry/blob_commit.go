package registry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/opencontainers/go-digest"
)

const (
	downloadBuffer = 256 << 10
	idleTime       = 2 * time.Second  // without a download, before blobs are committed
	maxCommitDelay = 30 * time.Second // then they are committed in any case
)

// downloadBlob downloads a blob from the first source that has it, updates f on the way, and commits the blob.
//
// downloadBlob bypasses the upload API of the distribution library and writes to the storage directly. An upload would
// create many small files and sync each file, the first before a layer's first byte can arrive.
func (r *Registry) downloadBlob(ctx context.Context, x ref, dgst string, as puller, f *download) error {
	if _, err := r.repository(ctx, x.localRepo()); err != nil { // validates the name, which becomes a path
		return err
	}

	release := f.release
	hurrying := f.hurrying
	return r.trySources(ctx, x, as, func(u *repoClient) error {
		b, err := u.blob(ctx, dgst)
		if err != nil {
			return err
		}
		if err := r.disk.Need(ctx, r.dir, b.size); err != nil {
			b.Close()
			return err
		}

		to, err := os.CreateTemp(r.incomingDir(), "")
		if err != nil {
			b.Close()
			return err
		}
		defer os.Remove(to.Name()) // gone already if it was committed
		defer to.Close()

		f := f
		if now, _ := f.snapshot(); now.path != "" { // clients have received a part that can't be taken back
			f.update(func() { f.superseded = true })
			f = &download{}
		}

		f.update(func() { f.path, f.size = to.Name(), b.size })
		err = writeDownload(to, r.disk.Reader(ctx, r.meterDownload(x.localRepo(), digest.Digest(dgst), b), r.dir), f)
		b.Close()
		if err != nil {
			return err
		}

		release()
		r.waitUntilIdle(ctx, hurrying)
		return r.commitBlob(ctx, x.localRepo(), to, digest.Digest(dgst))
	})
}

// writeDownload copies a blob to its temporary file.
func writeDownload(to io.Writer, from io.Reader, f *download) error {
	buf := make([]byte, downloadBuffer)
	for {
		n, err := from.Read(buf)
		if n > 0 {
			if _, err := to.Write(buf[:n]); err != nil {
				return err
			}
			f.update(func() { f.received += int64(n) })
		}
		if errors.Is(err, io.EOF) {
			f.update(func() { f.complete = true })
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// waitUntilIdle waits until there are no downloads. Hashing and syncing a layer while others arrive would slow down the
// cells that wait for the other layers.
func (r *Registry) waitUntilIdle(ctx context.Context, hurrying <-chan struct{}) {
	r.lastReceived.Store(time.Now().UnixNano())
	for latest := time.Now().Add(maxCommitDelay); ; {
		since := time.Since(time.Unix(0, r.lastReceived.Load()))
		if since >= idleTime || time.Now().After(latest) {
			return
		}

		select {
		case <-time.After(idleTime - since):
		case <-hurrying:
			return
		case <-ctx.Done():
			return
		}
	}
}

// commitBlob verifies the digest of a file and stores the file as a blob of the repository. Clients that were sent the
// file before have verified the digest themselves.
func (r *Registry) commitBlob(ctx context.Context, repo string, from *os.File, want digest.Digest) error {
	r.committing.Lock()
	defer r.committing.Unlock()

	if _, err := from.Seek(0, io.SeekStart); err != nil {
		return err
	}

	got, err := want.Algorithm().FromReader(from)
	if err != nil {
		return err
	}
	if got != want {
		return fmt.Errorf("the registry sent %s instead of %s", got, want)
	}
	if err := from.Sync(); err != nil {
		return err
	}

	r.gcLock.RLock()
	defer r.gcLock.RUnlock()

	if err := r.driver.moveBlob(from.Name(), blobPath(want)); err != nil {
		return err
	}
	defer r.catalog.changed.Notify() // other brains copy the cached images of apps, too
	return r.driver.PutContent(ctx, digestLink(repo, layersDir, want), []byte(want))
}

// incomingDir is the directory of downloads that are not committed yet.
func (s *Storage) incomingDir() string { return filepath.Join(s.dir, "incoming") }

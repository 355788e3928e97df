package registry

import (
	"context"
	"io"
	"net/http"
	"os"
	"strconv"
	"sync"

	"github.com/opencontainers/go-digest"

	"lattice/app"
	"lattice/internal/notify"
	"lattice/internal/tlsbuffer"
)

// A download is a blob that is being fetched from another registry. All clients that want the blob share the download:
// each is sent the data that has arrived so far, then the rest.
type download struct {
	mu      sync.Mutex // guards the fields below
	changed notify.Broadcast
	progress

	release  func()        // frees its slot
	hurry    func()        // closes hurrying
	hurrying chan struct{} // somebody waits for the commit
}

// progress is the state of a download.
type progress struct {
	path       string // of the temporary file; empty until the first byte
	size       int64  // of the whole blob; -1 if unknown
	received   int64  // bytes in the file so far
	complete   bool   // all bytes have arrived; the digest is checked at commit
	superseded bool   // the source failed and another source started over in another file
	done       bool   // committed or failed
	err        error  // why it failed, once done
}

// update lets fn change d and wakes everyone who waits for a change.
func (d *download) update(fn func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fn()
	d.changed.Notify()
}

// snapshot returns the state and a channel that is closed when it changes.
func (d *download) snapshot() (progress, <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.progress, d.changed.Changed()
}

// streamBlob downloads a blob and streams the data to the client. sent is false if nothing was sent: because the blob
// is stored by now, or because of err. If the client disconnects, the download continues.
func (r *Registry) streamBlob(w http.ResponseWriter, req *http.Request, x ref, dgst string, as puller) (sent bool, err error) {
	if err := digest.Digest(dgst).Validate(); err != nil {
		return false, app.Invalid("invalid digest %.100q", dgst)
	}

	release, err := acquire(req.Context(), &r.transfers, r.slotOwner(x, as))
	if err != nil {
		return false, err
	}

	f := r.joinDownload(x, dgst, as, release)
	now, news := f.snapshot()
	for ; now.path == "" && !now.done; now, news = f.snapshot() {
		select {
		case <-news:
		case <-req.Context().Done():
			return false, req.Context().Err()
		}
	}

	file, openErr := os.Open(now.path)
	if now.path == "" || openErr != nil { // committed or failed in the meantime
		return false, waitForDownload(req.Context(), f)
	}
	defer file.Close()

	h := w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Docker-Content-Digest", dgst)
	if now.size >= 0 {
		h.Set("Content-Length", strconv.FormatInt(now.size, 10))
	}
	if err := sendDownload(w, req, file, f); err != nil {
		panic(http.ErrAbortHandler) // closes the connection, so that the client notices that the blob is incomplete
	}
	return true, nil
}

// joinDownload returns the running download of a blob, or starts a new download. release is called when no more bytes
// are to be fetched for the caller.
func (r *Registry) joinDownload(x ref, dgst string, as puller, release func()) *download {
	key := x.localRepo() + "@" + dgst
	r.mu.Lock()
	defer r.mu.Unlock()

	if f := r.downloads[key]; f != nil {
		release()
		return f
	}

	f := &download{progress: progress{size: -1}, release: release, hurrying: make(chan struct{})}
	f.hurry = sync.OnceFunc(func() { close(f.hurrying) })
	r.downloads[key] = f

	r.background.Go(func() {
		defer release()
		err := r.downloadBlob(r.baseCtx, x, dgst, as, f)
		if now, _ := f.snapshot(); err != nil && now.complete { // no client waits for the result any more
			r.cfg.Log.Warn("layer was served but not stored", "repository", x.localRepo(), "digest", dgst, "err", err)
		}
		r.mu.Lock()
		delete(r.downloads, key)
		r.mu.Unlock()
		f.update(func() { f.done, f.err = true, err })
	})
	return f
}

// waitForDownload waits until a download is done and returns its error.
func waitForDownload(ctx context.Context, f *download) error {
	for {
		now, news := f.snapshot()
		if now.done {
			return now.err
		}
		select {
		case <-news:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// sendDownload copies the file to w until all bytes have arrived. It does not wait for the
// commit.
func sendDownload(w io.Writer, req *http.Request, file io.ReaderAt, f *download) error {
	buf := make([]byte, 128<<10)
	for sent := int64(0); ; {
		now, news := f.snapshot()
		for sent < now.received {
			n, err := file.ReadAt(buf[:min(int64(len(buf)), now.received-sent)], sent)
			if err != nil {
				return err
			}
			if err := tlsbuffer.Coalesce(req, func() error { _, err := w.Write(buf[:n]); return err }); err != nil {
				return err
			}
			sent += int64(n)
		}

		switch {
		case now.complete || (now.size >= 0 && sent == now.size):
			return nil
		case now.superseded:
			return io.ErrUnexpectedEOF
		case now.done:
			return now.err
		}

		select {
		case <-news:
		case <-req.Context().Done():
			return req.Context().Err()
		}
	}
}

package registry

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/opencontainers/go-digest"

	"lattice/app"
)

// errNoRoom is the error for what would be stored while Config.HasRoom returns false.
var errNoRoom = fmt.Errorf("%w: the rest of the brain's disk is kept for its store; 'ltc images prune' deletes unused images",
	syscall.ENOSPC)

// roomCheckBytes is how much of a transfer is stored between two calls of Config.HasRoom.
const roomCheckBytes = 1 << 20

// A roomReader fails with errNoRoom once what it reads can't be stored any more.
type roomReader struct {
	io.Reader
	hasRoom   func() bool
	unchecked int // bytes that may be read before the next check
	full      bool
}

func (r *roomReader) Read(p []byte) (int, error) {
	if r.unchecked <= 0 {
		r.full, r.unchecked = !r.hasRoom(), roomCheckBytes
	}
	if r.full {
		return 0, errNoRoom
	}
	n, err := r.Reader.Read(p)
	r.unchecked -= n
	return n, err
}

// continueUpload serves a request for an upload that has been started, unless another one is open. That one would
// still have the upload's file when it has become a blob, and could change what all projects get for this digest.
func (r *Registry) continueUpload(w http.ResponseWriter, req *http.Request, who Caller, q request) {
	release, ok := r.openUploads.TryAcquire(q.path())
	if !ok {
		writeError(w, http.StatusConflict, "BLOB_UPLOAD_INVALID", errors.New("another request for this upload is still open: start a new upload"))
		return
	}
	defer release()
	r.change(w, req, who, q, req.URL.Query())
}

// change is forward for requests that store or delete something. It keeps the garbage collection away while the library
// does that, but not while it waits for the client.
func (r *Registry) change(w http.ResponseWriter, req *http.Request, who Caller, q request, params url.Values) {
	resp := &bufferedResponse{ResponseWriter: w, status: http.StatusOK}
	content := &roomReader{Reader: req.Body, hasRoom: r.cfg.HasRoom}
	func() {
		unlock := func() {}
		lock := sync.OnceFunc(func() { r.gcLock.RLock(); unlock = r.gcLock.RUnlock })
		defer func() { unlock() }()
		req := req.Clone(req.Context())
		switch q.method {
		case http.MethodPatch: // only adds to an upload
			req.Body = io.NopCloser(content)
		case http.MethodPut:
			req.Body = io.NopCloser(io.MultiReader(content, onRead(lock)))
		default:
			req.Body = http.NoBody
			lock()
		}
		if r.forward(resp, req, q, params); resp.status == http.StatusCreated {
			r.recordPush(req.Context(), who, q, digest.Digest(w.Header().Get("Docker-Content-Digest")))
		}
	}()
	if content.full {
		if q.what == uploadResource { // the library has accepted its ID, or it wouldn't have read the body
			_ = os.RemoveAll(r.uploadDir(q.repo, q.target)) // otherwise it expires
		}
		writeError(w, http.StatusInsufficientStorage, "UNKNOWN", errNoRoom)
		return
	}
	w.WriteHeader(resp.status)
	_, _ = resp.body.WriteTo(w) // the client may be gone
}

// onRead is an empty reader that calls the function.
type onRead func()

func (f onRead) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

// A bufferedResponse keeps the status and the body. Headers are set on the ResponseWriter.
type bufferedResponse struct {
	http.ResponseWriter
	status int
	body   bytes.Buffer
}

func (b *bufferedResponse) WriteHeader(status int)      { b.status = status }
func (b *bufferedResponse) Write(p []byte) (int, error) { return b.body.Write(p) }

// recordPush records a blob or a manifest that was stored.
func (r *Registry) recordPush(ctx context.Context, who Caller, q request, dgst digest.Digest) {
	if q.what == uploadResource {
		r.unclaimed.Store(dgst, time.Now())
		return
	}
	if m, err := r.storedManifest(ctx, q.repo, dgst.String()); err == nil {
		for _, d := range m.References() {
			r.unclaimed.Delete(d.Digest)
		}
	}
	switch {
	case who.Build != nil:
		r.recordBuildInfo(q.repo, dgst.String(), who)
	case app.IsFilesRepo(q.repo):
		r.recordUse(q.repo, dgst.String()) // its app is still to be created
	}
}

package registry

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"sync"
	"time"

	"github.com/opencontainers/go-digest"

	"lattice/app"
	"lattice/internal/diskspace"
)

// A roomReader remembers if it has failed for lack of disk space or quota, which the library doesn't pass on.
type roomReader struct {
	io.Reader
	full error
}

func (r *roomReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if errors.Is(err, diskspace.ErrFull) || errors.Is(err, app.ErrQuota) {
		r.full = err
	}
	return n, err
}

// refusePush responds that there is no room. On a full disk, the layers that the push has stored so far are no longer kept for it.
func (r *Registry) refusePush(w http.ResponseWriter, repo string, err error) {
	if errors.Is(err, app.ErrQuota) {
		writeError(w, http.StatusForbidden, "DENIED", err)
		return
	}

	for d, p := range r.unclaimed.Range {
		if p := p.(pushedPart); p.repo == repo && !p.manifest {
			r.unclaimed.Delete(d)
		}
	}
	writeError(w, http.StatusInsufficientStorage, "DENIED", errors.New(noRoomText(err))) // clients retry after most other codes
}

// continueUpload serves a request for an upload that has been started, unless another request for the upload is open.
// That request would still have the upload's file open after the file has become a blob, and could change the content
// that all projects get for this digest.
func (r *Registry) continueUpload(w http.ResponseWriter, req *http.Request, who Caller, q request) {
	release, ok := r.openUploads.TryAcquire(r.uploadDir(q.repo, q.target))
	if !ok {
		writeError(w, http.StatusConflict, "BLOB_UPLOAD_INVALID", errors.New("another request for this upload is still open: start a new upload"))
		return
	}
	defer release()
	r.change(w, req, who, q, req.URL.Query())
}

// change is forward for requests that store or delete something. Garbage collection is blocked while the library does
// that, but not while waiting for the client.
func (r *Registry) change(w http.ResponseWriter, req *http.Request, who Caller, q request, params url.Values) {
	if who.Build != nil {
		r.builtRepos.Store(q.repo, true)
	}

	resp := &bufferedResponse{ResponseWriter: w, status: http.StatusOK}
	content := &roomReader{Reader: r.disk.Reader(req.Context(), req.Body, r.dir)}
	project := r.payer(who, q.repo)
	uploadDone := func() {}
	if q.what == uploadResource && q.target != "" {
		content.Reader, uploadDone = r.meterUpload(project, r.uploadDir(q.repo, q.target), content.Reader)
	}

	if q.method == http.MethodPut && q.what == manifestResource {
		if err := r.checkRoomForName(who, q.repo); err != nil {
			writeError(w, http.StatusForbidden, "DENIED", err)
			return
		}

		data, err := io.ReadAll(io.LimitReader(content, maxManifestBytes+1))
		content.Reader = io.MultiReader(bytes.NewReader(data), content.Reader)
		if err == nil && len(data) <= maxManifestBytes {
			releaseQuota, err := r.reserveManifest(project, q.repo, data)
			defer releaseQuota()
			if err != nil {
				r.refusePush(w, q.repo, err)
				return
			}

			release, err := r.replicateManifest(req.Context(), q.repo, data)
			defer release()
			if err != nil {
				refuseChange(w, err)
				return
			}
		}
	}

	var failed error
	func() {
		defer uploadDone()
		unlock := func() {}
		lock := sync.OnceFunc(func() { r.gcLock.RLock(); unlock = r.gcLock.RUnlock })
		defer func() { unlock() }()

		req := req.Clone(withStoreError(req.Context(), &failed))
		switch q.method {
		case http.MethodPatch: // only adds to an upload
			req.Body = io.NopCloser(content)
		case http.MethodPut:
			req.Body = io.NopCloser(io.MultiReader(content, onRead(lock)))
		default:
			req.Body = http.NoBody
			lock()
		}

		r.forward(resp, req, q, params)
		if resp.status == http.StatusCreated {
			dgst := digest.Digest(w.Header().Get("Docker-Content-Digest"))
			failed = errors.Join(failed, r.recordPush(req.Context(), who, project, q, dgst))
		}
	}()

	if content.full != nil {
		if q.what == uploadResource { // the library has read the body, and so has accepted the upload's ID
			_ = os.RemoveAll(r.uploadDir(q.repo, q.target)) // otherwise it expires
		}
		r.refusePush(w, q.repo, content.full)
		return
	}

	if q.what == uploadResource && resp.status == http.StatusCreated { // now, or the manifest would have to wait for all layers
		dgst := digest.Digest(w.Header().Get("Docker-Content-Digest"))
		if size, ok := r.driver.sizeOf(dgst); ok {
			failed = r.replicate(req.Context(), []blob{{Digest: dgst, Size: size}})
		}
	}
	if failed != nil {
		refuseChange(w, failed)
		return
	}

	if q.isDelete() && resp.status == http.StatusAccepted {
		r.freeDeleted(req.Context(), project)
	}
	if who.Build != nil && q.isDelete() && resp.status == http.StatusNotFound {
		// After a first build, the lifecycle deletes a previous cache that never existed, and would warn that it can't.
		w.Header().Del("Content-Length")
		w.WriteHeader(http.StatusAccepted)
		return
	}

	w.WriteHeader(resp.status)
	_, _ = resp.body.WriteTo(w) // the client may be gone
}

// refuseChange responds that the store or the other brains haven't taken a change.
func refuseChange(w http.ResponseWriter, err error) {
	w.Header().Del("Content-Length") // of the library's response
	if errors.Is(err, diskspace.ErrFull) || errors.Is(err, app.ErrDiskFull) {
		writeError(w, http.StatusInsufficientStorage, "DENIED", err)
	} else {
		writeError(w, http.StatusServiceUnavailable, "UNAVAILABLE", err)
	}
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

// recordPush records a blob or a manifest that was stored for a project, which may be empty.
func (r *Registry) recordPush(ctx context.Context, who Caller, project string, q request, dgst digest.Digest) error {
	if q.what == uploadResource {
		r.unclaimed.Store(dgst, pushedPart{repo: q.repo, project: project, at: time.Now()})
		return nil
	}
	if app.IsFilesRepo(q.repo) { // their repository doesn't say whose they are
		if err := r.grants.add(q.repo+"@"+dgst.String(), puller{Principal: who.Principal, project: project}, false); err != nil {
			return err
		}
	}
	if q.byDigest() {
		r.unclaimed.Store(dgst, pushedPart{repo: q.repo, manifest: true, at: time.Now()})
	}
	if m, err := r.storedManifest(ctx, q.repo, dgst.String()); err == nil {
		for _, d := range m.References() {
			r.unclaimed.Delete(d.Digest)
		}
	}

	switch {
	case who.Build != nil:
		r.recordBuildInfo(q.repo, dgst.String(), who)
		r.recordUse(q.repo, dgst.String()) // the next build may move the tag before this image is deployed
	case app.IsFilesRepo(q.repo):
		r.recordUse(q.repo, dgst.String()) // its app is still to be created
	}
	return nil
}

// keepForPush protects an existing blob from deletion, if the project's quota allows, because a client that finds a
// blob skips the upload.
func (r *Registry) keepForPush(ctx context.Context, project, repo, dgst string) {
	r.gcLock.RLock()
	defer r.gcLock.RUnlock()
	if !r.hasBlob(ctx, repo, dgst) {
		return
	}

	release, err := r.reserveBlob(project, digest.Digest(dgst))
	defer release()
	if err == nil {
		r.unclaimed.Store(digest.Digest(dgst), pushedPart{repo: repo, project: project, at: time.Now()})
	}
}

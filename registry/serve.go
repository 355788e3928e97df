package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/opencontainers/go-digest"

	"lattice/app"
)

// ServeHTTP serves stored images and downloads the images of other registries on demand.
func (r *Registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	who, err := r.cfg.Authenticate(req)
	q, known := parseRequest(req)
	if q.repo == app.FilesRepo {
		q.repo = filesRepo(who.Principal)
	}

	switch {
	case err != nil:
	case known:
		err = r.authorize(who, q)
	case who.Cell == "" && !who.HasAllProjects():
		err = who.errOtherProject(who.Name)
	}

	switch {
	case err != nil:
		w.Header().Set("WWW-Authenticate", `Basic realm="lattice"`)
		writeError(w, http.StatusUnauthorized, "UNAUTHORIZED", err)
		return
	case !known:
		writeError(w, http.StatusNotFound, "UNSUPPORTED", errors.New("the registry has no such path"))
		return
	}

	if movesTag := q.what == manifestResource && !q.isRead() && !q.byDigest(); movesTag && r.cfg.CheckTag != nil {
		if err := r.cfg.CheckTag(who.Principal, q.repo, q.target); err != nil {
			writeError(w, http.StatusForbidden, "DENIED", err)
			return
		}
	}

	if who.Cell == "" && !who.IsAdmin() {
		release, err := r.requests.Acquire(req.Context(), who.User())
		if err != nil {
			return // the client is gone
		}
		defer release()
	}

	if who.Cell == "" || req.Method != http.MethodHead { // a cell only sends HEAD for content that is already there
		req = req.WithContext(withBlobChecks(req.Context()))
	}

	switch {
	case q.isPull() && q.what == manifestResource:
		r.serveManifest(w, req, who, q)
	case q.isPull():
		r.serveBlob(w, req, who, q)
	case isCache(q.repo):
		host := refOfLocalRepo(q.repo).host
		writeError(w, http.StatusForbidden, "DENIED", app.Invalid("%s is another registry: push as NAME or TEAM/NAME", host))
	case q.what == uploadResource && q.method == http.MethodPost:
		r.startUpload(w, req, who, q)
	case q.what == uploadResource:
		r.continueUpload(w, req, who, q)
	case q.isRead():
		r.forward(w, req, q, req.URL.Query())
	default:
		r.changeAudited(w, req, who, q)
	}
}

// authorize is Caller.authorize, and also keeps builds to the images that may run, and viewers from what builds have made.
func (r *Registry) authorize(who Caller, q request) error {
	if err := who.authorize(q, r.ImageOwners); err != nil {
		return err
	}

	isViewer := who.Cell == "" && !who.ReadsSecrets()
	if isViewer && q.what == blobResource && r.hasBuilds(q.repo) {
		return app.Unauthorized("%s can't download images that the cluster has built, which may contain build arguments: "+
			"use an editor's token", who.Name)
	}
	if who.Build == nil || q.repo == "" || who.builds(q.repo) {
		return nil
	}
	return r.cfg.Upstreams.checkAllowed(refOfLocalRepo(q.repo))
}

// forward lets the library serve q, with no other parameters than these. The library would otherwise also take
// parameters from the body.
func (r *Registry) forward(w http.ResponseWriter, req *http.Request, q request, params url.Values) {
	req = req.Clone(req.Context())
	req.URL.Path = q.path()
	req.URL.RawPath = ""
	req.URL.RawQuery = params.Encode()
	req.Form = params
	req.PostForm = url.Values{}
	r.handler.ServeHTTP(w, req)
}

func (r *Registry) serveManifest(w http.ResponseWriter, req *http.Request, who Caller, q request) {
	r.restoreImage(req.Context(), q.repo, q.target)
	var err error
	switch x := refOfLocalRepo(q.repo); {
	case x.host != "":
		x.tag = q.target
		if q.byDigest() {
			x.tag = ""
			x.digest = q.target
		}
		q.target, err = r.resolveUpstream(req.Context(), x, who.puller()) // the tag may move before it is read again
	case app.IsFilesRepo(q.repo):
		r.restoreFiles(req.Context(), app.FilesRepo, q.target)
		r.gcLock.RLock()
		err = r.shareFilesInUse(req.Context(), who.Principal, q.target)
		r.gcLock.RUnlock()
	}
	if err != nil {
		writePullError(w, err)
		return
	}
	if req.Method == http.MethodHead && who.Cell == "" && !isCache(q.repo) && r.hasLostParts(req.Context(), q.repo, q.target) {
		w.WriteHeader(http.StatusNotFound) // clients don't push the layers of a manifest that is there
		return
	}
	if q.byDigest() {
		r.use(req.Context(), q.repo, q.target)
	}
	r.forward(w, req, q, url.Values{})
}

func (r *Registry) serveBlob(w http.ResponseWriter, req *http.Request, who Caller, q request) {
	if !r.mayReadBlob(req.Context(), who, q.repo, q.target) {
		writeError(w, http.StatusNotFound, "BLOB_UNKNOWN", errors.New("the blob is not part of an image that was pulled for this project"))
		return
	}

	r.restore(req.Context(), q.repo, blob{Digest: digest.Digest(q.target)})
	if q.method == http.MethodHead && who.Cell == "" && who.CanEdit() && !isCache(q.repo) {
		r.keepForPush(req.Context(), r.payer(who, q.repo), q.repo, q.target)
	}

	if q.method == http.MethodGet {
		if r.redirectToPeers(w, req, who.Cell, q.repo, q.target) {
			return
		}
		defer r.recordSent(req, who.Cell, q.target)

		if isCache(q.repo) && !r.hasBlob(req.Context(), q.repo, q.target) {
			sent, err := r.streamBlob(w, req, refOfLocalRepo(q.repo), q.target, who.puller())
			if err != nil {
				writePullError(w, err)
			}
			if sent || err != nil {
				return
			}
		}
	}
	r.forward(w, req, q, url.Values{})
}

// mayReadBlob reports whether a caller who has access to a repository may have a blob from there.
func (r *Registry) mayReadBlob(ctx context.Context, who Caller, repo, dgst string) bool {
	return !isCache(repo) || r.isGranted(ctx, who.puller(), repo, dgst)
}

// recordSent remembers that a cell has downloaded a layer, so that it can serve others.
func (r *Registry) recordSent(req *http.Request, cell, dgst string) {
	if req.Context().Err() == nil && req.Header.Get("Range") == "" {
		r.recordHolder(dgst, cell, delayAfterSend)
	}
}

func writePullError(w http.ResponseWriter, err error) {
	if errors.Is(err, app.ErrQuota) {
		writeError(w, http.StatusForbidden, "DENIED", err)
		return
	}
	if errors.Is(err, app.ErrInvalid) || isNotFound(err) {
		writeError(w, http.StatusNotFound, "NAME_UNKNOWN", err)
		return
	}
	if errors.Is(err, app.ErrRegistryDown) {
		err = fmt.Errorf("%w %s", err, app.RegistryDownCode)
	}
	writeError(w, http.StatusBadGateway, "UNKNOWN", err)
}

// writeError responds with an error in the format of the distribution API.
func writeError(w http.ResponseWriter, status int, code string, err error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	type item struct {
		Code    string `json:"code"`
		Message string `json:"message"`
	}
	_ = json.NewEncoder(w).Encode(map[string][]item{"errors": {{code, err.Error()}}}) // the client may be gone
}

// isNotFound reports whether a registry responded with 404.
func isNotFound(err error) bool {
	var status *transport.Error
	return errors.As(err, &status) && status.StatusCode == http.StatusNotFound
}

// isDenied reports whether a registry refused access. Registries also return 404 for that.
func isDenied(err error) bool {
	var status *transport.Error
	return errors.As(err, &status) &&
		(status.StatusCode == http.StatusUnauthorized || status.StatusCode == http.StatusForbidden || status.StatusCode == http.StatusNotFound)
}

// hasBlob reports whether a blob is stored.
func (r *Registry) hasBlob(ctx context.Context, name, dgst string) bool {
	_, ok := r.statBlob(ctx, name, dgst)
	return ok
}

func (s *Storage) statBlob(ctx context.Context, name, dgst string) (size int64, ok bool) {
	repo, err := s.repository(ctx, name)
	if err != nil {
		return 0, false
	}
	d, err := repo.Blobs(ctx).Stat(ctx, digest.Digest(dgst))
	return d.Size, err == nil
}

// blobSize returns the size of a blob that is stored or about to be.
func (r *Registry) blobSize(ctx context.Context, name, dgst string) (size int64, ok bool) {
	r.mu.Lock()
	f := r.downloads[name+"@"+dgst]
	r.mu.Unlock()
	if f != nil {
		if now, _ := f.snapshot(); now.complete {
			return now.received, true
		}
	}
	return r.statBlob(ctx, name, dgst)
}

// hasLostParts reports whether a part of an image was stored, but is damaged or gone. target is a tag or a digest.
func (r *Registry) hasLostParts(ctx context.Context, repo, target string) bool {
	top := digest.Digest(target)
	if top.Validate() != nil {
		top = digest.Digest(r.localDigest(ctx, ref{repo: repo, tag: target}))
	}

	seen := map[digest.Digest]bool{}
	for queue := []digest.Digest{top}; len(queue) > 0; queue = queue[1:] {
		m, err := r.storedManifest(ctx, repo, queue[0].String())
		if err != nil {
			continue
		}

		for _, part := range m.References() {
			if seen[part.Digest] || part.Digest.Validate() != nil {
				continue
			}

			seen[part.Digest] = true
			isManifest := r.driver.hasLink(repo, revisionsDir, part.Digest)
			if (isManifest || r.driver.hasLink(repo, layersDir, part.Digest)) && r.driver.lacks(ctx, part.Digest) {
				return true
			}
			if isManifest {
				queue = append(queue, part.Digest)
			}
		}
	}

	return false
}

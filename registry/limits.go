package registry

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/opencontainers/go-digest"

	"lattice/app"
	"lattice/internal/ratelimit"
)

// Limits for restricted users, so that no such user can exhaust shared resources. Requests beyond the first three
// limits wait.
const (
	maxRequests  = 16 // being served, for each user and build
	maxLookups   = 8  // of manifests and configurations in other registries, for each project
	maxDownloads = 8  // of layers from other registries, for each project
	maxUploads   = 64 // started and not finished, for each user, and for the builds of each project

	// maxNameBytes limits a project's part of the catalog, which all brains have in memory. A usual image takes 1 or 2 KiB.
	maxNameBytes = 16 << 20

	uploadIdleTime = 10 * time.Minute // after which an upload makes room for the owner's next upload
)

// acquire waits for one of an owner's slots. The empty owner has no limit. release may be called more than once.
func acquire(ctx context.Context, from *ratelimit.Slots[string], owner string) (release func(), err error) {
	if owner == "" {
		return func() {}, nil
	}
	if release, err = from.Acquire(ctx, owner); err != nil {
		return nil, err
	}
	return sync.OnceFunc(release), nil
}

// checkRoomForName returns an error if a user who is limited to projects can't add a manifest or a tag to a repository.
func (r *Registry) checkRoomForName(who Caller, repo string) error {
	if who.HasAllProjects() {
		return nil
	}

	project, _, _ := strings.Cut(repo, "/")
	prefix := project + "/"
	what := "images and tags in the project " + project
	if app.IsFilesRepo(repo) {
		prefix, what = repo+"@", "versions of config files"
	}

	const perDigest = 100 // bytes
	used := 0
	for key, image := range r.catalog.images.Each {
		if strings.HasPrefix(key, prefix) {
			used += len(key) + perDigest*(1+len(image.Parts)+len(image.Children))
		}
	}

	for key := range r.catalog.tags.Each {
		if strings.HasPrefix(key, prefix) {
			used += len(key) + perDigest
		}
	}
	if used < maxNameBytes {
		return nil
	}
	return fmt.Errorf("there are too many %s: delete some, or ask an admin to run 'ltc image prune'", what)
}

// startUpload begins the upload of a blob, or mounts the blob from a repository where the caller may read that blob.
func (r *Registry) startUpload(w http.ResponseWriter, req *http.Request, who Caller, q request) {
	size, _ := strconv.ParseInt(req.Header.Get(app.PushSizeHeader), 10, 64) // 0 if the client doesn't say
	if err := r.disk.Need(req.Context(), r.dir, size); err != nil {
		r.refusePush(w, q.repo, err)
		return
	}

	params := req.URL.Query()
	from := request{method: http.MethodGet, what: blobResource, repo: params.Get("from"), target: params.Get("mount")}
	if from.repo == app.FilesRepo {
		from.repo = filesRepo(who.Principal)
	}

	mount := url.Values{} // without it, the client is asked for the content, as if the blob weren't there
	if isRepoName(from.repo) && r.authorize(who, from) == nil && r.mayReadBlob(req.Context(), who, from.repo, from.target) {
		mount = url.Values{"from": {from.repo}, "mount": {from.target}}
	}
	if len(mount) > 0 && r.hasBlob(req.Context(), from.repo, from.target) {
		release, err := r.reserveBlob(r.payer(who, q.repo), digest.Digest(from.target))
		defer release()
		if err != nil {
			r.refusePush(w, q.repo, err)
			return
		}
	}

	if who.IsAdmin() {
		r.change(w, req, who, q, mount)
		return
	}

	owner := who.User()
	if who.Build != nil {
		owner = "the project " + who.puller().project
	}

	u := r.uploads.reserve(owner)
	if u == nil {
		err := fmt.Errorf("%s has %d unfinished uploads, which is the limit: try again in %v", owner, maxUploads, uploadIdleTime)
		writeError(w, http.StatusTooManyRequests, "TOOMANYREQUESTS", err)
		return
	}

	dir := ""
	defer func() { r.uploads.started(owner, u, dir) }()

	r.change(w, req, who, q, mount)
	if id := w.Header().Get("Docker-Upload-UUID"); id != "" {
		dir = r.uploadDir(q.repo, id)
	}
}

// uploadDir is where the library keeps an unfinished upload.
func (s *Storage) uploadDir(repo, id string) string {
	return filepath.Join(s.dir, reposDir, repo, "_uploads", id)
}

// uploadTable counts unfinished uploads. The library deletes the directory of an upload when it ends.
type uploadTable struct {
	mu      sync.Mutex // guards the map and the uploads in it
	byOwner map[string][]*upload
}

type upload struct{ dir string } // empty while it is being started

// reserve returns a new upload, or nil if the owner has too many.
func (t *uploadTable) reserve(owner string) *upload {
	t.mu.Lock()
	defer t.mu.Unlock()

	if len(t.byOwner[owner]) >= maxUploads {
		t.byOwner[owner] = slices.DeleteFunc(t.byOwner[owner], (*upload).expire)
	}
	if len(t.byOwner[owner]) >= maxUploads {
		return nil
	}

	u := &upload{}
	t.byOwner[owner] = append(t.byOwner[owner], u)
	return u
}

// started records the directory of a reserved upload. It is empty if there is no upload after all.
func (t *uploadTable) started(owner string, u *upload, dir string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	u.dir = dir
	if dir == "" {
		t.byOwner[owner] = slices.DeleteFunc(t.byOwner[owner], func(other *upload) bool { return other == u })
	}
}

// deleteUploads deletes the unfinished uploads of all users that haven't grown for a while. The library keeps them for a day.
func (s *Storage) deleteUploads(idle time.Duration) {
	_ = filepath.WalkDir(filepath.Join(s.dir, reposDir), func(dir string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || !d.IsDir():
			return nil
		case d.Name() == "_layers" || d.Name() == "_manifests":
			return fs.SkipDir
		case filepath.Base(filepath.Dir(dir)) != "_uploads": // no name of a repository begins with an underscore
			return nil
		}

		if info, err := os.Stat(filepath.Join(dir, "data")); err == nil && time.Since(info.ModTime()) >= idle {
			_ = os.RemoveAll(dir) // otherwise it expires
		}
		return fs.SkipDir
	})
}

// expire deletes an upload that was abandoned, and reports whether it is gone.
func (u *upload) expire() bool {
	if u.dir == "" {
		return false
	}
	info, err := os.Stat(filepath.Join(u.dir, "data"))
	if err != nil {
		return os.IsNotExist(err)
	}
	return time.Since(info.ModTime()) > uploadIdleTime && os.RemoveAll(u.dir) == nil
}

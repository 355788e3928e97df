package registry

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/opencontainers/go-digest"

	"lattice/app"
)

// This file counts the images of projects against app.Quota.ImageMB. A blob counts once for each project that has the
// blob, so that a project's usage doesn't depend on others, and reveals nothing about other projects. Cells are never
// refused, so running instances can restart.

// maxBlobBytes bounds the sizes that manifests declare, so that their sum can't overflow.
const maxBlobBytes = 1 << 40

// blobSizes has the sizes of blobs, in bytes.
type blobSizes map[digest.Digest]int64

func (b blobSizes) add(dgst digest.Digest, size int64) {
	b[dgst] = max(b[dgst], min(size, maxBlobBytes))
}

func (b blobSizes) addAll(other blobSizes) {
	for dgst, size := range other {
		b.add(dgst, size)
	}
}

func (b blobSizes) total() (bytes int64) {
	for _, size := range b {
		bytes += size
	}
	return bytes
}

// projectOfRepo returns the project that a repository belongs to, or "" if there is none.
func projectOfRepo(repo string) string {
	project, _, nested := strings.Cut(repo, "/")
	if !nested || isCache(repo) || app.IsFilesRepo(repo) {
		return ""
	}
	return project
}

// imagesByProject returns the ImageKeys that count for each project: the images in the project's repositories, and the
// cached images and the files that the project has a grant for or uses.
func (r *Registry) imagesByProject() map[string]map[string]bool {
	all := map[string]map[string]bool{}
	add := func(project, key string) {
		if all[project] == nil {
			all[project] = map[string]bool{}
		}
		all[project][key] = true
	}

	for key := range r.catalog.images.Each {
		repo, _ := splitImageKey(key)
		if project := projectOfRepo(repo); project != "" {
			add(project, key)
		}
	}

	for key, g := range r.grants.Each {
		for _, project := range g.Projects {
			add(project, key)
		}
	}

	for key, users := range r.cfg.InUse() {
		if repo, _ := splitImageKey(key); isCache(repo) || app.IsFilesRepo(repo) {
			for _, name := range users {
				add(app.ProjectOf(name), key)
			}
		}
	}
	return all
}

// imagesWithForks is imagesByProject, with the images of each fork counted for its parent as well.
func (r *Registry) imagesWithForks() map[string]map[string]bool {
	all := r.imagesByProject()
	for project, images := range maps.Clone(all) {
		if owner := r.quotaOwner(project); all[owner] == nil {
			all[owner] = maps.Clone(images)
		} else if owner != project {
			maps.Copy(all[owner], images)
		}
	}
	return all
}

// blobsOf returns the blobs of images, by their ImageKeys. The layers of a cached manifest count before they are downloaded.
func (r *Registry) blobsOf(images map[string]bool) blobSizes {
	all := blobSizes{}
	seen := map[string]bool{}
	var visit func(key string)
	visit = func(key string) {
		repo, dgst := splitImageKey(key)
		size, stored := r.driver.sizeOf(dgst)
		if seen[key] || !stored || !r.driver.hasLink(repo, revisionsDir, dgst) {
			return
		}
		seen[key] = true
		all.add(dgst, size)

		if record, named := r.catalog.images.Get(key); named { // its children are in the catalog, too
			for _, part := range record.Parts {
				all.add(part.Digest, part.Size)
			}
			return
		}

		var m manifest
		data, _ := os.ReadFile(r.driver.file(blobPath(dgst))) // nobody can pull the layers of a damaged manifest
		_ = json.Unmarshal(data, &m)
		for _, part := range append(m.Layers, m.Config) {
			all.add(part.Digest, part.Size)
		}
		for _, child := range m.Manifests {
			visit(repo + "@" + child.Digest.String())
		}
	}

	for key := range images {
		visit(key)
	}
	return all
}

// storedBlobs returns the blobs of a project's images, and the blobs that the project has pushed for a manifest that is
// still to come.
func (r *Registry) storedBlobs(project string, images map[string]bool) blobSizes {
	all := r.blobsOf(images)
	for key, value := range r.unclaimed.Range {
		dgst := key.(digest.Digest)
		part := value.(pushedPart)
		if part.project == project || r.quotaOwner(part.project) == project { // regardless of age, because only a sweep frees the space
			size, _ := r.driver.sizeOf(dgst)
			all.add(dgst, size)
		}
	}
	return all
}

// AddUsage sets app.QuotaUsage.ImageMB in projects, rounded up.
func (r *Registry) AddUsage(projects []app.Project) {
	images := r.imagesWithForks()
	for i, p := range projects {
		bytes := r.storedBlobs(p.Name, images[p.Name]).total()
		projects[i].Usage.ImageMB = int((bytes + 1<<20 - 1) >> 20)
	}
}

// payer returns the project for which a push counts, or "". Files are uploaded before their app is known, so files
// count for whichever of the user's projects has the most room.
func (r *Registry) payer(who Caller, repo string) (project string) {
	switch {
	case !app.IsFilesRepo(repo):
		return projectOfRepo(repo)
	case len(who.Projects) == 1:
		return who.Projects[0]
	}

	most := int64(math.MinInt64)
	for _, name := range who.Projects {
		owner := r.quotaOwner(name)
		limit := r.cfg.Project(owner).Quota.ImageMB
		if limit == nil {
			return name
		}
		if room := int64(*limit)<<20 - r.storedBlobs(owner, r.imagesWithForks()[owner]).total(); room > most {
			project = name
			most = room
		}
	}
	return project
}

// An account tracks the data that a project with a quota is about to store, so that concurrent requests can't each take
// the same room.
type account struct {
	mu       sync.Mutex          // guards the fields below; never held while gcLock is being locked
	reserved map[*blobSizes]bool // admitted, and not recorded yet
	uploads  map[string]int64    // bytes in unfinished uploads, by directory
	open     map[string]bool     // uploads that a request is writing to, whose file outlasts their directory
	used     int64               // bytes as of the last count, plus what was admitted since
}

// accountOf returns a project, or a fork's parent, with its account, which is nil without a quota for images.
func (r *Registry) accountOf(project string) (app.Project, *account) {
	project = r.quotaOwner(project)
	p := r.cfg.Project(project)
	if p.Quota.ImageMB == nil {
		return p, nil
	}
	empty := &account{reserved: map[*blobSizes]bool{}, uploads: map[string]int64{}, open: map[string]bool{}}
	a, _ := r.accounts.LoadOrStore(project, empty)
	return p, a.(*account)
}

// count updates a.used, and returns the blobs in it. The caller holds a.mu.
func (r *Registry) count(project string, a *account) blobSizes {
	project = r.quotaOwner(project)
	all := r.storedBlobs(project, r.imagesWithForks()[project])
	for blobs := range a.reserved {
		all.addAll(*blobs)
	}

	a.used = all.total()
	for dir, size := range a.uploads {
		if _, err := os.Stat(dir); err != nil && !a.open[dir] {
			delete(a.uploads, dir)
		} else {
			a.used += size
		}
	}
	return all
}

// reserve counts blobs for a project until release is called, which is never nil. The error is app.ErrQuota if the
// blobs that the project doesn't have yet don't fit.
func (r *Registry) reserve(project string, blobs blobSizes) (release func(), err error) {
	p, a := r.accountOf(project)
	if a == nil {
		return func() {}, nil
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	all := r.count(project, a)
	before := all.total()
	all.addAll(blobs)
	more := all.total() - before
	if err := p.CheckImageQuota(a.used, more); err != nil {
		return func() {}, err
	}

	a.used += more
	a.reserved[&blobs] = true
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.reserved, &blobs)
	}, nil
}

// reserveBlob is reserve for a blob that is on the disk.
func (r *Registry) reserveBlob(project string, dgst digest.Digest) (release func(), err error) {
	size, _ := r.driver.sizeOf(dgst)
	return r.reserve(project, blobSizes{dgst: size})
}

// reserveManifest is reserve for a manifest that is being pushed, with its parts.
func (r *Registry) reserveManifest(project, repo string, data []byte) (release func(), err error) {
	blobs := blobSizes{digest.FromBytes(data): int64(len(data))}
	record, _ := r.driver.describeManifest(repo, data) // the library refuses an invalid one
	for _, part := range record.Parts {
		blobs.add(part.Digest, part.Size)
	}
	return r.reserve(project, blobs)
}

// grantImage records that p has got a cached image. The error is app.ErrQuota if it's new to p's project and doesn't fit.
func (r *Registry) grantImage(ctx context.Context, x ref, dgst string, p puller, public bool) error {
	key := x.localRepo() + "@" + dgst
	if _, a := r.accountOf(p.project); a != nil && !r.imagesByProject()[p.project][key] {
		if _, err := r.imageConfig(ctx, x, dgst, p); err != nil { // fetches the manifest with the layers, if this is an index
			return err
		}
		release, err := r.reserve(p.project, r.blobsOf(map[string]bool{key: true}))
		defer release()
		if err != nil {
			return err
		}
	}

	return r.grants.add(key, p, public)
}

// meterUpload returns body, which fails with app.ErrQuota as soon as the upload in dir no longer fits. The caller calls done
// when it has recorded the result.
func (r *Registry) meterUpload(project, dir string, body io.Reader) (metered io.Reader, done func()) {
	p, a := r.accountOf(project)
	if a == nil {
		return body, func() {}
	}
	done = func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.open, dir)
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	a.open[dir] = true
	if info, err := os.Stat(filepath.Join(dir, "data")); err == nil { // it may have begun before the account existed
		a.uploads[dir] = info.Size()
	}
	r.count(project, a)

	return meter{body, func(n int64) error {
		a.mu.Lock()
		defer a.mu.Unlock()
		if p.CheckImageQuota(a.used, n) != nil { // something may have been deleted since
			r.count(project, a)
		}

		sofar := a.uploads[dir]
		if err := p.CheckImageQuota(a.used-sofar, sofar+n); err != nil {
			return err
		}
		a.uploads[dir] += n
		a.used += n
		return nil
	}}, done
}

// CountFiles charges files to the project whose app is about to get them, regardless of the uploader. Call CountFiles
// after UseFiles. The error is app.ErrQuota if the files are new to the project and don't fit.
func (r *Registry) CountFiles(ctx context.Context, project, dgst string) error {
	key := app.FilesRepo + "@" + dgst
	if _, a := r.accountOf(project); a == nil {
		return nil
	}

	release, err := r.reserve(project, r.blobsOf(map[string]bool{key: true}))
	defer release()
	if err != nil {
		return err
	}
	return r.grants.add(key, puller{Principal: app.PrincipalFromContext(ctx), project: project}, false)
}

// freeDeleted frees the space of the data that a project with a quota has just deleted. Deleted data no longer counts,
// so the project could otherwise fill the disk by pushing and deleting in turn.
func (r *Registry) freeDeleted(ctx context.Context, project string) {
	if _, a := r.accountOf(project); a != nil {
		r.collectGarbage(context.WithoutCancel(ctx), PruneOptions{only: func(*imageInfo) bool { return false }})
	}
}

// meterDownload returns body, which fails if a layer turns out to be larger than the size with which it counts.
func (r *Registry) meterDownload(repo string, dgst digest.Digest, body io.Reader) io.Reader {
	images := map[string]bool{}
	for key := range r.grants.Each {
		if strings.HasPrefix(key, repo+"@") {
			images[key] = true
		}
	}
	left, declared := r.blobsOf(images)[dgst]
	if !declared {
		return body
	}

	return meter{body, func(n int64) error {
		left -= n
		if left < 0 {
			return app.Invalid("the layer %s is larger than its manifest says: build and push the image again", dgst)
		}
		return nil
	}}
}

// A meter is a reader that only passes on the bytes that admit accepts.
type meter struct {
	from  io.Reader
	admit func(bytes int64) error
}

func (m meter) Read(p []byte) (int, error) {
	n, err := m.from.Read(p)
	if n > 0 {
		if refused := m.admit(int64(n)); refused != nil {
			return 0, refused
		}
	}
	return n, err
}

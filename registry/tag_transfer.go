package registry

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/distribution/distribution/v3"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"lattice/app"
)

// PullOptions say how to pull an image for a project.
type PullOptions struct {
	OrCached  bool     // if the registry is down, take the last version that the cluster has seen, as Resolve does
	Stay      bool     // always use the last version that the cluster has seen, if any
	Platforms []string // the platforms whose layers are downloaded now; other layers wait for a cell's request
}

// Pull moves the tag of a project to the image that another registry has under that name now. ctx carries the user's
// app.Principal and app.PullCredentials. For an image of the cluster's registry, Pull only checks that the image
// exists.
func (r *Registry) Pull(ctx context.Context, project, image string, o PullOptions) (app.ImageTag, error) {
	x, err := parseRef(image)
	if err != nil {
		return app.ImageTag{}, err
	}

	owner := app.JoinName("pull", project)
	as := app.PullCredentialsFromContext(ctx)
	p := newPuller(ctx, owner, as)
	t := projectTag{Project: project, Name: x.String(), Repo: x.localRepo(), At: time.Now().UTC()}
	if o.Stay && x.host != "" && r.cfg.Upstreams.checkAllowed(x) == nil {
		t.Digest = r.cachedDigest(ctx, x, p)
	}

	switch {
	case t.Digest != "":
		err = r.grantImage(ctx, x, t.Digest, p, false)
	case x.host == "" && !p.MayPull(x.repo, r.ImageOwners):
		err = p.ImageRefusal(image, project)
	case x.host == "" || o.OrCached:
		t.Digest, err = r.Resolve(ctx, image, owner, as)
	default:
		t.Digest, err = r.fetchCurrent(ctx, x, p)
	}

	tag := app.ImageTag{Name: image, Image: image, Digest: t.Digest, At: t.At}
	if err != nil || x.host == "" {
		return tag, err
	}
	if len(o.Platforms) > 0 {
		if err := r.downloadImage(ctx, x, t.Digest, p, o.Platforms); err != nil {
			return tag, err
		}
	}
	_, err = r.setTag(t, moveTag)
	return tag, err
}

// fetchCurrent is resolveUpstream without the cache.
func (r *Registry) fetchCurrent(ctx context.Context, x ref, p puller) (string, error) {
	if err := r.cfg.Upstreams.checkAllowed(x); err != nil {
		return "", err
	}

	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()

	dgst, public, err := r.fetchManifest(ctx, x, p)
	if err != nil {
		return "", err
	}
	return dgst, r.grantImage(ctx, x, dgst, p, public)
}

// downloadImage stores all that cells of these platforms need of an image.
func (r *Registry) downloadImage(ctx context.Context, x ref, dgst string, p puller, platforms []string) error {
	runs := func(d ocispec.Descriptor) bool {
		if d.Platform == nil {
			return true
		}
		a := app.App{Spec: app.Spec{ImagePlatforms: appendPlatform(nil, *d.Platform)}}
		return len(a.ImagePlatforms) > 0 && slices.ContainsFunc(platforms, a.RunsOn)
	}

	next := []string{dgst}
	for i := 0; i < min(len(next), maxManifests); i++ {
		m, err := r.readManifest(ctx, x, next[i], p)
		if err != nil {
			return err
		}

		for _, d := range m.Manifests {
			if runs(d) {
				next = append(next, d.Digest.String())
			}
		}

		for _, d := range append(m.Layers, m.Config) {
			if d.Digest.Validate() != nil || r.hasBlob(ctx, x.localRepo(), d.Digest.String()) {
				continue
			}

			release, err := acquire(ctx, &r.transfers, r.slotOwner(x, p))
			if err != nil {
				return err
			}

			f := r.joinDownload(x, d.Digest.String(), p, release)
			f.hurry()
			if err := waitForDownload(ctx, f); err != nil {
				return err
			}
		}
	}

	return nil
}

// Push copies the image that a project has under a name to the registry in that name. ctx carries the user's
// app.Principal and app.PullCredentials.
//
// An admin's settings for a registry let everybody pull. So only admins push with the stored login, and other users
// push only to addresses to which the containers of the project could connect, too.
func (r *Registry) Push(ctx context.Context, project, image string) error {
	x, err := parseRef(image)
	if err != nil {
		return err
	}

	tags, err := r.Tags(ctx, project, image)
	if err != nil {
		return err
	}
	if len(tags) == 0 {
		return app.Invalid("the project has no image %s: 'ltc compose build' builds it", image)
	}

	from, err := LocalRepo(tags[0].Image)
	if err != nil || x.host == "" {
		return err
	}

	if r.isFork(project) {
		return app.Forbidden("%s is a fork, and can't push %s, which its parent may run: push it from another project", project, image)
	}

	p := newPuller(ctx, app.JoinName("push", project), app.PullCredentialsFromContext(ctx))
	s := r.cfg.Upstreams.pushSource(x, p)
	if !p.IsAdmin() {
		s.rules = []string{project}
	}

	release, err := acquire(ctx, &r.transfers, r.slotOwner(x, p))
	if err != nil {
		return err
	}
	defer release()

	to, err := newRepoClient(ctx, x, s, r.dialer(s.rules))
	if err != nil {
		return newPushError(x, s, project, err)
	}
	if err := r.pushManifest(withBlobChecks(ctx), to, from, tags[0].Digest, x.reference(), new(int)); err != nil {
		return newPushError(x, s, project, err)
	}
	return nil
}

// pushManifest uploads a manifest of the repository from, after its parts. count is the number of manifests so far.
func (r *Registry) pushManifest(ctx context.Context, to *repoClient, from, dgst, target string, count *int) error {
	*count++
	if *count > maxManifests {
		return app.Invalid("it has more than %d manifests", maxManifests)
	}

	m, err := r.storedManifest(ctx, from, dgst)
	if err != nil {
		return app.Invalid("the cluster lacks its part %s: build it again", dgst)
	}

	for _, d := range m.References() {
		if isIndex(m) {
			err = r.pushManifest(ctx, to, from, d.Digest.String(), d.Digest.String(), count)
		} else {
			err = r.pushBlob(ctx, to, from, d)
		}
		if err != nil {
			return err
		}
	}

	kind, body, err := m.Payload()
	if err != nil {
		return err
	}
	_, err = to.send(ctx, http.MethodPut, to.baseURL+"/manifests/"+target, kind, bytes.NewReader(body), int64(len(body)))
	return err
}

// pushBlob uploads a blob of the repository from, unless the other registry has it.
func (r *Registry) pushBlob(ctx context.Context, to *repoClient, from string, d distribution.Descriptor) error {
	if _, err := to.send(ctx, http.MethodHead, to.baseURL+"/blobs/"+d.Digest.String(), "", nil, 0); !isNotFound(err) {
		return err
	}

	repo, err := r.repository(ctx, from)
	if err != nil {
		return err
	}

	r.restore(ctx, from, blob{Digest: d.Digest})
	blob, err := repo.Blobs(ctx).Open(ctx, d.Digest)
	if err != nil {
		return app.Invalid("the cluster lacks its part %s: build it again", d.Digest)
	}
	defer blob.Close()

	resp, err := to.send(ctx, http.MethodPost, to.baseURL+"/blobs/uploads/", "", nil, 0)
	if err != nil {
		return err
	}

	at, err := resp.Location()
	if err != nil {
		return err
	}

	query := at.Query()
	query.Set("digest", d.Digest.String())
	at.RawQuery = query.Encode()
	_, err = to.send(ctx, http.MethodPut, at.String(), "application/octet-stream", blob, d.Size)
	return err
}

// send makes a request that must succeed. The body of the response is closed.
func (c *repoClient) send(ctx context.Context, method, url, kind string, body io.ReadSeeker, size int64) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return nil, err
	}

	if body != nil {
		req.Header.Set("Content-Type", kind)
		req.Body = io.NopCloser(body)
		req.ContentLength = size
		req.GetBody = func() (io.ReadCloser, error) { // for redirects
			_, err := body.Seek(0, io.SeekStart)
			return io.NopCloser(body), err
		}
	}

	resp, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return resp, transport.CheckError(resp, http.StatusOK, http.StatusCreated, http.StatusAccepted)
}

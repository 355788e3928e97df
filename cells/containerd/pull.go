package containerd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/client"
	imagestore "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sync/semaphore"

	"lattice/app"
	"lattice/cells"
)

// bundledPrefix distinguishes bundled images from images pulled from a registry.
const bundledPrefix = "bundled/"

// Pull makes sure that the image is on the cell and unpacked. An image with a digest is only downloaded if missing. For
// a tag the registry is always asked; if the registry doesn't respond, the existing image is used.
func (r *Runtime) Pull(ctx context.Context, ref string, progress func(app.PullProgress)) (cells.Image, error) {
	requested := time.Now()
	name, open, err := r.resolveRef(ref)
	if err != nil {
		return cells.Image{}, err
	}

	bundled := open != nil
	unlock, err := r.images.pulls.Acquire(ctx, name)
	if err != nil {
		return cells.Image{}, fmt.Errorf("wait for the pull of %s: %w", ref, err)
	}
	defer unlock()

	if i := r.images.get(name); i != nil && (bundled || i.checkedAt.After(requested)) {
		return i.Image, nil // another pull finished while we were waiting
	}
	if err := r.images.failedSince(name, requested); err != nil {
		return cells.Image{}, err // another pull failed while we were waiting
	}

	begun := time.Now()
	ctx, done, err := r.client.WithLease(r.context(ctx))
	if err != nil {
		return cells.Image{}, fmt.Errorf("protect image %s from garbage collection: %w", ref, err)
	}
	defer done(context.WithoutCancel(ctx))

	get := func() (*image, error) {
		if bundled {
			return r.importBundled(ctx, name, open)
		}
		return r.pull(ctx, name, newProgress(progress))
	}

	i, err := get()
	if mayBeDamage(err) {
		if dropped, checkErr := r.dropDamagedBlobs(ctx, begun); checkErr != nil {
			r.cfg.Log.Warn("can't check the stored images", "err", checkErr)
		} else if dropped {
			i, err = get()
		}
	}
	if err != nil {
		if ctx.Err() == nil { // a canceled pull says nothing about the image
			r.images.recordFailure(name, begun, err)
		}
		return cells.Image{}, err
	}
	return i.Image, nil
}

// resolveRef returns the name under which the image is stored. open is nil
// unless it is a bundled image.
func (r *Runtime) resolveRef(ref string) (name string, open func() (io.ReadCloser, error), err error) {
	short := strings.TrimSuffix(ref, ":latest")
	if open := r.cfg.Bundled[short]; open != nil {
		return bundledPrefix + short, open, nil
	}
	named, err := reference.ParseDockerRef(app.QualifiedImage(ref))
	if err != nil {
		return "", nil, &pullError{ref, err.Error(), err}
	}
	return named.String(), nil, nil
}

// maxDownloads limits the layers that are downloaded in parallel. With few, the
// first can be unpacked while others are still downloading.
const maxDownloads = 3

func (r *Runtime) pull(ctx context.Context, name string, p *progress) (*image, error) {
	if strings.Contains(name, "@") {
		if i, err := r.localImage(ctx, name); err == nil {
			return i, nil
		}
	}

	store := r.client.ContentStore()
	brain := &brainResolver{Resolver: r.resolver()}
	opts := []client.RemoteOpt{
		client.WithMaxConcurrentDownloads(maxDownloads),
		client.WithResolver(countingResolver{brain, p}),
		client.WithImageHandlerWrapper(func(h imagestore.Handler) imagestore.Handler {
			return p.countManifests(store)(r.checkRoom(name, limitManifests(store, separateDownloads(name, h))))
		}),
	}

	if !isFilesImage(name) { // the brain has already checked images of files
		opts = append(opts, client.WithPullLabel(labelUnverified, "true"), client.WithPullUnpack, client.WithPullSnapshotter(r.snapshotter),
			client.WithUnpackOpts([]client.UnpackOpt{
				client.WithUnpackLimiter(semaphore.NewWeighted(int64(runtime.NumCPU()))), client.WithUnpackFetchAllContent(),
				r.syncOption(),
			}))
	}

	img, err := r.client.Pull(r.withRoomChecks(ctx), name, opts...)
	if err == nil && !isFilesImage(name) {
		err = r.verify(ctx, img, brain)
	}
	if err == nil {
		return r.unpackAndInspect(ctx, img)
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("pull %s: %w", name, ctx.Err())
	}

	err = newPullError(name, err)
	i, oldErr := r.localImage(ctx, name)
	if oldErr != nil {
		return nil, err
	}

	r.cfg.Log.Warn("can't update image, using the existing one", "err", err)
	return i, nil
}

// importBundled imports the image's archive. It does so once per process,
// because a new version of lattice may contain a new image.
func (r *Runtime) importBundled(ctx context.Context, name string, open func() (io.ReadCloser, error)) (*image, error) {
	archive, err := open()
	if err != nil {
		return nil, newPullError(name, err)
	}
	defer archive.Close()

	_, err = r.client.Import(ctx, archive,
		client.WithIndexName(name),
		client.WithImageRefTranslator(func(string) string { return "" }))
	if err != nil {
		return nil, newPullError(name, fmt.Errorf("read the archive: %w", err))
	}

	img, err := r.client.GetImage(ctx, name)
	if err != nil {
		return nil, newPullError(name, err)
	}
	return r.unpackAndInspect(ctx, img)
}

// localImage returns an image that is already on the cell.
func (r *Runtime) localImage(ctx context.Context, name string) (*image, error) {
	img, err := r.verifiedImage(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := r.markUsed(ctx, img.Metadata()); err != nil {
		r.cfg.Log.Warn("can't save when an image was last used", "err", err)
	}
	return r.unpackAndInspect(ctx, img)
}

// resolver returns the client for the brain's registry.
func (r *Runtime) resolver() remotes.Resolver {
	base, via := r.cfg.Registry()
	return docker.NewResolver(docker.ResolverOptions{Hosts: func(string) ([]docker.RegistryHost, error) {
		return []docker.RegistryHost{{
			Client:       &http.Client{Transport: registryTransport{via}},
			Scheme:       base.Scheme,
			Host:         base.Host,
			Path:         "/v2",
			Capabilities: docker.HostCapabilityPull | docker.HostCapabilityResolve,
		}}, nil
	}})
}

// OpenLayer opens a layer of an image on this cell.
func (r *Runtime) OpenLayer(ctx context.Context, dgst string) (io.ReadCloser, int64, error) {
	ra, err := r.client.ContentStore().ReaderAt(r.context(ctx), ocispec.Descriptor{Digest: digest.Digest(dgst)})
	if errdefs.IsNotFound(err) {
		return nil, 0, fmt.Errorf("layer %s %w", dgst, app.ErrNotFound)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("open layer %s: %w", dgst, err)
	}

	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(ra, 0, ra.Size()), ra}, ra.Size(), nil
}

// registryTransport returns the error message of the brain's registry as an
// error. containerd would ignore the message.
type registryTransport struct{ http.RoundTripper }

func (t registryTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if err != nil || resp.StatusCode < http.StatusInternalServerError {
		return resp, err
	}

	if r.Method == http.MethodHead { // HEAD responses have no body
		resp.Body.Close()
		again := r.Clone(r.Context())
		again.Method = http.MethodGet
		if resp, err = t.RoundTripper.RoundTrip(again); err != nil {
			return nil, err
		}
	}

	body, err := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	resp.Body.Close()
	if sentence := registryMessage(body); sentence != "" {
		return nil, registryError(sentence)
	}

	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, err
}

// registryError is an error message of the brain's registry.
type registryError string

func (r registryError) Error() string { return string(r) }

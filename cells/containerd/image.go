package containerd

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/diff"
	imagestore "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/ratelimit"
)

// imageCache remembers the configuration of images that Start needs, and
// prevents concurrent pulls of the same image.
type imageCache struct {
	pulls ratelimit.Slots[string] // one at a time for each image

	mu       sync.Mutex // guards the fields below
	byName   map[string]*image
	failures map[string]failedPull // the last failure of each image whose last pull failed
}

// A failedPull is returned to everyone who was waiting for the same image,
// because a retry for each of them would take too long.
type failedPull struct {
	err error
	at  time.Time // when the pull started
}

// An image is ready for starting containers. It is immutable.
type image struct {
	cells.Image
	checkedAt time.Time       // when it was last pulled or verified
	parent    string          // snapshot that contains all layers
	layers    []digest.Digest // the snapshots up to parent
	has32Bit  bool            // contains programs for the 32-bit variant of this machine's architecture
	files     *accountFiles
}

func newImageCache() *imageCache {
	return &imageCache{byName: map[string]*image{}, pulls: ratelimit.Slots[string]{PerKey: 1}, failures: map[string]failedPull{}}
}

func (c *imageCache) get(name string) *image {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byName[name]
}

// failedSince returns the error of the last pull of name if it started after
// asked, otherwise nil.
func (c *imageCache) failedSince(name string, requested time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.failures[name]; f.at.After(requested) {
		return f.err
	}
	return nil
}

// recordFailure stores the error of a pull and when the pull started.
func (c *imageCache) recordFailure(name string, begun time.Time, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failures[name] = failedPull{err, begun}
}

// evict removes an image, so that it is inspected again on the next use.
func (c *imageCache) evict(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byName, name)
}

// evictOn removes the images whose top layer is the snapshot parent.
func (s *imageCache) evictOn(parent string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byName, func(_ string, i *image) bool { return i.parent == parent })
}

// put adds an image to the cache.
func (c *imageCache) put(i *image) *image {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.failures, i.Name)
	if old := c.byName[i.Name]; old != nil && old.parent == i.parent {
		i.files = old.files
	}
	c.byName[i.Name] = i
	return i
}

// loadImage returns the image stored under name, and unpacks it if necessary.
func (r *Runtime) loadImage(ctx context.Context, name string) (*image, error) {
	if i := r.images.get(name); i != nil {
		return i, nil
	}
	img, err := r.verifiedImage(ctx, name)
	if err != nil {
		return nil, newPullError(name, err)
	}
	return r.unpackAndInspect(ctx, img)
}

// ImageOf implements cells.Runtime.
func (r *Runtime) ImageOf(ctx context.Context, guid string) (cells.Image, error) {
	ctx = r.context(ctx)
	c, err := r.client.ContainerService().Get(ctx, guid)
	if errdefs.IsNotFound(err) {
		err = app.ErrNotFound
	}
	if err != nil {
		return cells.Image{}, fmt.Errorf("container %s: %w", guid, err)
	}

	img, err := r.loadImage(ctx, c.Image)
	if err != nil {
		return cells.Image{}, err
	}
	return img.Image, nil
}

// unpackAndInspect unpacks the image if necessary and reads its configuration.
func (r *Runtime) unpackAndInspect(ctx context.Context, img client.Image) (*image, error) {
	if isFilesImage(img.Name()) {
		if err := r.checkBlobsOf(ctx, img); err != nil {
			return nil, newPullError(img.Name(), err)
		}
		return r.images.put(&image{Image: cells.Image{Name: img.Name()}, checkedAt: time.Now()}), nil
	}
	if err := r.unpack(ctx, img); err != nil {
		return nil, newPullError(img.Name(), fmt.Errorf("unpack: %w", err))
	}

	cs := r.client.ContentStore()
	m, err := imagestore.Manifest(ctx, cs, img.Target(), platforms.Default())
	if err != nil {
		return nil, newPullError(img.Name(), err)
	}

	blob, err := content.ReadBlob(ctx, cs, m.Config)
	if err != nil {
		return nil, newPullError(img.Name(), fmt.Errorf("read config: %w", err))
	}

	var oci ocispec.Image
	if err := json.Unmarshal(blob, &oci); err != nil {
		return nil, newPullError(img.Name(), fmt.Errorf("read config: %w", err))
	}
	if oci.Architecture != "" && !platforms.Default().Match(oci.Platform) {
		return nil, newPullError(img.Name(), platformError(fmt.Sprintf("it is for %s, but this cell is %s",
			platforms.Format(oci.Platform), platforms.DefaultString())))
	}

	size := m.Config.Size
	for _, l := range m.Layers {
		size += l.Size
	}

	c := oci.Config
	return r.images.put(&image{
		Image: cells.Image{
			Name:       img.Name(),
			Digest:     img.Target().Digest.String(),
			Entrypoint: c.Entrypoint,
			Cmd:        c.Cmd,
			Env:        c.Env,
			Dir:        c.WorkingDir,
			User:       c.User,
			Ports:      tcpPorts(c.ExposedPorts),
			Volumes:    slices.Sorted(maps.Keys(c.Volumes)),
			StopSignal: c.StopSignal,
			Unpacked:   true,
			Size:       size,
		},
		checkedAt: time.Now(),
		parent:    identity.ChainID(oci.RootFS.DiffIDs).String(),
		layers:    identity.ChainIDs(slices.Clone(oci.RootFS.DiffIDs)),
		has32Bit:  oci.Architecture == "386" || (oci.Architecture == "arm" && runtime.GOARCH == "arm64"),
		files:     &accountFiles{},
	}), nil
}

// unpack unpacks the layers of an image that are missing or damaged.
func (r *Runtime) unpack(ctx context.Context, img client.Image) error {
	diffIDs, err := img.RootFS(ctx)
	if err != nil {
		return err
	}
	if err := r.dropDamagedLayers(ctx, img.Name(), diffIDs); err != nil {
		return err
	}
	if unpacked, err := img.IsUnpacked(ctx, r.snapshotter); err != nil || unpacked {
		return err
	}
	return img.Unpack(ctx, r.snapshotter, r.syncOption())
}

// syncOption has an external containerd sync the layers that it unpacks. Our own has a syncingSnapshotter.
func (r *Runtime) syncOption() client.UnpackOpt {
	return client.WithUnpackApplyOpts(diff.WithSyncFs(r.server == nil))
}

// tcpPorts returns the TCP ports that the image exposes, ascending. Invalid
// entries are ignored, like in Docker.
func tcpPorts(exposed map[string]struct{}) []int {
	var ports []int
	for e := range exposed {
		p, proto, _ := strings.Cut(e, "/")
		n, err := strconv.Atoi(p)
		if err == nil && n > 0 && n < 1<<16 && (proto == "" || strings.EqualFold(proto, "tcp")) {
			ports = append(ports, n)
		}
	}

	slices.Sort(ports)
	return slices.Compact(ports)
}

package fakehost

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/app"
	"lattice/cells"
)

// Pull gets the image's configuration from the brain's registry. Without a registry, every image exists and runs serve.
func (h *Host) Pull(ctx context.Context, ref string, _ func(app.PullProgress)) (cells.Image, error) {
	if err := h.begin(ctx, Pull); err != nil {
		return cells.Image{}, err
	}

	h.mu.Lock()
	img, ok := h.images[ref]
	registry := h.registry
	h.mu.Unlock()
	if ok {
		return img, nil
	}
	if strings.HasPrefix(ref, app.BuildImage) { // real cells have it bundled
		return cells.Image{Name: ref, Unpacked: true}, nil
	}
	if registry == nil {
		return h.addImage(cells.Image{Name: ref, Cmd: []string{"serve"}, Unpacked: true}), nil
	}

	base, via := registry()
	repo, own := strings.CutPrefix(ref, app.ClusterImagePrefix)
	host, path, _ := strings.Cut(ref, "/")
	if !own { // where the brain keeps the images of another registry
		if !strings.ContainsAny(host, ".:") && host != "localhost" {
			host, path = "docker.io", ref
		}
		repo = strings.Replace(host, ":", "_", 1) + "/" + path
	}

	from, err := name.ParseReference(base.Host + "/" + repo)
	if err != nil {
		return img, fmt.Errorf("%w: %w", cells.ErrImage, err)
	}

	_, arch, _ := strings.Cut(cmp.Or(h.Platform, "linux/amd64"), "/")
	found, err := remote.Image(from, remote.WithContext(ctx), remote.WithTransport(via),
		remote.WithPlatform(v1.Platform{OS: "linux", Architecture: arch}))
	if err != nil {
		return img, fmt.Errorf("%w: %w", cells.ErrImage, err)
	}

	file, err := found.ConfigFile()
	if err != nil {
		return img, fmt.Errorf("%w: %w", cells.ErrImage, err)
	}

	img = cells.Image{Name: ref, Cmd: file.Config.Cmd, Env: file.Config.Env, Unpacked: true}
	for port := range file.Config.ExposedPorts {
		n, err := strconv.Atoi(strings.TrimSuffix(port, "/tcp"))
		if err != nil {
			return img, fmt.Errorf("%w: %w", cells.ErrImage, err)
		}
		img.Ports = append(img.Ports, n)
	}
	return h.addImage(img), nil
}

func (h *Host) addImage(img cells.Image) cells.Image {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.images[img.Name] = img
	return img
}

// EmptyBuildCache implements cells.Images.
func (*Host) EmptyBuildCache() error { return nil }

// DeleteUnusedImages implements cells.Images. Images have no age, so only a policy without a minimum age deletes any.
func (h *Host) DeleteUnusedImages(_ context.Context, policy cells.ImageGCPolicy) (int, error) {
	if policy.UnusedFor > 0 {
		return 0, nil
	}
	used := policy.InUse()

	h.mu.Lock()
	defer h.mu.Unlock()
	before := len(h.images)
	maps.DeleteFunc(h.images, func(ref string, _ cells.Image) bool { return !slices.Contains(used, ref) })
	return before - len(h.images), nil
}

// HasImage implements cells.Images.
func (h *Host) HasImage(_ context.Context, ref string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, ok := h.images[ref]
	return ok
}

// OpenLayer implements layerpeer.Store: the images have no layers.
func (*Host) OpenLayer(context.Context, string) (io.ReadCloser, int64, error) {
	return nil, 0, app.ErrNotFound
}

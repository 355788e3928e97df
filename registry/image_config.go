package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"runtime"
	"slices"

	"github.com/distribution/distribution/v3"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"lattice/app"
)

// An ImageConfig is the part of an image's configuration that the brain needs.
type ImageConfig struct {
	Volumes []string   // clean paths that the image declares as volumes; not nil
	Check   *app.Check // the image's HEALTHCHECK, or nil
	Env     []string   // as NAME=value

	Entrypoint []string
}

// ImageConfig returns the configuration of an image with a digest that Resolve has returned. ctx, owner and as are as
// for Resolve.
func (r *Registry) ImageConfig(ctx context.Context, image, dgst, owner string, as app.PullCredentials) (ImageConfig, error) {
	x, err := parseRef(image)
	if err != nil {
		return ImageConfig{}, err
	}

	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()

	data, err := r.imageConfig(ctx, x, dgst, newPuller(ctx, owner, as))
	var c ImageConfig
	if err != nil {
		return ImageConfig{}, fmt.Errorf("read the configuration of %s: %w", image, err)
	}
	c, err = parseImageConfig(data)
	if err != nil {
		return ImageConfig{}, fmt.Errorf("read the configuration of %s: %w", image, err)
	}
	return c, nil
}

// parseImageConfig also reads what only Docker's images have.
func parseImageConfig(data []byte) (ImageConfig, error) {
	var image struct {
		Config struct {
			Volumes     map[string]struct{}
			Healthcheck app.Healthcheck
			Shell       []string
			Env         []string
			Entrypoint  []string
		} `json:"config"`
	}

	if err := json.Unmarshal(data, &image); err != nil {
		return ImageConfig{}, err
	}
	if n := len(image.Config.Volumes); n > app.MaxImageVolumes {
		return ImageConfig{}, app.Invalid("it declares too many volumes: %d (maximum %d)", n, app.MaxImageVolumes)
	}

	c := ImageConfig{Volumes: []string{}, Env: image.Config.Env, Entrypoint: image.Config.Entrypoint}
	for p := range image.Config.Volumes {
		c.Volumes = append(c.Volumes, path.Clean("/"+p))
	}

	slices.Sort(c.Volumes)
	c.Volumes = slices.Compact(c.Volumes)
	if check := image.Config.Healthcheck.Check(image.Config.Shell); check.Type == app.CheckCommand {
		if n := len(check.CommandLine()); n > app.MaxCommandBytes {
			return ImageConfig{}, app.Invalid("its HEALTHCHECK is too long: %d bytes (maximum %d)", n, app.MaxCommandBytes)
		}
		c.Check = &check
	}
	return c, nil
}

// maxManifests is how many manifests of an image are looked at to find a platform's manifest.
const maxManifests = 50

// imageConfig returns the configuration of an image for our platform, or else for any platform. Anything downloaded on
// the way is stored, because the cells need the same data.
func (r *Registry) imageConfig(ctx context.Context, x ref, dgst string, as puller) ([]byte, error) {
	next := []digest.Digest{digest.Digest(dgst)}
	other := digest.Digest("")
	for range maxManifests {
		if len(next) == 0 && other != "" {
			next = []digest.Digest{other}
			other = ""
		}
		if len(next) == 0 {
			break
		}

		m, err := r.readManifest(ctx, x, next[0].String(), as)
		if err != nil {
			return nil, err
		}
		if m.Config.Digest != "" {
			return r.readBlob(ctx, x, m.Config.Digest, as)
		}

		next = next[1:]
		for _, d := range m.Manifests {
			switch {
			case d.Platform == nil: // perhaps one more index
				next = append(next, d.Digest)
			case d.Platform.OS == "linux" && d.Platform.Architecture == runtime.GOARCH:
				next = slices.Insert(next, 0, d.Digest)
			case other == "":
				other = d.Digest
			}
		}
	}

	return nil, errors.New("its manifest names none")
}

// A manifest describes one image, or is an index of several.
type manifest struct {
	Config    ocispec.Descriptor   `json:"config"`
	Layers    []ocispec.Descriptor `json:"layers"`
	Manifests []ocispec.Descriptor `json:"manifests"`
}

func (r *Registry) readManifest(ctx context.Context, x ref, dgst string, as puller) (m manifest, err error) {
	x.tag = ""
	x.digest = dgst
	if x.host != "" && !r.hasManifest(ctx, x.localRepo(), dgst) {
		if _, _, err := r.fetchManifest(ctx, x, as); err != nil {
			return m, err
		}
	}

	read, err := r.storedManifest(ctx, x.localRepo(), dgst)
	if err != nil {
		return m, err
	}

	_, payload, err := read.Payload()
	if err != nil {
		return m, err
	}
	return m, json.Unmarshal(payload, &m)
}

// readBlob returns a small blob, and stores it.
func (r *Registry) readBlob(ctx context.Context, x ref, dgst digest.Digest, as puller) ([]byte, error) {
	data, downloaded, err := r.peekBlob(ctx, x, dgst, as)
	if err != nil || !downloaded {
		return data, err
	}

	repo, err := r.repository(ctx, x.localRepo())
	if err != nil {
		return nil, err
	}

	r.gcLock.RLock()
	defer r.gcLock.RUnlock()
	_, _ = repo.Blobs(ctx).Put(ctx, "application/octet-stream", data) // on a full disk, it is downloaded again when needed
	return data, nil
}

// peekBlob returns a small blob from the storage, or else from its registry.
func (r *Registry) peekBlob(ctx context.Context, x ref, dgst digest.Digest, as puller) (data []byte, downloaded bool, err error) {
	repo, err := r.repository(ctx, x.localRepo())
	if err != nil {
		return nil, false, err
	}

	r.restore(ctx, x.localRepo(), blob{Digest: dgst})
	if data, err = repo.Blobs(ctx).Get(ctx, dgst); !errors.Is(err, distribution.ErrBlobUnknown) || x.host == "" {
		return data, false, err
	}

	err = r.lookUp(ctx, x, as, func(u *repoClient) error {
		b, err := u.blob(ctx, dgst.String())
		if err != nil {
			return err
		}
		defer b.Close()

		if data, err = io.ReadAll(io.LimitReader(b, maxManifestBytes)); err != nil {
			return err
		}
		if digest.FromBytes(data) != dgst {
			return fmt.Errorf("the registry sent another file for %s, or one of more than %d bytes", dgst, maxManifestBytes)
		}
		return nil
	})
	return data, true, err
}

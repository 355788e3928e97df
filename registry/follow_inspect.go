package registry

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"lattice/app"
)

// Contents describes a version of an image, as far as it concerns some platforms.
type Contents struct {
	Manifests []string  // the sorted digests of the images for these platforms; empty if there are none
	Created   time.Time // when one of these images claims to have been built; zero if it doesn't say
	Env       []string  // that image's variables, as NAME=value
}

// Inspect returns what a version of an image contains for the given platforms, or for all if there are none. Nothing is
// stored, because most versions never run. ctx and project are as for CurrentVersion.
func (r *Registry) Inspect(ctx context.Context, project string, v app.ImageVersion, platforms []string) (c Contents, err error) {
	err = r.poll(ctx, project, v.Image, func(ctx context.Context, x ref, p puller) error {
		m, err := r.peekManifest(ctx, x, v.Digest, p)
		if err != nil {
			return err
		}

		c.Manifests = []string{v.Digest}
		if m.Config.Digest == "" {
			c.Manifests = manifestsFor(m.Manifests, platforms)
			if len(c.Manifests) == 0 {
				return nil
			}

			// The registry may have deleted the running version, so prefer a stored manifest.
			stored := slices.IndexFunc(c.Manifests, func(d string) bool { return r.hasManifest(ctx, x.localRepo(), d) })
			if m, err = r.peekManifest(ctx, x, c.Manifests[max(stored, 0)], p); err != nil || m.Config.Digest == "" {
				return err
			}
		}

		data, _, err := r.peekBlob(ctx, x, m.Config.Digest, p)
		var config struct {
			Created time.Time
			Config  struct{ Env []string }
		}
		if err == nil && json.Unmarshal(data, &config) == nil {
			c.Created = config.Created
			c.Env = config.Config.Env
		}
		return err
	})
	return c, err
}

// manifestsFor returns the sorted digests of the entries of an index that a cell with one of the platforms may choose.
func manifestsFor(index []ocispec.Descriptor, platforms []string) []string {
	var all []string
	byPlatform := map[string][]string{}
	for _, d := range index {
		switch {
		case d.Digest.Validate() != nil:
		case d.Platform == nil:
			all = append(all, d.Digest.String())
		default:
			for _, name := range appendPlatform(nil, *d.Platform) {
				byPlatform[name] = append(byPlatform[name], d.Digest.String())
			}
		}
	}

	for name, digests := range byPlatform {
		chooses := func(cell string) bool {
			fallsBack := cell == "linux/amd64" && name == "linux/386" && byPlatform[cell] == nil
			return name == cell || strings.HasPrefix(name, cell+"/") || fallsBack
		}
		if len(platforms) == 0 || slices.ContainsFunc(platforms, chooses) {
			all = append(all, digests...)
		}
	}

	slices.Sort(all)
	return slices.Compact(all)
}

// peekManifest is readManifest without storing the manifest.
func (r *Registry) peekManifest(ctx context.Context, x ref, dgst string, as puller) (m manifest, err error) {
	if x.host == "" || r.hasManifest(ctx, x.localRepo(), dgst) {
		return r.readManifest(ctx, x, dgst, as)
	}

	err = r.lookUp(ctx, x, as, func(c *repoClient) error {
		body, _, err := c.manifest(ctx, dgst)
		if err != nil {
			return err
		}
		if err := json.Unmarshal(body, &m); err != nil {
			return fmt.Errorf("its manifest can't be read: %w", err)
		}

		isObsolete := m.Config.Digest == "" && len(m.Manifests) == 0 // Docker's schema 1, whose digest leaves out a signature
		if !isObsolete && digest.FromBytes(body).String() != dgst {
			return fmt.Errorf("the registry sent another manifest for %s", dgst)
		}
		if m.Config.Digest != "" {
			return m.Config.Digest.Validate()
		}
		return nil
	})
	return m, err
}

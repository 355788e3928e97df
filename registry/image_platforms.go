package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"lattice/app"
)

// ImagePlatforms returns the platforms of an image with a digest that Resolve has returned, normalized and in order.
// The result is nil if the image names no platform. ctx, owner and as are as for Resolve.
func (r *Registry) ImagePlatforms(ctx context.Context, image, dgst, owner string, as app.PullCredentials) ([]string, error) {
	x, err := parseRef(image)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()

	all, err := r.platforms(ctx, x, dgst, newPuller(ctx, owner, as))
	if err != nil {
		return nil, fmt.Errorf("read the configuration of %s: %w", image, err)
	}
	return all, nil
}

// platforms takes an index's word for the platform of a manifest, as cells do.
func (r *Registry) platforms(ctx context.Context, x ref, dgst string, as puller) ([]string, error) {
	var all []string
	next := []digest.Digest{digest.Digest(dgst)}
	for i := 0; i < len(next); i++ {
		m, err := r.readManifest(ctx, x, next[i].String(), as)
		if err != nil {
			return nil, err
		}

		if m.Config.Digest != "" {
			data, err := r.readBlob(ctx, x, m.Config.Digest, as)
			if err != nil {
				return nil, err
			}
			var p ocispec.Platform
			if json.Unmarshal(data, &p) != nil || p.Architecture == "" { // every cell will try it
				return nil, nil
			}
			all = appendPlatform(all, p)
		}

		for _, d := range m.Manifests {
			switch {
			case !isCache(x.localRepo()) && !r.hasManifest(ctx, x.localRepo(), d.Digest.String()): // it was left out of the push
			case d.Platform != nil:
				all = appendPlatform(all, *d.Platform)
			default:
				next = append(next, d.Digest)
			}
			if len(next) > maxManifests || len(all) > maxManifests {
				return nil, nil
			}
		}
	}

	slices.Sort(all)
	return all, nil
}

// appendPlatform skips duplicates, malformed platforms, and the "unknown" one of attestations.
func appendPlatform(all []string, p ocispec.Platform) []string {
	name := app.NormalizePlatform(cmp.Or(p.OS, "linux") + "/" + p.Architecture + "/" + p.Variant)
	if !app.IsPlatform(name) || p.Architecture == "unknown" || slices.Contains(all, name) {
		return all
	}
	return append(all, name)
}

package archive

import (
	"context"
	"fmt"
	"slices"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/app"
)

// PushIndex makes a multi-platform image from images that are in the same repository, and returns the new image's
// digest and platforms. If several images have the same platform, the first is used.
func PushIndex(ctx context.Context, to Remote, digests []string) (digest string, platforms []string, err error) {
	ref, err := name.ParseReference(to.Host + "/" + to.Repo)
	if err != nil {
		return "", nil, app.Invalid("invalid image name %q: %v", to.Repo, err)
	}

	to.Progress = nil // no layers are sent
	opts, _ := to.options(ctx)
	var index v1.ImageIndex = empty.Index
	for _, d := range digests {
		img, err := remote.Image(ref.Context().Digest(d), opts...)
		var config *v1.ConfigFile
		if err != nil {
			return "", nil, fmt.Errorf("read the image %s@%s: %w", ref.Context().RepositoryStr(), d, err)
		}
		config, err = img.ConfigFile()
		if err != nil {
			return "", nil, fmt.Errorf("read the image %s@%s: %w", ref.Context().RepositoryStr(), d, err)
		}

		p := v1.Platform{OS: config.OS, Architecture: config.Architecture, Variant: config.Variant}
		if platform := app.NormalizePlatform(p.String()); !slices.Contains(platforms, platform) {
			platforms = append(platforms, platform)
			index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{Platform: &p}})
		}
	}

	digest, err = (&Image{index: index}).Push(ctx, to)
	return digest, platforms, err
}

package archive

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/internal/safefs"
)

// Save writes an image of a registry to a file in the format of `docker save`. The file
// is replaced only if that succeeds, and only if it has an image of the same name.
func Save(ctx context.Context, from Remote, file string) (err error) {
	ref, err := name.ParseReference(from.Host + "/" + from.Repo)
	if err != nil {
		return app.Invalid("invalid image name %q: %v", from.Repo, err)
	}

	img, err := remote.Image(ref, remote.WithContext(ctx), remote.WithTransport(from.Transport),
		remote.WithAuth(&authn.Basic{Username: "lattice", Password: from.Token}))
	if err != nil {
		return fmt.Errorf("get %s: %w", from.Repo, err)
	}

	called, err := name.NewTag(from.Repo)
	if err != nil {
		return app.Invalid("invalid image name %q: %v", from.Repo, err)
	}

	if !mayReplace(file, called) {
		return app.Conflict("%s exists, and isn't an earlier copy of %s: move it away, or use another directory", file, from.Repo)
	}

	err = atomicfile.Write(file, 0o600, func(w io.Writer) error { return tarball.Write(called, img, w) })
	if err != nil {
		return fmt.Errorf("save %s: %w", from.Repo, err)
	}
	return nil
}

// mayReplace reports whether a file is missing, or has nothing but an image with this name. Names such as shop/web and shop-web end up in
// the same file.
func mayReplace(file string, called name.Tag) bool {
	if _, err := safefs.Inspect(file); err != nil { // writing it says what else is wrong
		return true
	}

	images, err := tarball.LoadManifest(func() (io.ReadCloser, error) { return new(safefs.Reader).Open(file) })
	isSame := func(text string) bool {
		tag, err := name.NewTag(text)
		return err == nil && tag.Name() == called.Name()
	}
	return err == nil && len(images) == 1 && slices.ContainsFunc(images[0].RepoTags, isSame)
}

package archive

import (
	"context"
	"fmt"
	"io"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"lattice/app"
	"lattice/internal/atomicfile"
)

// Save writes an image of a registry to a file in the format of `docker save`. The file
// is replaced only if that succeeds.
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

	err = atomicfile.Write(file, 0o600, func(w io.Writer) error { return tarball.Write(called, img, w) })
	if err != nil {
		return fmt.Errorf("save %s: %w", from.Repo, err)
	}
	return nil
}

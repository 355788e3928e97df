package archive

import (
	"context"
	"net/http"
	"strconv"
	"sync"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/app"
)

// missingBytes returns the size of the layers that the repository lacks. Layers that can't be checked are left out; the
// push reports the error.
func (i *Image) missingBytes(ctx context.Context, repo name.Repository, to Remote) (sum int64) {
	to.Progress = nil
	opts, _ := to.options(ctx)
	puller, err := remote.NewPuller(opts...)
	if err != nil {
		return 0
	}

	for digest, size := range i.layerSizes() {
		layer, err := puller.Layer(ctx, repo.Digest(digest.String()))
		if err != nil {
			break
		}

		exists, err := partial.Exists(layer)
		if err != nil {
			break
		}
		if !exists {
			sum += size
		}
	}

	return sum
}

// layerSizes returns the sizes of the layers for all platforms, in bytes.
func (i *Image) layerSizes() map[v1.Hash]int64 {
	images := []v1.Image{i.image}
	if i.index != nil {
		images, _ = partial.FindImages(i.index, func(v1.Descriptor) bool { return true })
	}

	sizes := map[v1.Hash]int64{}
	for _, img := range images {
		if m, err := img.Manifest(); err == nil {
			for _, l := range m.Layers {
				if l.MediaType.IsDistributable() {
					sizes[l.Digest] = l.Size
				}
			}
		}
	}
	return sizes
}

// A sizeAnnouncer adds app.PushSizeHeader to the first request that starts an upload.
type sizeAnnouncer struct {
	http.RoundTripper
	size int64 // bytes
	once sync.Once
}

func (a *sizeAnnouncer) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method == http.MethodPost {
		a.once.Do(func() {
			req = req.Clone(req.Context())
			req.Header.Set(app.PushSizeHeader, strconv.FormatInt(a.size, 10))
		})
	}
	return a.RoundTripper.RoundTrip(req)
}

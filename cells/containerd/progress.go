package containerd

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	imagestore "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"lattice/app"
)

// progressInterval is the time between two progress reports of a pull.
const progressInterval = 250 * time.Millisecond

// progress counts the bytes of a pull.
type progress struct {
	report func(app.PullProgress)

	mu   sync.Mutex // guards the fields below and calls of report
	pull app.PullProgress
	last time.Time
}

func newProgress(report func(app.PullProgress)) *progress {
	if report == nil {
		report = func(app.PullProgress) {}
	}
	return &progress{report: report}
}

// add updates the counters. Progress is reported periodically, and once everything is downloaded, because unpacking may
// take long. The end of the pull is not reported here, but follows from the next state of the instance.
func (p *progress) add(done, total int64) {
	if done == 0 && total == 0 {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()

	p.pull.Done += done
	p.pull.Total += total
	if now := time.Now(); now.Sub(p.last) >= progressInterval || p.pull.Done == p.pull.Total {
		p.last = now
		p.report(p.pull)
	}
}

// countManifests wraps containerd's image handlers to add the size of all
// layers that a manifest lists and that are not on the cell yet to the total.
func (p *progress) countManifests(store content.Store) func(imagestore.Handler) imagestore.Handler {
	return func(h imagestore.Handler) imagestore.Handler {
		return imagestore.HandlerFunc(func(ctx context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
			children, err := h.Handle(ctx, d)
			if err != nil || !imagestore.IsManifestType(d.MediaType) {
				return children, err
			}
			p.add(0, missingBytes(ctx, store, children))
			return children, nil
		})
	}
}

// countingResolver is a Resolver that counts downloaded layers and configs.
type countingResolver struct {
	remotes.Resolver
	progress *progress
}

func (r countingResolver) Fetcher(ctx context.Context, ref string) (remotes.Fetcher, error) {
	f, err := r.Resolver.Fetcher(ctx, ref)
	if err != nil {
		return nil, err
	}

	return remotes.FetcherFunc(func(ctx context.Context, d ocispec.Descriptor) (io.ReadCloser, error) {
		rc, err := f.Fetch(ctx, d)
		if err != nil || imagestore.IsManifestType(d.MediaType) || imagestore.IsIndexType(d.MediaType) {
			return rc, err
		}
		return &countingReader{rc, checkingRoom(ctx, rc), r.progress}, nil
	}), nil
}

type countingReader struct {
	io.ReadCloser
	checked  io.Reader // the same, see checkingRoom
	progress *progress
}

func (r *countingReader) Read(b []byte) (int, error) {
	n, err := r.checked.Read(b)
	r.progress.add(int64(n), 0)
	return n, err
}

// Seek is called when an interrupted download resumes. The skipped part counts
// as done.
func (r *countingReader) Seek(offset int64, whence int) (int64, error) {
	s, ok := r.ReadCloser.(io.Seeker)
	if !ok {
		return 0, fmt.Errorf("resume pull: %w", io.ErrUnexpectedEOF)
	}
	n, err := s.Seek(offset, whence)
	if err == nil && whence == io.SeekStart {
		r.progress.add(n, 0)
	}
	return n, err
}

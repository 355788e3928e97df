package backup

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"lattice/internal/backoff"
)

// stallTimeout is how long restic may make no progress on a source that is in use. The files are copied instead, so an app can't
// keep its backup from ending.
const stallTimeout = 2 * time.Minute

var errStalled = errors.New("restic has stopped making progress")

// A watchdog notices when a run of restic neither gets on with its files nor waits for the repository. The zero value is ready to use.
type watchdog struct {
	progressed atomic.Bool  // since the last look
	requests   atomic.Int64 // that the repository is serving
}

// watch returns a context that ends with errStalled after a whole stallTimeout without progress. The caller must call stop.
func (w *watchdog) watch(ctx context.Context) (watched context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for backoff.Sleep(ctx, stallTimeout) {
			if w.requests.Load() == 0 && !w.progressed.Swap(false) {
				cancel(errStalled)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// serving returns a repository whose requests count as progress, however long they take.
func (w *watchdog) serving(repository http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		isWork := !strings.HasPrefix(r.URL.Path, "/locks/") // restic renews its lock even when it's stuck
		if isWork {
			w.requests.Add(1)
			defer w.requests.Add(-1)
			defer w.progressed.Store(true)
		}
		repository.ServeHTTP(rw, r)
	})
}

package containerd

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/core/metadata"
	"github.com/containerd/containerd/v2/pkg/gc"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/log"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"

	"lattice/internal/backoff"
	"lattice/internal/notify"
)

const (
	gcDelay         = time.Second // from a deletion until the collection, which then also serves later deletions
	maxGCRetryDelay = time.Minute

	// mutationsPerGC is containerd's default. Other changes than deletions seldom leave garbage, but a lease can expire.
	mutationsPerGC = 100
)

func init() {
	registry.Register(&plugin.Registration{
		Type:     plugins.GCPlugin,
		ID:       "scheduler",
		Requires: []plugin.Type{plugins.MetadataPlugin},
		InitFn: func(ic *plugin.InitContext) (any, error) {
			db, err := ic.GetSingle(plugins.MetadataPlugin)
			if err != nil {
				return nil, err
			}

			s := newGCScheduler(db.(*metadata.DB))
			go s.run(ic.Context)
			return s, nil
		},
	})
}

// A gcScheduler decides when containerd collects unreferenced content and snapshots. It takes the place of containerd's own
// scheduler, which looks for work at least once a second: that was half of an idle node's wakeups.
type gcScheduler struct {
	db        *metadata.DB
	mutations atomic.Int64 // since the last collection
	dirty     notify.Signal
	awaited   notify.Signal

	mu   sync.Mutex // guards next
	next *collection
}

// A collection is one run of the garbage collector. stats and err are set when done is closed.
type collection struct {
	done  chan struct{}
	stats gc.Stats
	err   error
}

func newGCScheduler(db *metadata.DB) *gcScheduler {
	s := &gcScheduler{db: db, dirty: notify.NewSignal(), awaited: notify.NewSignal(), next: &collection{done: make(chan struct{})}}
	db.RegisterMutationCallback(func(hasDeleted bool) {
		if hasDeleted || s.mutations.Add(1) >= mutationsPerGC {
			s.dirty.Notify()
		}
	})
	return s
}

// ScheduleAndWait returns the result of a collection that begins after the call. containerd calls it for synchronous deletions.
func (s *gcScheduler) ScheduleAndWait(ctx context.Context) (gc.Stats, error) {
	s.mu.Lock()
	c := s.next
	s.awaited.Notify()
	s.mu.Unlock()

	select {
	case <-c.done:
		return c.stats, c.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// run collects garbage when there may be some, until ctx is done.
func (s *gcScheduler) run(ctx context.Context) {
	due := time.After(gcDelay) // for what the last process has left; nil: nothing is planned
	failures := 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.dirty:
			if due == nil {
				due = time.After(gcDelay)
			}
			continue
		case <-s.awaited:
		case <-due:
		}

		if err := s.collect(ctx); err != nil && ctx.Err() == nil {
			failures++
			log.G(ctx).WithError(err).Error("garbage collection failed")
			due = time.After(backoff.Delay(failures, gcDelay, maxGCRetryDelay))
			continue
		}

		failures = 0
		due = nil
	}
}

// collect runs the next collection, which serves all requests so far.
func (s *gcScheduler) collect(ctx context.Context) error {
	s.mu.Lock()
	c := s.next
	s.next = &collection{done: make(chan struct{})}
	s.awaited.Clear()
	s.mu.Unlock()

	s.dirty.Clear()
	s.mutations.Store(0)
	c.stats, c.err = s.db.GarbageCollect(ctx)
	close(c.done)
	return c.err
}

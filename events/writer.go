package events

import (
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// Run writes events to disk until ctx is done, and then flushes the remaining events. Failed writes are retried, while
// the journal keeps working in memory. Run can be called only once.
func (j *Journal) Run(ctx context.Context) error {
	w := writer{j: j, pos: j.opened}
	defer w.close()

	tick := time.NewTimer(backoff.UntilTick(syncInterval))
	defer tick.Stop()

	for {
		var changed <-chan struct{}
		if !w.failing {
			changed = w.write()
		}

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-tick.C:
			tick.Reset(backoff.UntilTick(syncInterval))
			w.sync()
		}
	}
}

// A writer copies events from memory to disk.
type writer struct {
	j       *Journal
	pos     position // of the last event written
	failing bool     // the last write failed
	missed  uint64   // events that were evicted from memory before they could be written
}

// write writes all new events. It returns a channel that is closed when there
// are more, or nil if writing failed.
func (w *writer) write() <-chan struct{} {
	for {
		pos := w.pos
		next, missed, changed := w.j.after(&pos)
		if len(next) == 0 {
			return changed
		}
		if err := w.j.disk.append(next); err != nil {
			w.setFailing(err)
			return nil
		}

		w.pos = pos
		w.missed += missed
		w.reportLost()

		if w.j.disk.needsCompaction() {
			if err := w.j.disk.compact(w.written()); err != nil {
				w.setFailing(err)
				return nil
			}
		}
	}
}

// written returns the events in memory that are on disk, too.
func (w *writer) written() []app.Event {
	return slices.DeleteFunc(w.j.Tail(app.EventQuery{Limit: -1}), func(e app.Event) bool { return e.Seq > w.pos.seq })
}

// sync flushes written events to stable storage, and retries after a failed
// write.
func (w *writer) sync() {
	if w.failing {
		w.write()
	}
	if err := w.j.disk.sync(); err != nil {
		w.setFailing(err)
	}
}

func (w *writer) close() {
	w.write()
	if err := w.j.disk.close(); err != nil {
		w.setFailing(err)
	}
}

func (w *writer) setFailing(err error) {
	w.j.log.Warn("can't write events to disk, retrying", "err", err)
	w.failing = true
}

// reportLost ends a period of failed writes, and emits an event if some events
// will never be on disk.
func (w *writer) reportLost() {
	if w.failing {
		w.failing = false
		w.j.log.Info("writing events to disk again", "missed", w.missed)
	}
	if w.missed > 0 {
		w.j.Emit(app.Event{Kind: app.EventsLost, Message: fmt.Sprintf("%d events could not be written to disk in time", w.missed)})
		w.missed = 0
	}
}

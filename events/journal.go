// Package events is the brain's event journal. The journal keeps the latest events of each user and each project in
// memory, to be queried and followed, and on disk, to survive a crash of the brain. Emitting an event never blocks.
//
// Begin with Journal. history.go decides which events are kept, and replication.go copies events to other brains.
package events

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/internal/notify"
)

// Limits bounds the size of a Journal. When a limit is exceeded, the oldest events are deleted.
type Limits struct {
	Events int   // of each user and each project; a long event counts like several
	Total  int   // of all together
	Bytes  int64 // deleted events are purged from disk once the size exceeds both this and twice the kept events
}

// DefaultLimits are the limits used for zero fields of Limits.
var DefaultLimits = Limits{Events: 10_000, Total: 40_000, Bytes: 4 << 20}

const (
	// seqGap is skipped in the sequence numbers after a restart. It is more
	// than the number of events that can be emitted but not yet written when
	// the process is killed, so that no number is used twice.
	seqGap = 100_000
	// batchSize is the maximum number of events passed to a reader at once.
	batchSize = 1000
	// maxMessage is the length in bytes at which messages are truncated.
	maxMessage = 4 << 10
	// syncInterval is the longest time during which a written event can still
	// be lost in a power failure, and the pause after a failed write.
	syncInterval = time.Second
)

// A Journal stores events, and is safe for concurrent use.
type Journal struct {
	log  *slog.Logger
	disk *diskLog // used by Run only

	Forks atomic.Pointer[app.ForkIndex] // for app.Event.ForkOf; may be nil

	mu      sync.Mutex // guards what follows
	kept    history
	seq     uint64   // sequence number of the latest event
	opened  position // of the latest event on disk at Open
	floor   uint64   // Emit uses only higher sequence numbers
	paused  bool
	waiting []waitingEvent // emitted while paused
	changed notify.Broadcast
}

// Open opens or creates the journal in the directory dir. An incomplete last line, left by a crash, is removed. Zero
// fields of l default to DefaultLimits. Nothing is written to disk before Run.
func Open(dir string, l Limits, log *slog.Logger) (*Journal, error) {
	l = Limits{cmp.Or(l.Events, DefaultLimits.Events), cmp.Or(l.Total, DefaultLimits.Total), cmp.Or(l.Bytes, DefaultLimits.Bytes)}
	d, err := openDiskLog(dir, l.Bytes)
	if err != nil {
		return nil, fmt.Errorf("open the event journal in %s: %w", dir, err)
	}

	j := &Journal{log: log, disk: d, kept: history{limits: l}}
	damaged, err := d.read(j.kept.add)
	if err != nil {
		return nil, fmt.Errorf("read the event journal in %s: %w", dir, err)
	}
	if damaged > 0 {
		log.Warn("skipping damaged lines of the event journal", "lines", damaged)
	}

	j.seq = d.lastSeq
	j.floor = d.lastSeq + seqGap
	j.opened = position{d.lastSeq, j.kept.added}
	if oldest, _ := j.kept.after(position{}, 1); len(oldest) > 0 {
		j.kept.evicted = max(j.kept.evicted, oldest[0].Seq-1)
	}
	return j, nil
}

// Emit adds an event without blocking. Seq is assigned by the journal, and At defaults to the current time.
func (j *Journal) Emit(e app.Event) {
	if e.At.IsZero() {
		e.At = time.Now()
	}
	e.At = e.At.UTC()
	e.Message = truncate(e.Message)
	e.ForkOf = j.Forks.Load().Parent(e.Project())
	if e.App == "" {
		e.Index = app.NoIndex
	}

	j.mu.Lock()
	defer j.mu.Unlock()

	if j.paused {
		j.waiting = append(j.waiting[max(0, len(j.waiting)-maxWaiting+1):], waitingEvent{e, time.Now()})
		return
	}

	e.Seq = max(j.seq, j.floor) + 1
	j.add(e)
}

// add adds an event with a higher Seq than all others. The caller holds j.mu.
func (j *Journal) add(e app.Event) {
	j.seq = e.Seq
	j.kept.add(e)
	j.changed.Notify()
}

// truncate shortens a very long message.
func truncate(text string) string {
	if len(text) <= maxMessage {
		return text
	}
	return text[:maxMessage] + "…"
}

// Tail returns the events in memory that match q, oldest first. The caller owns
// the slice.
func (j *Journal) Tail(q app.EventQuery) []app.Event {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.tail(q)
}

// tail is Tail for callers that hold mu.
func (j *Journal) tail(q app.EventQuery) []app.Event {
	var found []app.Event
	for e := range j.kept.backward() {
		if e.Seq <= q.Since || len(found) == q.Limit {
			break
		}
		if q.Matches(e) {
			found = append(found, e)
		}
	}

	slices.Reverse(found)
	return found
}

// Follow calls fn with the events that Tail returns, and then with newly emitted events. The result is the error of fn,
// or nil when ctx is done. A slow fn delays nobody else: events that were evicted before being read are replaced by an
// event of kind app.EventsLost. The same happens if q.Since refers to an evicted event.
func (j *Journal) Follow(ctx context.Context, q app.EventQuery, fn func([]app.Event) error) error {
	next, pos := j.start(q)
	for ctx.Err() == nil {
		for chunk := range slices.Chunk(next, batchSize) {
			if err := fn(chunk); err != nil {
				return err
			}
		}

		came, missed, changed := j.after(&pos)
		if len(came) == 0 {
			next = nil
			select {
			case <-ctx.Done():
			case <-changed:
			}
			continue
		}

		next = nil
		if missed > 0 {
			next = append(next, lostEvent(came[0].Seq-1))
		}
		next = append(next, slices.DeleteFunc(came, func(e app.Event) bool { return !q.Matches(e) })...)
	}

	return nil
}

// start returns the first events for a follower, and the position after
// which to continue.
func (j *Journal) start(q app.EventQuery) (first []app.Event, pos position) {
	j.mu.Lock()
	defer j.mu.Unlock()

	first = j.tail(q)
	if lost := j.kept.evicted; q.Since > 0 && q.Since < lost {
		if len(first) > 0 { // events older than the evicted ones may be left
			lost = min(lost, first[0].Seq-1)
		}
		first = slices.Insert(first, 0, lostEvent(lost))
	}
	return first, position{j.seq, j.kept.added}
}

// lostEvent returns an event that replaces all evicted events up to seq.
func lostEvent(seq uint64) app.Event {
	return app.Event{Seq: seq, At: time.Now().UTC(), Kind: app.EventsLost, Index: app.NoIndex, Message: "earlier events are no longer kept"}
}

// after returns the next events after pos, and how many in between were
// evicted, and moves pos past them. If there are none yet, changed is closed at the next
// event.
func (j *Journal) after(pos *position) (next []app.Event, missed uint64, changed <-chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	from := *pos
	next, *pos = j.kept.after(from, batchSize)
	return next, pos.count - from.count - uint64(len(next)), j.changed.Changed()
}

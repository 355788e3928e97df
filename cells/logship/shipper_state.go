package logship

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"math"
	"slices"
	"sync"
	"time"

	"lattice/app"
)

const (
	batchBytes   = 512 << 10 // approximate size of a batch
	lineOverhead = 64        // bytes added per line when measuring a batch
	minReadBytes = 16 << 10  // read from one log at a time
	maxCursors   = 1000      // GUIDs per request
)

// shipperState is the state of a running Shipper.
type shipperState struct {
	*Shipper
	watcher     *dirWatcher
	logs        map[string]*tail // by GUID
	queue       []*tail          // logs that may have unread lines
	unknownDirs map[string]bool  // directories that are not logs, or not yet

	nextScan  time.Time // when to check all directories
	nextPoll  time.Time // when to check the logs that can't be watched
	nextPrune time.Time // when to delete old logs
	resumed   time.Time // when the last deferral was over
}

// A tail is a log that is being delivered.
type tail struct {
	reader   *Reader
	ahead    *readAhead // nil: it has no backlog
	queued   bool
	removed  bool      // the directory was deleted
	watched  bool      // false: polled every second
	synced   bool      // the reader's position matches the sink
	cursor   uint64    // last Seq that the sink confirmed
	trimmed  uint64    // the segment that was being read when delivered lines were last deleted
	verifyAt time.Time // when to verify the last delivery; zero: already verified
}

func newShipperState(s *Shipper, w *dirWatcher) *shipperState {
	return &shipperState{
		Shipper:     s,
		watcher:     w,
		logs:        map[string]*tail{},
		unknownDirs: map[string]bool{},
		nextPrune:   time.Now().Add(pruneInterval),
		resumed:     time.Now(),
	}
}

var batches = sync.Pool{New: func() any { return new([]app.LogLine) }}

// shipBatch delivers one batch. more is true if there is more to deliver right
// now.
func (s *shipperState) shipBatch(ctx context.Context, now time.Time) (more bool, err error) {
	if more, err = s.syncCursors(ctx, now); err != nil {
		return false, err
	}

	reused := batches.Get().(*[]app.LogLine)
	defer batches.Put(reused)

	batch, from := s.readBatch((*reused)[:0])
	*reused = batch
	if len(batch) == 0 {
		return more || len(s.queue) > 0, nil
	}
	if err := s.Sink.SendLogs(ctx, batch); err != nil {
		s.invalidateCursors()
		return false, err
	}

	for _, t := range from {
		if t.verifyAt.IsZero() {
			t.verifyAt = now.Add(verifyInterval)
		}
	}
	return more || len(s.queue) > 0, nil
}

// invalidateCursors forgets the sink's positions, because the sink may have been replaced.
func (s *shipperState) invalidateCursors() {
	for _, t := range s.logs {
		t.synced = false
	}
}

// syncCursors asks the sink for the positions of the logs whose position is unknown or whose delivery needs verifying,
// and moves the readers there. again is true if the sink lacks lines that were delivered. The sink has then lost data,
// so the positions of all other logs are invalid as well.
func (s *shipperState) syncCursors(ctx context.Context, now time.Time) (again bool, err error) {
	var guids []string
	for guid, t := range s.logs {
		if !t.synced || (!t.verifyAt.IsZero() && now.After(t.verifyAt)) {
			guids = append(guids, guid)
		}
	}

	for part := range slices.Chunk(guids, maxCursors) {
		has, err := s.Sink.LogCursors(ctx, part)
		if err != nil {
			s.invalidateCursors()
			return false, err
		}

		for _, guid := range part {
			t := s.logs[guid]
			again = again || (t.synced && has[guid] < t.reader.After())
			if has[guid] != t.reader.After() {
				t.reader.Seek(has[guid])
			}
			mayHaveOldSegments := t.reader.segment == 0 || t.reader.segment != t.trimmed
			if mayHaveOldSegments && t.ahead == nil { // with a backlog, the Writer limits the log until a later scan
				t.trimmed = t.reader.segment
				if err := trimDelivered(t.reader.dir, has[guid]); err != nil && !errors.Is(err, fs.ErrNotExist) {
					s.Log.Warn("can't delete delivered log lines, will retry", "app", t.reader.ID().App, "err", err)
				}
			}

			t.cursor = has[guid]
			t.synced = true
			t.verifyAt = time.Time{}
			s.enqueue(t)
		}
	}

	if again {
		s.invalidateCursors()
	}
	return again, nil
}

// readBatch reads a batch with a fair share of each log, sorted by time as far
// as the order within each log allows.
func (s *shipperState) readBatch(batch []app.LogLine) (_ []app.LogLine, from []*tail) {
	share := max(batchBytes/max(1, len(s.queue)), minReadBytes)
	var ends []int
	size := 0
	deadline := time.Now().Add(aheadWait)

	for range len(s.queue) {
		if size >= batchBytes {
			break
		}

		t := s.queue[0]
		s.queue = s.queue[1:]
		t.queued = false
		if !t.synced || t.removed {
			continue // syncCursors enqueues it again
		}
		if t.ahead != nil && !t.ahead.await(deadline) {
			continue // the log counts as changed when the read is done
		}

		n := len(batch)
		behind := t.ahead != nil && t.ahead.full
		batch = s.readTail(t, batch, share)
		if len(batch) == n {
			continue
		}

		read := sizeOf(batch[n:])
		size += read
		if behind || read >= share/2 {
			guid := t.reader.ID().GUID
			t.ahead = startReadAhead(*t.reader, share, func() { s.watcher.mark(guid, false) })
		}

		from = append(from, t)
		ends = append(ends, len(batch))
		s.enqueue(t)
	}

	mergeByTime(batch, ends)
	return batch, from
}

// readTail appends the next lines of t to the batch. After an error, the next
// change or scan triggers a retry.
func (s *shipperState) readTail(t *tail, batch []app.LogLine, limit int) []app.LogLine {
	n := len(batch)
	err := error(nil)
	if t.ahead != nil {
		batch, err = t.ahead.take(t.reader, batch)
		t.ahead = nil
	}
	if len(batch) == n && err == nil {
		batch, err = t.reader.Read(batch, limit)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		id := t.reader.ID()
		s.Log.Warn("can't read log, will retry", "app", id.App, "instance", id.Index, "err", err)
	}
	return batch
}

func (s *shipperState) enqueue(t *tail) {
	if !t.queued && !t.removed {
		t.queued = true
		s.queue = append(s.queue, t)
	}
}

// mergeByTime sorts lines by time, in place. The lines consist of runs that end at the indexes in ends. The order within a run is
// kept, even if the clock was set back.
//
// Beside a flood, this runs for every batch. Garbage with pointers would keep the collector busy, which delays the lines of all apps.
func mergeByTime(lines []app.LogLine, ends []int) {
	if len(ends) < 2 {
		return
	}

	type key struct {
		at int64 // nanoseconds since 1970
		i  int
	}
	keys := make([]key, 0, len(lines))
	for _, end := range ends {
		at := int64(math.MinInt64)
		for i := len(keys); i < end; i++ {
			at = max(at, lines[i].At.UnixNano())
			keys = append(keys, key{at, i})
		}
	}
	slices.SortFunc(keys, func(a, b key) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.i, b.i)) })

	unsorted := batches.Get().(*[]app.LogLine)
	defer batches.Put(unsorted)

	*unsorted = append((*unsorted)[:0], lines...)
	for i, k := range keys {
		lines[i] = (*unsorted)[k.i]
	}
}

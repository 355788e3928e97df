package logs

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"lattice/app"
)

const (
	readAhead  = 32      // blocks that a scan reads at once
	batchBytes = 1 << 20 // of the lines that a reader gets at once, by entrySize

	// maxSortBytes limits the lines that wait for earlier lines. Beyond this limit, only the order within each
	// container is exact.
	maxSortBytes = 128 << 20
)

func entrySize(e *entry) int { return len(e.Text) + 160 }

// An order is a way to sort lines.
type order int

const (
	byArrival order = iota
	oldestFirst
	newestFirst
)

// A sortKey is the place of a line in an order.
type sortKey struct{ at, id int64 }

func (k sortKey) compare(o sortKey) int {
	return cmp.Or(cmp.Compare(k.at, o.at), cmp.Compare(k.id, o.id))
}

func (o order) key(sortAt int64, id uint64) sortKey {
	switch o {
	case oldestFirst:
		return sortKey{sortAt, int64(id)}
	case newestFirst:
		return sortKey{-sortAt, -int64(id)}
	}
	return sortKey{0, int64(id)}
}

func (o order) of(e *entry) sortKey { return o.key(e.sortAt, e.ID) }

// A span is an extent that a scan has to read.
type span struct {
	extent
	app     *appLog
	after   uint64  // ID up to which its lines are left out
	first   sortKey // no line of it comes before this
	matched bool    // the span was read, and has matching lines
}

// A scan merges the matching lines of spans.
type scan struct {
	store   *Store
	matcher *matcher
	upTo    uint64  // ID after which lines are left out
	spans   []*span // by ID for each app
}

// add adds the lines of a after an ID. The caller holds Store.mu.
func (sc *scan) add(a *appLog, after uint64) {
	for _, e := range a.after(after) {
		if e.FirstID <= sc.upTo && e.MaxAt >= sc.matcher.since && e.MinAt < sc.matcher.until {
			sc.spans = append(sc.spans, &span{extent: e, app: a, after: after})
		}
	}
}

// send calls fn with the lines from a key on, in batches.
func (sc *scan) send(ctx context.Context, o order, from sortKey, fn func([]app.LogLine) error) error {
	var batch []app.LogLine
	size := 0
	err := sc.run(ctx, o, func(e *entry) (err error) {
		if o.of(e).compare(from) < 0 {
			return nil
		}

		batch = append(batch, e.LogLine)
		size += entrySize(e)
		if size >= batchBytes {
			err = fn(batch)
			batch = nil
			size = 0
		}
		return err
	})
	if err != nil || len(batch) == 0 {
		return err
	}
	return fn(batch)
}

// run calls fn with each line in order. It reads a span when that may have the next.
func (sc *scan) run(ctx context.Context, o order, fn func(*entry) error) error {
	todo := sc.sorted(o)
	waiting := &mergeHeap{order: o}
	size := 0
	for n := 1; len(todo) > 0; n = min(2*n, readAhead) {
		var next []*span
		next, todo = sc.candidates(todo, n)
		loaded, err := sc.loadAll(next, o)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}

		for _, entries := range loaded {
			for i := range entries {
				size += entrySize(&entries[i])
			}
			if len(entries) > 0 {
				heap.Push(waiting, entries)
			}
		}

		for waiting.Len() > 0 {
			e := &waiting.lists[0][0]
			// By arrival, only one block of each app can wait.
			if len(todo) > 0 && o.of(e).compare(todo[0].first) >= 0 && (size < maxSortBytes || o == byArrival) {
				break
			}
			if err := fn(e); err != nil {
				return err
			}

			size -= entrySize(e)
			waiting.advance()
		}
	}

	return nil
}

// sorted returns the spans in the order needed, but the spans of each app by their IDs.
func (sc *scan) sorted(o order) []*span {
	spans := slices.Clone(sc.spans)
	if o == newestFirst {
		slices.Reverse(spans)
	}

	for i, s := range slices.Backward(spans) {
		s.first = o.key(s.MinSortAt, s.FirstID)
		if o == newestFirst {
			s.first = o.key(s.MaxSortAt, s.LastID)
		}
		if i+1 < len(spans) && spans[i+1].app == s.app {
			s.first.at = min(s.first.at, spans[i+1].first.at)
		}
	}

	slices.SortFunc(spans, func(a, b *span) int { return a.first.compare(b.first) })
	return spans
}

// candidates returns the first n spans that their Bloom filters don't rule out, and the remaining spans.
func (sc *scan) candidates(spans []*span, n int) (found, rest []*span) {
	var file *os.File // nil if it can't be opened, which load reports
	defer func() { file.Close() }()

	var id uint64
	for ; len(spans) > 0 && len(found) < n; spans = spans[1:] {
		s := spans[0]
		if len(sc.matcher.required) > 0 && s.filterBytes > 0 {
			if id != s.file {
				file.Close()
				file, _ = os.Open(s.app.path(s.extent))
				id = s.file
			}
			if file != nil && !sc.matcher.mayBeIn(file, s.extent) {
				continue
			}
		}
		found = append(found, s)
	}

	return found, spans
}

// loadAll returns the matching lines of each span in order, using all cores.
func (sc *scan) loadAll(spans []*span, o order) ([][]entry, error) {
	lists := make([][]entry, len(spans))
	errs := make([]error, len(spans))
	var taken atomic.Int32
	work := func() {
		for i := int(taken.Add(1)) - 1; i < len(spans); i = int(taken.Add(1)) - 1 {
			lists[i], errs[i] = sc.load(spans[i])
			spans[i].matched = len(lists[i]) > 0
			slices.SortFunc(lists[i], func(a, b entry) int { return o.of(&a).compare(o.of(&b)) })
		}
	}

	var others sync.WaitGroup
	for range min(len(spans), runtime.GOMAXPROCS(0)) - 1 {
		others.Go(work)
	}

	work()
	others.Wait()
	return lists, cmp.Or(errs...)
}

// load returns the matching lines of a span, or a notice if they are gone.
func (sc *scan) load(s *span) ([]entry, error) {
	entries, err := sc.read(s)
	why := "they are damaged on the brain's disk"
	switch {
	case err == nil:
		return entries, nil
	case errors.Is(err, fs.ErrNotExist):
		why = "they were deleted before they could be read"
	case !errors.Is(err, errDamaged):
		return nil, fmt.Errorf("read the log of %s: %w", s.app.name, err)
	}

	l := notice(s.app.name, s.Lines, s.MinAt, fmt.Sprintf("%d lines missing: %s", s.Lines, why))
	l.ID = min(s.LastID, sc.upTo)
	return []entry{{l, s.MinSortAt}}, nil
}

// read returns the matching entries of a span.
func (sc *scan) read(s *span) (entries []entry, err error) {
	b := sc.store.newBuilder()
	defer sc.store.builders.Put(b)

	err = b.read(s.app.path(s.extent), s.extent, s.after)
	if errors.Is(err, fs.ErrNotExist) && s.kind == headFile {
		if e, ok := sc.store.extentStartingAt(s.app, s.FirstID); ok { // it was sealed meanwhile
			err = b.read(s.app.path(e), e, s.after)
		}
	}
	if err != nil {
		return nil, err
	}

	err = sc.matcher.each(b, func(e *entry) bool { return e.ID > s.after && e.ID <= sc.upTo }, func(e *entry) {
		e.App = s.app.name
		entries = append(entries, *e)
	})
	return entries, err
}

// extentStartingAt returns the extent that begins with an ID.
func (s *Store) extentStartingAt(a *appLog, id uint64) (extent, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if rest := a.after(id - 1); len(rest) > 0 && rest[0].FirstID == id {
		return rest[0], true
	}
	return extent{}, false
}

// lastKey comes after all lines.
var lastKey = sortKey{math.MaxInt64, math.MaxInt64}

// A mergeHeap holds sorted, non-empty lists, ordered by their first lines.
type mergeHeap struct {
	order order
	lists [][]entry
}

// advance removes the first line.
func (h *mergeHeap) advance() {
	h.lists[0] = h.lists[0][1:]
	if len(h.lists[0]) == 0 {
		heap.Pop(h)
	} else {
		heap.Fix(h, 0)
	}
}

func (h *mergeHeap) Len() int      { return len(h.lists) }
func (h *mergeHeap) Swap(i, j int) { h.lists[i], h.lists[j] = h.lists[j], h.lists[i] }
func (h *mergeHeap) Push(x any)    { h.lists = append(h.lists, x.([]entry)) }

func (h *mergeHeap) Less(i, j int) bool {
	return h.order.of(&h.lists[i][0]).compare(h.order.of(&h.lists[j][0])) < 0
}

func (h *mergeHeap) Pop() any {
	h.lists = slices.Delete(h.lists, len(h.lists)-1, len(h.lists))
	return nil
}

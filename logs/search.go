package logs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// Search calls fn with the latest n lines up to q.Position that q selects, or with all if n < 0. The lines are sorted
// by time, oldest first; a container's lines are always in the order of writing. fn may keep the slice.
//
// If the search reaches back to lines that were deleted or are damaged, a line of app.SourceLog without a GUID says so.
// Another such line ends the search, whatever its filter, if new lines can't be written; see app.LogLine.IsBacklogNotice.
// The error is app.ErrInvalid for a bad q.Grep, or comes from fn, ctx or the disk.
func (s *Store) Search(ctx context.Context, q app.LogQuery, n int, fn func([]app.LogLine) error) error {
	m, err := newMatcher(q)
	if err != nil || n == 0 {
		return err
	}

	sc, deleted := s.history(q, m)
	var from sortKey
	if n > 0 {
		if from, err = sc.keepLatest(ctx, n); err != nil {
			return err
		}
	}

	deleted = slices.DeleteFunc(deleted, func(l app.LogLine) bool { return from != sortKey{} && unixNano(l.At) <= from.at })
	if len(deleted) > 0 && m.matchesSource(app.SourceLog) {
		slices.SortFunc(deleted, func(a, b app.LogLine) int { return a.At.Compare(b.At) })
		if err := fn(deleted); err != nil {
			return err
		}
	}
	if err := sc.send(ctx, oldestFirst, from, fn); err != nil {
		return err
	}

	if l, ok := s.backlogNotice(q, m); ok {
		return fn([]app.LogLine{l})
	}
	return nil
}

// backlogTimeout is how long a failed write counts. Senders retry sooner, so after that, nothing is waiting to be written.
const backlogTimeout = 2 * time.Minute

// backlogNotice returns a notice if lines in the time of q may be waiting at their senders, because the last write has failed.
// The notice has the name of an app that q selects, if the Store knows any.
func (s *Store) backlogNotice(q app.LogQuery, m *matcher) (app.LogLine, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	isFailing := s.stats.Err != nil && time.Since(s.failedAt) < backlogTimeout
	reachesPresent := m.until > unixNano(time.UnixMicro(int64(s.last)))
	if !isFailing || !reachesPresent {
		return app.LogLine{}, false
	}

	first := ""
	for name := range s.apps {
		if q.Apps(name) && (first == "" || name < first) {
			first = name
		}
	}
	const text = "newer lines may be missing until the brain can write to its disk again: 'ltc doctor' checks the disk"
	return notice(first, 0, unixNano(time.Now()), text), true
}

// Tail returns the latest n lines of an app, using Search.
func (s *Store) Tail(ctx context.Context, name string, n int) (all []app.LogLine, err error) {
	q := app.LogQuery{Apps: func(a string) bool { return a == name }, Position: s.Last()}
	err = s.Search(ctx, q, n, func(lines []app.LogLine) error {
		all = append(all, lines...)
		return nil
	})
	return all, err
}

// history returns a scan for q, and notices about deleted lines in its time.
func (s *Store) history(q app.LogQuery, m *matcher) (sc *scan, deleted []app.LogLine) {
	s.mu.Lock()
	defer s.mu.Unlock()

	sc = &scan{store: s, matcher: m, upTo: min(q.Position, s.last)}
	for name, a := range s.apps {
		if !q.Apps(name) {
			continue
		}
		sc.add(a, a.state.Forgotten)
		if st := a.state; st.Deleted > st.ForgottenLines && st.DeletedAt >= m.since {
			n := st.Deleted - st.ForgottenLines
			deleted = append(deleted, notice(name, n, st.DeletedAt, fmt.Sprintf("%d earlier lines were deleted: %s", n, st.Reason)))
		}
	}

	return sc, deleted
}

var errEnough = errors.New("enough lines")

// keepLatest reduces sc to the spans with the latest n lines, and returns the key of the oldest such line, or the zero
// key if there are fewer.
func (sc *scan) keepLatest(ctx context.Context, n int) (sortKey, error) {
	from := lastKey
	err := sc.run(ctx, newestFirst, func(e *entry) error {
		if key := oldestFirst.of(e); key.compare(from) < 0 {
			from = key
		}
		n--
		if n == 0 {
			return errEnough
		}
		return nil
	})

	sc.spans = slices.DeleteFunc(sc.spans, func(s *span) bool { return !s.matched })
	if err == errEnough {
		return from, nil
	}
	return sortKey{}, err
}

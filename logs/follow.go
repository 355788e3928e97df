package logs

import (
	"context"
	"fmt"

	"lattice/app"
	"lattice/internal/notify"
)

// Follow calls fn with the lines after q.Position that q selects, in the order of their IDs, and then with each new
// line. Follow therefore continues a Search with the same q without a gap or a duplicate. The apps need not exist yet.
// fn may keep the slice. Follow only returns with an error, of the same kinds as Search.
//
// A slow fn delays no other reader or writer. Lines that were deleted before reaching fn are replaced by a line with
// source app.SourceLog and no GUID. That line's Seq is the number of deleted lines, or 0 if the deletion happened
// before the call.
func (s *Store) Follow(ctx context.Context, q app.LogQuery, fn func([]app.LogLine) error) error {
	m, err := newMatcher(q)
	if err != nil {
		return err
	}
	if err := s.Wait(ctx); err != nil {
		return err
	}

	f := &follower{apps: q.Apps, wake: notify.NewSignal(), unread: map[*appLog]uint64{}}
	gone := s.addFollower(f, q.Position)
	defer s.removeFollower(f)
	s.CatchUp()

	for {
		sc, missed := s.unreadBy(f, m)
		missed, gone = append(gone, missed...), nil
		if len(missed) > 0 {
			if err := fn(missed); err != nil {
				return err
			}
		}
		if err := sc.send(ctx, byArrival, sortKey{}, fn); err != nil {
			return err
		}
		if len(f.reading) > 0 && ctx.Err() == nil {
			continue // which also notes that they are read
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-f.wake:
		}
	}
}

// IsFollowed reports whether a call of Follow or Export waits for new lines.
func (s *Store) IsFollowed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.followers) > 0
}

// A follower is a call of Follow. It's only changed under Store.mu.
type follower struct {
	apps     func(string) bool
	wake     notify.Signal
	position uint64
	unread   map[*appLog]uint64 // apps with lines after position, and how many they had before
	reading  map[*appLog]uint64 // the same for the lines that are being passed on
}

// notify tells f that a has more than the given number of lines.
func (f *follower) notify(a *appLog, before uint64) {
	if _, known := f.unread[a]; !known && f.apps(a.name) {
		f.unread[a] = before
		f.wake.Notify()
	}
}

// addFollower lets f begin after a position. It returns notices if lines after that are deleted.
func (s *Store) addFollower(f *follower, position uint64) (missed []app.LogLine) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.followers[f] = true
	f.position = min(position, s.last)
	for name, a := range s.apps {
		if rest := a.after(f.position); len(rest) > 0 {
			f.notify(a, rest[0].Before)
		}
		if a.state.DeletedID > f.position && f.apps(name) {
			missed = append(missed, f.missed(a, 0))
		}
	}
	return missed
}

func (s *Store) removeFollower(f *follower) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.followers, f)
}

// unreadBy moves f to the end, and returns the lines up to there, and notices about deleted lines.
func (s *Store) unreadBy(f *follower, m *matcher) (sc *scan, missed []app.LogLine) {
	s.mu.Lock()
	defer s.mu.Unlock()

	sc = &scan{store: s, matcher: m, upTo: s.last}
	for a, read := range f.unread {
		if a.state.Deleted > read {
			missed = append(missed, f.missed(a, a.state.Deleted-read))
		}
		first := len(sc.spans)
		sc.add(a, f.position)
		if len(sc.spans) > first && read > sc.spans[first].Before {
			sc.spans[first].Lines -= read - sc.spans[first].Before // lines already read aren't missing if the span is deleted
		}
	}

	f.position = s.last
	f.reading = f.unread
	f.unread = map[*appLog]uint64{}
	return sc, missed
}

// missed returns the notice about n deleted lines; 0 is an unknown number.
func (f *follower) missed(a *appLog, n uint64) app.LogLine {
	text := "lines were deleted before they could be read"
	if a.state.DeletedID > a.state.Forgotten {
		text += ": " + a.state.Reason
	}
	if n > 0 {
		text = fmt.Sprint(n, " ", text)
	}

	l := notice(a.name, n, a.state.DeletedAt, text)
	l.ID = f.position
	return l
}

// isAwaited reports whether a follower has yet to get lines of a.
func (s *Store) isAwaited(a *appLog) bool {
	for f := range s.followers {
		_, unread := f.unread[a]
		if _, reading := f.reading[a]; unread || reading {
			return true
		}
	}
	return false
}

package logs

import (
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/notify"
)

// How a Store becomes a copy of another. Lines keep their IDs, so a position is valid in both stores. Lines that two
// leaders have both received from a cell are recognized by their GUID and Seq.

const (
	// exportOverlap is how far before the end of a copy an export begins. A former leader's last lines can have higher
	// IDs than the next leader's first, if their clocks differ.
	exportOverlap = time.Minute
	// exportPause is the least time between two rounds of an export, so that lines are sent in batches.
	exportPause = 20 * time.Millisecond
)

// A Delta is a batch of changes that Export sends and Import applies.
type Delta struct {
	Lines     []app.LogLine
	Forgotten map[string]uint64 // by app: the position of the last call of Forget
	Resume    map[string]uint64 // by GUID: the Seq before the first piece of an unfinished line
}

// Ends returns the ID of each app's last line, for Export on another Store.
func (s *Store) Ends() map[string]uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	ends := make(map[string]uint64, len(s.apps))
	for name, a := range s.apps {
		ends[name] = a.lastID()
	}
	return ends
}

// Export calls fn with the data that a Store with the given Ends lacks. If follow is set, Export continues with new
// lines, and only returns with the error of fn, ctx or the disk.
func (s *Store) Export(ctx context.Context, ends map[string]uint64, follow bool, fn func(Delta) error) error {
	everything, err := newMatcher(app.LogQuery{})
	if err != nil {
		return err
	}

	f := &follower{apps: func(string) bool { return true }, wake: notify.NewSignal(), unread: map[*appLog]uint64{}}
	s.mu.Lock()
	s.followers[f] = true
	for _, a := range s.apps {
		f.unread[a] = 0
	}
	s.mu.Unlock()
	defer s.removeFollower(f)
	s.CatchUp()

	for overlap := uint64(exportOverlap.Microseconds()); ; overlap = 0 {
		sc := &scan{store: s, matcher: everything}
		missed, marks := s.unexported(f, sc, ends, overlap)
		if len(missed) > 0 {
			if err := fn(Delta{Lines: missed}); err != nil {
				return err
			}
		}
		if err := sc.send(ctx, byArrival, sortKey{}, func(lines []app.LogLine) error { return fn(Delta{Lines: lines}) }); err != nil {
			return err
		}
		if len(marks.Forgotten)+len(marks.Resume) > 0 {
			if err := fn(marks); err != nil {
				return err
			}
		}
		if !follow {
			return nil
		}

		backoff.Sleep(ctx, exportPause)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-f.wake:
		}
		ends = nil // from now on, f.position says what was sent
	}
}

// unexported adds to sc the lines that f hasn't sent, and moves f to the end. The results are notices for deleted
// lines, and the marks that must be sent after the lines.
func (s *Store) unexported(f *follower, sc *scan, ends map[string]uint64, overlap uint64) (missed []app.LogLine, marks Delta) {
	s.mu.Lock()
	defer s.mu.Unlock()

	marks = Delta{Forgotten: map[string]uint64{}, Resume: map[string]uint64{}}
	sc.upTo = s.last
	for a := range f.unread {
		end := max(ends[a.name], f.position)
		if st := a.state; st.DeletedID > max(end, st.Forgotten) {
			l := notice(a.name, 0, st.DeletedAt, "earlier lines were deleted: "+st.Reason)
			l.ID = st.DeletedID
			missed = append(missed, l)
		}

		sc.add(a, end-min(end, overlap))
		if a.state.Forgotten > 0 {
			marks.Forgotten[a.name] = a.state.Forgotten
		}

		for guid, c := range a.cursors {
			if c.Resume < slices.Max(c.Written[:]) {
				marks.Resume[guid] = c.Resume
			}
		}
	}

	f.position = s.last
	f.unread = map[*appLog]uint64{}
	return missed, marks
}

// Import adds a Delta from another Store's Export, except for the lines that s has already.
func (s *Store) Import(d Delta) error {
	if err := s.appendAll("", d.Lines, (*cursor).copy); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	for name, position := range d.Forgotten {
		if a := s.apps[name]; a != nil && position > a.state.Forgotten {
			s.forget(a, position)
		}
	}

	for guid, seq := range d.Resume {
		if c := s.cursors[guid]; c != nil {
			c.seq = min(c.seq, seq)
			c.Resume = min(c.Resume, seq)
		}
	}
	return nil
}

// copy adds a line of another Store to b, keeping the ID if still free. copy is the acceptFunc for Import.
func (c *cursor) copy(l *app.LogLine, b *builder, now int64) {
	last := max(c.app.lastID(), b.LastID)
	b.nextID = max(l.ID, last+1)
	switch {
	case l.GUID == "" && l.ID > last: // a notice of the other Store
		b.add(l, min(unixNano(l.At), now))
	case l.GUID != "" && l.Seq > c.Written[streamIndex(l.Stream)]:
		c.add(l, b, now)
		c.seq = max(c.seq, l.Seq)
		c.recovered = true
		c.unfinished = [3]unfinishedLine{}
	}
}

// Pause makes Append fail with app.ErrNoLeader, and Follow and Wait wait, until Resume is called. Cells then keep their
// lines while s gets earlier lines from other brains.
func (s *Store) Pause() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.resumed == nil {
		s.resumed = make(chan struct{})
	}
}

// Resume ends a Pause. Senders have to ask for their cursors again, because they may have sent more to another brain.
func (s *Store) Resume() {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.resumed == nil {
		return
	}

	close(s.resumed)
	s.resumed = nil
	s.opened = time.Now()

	for _, c := range s.cursors {
		c.seq = c.save().Resume
		c.recovered = true
		c.unfinished = [3]unfinishedLine{}
	}
}

// Wait returns nil when s isn't paused, or else the error of ctx.
func (s *Store) Wait(ctx context.Context) error {
	s.mu.Lock()
	resumed := s.resumed
	s.mu.Unlock()
	if resumed == nil {
		return nil
	}

	select {
	case <-resumed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

var errPaused = fmt.Errorf("%w yet: the new one is fetching earlier log lines", app.ErrNoLeader)

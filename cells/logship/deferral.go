package logship

import (
	"context"
	"os"
	"sync"
	"time"

	"lattice/internal/backoff"
	"lattice/internal/diskspace"
	"lattice/internal/notify"
)

const (
	maxDeferralTime = 5 * time.Minute // between two deliveries, each of which dirties a page of every log that has grown
	maxCatchUpTime  = 2 * time.Second // that a reader waits for deferred lines
)

// A Deferral lets a Shipper leave lines on disk while nobody reads them, and deliver them every five minutes. For a trickle of
// lines, that saves most of the CPU time and half of the writes. It's only safe if the sink keeps its lines on the same machine:
// otherwise the deferred lines would be lost with the cell.
//
// A Deferral is safe for concurrent use. The nil Deferral never defers.
type Deferral struct {
	mayDefer func() bool
	wanted   notify.Signal

	mu       sync.Mutex    // guards caughtUp
	caughtUp chan struct{} // closed when the deferred lines have been delivered; nil: none are deferred
}

// NewDeferral returns a Deferral that defers lines while mayDefer returns true. Whoever makes mayDefer false must then call CatchUp.
// An earlier process may have deferred lines, too, so CatchUp also waits for the Shipper's first delivery.
func NewDeferral(mayDefer func() bool) *Deferral {
	d := &Deferral{mayDefer: mayDefer, wanted: notify.NewSignal()}
	d.begin()
	return d
}

// CatchUp returns when the deferred lines have been delivered, when their delivery has failed, or after two seconds.
func (d *Deferral) CatchUp() {
	d.mu.Lock()
	caughtUp := d.caughtUp
	d.mu.Unlock()

	d.wanted.Notify() // also if the Shipper is only about to defer
	if caughtUp == nil {
		return
	}

	select {
	case <-caughtUp:
	case <-time.After(maxCatchUpTime):
	}
}

// begin reports whether the Shipper may defer lines from now on. If so, the Shipper must call end after its next delivery.
func (d *Deferral) begin() bool {
	if d == nil || !d.mayDefer() {
		return false
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.caughtUp = make(chan struct{})
	return true
}

// isPending reports whether there may be lines that are only undelivered because they were deferred.
func (d *Deferral) isPending() bool {
	if d == nil {
		return false
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	return d.caughtUp != nil
}

// end releases the callers of CatchUp.
func (d *Deferral) end() {
	if d == nil {
		return
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if d.caughtUp != nil {
		close(d.caughtUp)
		d.caughtUp = nil
	}
}

// deferLines returns when the deferred lines are due: after maxDeferralTime, for a reader, because they're becoming many, or
// because the disk is filling up.
func (s *shipperState) deferLines(ctx context.Context) {
	deferred := map[string]time.Time{} // by GUID: when a segment was last added to the log, or deleted
	deadline := time.NewTimer(backoff.Aligned(maxDeferralTime))
	defer deadline.Stop()

	firstChange := s.watcher.wake
	var poll <-chan time.Time // nil: nothing has changed yet
	for due := false; !due; {
		select {
		case <-ctx.Done():
			return
		case <-s.Deferral.wanted:
			due = true
		case <-deadline.C:
			due = true
		case <-firstChange:
			firstChange = nil
			poll = time.After(backoff.UntilTick(pollInterval))
		case <-poll:
			due = !s.setChangesAside(deferred) || s.hasNewSegments(deferred) || !s.hasRoom()
			poll = time.After(backoff.UntilTick(pollInterval))
		}
	}

	for guid := range deferred {
		t := s.logs[guid]
		t.watched = s.watcher.add(guid) == nil // before reading it, so that no change is missed
		s.enqueue(t)
	}
	s.resumed = time.Now()
}

// setChangesAside adds the logs that have changed to deferred. They aren't watched meanwhile, or each line would wake the process.
// The result is false if a change can't wait.
func (s *shipperState) setChangesAside(deferred map[string]time.Time) bool {
	names, all := s.watcher.changes()
	canWait := !all
	if all {
		s.watcher.mark("", true)
	}

	for name := range names {
		if _, isDeferred := deferred[name]; isDeferred {
			continue
		}

		changedAt, ok := s.unwatch(name)
		if !ok {
			s.watcher.mark(name, false)
			canWait = false
			continue
		}
		deferred[name] = changedAt
	}
	return canWait
}

// unwatch stops watching a known log whose new lines are all in one segment, and returns the time of its directory.
func (s *shipperState) unwatch(guid string) (changedAt time.Time, ok bool) {
	t := s.logs[guid]
	if t == nil {
		return time.Time{}, false
	}

	info, err := os.Stat(t.reader.dir)
	if err != nil {
		return time.Time{}, false
	}
	if next, err := t.reader.nextSegment(); err != nil || next != 0 {
		return time.Time{}, false
	}
	return info.ModTime(), s.watcher.remove(guid) == nil
}

// hasNewSegments reports whether a deferred log has begun another segment. One that grows this fast could drop lines while it waits.
func (s *shipperState) hasNewSegments(deferred map[string]time.Time) bool {
	for guid, changedAt := range deferred {
		if info, err := os.Stat(s.logs[guid].reader.dir); err != nil || !info.ModTime().Equal(changedAt) {
			return true
		}
	}
	return false
}

// hasRoom reports whether the sink can be expected to take deferred lines later. Once the disk is full, nobody could read them.
func (s *shipperState) hasRoom() bool { return diskspace.Measure(s.Root).Room() > 0 }

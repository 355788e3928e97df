package events

import (
	"context"
	"time"

	"lattice/app"
)

// How one Journal becomes a copy of another. Events keep their sequence numbers, which only the leader gives out.

const (
	maxWaiting = 1000             // events that are emitted during a pause, and kept for Resume
	maxWait    = 10 * time.Second // Resume drops older events: another brain has led meanwhile, and seen the same
)

type waitingEvent struct {
	app.Event
	since time.Time
}

// Last returns the sequence number of the latest event, or 0.
func (j *Journal) Last() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.seq
}

// Export calls fn with the events after a sequence number. If follow is set, Export continues with new events, and only
// returns with the error of fn or ctx.
func (j *Journal) Export(ctx context.Context, after uint64, follow bool, fn func([]app.Event) error) error {
	for pos := (position{seq: after}); ; {
		next, _, changed := j.after(&pos)
		if len(next) > 0 {
			if err := fn(next); err != nil {
				return err
			}
			continue
		}
		if !follow {
			return nil
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// Import adds the events of another Journal that are later than all of j's.
func (j *Journal) Import(all []app.Event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range all {
		if e.Seq > j.seq {
			j.add(e)
		}
	}
}

// Pause holds emitted events back until Resume, so that no sequence numbers are used while another brain leads.
func (j *Journal) Pause() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.paused = true
}

// NextFloor returns a sequence number for Resume that is beyond any that the previous leader can have used. last is the
// number that the previous leader passed to Resume, or 0.
func (j *Journal) NextFloor(last uint64) uint64 { return max(j.Last(), last) + seqGap }

// Resume ends a Pause, and adds the events that were emitted shortly before. New events get numbers above floor.
func (j *Journal) Resume(floor uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()

	j.floor = max(j.floor, floor)
	for _, w := range j.waiting {
		if time.Since(w.since) < maxWait {
			w.Seq = max(j.seq, j.floor) + 1
			j.add(w.Event)
		}
	}

	j.paused = false
	j.waiting = nil
}

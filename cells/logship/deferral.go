package logship

import (
	"sync"
	"time"

	"lattice/internal/notify"
)

// maxCatchUpTime limits how long a reader waits for deferred lines.
const maxCatchUpTime = 2 * time.Second

// A Deferral lets a Shipper leave lines on disk while nobody reads them, and deliver them once a minute. For a trickle of lines,
// that saves most of the CPU time and half of the writes. It's only safe if the sink keeps its lines on the same machine:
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
func NewDeferral(mayDefer func() bool) *Deferral {
	return &Deferral{mayDefer: mayDefer, wanted: notify.NewSignal()}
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

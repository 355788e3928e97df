package brain

import (
	"sync"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

// maxMissedReports is how many regular reports a cell may miss before it counts as disconnected. In a small cluster, that takes a minute.
const maxMissedReports = 6

// A reportWatchdog finds the cells that gossip but don't reach the leader, for example because a firewall blocks the API's port.
// The zero value is ready, and safe for concurrent use.
type reportWatchdog struct {
	mu           sync.Mutex
	heardAt      map[string]time.Time // by live cell: its last report, or else when it was first seen alive
	disconnected map[string]time.Time // the heardAt of the cells that were found; only a report removes one, not a restart of the cell
	checkedAt    time.Time
}

// recordReport notes that a cell has reported, and returns whether the cell was disconnected until now.
func (w *reportWatchdog) recordReport(cell string, now time.Time) (wasDisconnected bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if _, isWatched := w.heardAt[cell]; isWatched {
		w.heardAt[cell] = now
	}
	_, wasDisconnected = w.disconnected[cell]
	delete(w.disconnected, cell)
	return wasDisconnected
}

// markDisconnected sets DisconnectedSince in cells, which must be all of the cluster's. It expects a call about as often as a cell reports.
// After a much longer pause, the leader itself was suspended and couldn't have heard anybody, so every cell gets the full time again.
func (w *reportWatchdog) markDisconnected(cells []app.Cell, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.disconnected == nil {
		w.disconnected = map[string]time.Time{}
	}

	timeout := maxMissedReports * wire.ReportInterval(len(cells))
	wasSuspended := now.Sub(w.checkedAt) > timeout/2
	heardAt := make(map[string]time.Time, len(cells))
	for i, c := range cells {
		if c.State != app.CellAlive || !c.Protocol.IsSupported() { // these have a better explanation
			continue
		}

		at, isWatched := w.heardAt[c.ID]
		if !isWatched || wasSuspended {
			at = now
		}
		heardAt[c.ID] = at

		if _, isKnown := w.disconnected[c.ID]; !isKnown && now.Sub(at) > timeout {
			w.disconnected[c.ID] = at.UTC()
		}
		cells[i].DisconnectedSince = w.disconnected[c.ID]
	}

	w.heardAt = heardAt
	w.checkedAt = now
}

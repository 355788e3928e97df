package brain

import (
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

// A watchedCell has a watchdog that is called as often as the scheduler does it.
type watchedCell struct {
	reportWatchdog
	cell app.Cell
	now  time.Time
}

// check returns the cell as the watchdog has marked it.
func (w *watchedCell) check() app.Cell {
	cells := []app.Cell{w.cell}
	w.markDisconnected(cells, w.now)
	return cells[0]
}

func (w *watchedCell) pass(d time.Duration) {
	for range d / wire.MinReportInterval {
		w.now = w.now.Add(wire.MinReportInterval)
		w.check()
	}
}

func TestReportWatchdog(t *testing.T) {
	const long = 70 * time.Second
	for name, tt := range map[string]struct {
		happens func(w *watchedCell)
		since   time.Duration // before the end; 0: the cell is connected
	}{
		"no report for a minute": {func(w *watchedCell) { w.pass(time.Minute) }, 0},
		"no report for longer":   {func(w *watchedCell) { w.pass(long) }, long},
		"the reports end": {func(w *watchedCell) {
			w.pass(time.Minute)
			w.recordReport("a", w.now)
			w.pass(long)
		}, long},
		"another cell reports": {func(w *watchedCell) {
			w.pass(long)
			w.recordReport("b", w.now)
		}, long},
		"the cell is back": {func(w *watchedCell) {
			w.pass(long)
			w.recordReport("a", w.now)
		}, 0},
		"the leader was suspended": {func(w *watchedCell) { w.now = w.now.Add(time.Hour) }, 0},
		"the leader was suspended later": {func(w *watchedCell) {
			w.pass(long)
			w.now = w.now.Add(time.Hour)
		}, long + time.Hour},
		"the cell was dead": {func(w *watchedCell) {
			w.cell.State = app.CellDead
			w.pass(time.Hour)
			w.cell.State = app.CellAlive
		}, 0},
		"the cell was gone": {func(w *watchedCell) {
			w.pass(time.Minute)
			w.markDisconnected(nil, w.now)
			w.pass(time.Minute)
		}, 0},
		"the disconnected cell restarts": {func(w *watchedCell) {
			w.pass(long)
			w.markDisconnected(nil, w.now)
		}, long},
		"the cell is too old": {func(w *watchedCell) {
			w.cell.Protocol = app.OldestProtocol - 1
			w.pass(long)
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := &watchedCell{cell: app.Cell{ID: "a", State: app.CellAlive, Protocol: app.OldestProtocol}, now: time.Now()}
			w.check()
			tt.happens(w)

			got := w.check()
			isWanted := tt.since > 0
			if got.IsDisconnected() != isWanted || (isWanted && w.now.Sub(got.DisconnectedSince) != tt.since) {
				t.Errorf("at %v, the cell is disconnected since %v; want for %v", w.now, got.DisconnectedSince, tt.since)
			}
			if was := w.recordReport("a", w.now); was != isWanted {
				t.Errorf("the next report says that the cell was disconnected: %v", was)
			}
		})
	}
}

package lease

import (
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"time"

	"lattice/app"
)

// A request asks a witness for leases.
type request struct {
	Volumes []wish `json:"volumes"`
	Long    bool   `json:"long,omitempty"` // the primary's process is about to stop
}

type wish struct {
	ID    string `json:"id"`
	Epoch uint64 `json:"epoch,omitempty"`

	// Return is the token of a long lease that the primary no longer relies on. Each long lease has a new token, so a
	// late request can't end a later lease.
	Return string `json:"return,omitempty"`

	InSync app.InSyncCopies `json:"in_sync,omitempty"` // for a lease of the ordinary duration
}

// A response grants leases.
type response struct {
	Duration time.Duration `json:"duration"` // nanoseconds, from before the request was sent
	// Granted holds the token of each granted volume's long lease, or "" if there is no long lease.
	Granted map[string]string `json:"granted"`
}

// A grant is the end of a lease, for its witness.
type grant struct {
	until  time.Duration // of an ordinary one, with the margin
	endsAt time.Time     // includes long leases; tells the brain how much a failover loses
}

// Serve answers a lease request from an authenticated cell.
func (l *Leases) Serve(w http.ResponseWriter, r *http.Request, cell string) {
	var req request
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxMessageBytes)).Decode(&req); err != nil {
		http.Error(w, "invalid request for leases: "+err.Error(), http.StatusBadRequest)
		return
	}

	resp := l.grant(cell, req)
	if req.Long {
		if err := l.save(); err != nil {
			http.Error(w, "can't save the leases: "+err.Error(), http.StatusInternalServerError)
			return
		}
	}
	_ = json.NewEncoder(w).Encode(resp) // the primary asks again
}

// grant grants the leases that a cell is entitled to. Long leases must be saved before the cell gets the response.
func (l *Leases) grant(cell string, req request) response {
	l.mu.Lock()
	defer l.mu.Unlock()

	resp := response{Duration: l.cfg.Duration, Granted: map[string]string{}}
	if req.Long {
		resp.Duration = l.cfg.Long
	}

	for _, w := range req.Volumes {
		v, ok := l.state.Volumes[w.ID]
		if !ok || v.Gone || v.Fence != 0 || v.Primary != cell || w.Epoch < v.Epoch || !slices.Contains(v.Witnesses, l.cfg.Cell) {
			continue
		}

		switch {
		case req.Long:
			l.state.Long[w.ID], l.extended[w.ID] = rand.Text(), l.endOf(l.cfg.Long)
			l.changes++
		case w.Return != "" && w.Return == l.state.Long[w.ID]:
			l.forgetLong(w.ID)
		}

		l.noteInSync(w)
		l.granted[w.ID] = grant{l.endOf(l.cfg.Duration), time.Now().Add(resp.Duration).UTC()}
		resp.Granted[w.ID] = l.state.Long[w.ID]
	}

	return resp
}

// noteInSync records which copies are in sync for a lease that is being granted. Nothing is copied during a long lease. The caller
// must hold l.mu.
func (l *Leases) noteInSync(w wish) {
	v := l.state.Volumes[w.ID]
	size := 0
	for cell, snapshot := range w.InSync {
		size += len(cell) + len(snapshot)
	}
	if w.Epoch != v.Epoch || l.state.Long[w.ID] != "" || size > maxInSyncBytes {
		w.InSync = nil
	}

	if !maps.EqualFunc(v.InSync, w.InSync, func(_, _ string) bool { return true }) {
		l.changes++
	}
	v.InSync = w.InSync
	l.state.Volumes[w.ID] = v
}

// forgetLong ends the long lease for a volume. The caller must hold l.mu.
func (l *Leases) forgetLong(id string) {
	delete(l.state.Long, id)
	delete(l.extended, id)
	l.changes++
}

// forgetEnded forgets the granted leases that have ended.
func (l *Leases) forgetEnded() {
	l.mu.Lock()
	defer l.mu.Unlock()

	now := l.cfg.Now()
	for id, until := range l.extended {
		if now >= until {
			l.forgetLong(id)
		}
	}

	for id, last := range l.granted {
		if _, known := l.state.Volumes[id]; !known && now >= last.until {
			delete(l.granted, id)
		}
	}
}

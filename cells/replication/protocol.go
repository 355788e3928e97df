package replication

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// What a primary asks a copy. The body of each POST begins with a message in JSON.
const (
	pingPath     = "/copies/ping"
	offerPath    = "/copies/offer"    // offer → answer
	streamPath   = "/copies/stream"   // streamHeader, and the stream in zstd
	checksumPath = "/copies/checksum" // snapshotRef → string
)

const (
	maxMessageBytes = 16 << 20
	offerTimeout    = 2 * time.Minute // a copy deletes snapshots before it answers
	maxSilence      = 30 * time.Second
	pingInterval    = 3 * time.Second
)

// A ticket orders the requests of a primary. An abandoned request may still arrive, after later requests.
type ticket struct {
	Process string `json:"process"` // random, and new with each start
	Number  uint64 `json:"number"`
}

// An offer tells a copy which snapshots the primary has of a group.
type offer struct {
	Ticket  ticket          `json:"ticket"`
	Volumes []offeredVolume `json:"volumes"`

	// Head is the snapshot that the copy has received of every volume; empty at the start of a round.
	Head      string    `json:"head,omitempty"`
	CurrentAt time.Time `json:"current_at,omitzero"` // when there was nothing newer than Head, by the copy's clock
}

type offeredVolume struct {
	ID        string    `json:"id"`
	Epoch     uint64    `json:"epoch"`
	Base      string    `json:"base,omitempty"`
	Snapshots []string  `json:"snapshots"`       // the names of all snapshots
	Newest    time.Time `json:"newest,omitzero"` // when the newest transient snapshot of this epoch was taken
}

// An answer says what a copy has.
type answer struct {
	Now      time.Time           `json:"now"`
	Held     map[string][]string `json:"held"`                // names of snapshots, by volume ID
	WantFull map[string]string   `json:"want_full,omitempty"` // by volume ID: the failureKey of a stream that couldn't be applied
}

// failureKey is the same for all heads, because the next attempt has a new head.
func failureKey(s app.Snapshot) string {
	if s.Kind == app.SnapshotTransient {
		return "head"
	}
	return s.Name
}

type streamHeader struct {
	Ticket   ticket       `json:"ticket"`
	ID       string       `json:"id"`
	Epoch    uint64       `json:"epoch"` // the sender's epoch
	Snapshot app.Snapshot `json:"snapshot"`
	Parent   string       `json:"parent,omitempty"` // empty for a full stream
}

type snapshotRef struct {
	ID    string `json:"id"`
	Epoch uint64 `json:"epoch"` // the sender's epoch
	Name  string `json:"name"`
}

func (r *Replicator) ticket() ticket { return ticket{r.process, r.requests.Add(1)} }

// call sends a message, followed by rest unless that is nil, and decodes the response into result.
func (r *Replicator) call(ctx context.Context, cell, path string, message any, rest io.Reader, result any) error {
	start, err := json.Marshal(message)
	if err != nil {
		return err
	}

	var body io.Reader = bytes.NewReader(start)
	if rest != nil {
		body = io.MultiReader(body, rest)
	}

	ctx, stop := r.whileReachable(ctx, cell)
	defer stop()

	resp, err := r.cfg.Peers.Do(ctx, cell, http.MethodPost, path, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(io.LimitReader(resp.Body, maxMessageBytes))
	if err != nil {
		return fmt.Errorf("can't reach cell %s: %w", cell, err)
	}
	return json.Unmarshal(text, result)
}

// whileReachable returns a context that ends when a cell no longer answers. A request may rightly be silent for hours, and
// TCP takes a quarter of an hour to notice that the other end has lost power.
func (r *Replicator) whileReachable(ctx context.Context, cell string) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var pinging sync.WaitGroup
	pinging.Go(func() {
		for heard := time.Now(); backoff.Sleep(ctx, pingInterval); {
			attempt, done := context.WithTimeout(ctx, maxSilence/3)
			resp, err := r.cfg.Peers.Do(attempt, cell, http.MethodGet, pingPath, nil)
			if err == nil {
				heard = time.Now()
				resp.Body.Close()
			} else if time.Since(heard) > maxSilence {
				cancel(fmt.Errorf("it hasn't answered for %s", maxSilence))
			}
			done()
		}
	})
	return ctx, func() { cancel(nil); pinging.Wait() }
}

// A request holds a handler's inputs other than the message.
type request struct {
	from      string    // the calling cell
	rest      io.Reader // the data that follows the message
	interrupt func()    // makes reading rest fail
}

// handler is the other end of call.
func handler[M, R any](f func(context.Context, request, M) (R, error)) func(http.ResponseWriter, *http.Request, string) {
	return func(w http.ResponseWriter, req *http.Request, cell string) {
		var message M
		d := json.NewDecoder(io.LimitReader(req.Body, maxMessageBytes))
		if err := d.Decode(&message); err != nil {
			http.Error(w, "invalid request: "+err.Error(), http.StatusBadRequest)
			return
		}

		interrupt := func() { _ = http.NewResponseController(w).SetReadDeadline(time.Now()) } // fails if the connection is gone
		result, err := f(req.Context(), request{cell, io.MultiReader(d.Buffered(), req.Body), interrupt}, message)
		if err != nil {
			w.Header().Set("Connection", "close") // or the server would first wait for more of the stream
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		_ = json.NewEncoder(w).Encode(result) // the caller notices
	}
}

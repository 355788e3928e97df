package standby

import (
	"bytes"
	"context"
	"encoding/gob"
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/logs"
	"lattice/logs/drain"
)

// A brain posts a request to either of these paths, and gets a stream of messages. Both are encoded with gob, because
// log lines needn't be UTF-8. Events have their own stream, and so never wait for a backlog of logs.
const (
	logsPath   = "/standby/logs"
	eventsPath = "/standby/events"
)

// drainsInterval is how often the positions of log drains are sent, if they have changed.
const drainsInterval = time.Second

// A request says what a brain has already.
type request struct {
	LogEnds   map[string]uint64 // see logs.Store.Ends
	LastEvent uint64
	Follow    bool // keep sending new data
}

type message struct {
	Logs      logs.Delta
	Events    []app.Event
	Drains    map[string]drain.State
	HasDrains bool // gob doesn't tell an empty map from a nil map

	End   bool
	Error string // why the stream ends; empty if the stream is complete
}

// A sender sends all that a request asks for. send is safe for concurrent use.
type sender func(ctx context.Context, r request, send func(message) error) error

func serve(sendAll sender) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		var r request
		if err := gob.NewDecoder(req.Body).Decode(&r); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}

		_, _ = io.Copy(io.Discard, req.Body) // only then does the server notice that a client has gone
		var mu sync.Mutex
		out := gob.NewEncoder(w)
		send := func(m message) error {
			mu.Lock()
			defer mu.Unlock()
			if err := out.Encode(m); err != nil {
				return err
			}
			return http.NewResponseController(w).Flush()
		}

		if send(message{}) != nil {
			return // the other brain has gone
		}

		end := message{End: true}
		if err := sendAll(req.Context(), r, send); err != nil {
			end.Error = err.Error()
		}
		_ = send(end) // the other brain notices if it's missing
	}
}

func (c *Copier) sendEvents(ctx context.Context, r request, send func(message) error) error {
	return c.Events.Export(ctx, r.LastEvent, r.Follow, func(all []app.Event) error { return send(message{Events: all}) })
}

func (c *Copier) sendLogs(ctx context.Context, r request, send func(message) error) error {
	var sending sync.WaitGroup
	defer sending.Wait()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	sending.Go(func() {
		var sent map[string]drain.State
		for more := true; more; more = r.Follow && backoff.Sleep(ctx, drainsInterval) {
			if states, err := drain.ReadStates(c.DrainsFile); err == nil && !maps.Equal(states, sent) { // drain.Set reports errors
				sent = states
				_ = send(message{Drains: states, HasDrains: true}) // the request ends if that fails
			}
		}
	})
	return c.Logs.Export(ctx, r.LogEnds, r.Follow, func(d logs.Delta) error { return send(message{Logs: d}) })
}

// post sends a request, and returns the stream of messages.
func post(ctx context.Context, client *http.Client, url string, r request) (io.ReadCloser, error) {
	var body bytes.Buffer
	if err := gob.NewEncoder(&body).Encode(r); err != nil {
		return nil, err
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, &body)
	if err != nil {
		return nil, err
	}

	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		resp.Body.Close()
		return nil, fmt.Errorf("%s responded with %s", url, resp.Status)
	}
	return resp.Body, nil
}

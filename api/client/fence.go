package client

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"sync"

	"lattice/api"
	"lattice/app"
)

// A Fence keeps a cell from following a brain that no longer leads. As soon as the client hears from a new term, the
// streams of the old term end. A Fence is safe for concurrent use.
//
// Before answering a GET, a leader confirms leadership with a majority. So the answer to a later request is from the
// same or a later term, even if the term's number is lower because a machine was reset to a snapshot. Only the brains
// that a forced recovery has left behind can have a majority of their own, so only their stores are remembered.
type Fence struct {
	save func(superseded []string)

	mu         sync.Mutex // guards what follows
	superseded []string   // IDs of stores
	term       app.Term
	current    context.Context // ends with term
	end        context.CancelFunc
}

// NewFence returns a Fence that refuses the stores with the given IDs. save is called whenever that list grows.
func NewFence(superseded []string, save func(superseded []string)) *Fence {
	f := &Fence{superseded: superseded, save: save}
	f.current, f.end = context.WithCancel(context.Background())
	return f
}

// Term returns the latest term that the client has heard from, or the zero value. Config.Fence must be set.
func (c *Client) Term() app.Term { return c.fence.latest() }

func (f *Fence) latest() app.Term {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.term
}

var (
	errOldTerm    = api.Errorf(app.ErrNoLeader, "another term of a leader has begun")
	errSuperseded = api.Errorf(app.ErrNoLeader, "the cluster was recovered without this brain, so cells no longer follow it")
)

// send sends a request and checks the term of its response. A nil Fence checks nothing.
func (f *Fence) send(via *http.Client, req *http.Request) (*http.Response, error) {
	if f == nil {
		return via.Do(req)
	}

	ctx, cancel := context.WithCancelCause(req.Context())
	known := f.latest()
	resp, err := via.Do(req.WithContext(ctx))
	if err != nil {
		cancel(nil)
		return nil, err
	}

	var term app.Term
	_ = json.Unmarshal([]byte(resp.Header.Get(api.TermHeader)), &term) // brains without a leader send none
	current, err := f.admit(term, known, req.Method == http.MethodGet)
	if err != nil {
		resp.Body.Close()
		cancel(nil)
		return nil, err
	}

	forget := context.AfterFunc(current, func() { cancel(errOldTerm) })
	resp.Body = fencedBody{resp.Body, ctx, func() { forget(); cancel(nil) }}
	return resp, nil
}

// refuses reports whether a response with this header comes from a superseded store. f may be nil.
func (f *Fence) refuses(h http.Header) bool {
	if f == nil {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var term app.Term
	return len(f.superseded) > 0 && json.Unmarshal([]byte(h.Get(api.TermHeader)), &term) == nil && slices.Contains(f.superseded, term.Store)
}

// admit decides whether to accept a response from a term. known is the value of f.term when the request was sent. The
// context ends when the response becomes outdated.
func (f *Fence) admit(term, known app.Term, confirmed bool) (context.Context, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if slices.Contains(f.superseded, term.Store) {
		return nil, errSuperseded
	}
	if all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(f.superseded, term.Supersedes)))); len(all) > len(f.superseded) {
		f.superseded = all
		f.save(all)
	}

	switch {
	case term.Number == 0 || !confirmed:
		return context.Background(), nil
	case sameTerm(term, f.term):
	case !sameTerm(known, f.term) && term.Store == f.term.Store && term.Number < f.term.Number:
		return nil, errOldTerm // a response from a newer term arrived first
	default:
		f.end()
		f.term = term
		f.current, f.end = context.WithCancel(context.Background())
	}

	return f.current, nil
}

func sameTerm(a, b app.Term) bool { return a.Store == b.Store && a.Number == b.Number }

type fencedBody struct {
	io.ReadCloser
	request context.Context
	release func()
}

// Read reports the end of the term also if the brain has noticed the cancellation first, and has ended its response properly.
func (b fencedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && context.Cause(b.request) == errOldTerm {
		err = errOldTerm
	}
	return n, err
}

func (b fencedBody) Close() error {
	defer b.release()
	return b.ReadCloser.Close()
}

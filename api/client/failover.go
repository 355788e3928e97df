package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/backoff"
)

const (
	// headStart is how long a brain has to accept a TCP connection before the others are tried too.
	headStart = 250 * time.Millisecond
	// silence is how long a brain may send nothing during an open request before being probed.
	silence = time.Second
	// patience is how much later than another brain the current brain may answer the probe. Switching brains cuts off
	// requests, which may be changes.
	patience = 2 * time.Second
	// probeTimeout limits the search for a brain. Brains hold connections for some seconds during an election.
	probeTimeout = 10 * time.Second
	// maxAttempts is how often a request is sent at most.
	maxAttempts = 8
)

// failover sends each request to the current brain, and to another one if that is safe: if the request never left
// this machine, was refused for lack of a leader, or only reads.
type failover struct {
	c    *Client
	next *http.Transport
}

// CloseIdleConnections is for http.Client.
func (f failover) CloseIdleConnections() { f.next.CloseIdleConnections() }

// RoundTrip implements http.RoundTripper.
func (f failover) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	body := req.Body
	for attempt := 1; ; attempt++ {
		l := f.c.link.Load()
		alone := len(f.c.Addresses()) == 1
		resp, sent, err := f.send(l, req, body, alone)
		again := attempt < maxAttempts && (body == nil || body == http.NoBody || req.GetBody != nil)

		switch {
		case err == nil && !f.refused(resp):
			return resp, nil
		case err != nil && (alone || ctx.Err() != nil):
			return nil, err
		case err != nil && sent && req.Method != http.MethodGet && req.Method != http.MethodHead:
			return nil, &api.Error{
				Kinds: []error{app.ErrUnavailable, err},
				Message: fmt.Sprintf(
					"lost the connection to the brain at %s before it answered, so the request may or may not have taken effect: check, and try again",
					l.base),
			}
		case alone: // a term is ending, unless the brain has already waited for the next one
			again = again && resp.StatusCode == http.StatusServiceUnavailable && !waited(resp)
		default:
			again = again && f.findBrain(ctx, l)
		}
		if !again || !backoff.Sleep(ctx, backoff.Delay(attempt-1, 20*time.Millisecond, time.Second)) {
			return resp, err
		}
		if req.GetBody != nil {
			if body, err = req.GetBody(); err != nil {
				return nil, err
			}
		}
	}
}

// send makes one attempt. sent is false if the brain can't have received any of the request.
func (f failover) send(l *link, req *http.Request, body io.ReadCloser, alone bool) (resp *http.Response, sent bool, err error) {
	var gotConn atomic.Bool
	req = req.WithContext(httptrace.WithClientTrace(l.bind(req.Context()), &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		gotConn.Store(true)
		l.used.Store(true)
	}}))

	to := *req.URL
	to.Host = strings.TrimPrefix(l.base, "https://")
	req.URL = &to
	req.Body = body

	unwatch := func() {}
	if !alone {
		unwatch = f.watch(req.Context(), l)
	}

	if resp, err = f.next.RoundTrip(req); err == nil && resp.StatusCode/100 == 2 && !f.c.fence.refuses(resp.Header) {
		f.c.heard(l, resp.Header)
		if !alone && f.c.watchStreams {
			resp.Body = watchedBody{resp.Body, unwatch}
			return resp, true, nil
		}
	}

	unwatch()
	return resp, gotConn.Load(), err
}

type watchedBody struct {
	io.ReadCloser
	unwatch func()
}

func (b watchedBody) Close() error {
	b.unwatch()
	return b.ReadCloser.Close()
}

// waited reports whether a response comes from a brain that has waited for a leader in vain.
func waited(resp *http.Response) bool {
	return resp.Header.Get(api.NoLeaderHeader) == api.NoLeaderWaited
}

// refused reports whether a response says app.ErrNoLeader, or comes from a brain that the cluster was recovered without.
// If so, its body no longer needs to be closed.
func (f failover) refused(resp *http.Response) bool {
	if f.c.fence.refuses(resp.Header) {
		resp.Body.Close()
		return true
	}
	if resp.StatusCode != http.StatusServiceUnavailable {
		return false
	}

	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<20)) // a truncated body isn't a valid error
	resp.Body.Close()
	resp.Body = io.NopCloser(bytes.NewReader(text))
	var body api.ErrorBody
	return resp.Header.Get(api.NoLeaderHeader) != "" || (json.Unmarshal(text, &body) == nil && body.Error.NoLeader)
}

// watch looks for another brain whenever l's brain has been silent for too long, until stop is called. TCP takes much
// longer to notice a pulled cable, and never notices a process that hangs.
func (f failover) watch(ctx context.Context, l *link) (stop func()) {
	ctx, stop = context.WithCancel(ctx)
	go func() {
		if !l.reached.Load() && backoff.Sleep(ctx, headStart) && !l.reached.Load() {
			f.findBrain(ctx, l)
		}
		for wait := silence; l.open.Err() == nil && backoff.Sleep(ctx, wait); {
			if wait = silence - time.Since(l.last.Load().at); wait <= 0 {
				f.findBrain(ctx, l)
				wait = silence
			}
		}
	}()
	return stop
}

// A search is a run of failover.choose, for which several requests may wait.
type search struct {
	done    chan struct{}
	found   bool // set when done is closed
	waiters int  // guarded by link.mu
	cancel  context.CancelFunc
}

// findBrain replaces l if another brain is better, and reports whether a request is worth sending again.
func (f failover) findBrain(ctx context.Context, l *link) bool {
	l.mu.Lock()
	s := l.search
	if s == nil {
		limited, cancel := context.WithTimeout(l.bind(l.open), probeTimeout)
		s = &search{done: make(chan struct{}), cancel: cancel}
		l.search = s
		go func() {
			defer close(s.done)
			defer cancel()
			s.found = f.choose(limited, l) || l.open.Err() != nil
		}()
	}

	s.waiters++
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		s.waiters--
		if s.waiters == 0 {
			l.search = nil
			s.cancel()
		}
	}()

	select {
	case <-s.done:
		return s.found
	case <-ctx.Done():
		return false
	}
}

// An answer is a brain's reply to a probe for the leader.
type answer struct {
	base    string
	header  http.Header // nil: it didn't answer
	refused bool        // the brain has no leader
}

func (a answer) ok() bool { return a.header != nil && !a.refused }

// choose asks all brains for the leader, and replaces l unless the current brain is as good as the others. If no brain
// has a leader, a brain that says so is better than a silent brain.
func (f failover) choose(ctx context.Context, l *link) (found bool) {
	all := f.c.Addresses()
	answers := make(chan answer, len(all))
	for _, base := range all {
		go func() {
			if base != l.base && l.reached.Load() {
				backoff.Sleep(ctx, headStart)
			}
			answers <- f.ask(ctx, base)
		}()
	}

	var own, best answer // own.base is empty while it's awaited
	var enough <-chan time.Time
wait:
	for range all {
		select {
		case <-enough:
			break wait
		case a := <-answers:
			if a.base == l.base {
				own = a
			} else if a.header != nil && !best.ok() {
				best = a
			}
			if a.header != nil && enough == nil {
				wait := patience
				if !l.used.Load() || own.base != "" { // no request is at stake
					wait = silence
				}
				enough = time.After(wait)
			}
		}

		known := l.last.Load().leader
		if own.ok() || (best.ok() && (own.base != "" || !l.used.Load() || (known != "" && known != leaderIn(best.header)))) {
			break
		}
	}

	switch {
	case own.ok():
		f.c.heard(l, own.header)
	case best.ok(), best.refused && !own.refused:
		next := newLink(best.base)
		next.reached.Store(true)
		f.c.replace(l, next)
	default:
		return false
	}

	return true
}

// ask asks a brain for the leader.
func (f failover) ask(ctx context.Context, base string) answer {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+api.LeaderPath, nil)
	for err == nil {
		var resp *http.Response
		if resp, err = f.next.RoundTrip(req); err != nil {
			break
		}

		refused := f.refused(resp)
		resp.Body.Close()
		if resp.StatusCode == http.StatusNoContent || waited(resp) {
			return answer{base, resp.Header, refused}
		}
		if !refused || !backoff.Sleep(ctx, 100*time.Millisecond) { // the term is ending, and the next term may begin soon
			break
		}
	}

	return answer{base: base}
}

func leaderIn(h http.Header) string {
	leader, _, _ := strings.Cut(h.Get(api.BrainsHeader), ",")
	return leader
}

// Addresses returns the URLs of all brains that the client knows, beginning with URL.
func (c *Client) Addresses() []string { return withFirst(c.URL(), *c.brains.Load()) }

// withFirst returns first and the valid addresses in others as URLs, each once.
func withFirst(first string, others []string) []string {
	all := []string{first}
	for _, address := range others {
		if base, err := baseURL(strings.TrimSpace(address)); err == nil && !slices.Contains(all, base) {
			all = append(all, base)
		}
	}
	return all
}

// heard notes a successful response on l, and learns the brains from its header.
func (c *Client) heard(l *link, h http.Header) {
	l.last.Store(&response{time.Now(), leaderIn(h)})
	if c.onBrains == nil {
		return
	}

	c.learning.Lock()
	defer c.learning.Unlock()

	if c.link.Load() != l {
		return
	}

	var brains []string
	if list := h.Get(api.BrainsHeader); list != "" {
		brains = strings.Split(list, ",")
		for i := range brains {
			brains[i] = strings.TrimSpace(brains[i])
		}
		slices.Sort(brains) // a new leader is no news
		brains = append(brains, c.home)
	}

	c.brains.Store(&brains)
	if now := c.Addresses(); !slices.Equal(now, c.told) {
		c.told = now
		c.onBrains(now)
	}
}

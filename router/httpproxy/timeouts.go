package httpproxy

import (
	"context"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"lattice/router"
)

// requestTimers enforce the timeouts of a route. nil means no timeouts.
type requestTimers struct {
	timeouts    router.Timeouts
	cancel      context.CancelFunc // aborts the request
	headerTimer *time.Timer        // until the response starts; may be nil
	totalTimer  *time.Timer        // until the response ends; may be nil
	timedOut    atomic.Bool
}

// serveHTTP forwards the request with the timeouts of its route.
func (r *request) serveHTTP(w http.ResponseWriter, req *http.Request) {
	if r.Policy != nil && r.Policy.Timeouts != (router.Timeouts{}) {
		ctx, cancel := context.WithCancel(req.Context())
		defer cancel()
		r.timers = newRequestTimers(r.Policy.Timeouts, cancel)
		defer r.timers.stop()
		req = req.WithContext(ctx)
	}
	if req.ContentLength != 0 {
		req = r.borrowBody(req)
	}
	r.reverseProxy().ServeHTTP(w, req)
}

func newRequestTimers(timeouts router.Timeouts, cancel context.CancelFunc) *requestTimers {
	t := &requestTimers{timeouts: timeouts, cancel: cancel}
	if timeouts.Header > 0 {
		t.headerTimer = time.AfterFunc(timeouts.Header, t.expire)
	}
	if timeouts.Total > 0 {
		t.totalTimer = time.AfterFunc(timeouts.Total, t.expire)
	}
	return t
}

// expire aborts the request after a timeout.
func (t *requestTimers) expire() {
	t.timedOut.Store(true)
	t.cancel()
}

// expired reports whether a timeout has aborted the request.
func (t *requestTimers) expired() bool { return t != nil && t.timedOut.Load() }

// restart lets the timeouts begin again.
func (t *requestTimers) restart() {
	if t != nil && t.headerTimer != nil {
		t.headerTimer.Reset(t.timeouts.Header)
	}
	if t != nil && t.totalTimer != nil {
		t.totalTimer.Reset(t.timeouts.Total)
	}
}

func (t *requestTimers) stop() {
	if t == nil {
		return
	}
	for _, t := range []*time.Timer{t.headerTimer, t.totalTimer} {
		if t != nil {
			t.Stop()
		}
	}
}

// responseStarted is called when the response has started. Tunnels only have
// the idle timeout.
func (t *requestTimers) responseStarted(res *http.Response) {
	if t == nil {
		return
	}
	if t.headerTimer != nil {
		t.headerTimer.Stop()
	}

	tunnel := res.StatusCode == http.StatusSwitchingProtocols
	if tunnel && t.totalTimer != nil {
		t.totalTimer.Stop()
	}
	if t.timeouts.Idle == 0 {
		return
	}

	b := &idleTimeoutBody{ReadCloser: res.Body, idle: t.timeouts.Idle, timer: time.AfterFunc(t.timeouts.Idle, t.expire)}
	if rw, ok := res.Body.(io.ReadWriteCloser); ok && tunnel {
		res.Body = &idleTimeoutTunnel{b, rw}
	} else {
		res.Body = b
	}
}

// An idleTimeoutBody is a response body that aborts the request when no data
// was read for the idle timeout.
type idleTimeoutBody struct {
	io.ReadCloser
	idle  time.Duration
	timer *time.Timer
}

func (b *idleTimeoutBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.timer.Reset(b.idle)
	return n, err
}

func (b *idleTimeoutBody) Close() error {
	b.timer.Stop()
	return b.ReadCloser.Close()
}

// An idleTimeoutTunnel is an idleTimeoutBody for both directions of a tunnel.
type idleTimeoutTunnel struct {
	*idleTimeoutBody
	w io.Writer
}

func (t *idleTimeoutTunnel) Write(p []byte) (int, error) {
	t.timer.Reset(t.idle)
	return t.w.Write(p)
}

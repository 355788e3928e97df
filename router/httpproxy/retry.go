package httpproxy

import (
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"

	"lattice/router"
)

// RoundTrip sends the request to the assigned instance and, as long as that fails and a retry is safe, to other
// instances. RoundTrip implements http.RoundTripper for the reverse proxy.
func (r *request) RoundTrip(out *http.Request) (*http.Response, error) {
	for {
		a := newAttempt(out)
		mayWait := r.Backend.StopsWhenIdle
		if mayWait {
			r.timers.stop()
			a.trace.GotConn = r.stopWaiting
		}
		if a.body != nil {
			r.SetKind(router.Upload)
		}

		res, err := r.proxy.transport(r.Upstream, r.transportKind(a)).RoundTrip(a.req)
		if err == nil {
			r.Connected()
			if a.body != nil && router.RejectsUpload(res.StatusCode) && endsWithConnection(res) {
				res.Body = rejectionBody{res.Body}
			}
			return res, nil
		}
		if err = r.retryAfter(a, err); err != nil {
			return nil, err
		}
		if mayWait {
			r.timers.restart()
		}
		out = r.readdress(out)
	}
}

// stopWaiting is called with the connection to an instance that stops when idle.
func (r *request) stopWaiting(httptrace.GotConnInfo) {
	r.StopWaiting(r.Router.Now())
	r.timers.restart()
}

// A refusal is an error with the response that the client gets for it.
type refusal struct{ response *router.ErrorResponse }

func (e refusal) Error() string { return e.response.Message }

// retryAfter is called when a failed with err. If a retry is safe, it prepares the next attempt and returns nil.
func (r *request) retryAfter(a *attempt, err error) error {
	switch {
	case r.in.Context().Err() != nil || r.timers.expired():
		return err
	case r.LeftAsleep(err) && a.bodyUnread() && r.StartOver(err):
		if errResp := r.assignOrWait(); errResp != nil {
			return refusal{errResp}
		}
	case r.StillWaking(err) && a.bodyUnread():
		if !r.Hold(0) {
			return refusal{router.TooManyWaiting()}
		}
	case !r.Request.RetryAfter(err, a.bodyUnread, func() bool { return a.retryable(err) }):
		return err
	}

	return nil
}

// transportKind returns how to send a. The instance may be about to close an idle connection. If
// so, http.Transport sends some requests again; all others get a new connection.
func (r *request) transportKind(a *attempt) transportKind {
	switch {
	case r.useHTTP2(a.req):
		return overHTTP2
	case a.body != nil, !a.idempotent(), a.req.Method == http.MethodPut, a.req.Method == http.MethodDelete:
		return singleUseHTTP1
	}
	return keepAliveHTTP1
}

// useHTTP2 reports whether to send the request with HTTP/2: if the route is
// configured that way, and otherwise for gRPC, which requires it. Upgrades only
// exist in HTTP/1.
func (r *request) useHTTP2(req *http.Request) bool {
	if req.Header["Upgrade"] != nil || (r.Policy != nil && r.Policy.NeverH2C) {
		return false
	}
	return (r.Policy != nil && r.Policy.AlwaysH2C) ||
		(req.ProtoMajor == 2 && strings.HasPrefix(req.Header.Get("Content-Type"), "application/grpc"))
}

// An attempt is one try to send a request to an instance.
type attempt struct {
	req             *http.Request
	trace           httptrace.ClientTrace
	body            *attemptBody // nil: no body
	responseStarted atomic.Bool  // at least one byte was received
}

func newAttempt(out *http.Request) *attempt {
	a := &attempt{}
	a.trace.GotFirstResponseByte = func() { a.responseStarted.Store(true) }
	a.req = out.WithContext(httptrace.WithClientTrace(out.Context(), &a.trace))
	if out.Body != nil {
		a.body = &attemptBody{body: out.Body}
		a.req.Body = a.body
	}
	return a
}

// bodyUnread reports whether nothing of the body was read, so that another attempt can send the body. This attempt can
// no longer read the body afterwards.
func (a *attempt) bodyUnread() bool { return a.body == nil || a.body.seal() }

// retryable reports whether resending is safe although the instance may have received the request: the connection was
// closed before the response, and either the body wasn't read yet or the request has no body and is idempotent.
func (a *attempt) retryable(err error) bool {
	if a.responseStarted.Load() || router.IsTimeout(err) {
		return false
	}
	if a.body != nil {
		return a.bodyUnread()
	}
	return a.idempotent()
}

// idempotent reports whether the instance may receive the request twice.
func (a *attempt) idempotent() bool {
	return router.IsIdempotent(a.req.Method) || a.req.Header["Idempotency-Key"] != nil || a.req.Header["X-Idempotency-Key"] != nil
}

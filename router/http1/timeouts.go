package http1

import (
	"context"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"lattice/internal/backoff"
	"lattice/router"
)

// monitorInterval is how often all connections are checked. Timers for each request would
// cost more.
const monitorInterval = 500 * time.Millisecond

// checkConnTimeouts closes a connection that has exceeded a timeout, and aborts its
// request if the client has disconnected.
func (l *eventLoop) checkConnTimeouts(c *clientConn) {
	defer l.recoverPanic(c)
	took := l.now - c.phaseStart
	switch c.phase {
	case phaseReadingHead, phaseIdle:
		if (c.phase == phaseReadingHead && took > router.ReadHeaderTimeout) || took > router.IdleTimeout || (c.closeAt > 0 && l.now > c.closeAt) {
			l.closeConn(c)
		}
	case phaseHeld:
		if c.socket.peerClosed && (c.tls != nil || atEOF(c.socket.fd)) {
			l.abortConn(c)
		} else {
			l.retryHeld(c)
		}
	case phaseLingering:
		if took > lingerTimeout {
			l.closeConn(c)
		}
	case phaseFinishingUpload:
		if took > uploadGracePeriod {
			l.endResponse(c)
		}
	case phaseConnecting, phaseAwaitingResponse, phaseSendingResponse, phaseTunnel:
		l.checkRequestTimeouts(c, took)
	}
}

func (l *eventLoop) checkRequestTimeouts(c *clientConn, took time.Duration) {
	switch {
	case c.phase != phaseTunnel && c.socket.peerClosed && took >= monitorInterval && (c.tls != nil || atEOF(c.socket.fd)):
		l.abortConn(c)
	case c.overdue(l.now):
		if c.phase == phaseSendingResponse || c.phase == phaseTunnel {
			l.abortResponse(c)
		} else {
			l.closeUpstream(c)
			c.proxyReq.Complete = true
			l.respondError(c, router.UpstreamError(os.ErrDeadlineExceeded), c.req.HasBody())
		}
	case c.phase == phaseConnecting:
		if took > router.DialTimeout {
			l.attemptFailed(c, dialError(unix.ETIMEDOUT))
		}
	case c.upstream != nil && took > router.DialTimeout && router.HostUnresponsive(c.upstream.fd):
		if c.phase == phaseAwaitingResponse {
			l.attemptFailed(c, router.ErrHostUnresponsive)
		} else {
			l.abortResponse(c)
		}
	case c.phase == phaseAwaitingResponse && c.body.expectContinue && took > router.ExpectContinueTimeout:
		l.sendContinue(c)
	}
}

// overdue reports whether the instance has exceeded a timeout of the route.
func (c *clientConn) overdue(now time.Duration) bool {
	var t router.Timeouts
	if p := c.proxyReq.Policy; p != nil {
		t = p.Timeouts
	}

	idle := t.Idle > 0 && now-c.response.lastActivity > t.Idle
	age := c.proxyReq.Age(now)
	switch c.phase {
	case phaseConnecting:
		if c.proxyReq.Backend.StopsWhenIdle {
			return false
		}
	case phaseTunnel:
		return idle
	case phaseSendingResponse:
		return idle || (t.Total > 0 && age > t.Total)
	}

	if t.Header == 0 {
		t.Header = router.DefaultResponseTimeout
	}
	return age > t.Header || (t.Total > 0 && age > t.Total)
}

// monitorConns enforces the timeouts of all connections until ctx is done.
func (s *server) monitorConns(ctx context.Context) {
	tick := time.NewTimer(backoff.UntilTick(monitorInterval))
	defer tick.Stop()

	for {
		s.date.set(time.Now())
		select {
		case <-ctx.Done():
			return
		case <-s.router.TableChanged():
			if s.router.HeldRequests() > 0 {
				for _, l := range s.loops {
					l.post(l.retryAllHeld)
				}
			}
			continue
		case <-tick.C:
		}

		interval := time.Second // for the date
		for _, l := range s.loops {
			if l.inUse.Load() { // waking its thread costs more than all else in an idle router
				l.post(l.checkTimeouts)
				interval = monitorInterval
			}
		}

		tick.Reset(backoff.UntilTick(interval))
		s.netHTTP.CloseUnresponsive()
	}
}

// An httpDate is the current value of the Date header. It is formatted every
// second instead of for each response.
type httpDate struct{ text atomic.Pointer[string] }

func (d *httpDate) set(now time.Time) {
	s := now.UTC().Format(http.TimeFormat)
	d.text.Store(&s)
}

func (d *httpDate) String() string { return *d.text.Load() }

package ingress

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"lattice/app"
	"lattice/internal/notify"
	"lattice/router"
)

const (
	// The access log is rate-limited, so that it doesn't displace an app's own
	// lines in the brain's logs. Requests beyond the limit are only counted.
	accessLinesPerSecond = 100  // lines per second and app
	accessBurst          = 1000 // lines per app in a burst

	accessFlushInterval = 200 * time.Millisecond // how long lines are collected before they are sent
	accessIdleTimeout   = 10 * time.Minute       // after this time without requests, an app's state is deleted
)

// An accessLog adds a line for each request to the log of its app.
type accessLog struct {
	queue     interface{ Append([]app.LogLine) }
	format    accessFormat
	processID string        // random part of the GUIDs of this process
	wake      notify.Signal // lines are pending

	mu      sync.Mutex // guards what follows
	apps    map[string]*appAccess
	pending []app.LogLine
	guids   int // number of GUIDs so far
}

// appAccess is the state of the access log for one app.
type appAccess struct {
	guid      string
	seq       uint64
	skipped   uint64 // requests that were not logged since the last line
	limit     *rate.Limiter
	updatedAt time.Time // when the last request ended
}

func newAccessLog(queue interface{ Append([]app.LogLine) }, form accessFormat) *accessLog {
	return &accessLog{queue: queue, format: form, processID: rand.Text()[:8], wake: notify.NewSignal(), apps: map[string]*appAccess{}}
}

// add logs a request or connection. It is router.Options.OnAccess and doesn't
// block.
func (l *accessLog) add(a *router.AccessEntry) {
	done := a.Time.Add(a.Duration)
	l.mu.Lock()
	defer l.mu.Unlock()

	s := l.apps[a.App]
	if s == nil {
		l.guids++
		guid := fmt.Sprintf("%s%s.%d", app.AccessGUIDPrefix, l.processID, l.guids)
		s = &appAccess{guid: guid, limit: rate.NewLimiter(accessLinesPerSecond, accessBurst)}
		l.apps[a.App] = s
	}
	if done.After(s.updatedAt) {
		s.updatedAt = done
	}
	defer l.wake.Notify()
	if !s.limit.AllowN(s.updatedAt, 1) {
		s.skipped++
		return
	}

	l.addSkippedNotice(a.App, s, done)
	s.seq++
	l.pending = append(l.pending, app.LogLine{
		App:    a.App,
		Index:  max(0, a.Index),
		GUID:   s.guid,
		Seq:    s.seq,
		At:     done,
		Stream: app.Platform,
		Source: app.SourceRouter,
		Text:   string(l.format(nil, a)),
	})
}

// addSkippedNotice adds a line with the number of requests that were not
// logged, if there are any. The caller must hold mu.
func (l *accessLog) addSkippedNotice(name string, s *appAccess, at time.Time) {
	if s.skipped == 0 {
		return
	}
	s.seq += s.skipped
	l.pending = append(l.pending, app.LogLine{
		App:    name,
		GUID:   s.guid,
		Seq:    s.seq,
		At:     at,
		Stream: app.Platform,
		Source: app.SourceLog,
		Text:   fmt.Sprintf("%d requests not logged: the limit is %d per second", s.skipped, accessLinesPerSecond),
	})
	s.skipped = 0
}

// Run sends the collected lines to the queue until ctx is done.
func (l *accessLog) Run(ctx context.Context) error {
	wait := time.NewTimer(0)
	defer wait.Stop()

	for {
		select {
		case <-ctx.Done():
			l.flush(time.Now())
			return nil
		case <-l.wake:
		}

		wait.Reset(accessFlushInterval)
		select {
		case <-ctx.Done():
		case <-wait.C:
		}
		l.flush(time.Now())
	}
}

// flush sends all pending lines and deletes the state of idle apps.
func (l *accessLog) flush(now time.Time) {
	l.mu.Lock()
	for name, s := range l.apps {
		l.addSkippedNotice(name, s, now)
		if now.Sub(s.updatedAt) > accessIdleTimeout {
			delete(l.apps, name)
		}
	}
	lines := l.pending
	l.pending = nil
	l.mu.Unlock()

	if len(lines) > 0 {
		l.queue.Append(lines)
	}
}

// appendAccessText appends the line about a request or connection in the
// default format. Values sent by the client are quoted, so that they can't
// forge other fields. Package accesslog parses these lines.
func appendAccessText(b []byte, a *router.AccessEntry) []byte {
	b = append(b, a.Client...)
	b = append(b, ' ')
	if a.Proto == "TCP" {
		b = appendQuoted(b, "TCP "+a.Host+a.Target)
		b = fmt.Appendf(b, " %d received %d sent", a.BytesReceived, a.BytesSent)
	} else {
		b = appendQuoted(b, a.Method+" "+a.Host+a.Target+" "+a.Proto)
		b = append(b, ' ')
		b = strconv.AppendInt(b, int64(a.Status), 10)
		b = append(b, ' ')
		b = append(b, numberOrDash(int(a.BytesSent), a.BytesSent >= 0)...)
	}

	b = fmt.Appendf(b, " %.4fs to ", a.Duration.Seconds())
	if a.Index >= 0 {
		b = fmt.Appendf(b, "%d@%s", a.Index, a.Addr)
	} else {
		b = append(b, '-')
	}

	for _, f := range [][2]string{
		{"referer", a.Referer}, {"agent", a.UserAgent}, {"forwarded_for", a.ForwardedFor}, {"request_id", a.ID}, {"failure", a.Error},
	} {
		if f[1] != "" {
			b = append(b, ' ')
			b = append(b, f[0]...)
			b = append(b, '=')
			b = appendQuoted(b, f[1])
		}
	}

	return b
}

// appendQuoted appends s in quotes, truncated if it is very long.
func appendQuoted(b []byte, s string) []byte {
	const most = 2000 // bytes
	if len(s) <= most {
		return strconv.AppendQuote(b, s)
	}
	return append(strconv.AppendQuote(b, s[:most]), "…"...)
}

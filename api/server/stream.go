package server

import (
	"bytes"
	"context"
	"encoding/json"
	"hash/maphash"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

const (
	streamStallTimeout = 2 * time.Minute // how long a client may not read before it is disconnected
	streamStopTimeout  = time.Second     // the same when the server stops
	streamChunk        = 64 << 10        // bytes to buffer before writing
)

// errStopping ends streams when the server stops.
var errStopping = api.Errorf(app.ErrUnavailable, "the brain is stopping")

// A stream sends JSON values to a client, one per line, and empty lines as
// heartbeats. Only one goroutine may send.
type stream struct {
	w                 gin.ResponseWriter
	write             func(*bytes.Buffer, any) error // encodes one value
	redact            bool                           // redact secrets
	ctl               *http.ResponseController
	heartbeatInterval time.Duration
	cancel            context.CancelCauseFunc // cancels the handler's context

	mu             sync.Mutex // guards this group; held during writes, which can take long
	buf            bytes.Buffer
	checksum       uint64 // for sendIfNew; the last desired state of each cell would take much memory
	failed         bool
	heartbeatTimer *time.Timer

	deadlineMu sync.Mutex // guards the write deadline; never held during writes
	stopping   bool
	closed     bool
}

// stream calls run, which sends values. Its context ends when the client
// disconnects or loses access, or when the server stops. Any error, except
// for a disconnected client, becomes the last line.
func (s *server) stream(c *gin.Context, run func(context.Context, *stream) error) {
	s.streamAs(c, "application/x-ndjson", writeLine, run)
}

// streamAs is stream with another media type, whose values are encoded by
// write and separated by empty lines.
func (s *server) streamAs(c *gin.Context, kind string, write func(*bytes.Buffer, any) error, run func(context.Context, *stream) error) {
	ctx, cancel := context.WithCancelCause(c.Request.Context())
	defer cancel(nil)
	out := &stream{w: c.Writer, write: write, redact: mustRedact(c), ctl: controller(c.Writer), heartbeatInterval: s.cfg.Heartbeat, cancel: cancel}
	out.start(kind)
	defer out.close()
	defer context.AfterFunc(s.cfg.Done, func() {
		cancel(errStopping)
		out.shortenDeadline()
	})()
	in := callerContext(c)
	defer context.AfterFunc(in, func() {
		cancel(context.Cause(in))
		out.shortenDeadline()
	})()
	err := run(ctx, out)
	switch {
	case c.Request.Context().Err() != nil:
		return
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case err != nil && api.StatusCode(err) == http.StatusInternalServerError:
		s.cfg.Log.Error("stream failed", "path", c.Request.URL.Path, "err", err)
	}
	if err != nil {
		_ = send(out, api.NewErrorBody(err)) // ignore errors: the client sees that the connection ends
	}
}

// controller returns a controller of the underlying writer, because the
// Flush of gin's writer doesn't return errors.
func controller(w gin.ResponseWriter) *http.ResponseController {
	if u, ok := w.(interface{ Unwrap() http.ResponseWriter }); ok {
		return http.NewResponseController(u.Unwrap())
	}
	return http.NewResponseController(w)
}

// start sends the header, so that the client knows it has access.
func (s *stream) start(kind string) {
	s.w.Header().Set("Content-Type", kind)
	s.w.Header().Set("X-Accel-Buffering", "no") // otherwise nginx buffers lines
	s.w.WriteHeaderNow()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heartbeatTimer = time.AfterFunc(s.heartbeatInterval, s.heartbeat)
	s.flush()
}

// writeLine encodes a value as JSON.
func writeLine(w *bytes.Buffer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// send sends values and returns when they are written to the network.
func send[T any](s *stream, values ...T) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer func() { s.buf = bytes.Buffer{} }() // idle streams keep no buffer
	for _, v := range values {
		if err := s.write(&s.buf, s.redacted(v)); err != nil {
			return err
		}
		if s.buf.Len() >= streamChunk {
			if err := s.flush(); err != nil {
				return err
			}
		}
	}
	return s.flush()
}

// redacted returns v as the client may see it.
func (s *stream) redacted(v any) any {
	if s.redact {
		return redact(v)
	}
	return v
}

func (s *stream) heartbeat() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.buf.WriteByte('\n')
	s.flush()
}

// flush writes buf; mu must be held. After an error it does nothing.
func (s *stream) flush() error {
	if s.failed {
		return io.ErrClosedPipe
	}
	s.extendDeadline(streamStallTimeout)
	_, err := s.w.Write(s.buf.Bytes())
	s.buf.Reset()
	if err == nil {
		err = s.ctl.Flush()
	}
	if err != nil {
		s.failed = true
		s.heartbeatTimer.Stop()
		s.cancel(err)
		return err
	}
	// Rounded, so that the heartbeats of many streams wake the brain only once.
	now := time.Now()
	s.heartbeatTimer.Reset(now.Add(s.heartbeatInterval).Truncate(s.heartbeatInterval / 16).Sub(now))
	return nil
}

// close releases the connection for the next request.
func (s *stream) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed = true
	s.heartbeatTimer.Stop()
	s.deadlineMu.Lock()
	defer s.deadlineMu.Unlock()
	s.closed = true
	if !s.stopping {
		_ = s.ctl.SetWriteDeadline(time.Time{}) // for the next request on this connection
	}
}

// extendDeadline sets the deadline of the next write.
func (s *stream) extendDeadline(d time.Duration) {
	s.deadlineMu.Lock()
	defer s.deadlineMu.Unlock()
	if !s.stopping {
		_ = s.ctl.SetWriteDeadline(time.Now().Add(d)) // without support for deadlines, a stalled write lasts until the client disconnects
	}
}

// shortenDeadline makes pending and future writes to a client that doesn't
// read fail soon.
func (s *stream) shortenDeadline() {
	s.deadlineMu.Lock()
	defer s.deadlineMu.Unlock()
	if !s.closed && !s.stopping {
		s.stopping = true
		_ = s.ctl.SetWriteDeadline(time.Now().Add(streamStopTimeout))
	}
}

// A watchSource is a value to watch.
type watchSource struct {
	changed  func() <-chan struct{} // closed at the next change, maybe of another value
	get      func() (any, error)
	interval time.Duration // minimum time between updates, to limit the cost of many changes
}

// sendIfNew sends v, unless it is the same as at the last call.
func (s *stream) sendIfNew(v any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer func() { s.buf = bytes.Buffer{} }()
	if err := s.write(&s.buf, s.redacted(v)); err != nil {
		return err
	}
	sum := maphash.Bytes(checksumSeed, s.buf.Bytes())
	if sum == s.checksum {
		return nil
	}
	s.checksum = sum
	return s.flush()
}

var checksumSeed = maphash.MakeSeed()

// maxWatchInterval is the upper limit of the time between updates.
const maxWatchInterval = time.Second

// watch streams the current value of src and every change. Changes aren't
// queued: a slow client skips intermediate values and gets the latest.
func (s *server) watch(c *gin.Context, src watchSource) {
	changed := src.changed() // before get, or a change in between would be missed
	v, err := src.get()
	if err != nil {
		s.respondError(c, err)
		return
	}
	s.stream(c, func(ctx context.Context, out *stream) error {
		for began := time.Now(); ; {
			if err := out.sendIfNew(v); err != nil {
				return err
			}
			v = nil // not kept while waiting
			// Expensive values are updated less often, so that many changes
			// are combined into few updates.
			pause := max(src.interval, min(4*time.Since(began), maxWatchInterval))
			if err := waitForChange(ctx, changed, pause); err != nil {
				return err
			}
			began, changed = time.Now(), src.changed()
			if v, err = src.get(); err != nil {
				return err
			}
		}
	})
}

// waitForChange returns after the next change, but not before pause has
// passed.
func waitForChange(ctx context.Context, changed <-chan struct{}, pause time.Duration) error {
	looked := time.Now()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-changed:
	}
	rest := time.NewTimer(time.Until(looked.Add(pause)))
	defer rest.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-rest.C:
		return nil
	}
}

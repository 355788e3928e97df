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
	"lattice/app/redact"
	"lattice/internal/backoff"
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
	w                 streamWriter
	path              string                         // of the request
	caller            context.Context                // ends when the client loses access
	write             func(*bytes.Buffer, any) error // encodes one value
	redact            bool                           // redact secrets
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

// A streamWriter is the body of a response.
type streamWriter interface {
	io.Writer
	Flush() error
	SetWriteDeadline(time.Time) error
}

func newStream(c *gin.Context, w streamWriter, write func(*bytes.Buffer, any) error) *stream {
	return &stream{w: w, path: c.Request.URL.Path, caller: callerContext(c), write: write, redact: mustRedact(c)}
}

// A streamFunc sends values. Its context ends when the client disconnects or
// loses access, or when the server stops. Any error, except for a disconnected
// client, becomes the last line.
type streamFunc func(context.Context, *stream) error

// stream responds with the values that run sends.
func (s *server) stream(c *gin.Context, run streamFunc) {
	s.streamAs(c, api.JSONLines, writeLine, run)
}

// streamAs is stream with another media type, whose values are encoded by
// write and separated by empty lines.
func (s *server) streamAs(c *gin.Context, kind string, write func(*bytes.Buffer, any) error, run streamFunc) {
	readTurnOf(c).end()
	c.Header("Content-Type", kind)
	c.Header("X-Accel-Buffering", "no") // otherwise nginx buffers lines
	c.Writer.WriteHeaderNow()
	body := struct {
		io.Writer
		*http.ResponseController
	}{c.Writer, http.NewResponseController(unwrap(c.Writer))}
	s.serveStream(c.Request.Context(), newStream(c, body, write), run)
}

// serveStream calls run. connected ends when the client disconnects.
func (s *server) serveStream(connected context.Context, out *stream, run streamFunc) {
	ctx, cancel := context.WithCancelCause(connected)
	defer cancel(nil)

	out.heartbeatInterval = s.cfg.Heartbeat
	out.cancel = cancel
	out.start()
	defer out.close()
	defer context.AfterFunc(s.cfg.Done, func() {
		cancel(errStopping)
		out.shortenDeadline()
	})()
	defer context.AfterFunc(out.caller, func() {
		cancel(context.Cause(out.caller))
		out.shortenDeadline()
	})()

	err := run(ctx, out)
	switch {
	case connected.Err() != nil:
		return
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case err != nil && api.StatusCode(err) == http.StatusInternalServerError:
		s.cfg.Log.Error("stream failed", "path", out.path, "err", err)
	}

	if err != nil {
		_ = send(out, api.NewErrorBody(err)) // ignore errors: the client sees that the connection ends
	}
}

// unwrap returns the underlying writer, because gin's Flush doesn't return errors, and gin's Hijack panics where
// hijacking isn't supported.
func unwrap(w gin.ResponseWriter) http.ResponseWriter {
	if u, ok := w.(interface{ Unwrap() http.ResponseWriter }); ok {
		return u.Unwrap()
	}
	return w
}

// start sends the header, so that the client knows it has access.
func (s *stream) start() {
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
		return redact.ForViewer(v)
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

	if err := s.writeBuffer(); err != nil {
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

func (s *stream) writeBuffer() error {
	defer s.buf.Reset()

	s.extendDeadline(streamStallTimeout)
	if _, err := s.w.Write(s.buf.Bytes()); err != nil {
		return err
	}
	return s.w.Flush()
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
		_ = s.w.SetWriteDeadline(time.Time{}) // for the next request on this connection
	}
}

// extendDeadline sets the deadline of the next write.
func (s *stream) extendDeadline(d time.Duration) {
	s.deadlineMu.Lock()
	defer s.deadlineMu.Unlock()
	if !s.stopping {
		_ = s.w.SetWriteDeadline(time.Now().Add(d)) // without support for deadlines, a stalled write lasts until the client disconnects
	}
}

// shortenDeadline makes pending and future writes to a client that doesn't
// read fail soon.
func (s *stream) shortenDeadline() {
	s.deadlineMu.Lock()
	defer s.deadlineMu.Unlock()
	if !s.closed && !s.stopping {
		s.stopping = true
		_ = s.w.SetWriteDeadline(time.Now().Add(streamStopTimeout))
	}
}

// A watchSource is a value to watch.
type watchSource struct {
	changed  func() <-chan struct{} // closed at the next change, maybe of another value
	get      func() (any, error)
	interval time.Duration // least time between updates on average, to limit the cost of many changes
	release  func()        // called when the watch has ended; may be nil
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
// queued: a slow client skips intermediate values and gets the latest. respond is
// s.stream or s.cellStream.
func (s *server) watch(c *gin.Context, respond func(*gin.Context, streamFunc), src watchSource) {
	if src.release == nil {
		src.release = func() {}
	}
	changed := src.changed() // before get, or a change in between would be missed
	v, err := src.get()
	if err != nil {
		src.release()
		s.respondError(c, err)
		return
	}

	turn := readTurnOf(c)
	if turn != nil {
		v = nil // not kept while waiting for the next turn
	}

	throttle := backoff.Throttle{Interval: src.interval, Longest: maxWatchInterval}
	respond(c, func(ctx context.Context, out *stream) error {
		defer src.release()
		for {
			if err := turn.take(ctx); err != nil {
				return err
			}

			began := time.Now()
			if v == nil {
				changed = src.changed()
				if v, err = src.get(); err != nil {
					return err
				}
			}
			if err := out.sendIfNew(v); err != nil {
				return err
			}

			v = nil // not kept while waiting
			turn.end()
			if !throttle.Sleep(ctx, began) {
				return ctx.Err()
			}

			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-changed:
			}
		}
	})
}

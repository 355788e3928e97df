package exec

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/app/sessions"
)

// A Session is the brain's end of a connection to a program or port in a container. Session implements sessions.Conn.
type Session struct {
	broker    *Broker
	order     sessions.Spec
	id        string
	startedAt time.Time
	quiet     bool // emits no events

	ctx          context.Context // done when the session has to end
	cancel       context.CancelCauseFunc
	stopWatching func() bool
	timer        *time.Timer

	connected chan struct{} // closed when link is set
	link      sessions.Conn // set once, under broker.mu
	closed    chan struct{} // closed by Close
	closing   atomic.Bool

	mu     sync.Mutex // guards the fields below
	result *sessions.End
}

// end ends the session; why is the error that both sides get.
func (s *Session) end(why error) {
	s.cancel(why)
	select {
	case <-s.connected:
		s.link.Abort()
	default:
	}
}

// Receive returns the next frame from the instance. If the session was ended, the error
// is the reason.
func (s *Session) Receive() (sessions.Channel, []byte, error) {
	ch, data, err := s.link.Receive()
	switch {
	case s.ctx.Err() != nil:
		return 0, nil, context.Cause(s.ctx)
	case err != nil:
		return 0, nil, fmt.Errorf("lost the connection to the cell %s: %w", s.order.Target.Cell, app.ErrUnavailable)
	case ch == sessions.ChanEnd:
		var e sessions.End
		if err := json.Unmarshal(data, &e); err != nil {
			return 0, nil, fmt.Errorf("read the end of the session: %w", err)
		}
		s.recordEnd(e)
	}

	return ch, data, nil
}

func (s *Session) recordEnd(e sessions.End) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.result == nil {
		s.result = &e
	}
}

// Send sends a frame to the instance.
func (s *Session) Send(ch sessions.Channel, data []byte) error {
	if err := s.link.Send(ch, data); err != nil {
		return errors.Join(err, context.Cause(s.ctx))
	}
	return nil
}

// Close ends the session and kills the program, if still running.
func (s *Session) Close() error {
	if !s.closing.Swap(true) {
		s.finish()
	}
	<-s.closed
	return nil
}

// Abort is the same as Close.
func (s *Session) Abort() { s.Close() }

func (s *Session) finish() {
	s.mu.Lock()
	last := s.result
	s.mu.Unlock()

	s.stopWatching()
	s.timer.Stop()
	select {
	case <-s.connected:
		if last == nil {
			s.link.Abort()
		} else if err := s.link.Close(); err != nil {
			s.link.Abort()
		}
		s.broker.emit(app.EventSessionClosed, s, s.summary(last))
	default:
	}
	s.cancel(errors.New("the session is over"))
	b := s.broker

	b.mu.Lock()
	delete(b.open, s.id)
	b.mu.Unlock()
	close(s.closed)
	b.running.Done()
}

// summary describes the session and how it ended, for the event.
func (s *Session) summary(last *sessions.End) string {
	text := s.order.Request.Summary() + ", after " + time.Since(s.startedAt).Round(time.Millisecond).String() + ": "
	switch why := context.Cause(s.ctx); {
	case last != nil && last.Reason != "":
		return text + last.Reason
	case last != nil:
		return text + fmt.Sprintf("exit code %d", last.Code)
	case why != nil:
		return text + why.Error()
	}
	return text + "the other side disconnected"
}

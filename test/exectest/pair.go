// Package exectest helps to test sessions: connections in memory, and a runtime that runs "containers" as processes of
// this machine.
package exectest

import (
	"io"
	"slices"
	"sync"

	"lattice/app/sessions"
)

// bufferedFrames limits the frames in transit, like the buffers of a network.
const bufferedFrames = 16

// Pair returns both ends of an in-memory connection.
func Pair() (a, b sessions.Conn) {
	x := make(chan frame, bufferedFrames)
	y := make(chan frame, bufferedFrames)
	over := &closeSignal{done: make(chan struct{})}
	return &conn{x, y, over}, &conn{y, x, over}
}

type frame struct {
	ch   sessions.Channel
	data []byte
}

type closeSignal struct {
	once sync.Once
	done chan struct{}
}

type conn struct {
	in, out chan frame
	closed  *closeSignal
}

// Receive implements sessions.Conn.
func (e *conn) Receive() (sessions.Channel, []byte, error) {
	for {
		var f frame
		select {
		case f = <-e.in:
		case <-e.closed.done:
			select {
			case f = <-e.in: // frames sent before Close still arrive
			default:
				return 0, nil, io.ErrUnexpectedEOF
			}
		}
		if f.ch != sessions.ChanControl || len(f.data) > 0 {
			return f.ch, f.data, nil
		}
	}
}

// Send implements sessions.Conn.
func (e *conn) Send(ch sessions.Channel, data []byte) error {
	select {
	case <-e.closed.done:
		return io.ErrClosedPipe
	default:
	}

	select {
	case e.out <- frame{ch, slices.Clone(data)}:
		return nil
	case <-e.closed.done:
		return io.ErrClosedPipe
	}
}

// Close implements sessions.Conn.
func (e *conn) Close() error {
	e.Abort()
	return nil
}

// Abort implements sessions.Conn.
func (e *conn) Abort() { e.closed.once.Do(func() { close(e.closed.done) }) }

package sessions

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"sync"
)

// A Conn sends and receives the frames of a session. Send may be called concurrently with all other methods; Receive
// must not be called concurrently with itself.
type Conn interface {
	// Receive returns the next frame, skipping heartbeats. The data is valid
	// until the next call.
	Receive() (Channel, []byte, error)

	// Send blocks until the frame is written to the network, which can take
	// long if the other end doesn't read.
	Send(ch Channel, data []byte) error

	// Close performs the closing handshake after delivering all sent frames.
	Close() error

	// Abort closes the connection immediately, which unblocks Receive and
	// Send.
	Abort()
}

// SendControl sends v, a Control or Request, as JSON.
func SendControl(l Conn, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return l.Send(ChanControl, b)
}

// SendEnd sends the final frame of a session.
func SendEnd(l Conn, e End) error {
	b, err := json.Marshal(e)
	if err != nil {
		return err
	}
	return l.Send(ChanEnd, b)
}

// SendStream sends all of r, followed by an empty frame that marks the end.
func SendStream(l Conn, ch Channel, r io.Reader) error {
	buf := make([]byte, MaxFrame)
	for {
		n, err := r.Read(buf)
		if n > 0 {
			if err := l.Send(ch, buf[:n]); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return l.Send(ch, nil)
		}
		if err != nil {
			return err
		}
	}
}

// ReadStream returns a reader for the data that the peer sends with SendStream. The reader drops frames on other
// channels, and fails if the session ends before the stream.
func ReadStream(l Conn, ch Channel) io.Reader { return &streamReader{conn: l, ch: ch} }

type streamReader struct {
	conn Conn
	ch   Channel
	rest []byte
	err  error
}

func (r *streamReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 && r.err == nil {
		ch, data, err := r.conn.Receive()
		switch {
		case err != nil:
			r.err = err
		case ch == ChanEnd:
			r.err = cmp.Or(endError(data), io.ErrUnexpectedEOF)
		case ch == r.ch && len(data) == 0:
			r.err = io.EOF
		case ch == r.ch:
			r.rest = data
		}
	}

	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	if n > 0 {
		return n, nil
	}
	return 0, r.err
}

// WaitEnd waits until the peer has finished. If the peer failed, the error gives the reason.
func WaitEnd(l Conn) error {
	for {
		ch, data, err := l.Receive()
		if err != nil {
			return err
		}
		if ch == ChanEnd {
			return endError(data)
		}
	}
}

// endError returns why a session has failed; nil if it hasn't.
func endError(data []byte) error {
	var e End
	if err := json.Unmarshal(data, &e); err != nil {
		return err
	}
	if e.Code == 0 {
		return nil
	}
	return errors.New(cmp.Or(e.Reason, "the session has failed"))
}

// ProgressOf returns the progress that a frame reports, or 0 for any other frame.
func ProgressOf(ch Channel, data []byte) int64 {
	var c Control
	if ch != ChanControl || json.Unmarshal(data, &c) != nil {
		return 0
	}
	return c.Progress
}

// A RefusedError is returned when a session ends before opening.
type RefusedError struct{ End }

// Error implements error.
func (r *RefusedError) Error() string { return r.Reason }

// WaitOpened waits until a session that carries or accepts connections is open. If the session ends instead, the error
// is a *RefusedError.
func WaitOpened(l Conn) (Opened, error) {
	for {
		ch, data, err := l.Receive()
		if err != nil {
			return Opened{}, err
		}

		switch ch {
		case ChanEnd:
			r := &RefusedError{}
			err := json.Unmarshal(data, &r.End)
			if r.Reason == "" {
				r.Reason = "the session ended before it began"
			}
			return Opened{}, errors.Join(r, err)
		case ChanControl:
			var c Control
			if err := json.Unmarshal(data, &c); err != nil {
				return Opened{}, err
			}
			if c.Opened != nil {
				return *c.Opened, nil
			}
		}
	}
}

// WaitAccepted returns the next connection of a KindListen session.
func WaitAccepted(l Conn) (Accepted, error) {
	for {
		ch, data, err := l.Receive()
		var c Control
		switch {
		case err != nil:
			return Accepted{}, err
		case ch == ChanEnd:
			return Accepted{}, cmp.Or(endError(data), errors.New("the session ended"))
		case ch == ChanControl && json.Unmarshal(data, &c) == nil && c.Accepted != nil:
			return *c.Accepted, nil
		}
	}
}

// HalfCloseConn is a connection whose directions can be closed separately.
type HalfCloseConn interface {
	io.ReadWriteCloser
	CloseWrite() error
}

// Proxy copies data between c and an open KindDial or KindAccept session until the session ends, and then closes both.
func Proxy(l Conn, c HalfCloseConn) error {
	var up sync.WaitGroup
	up.Go(func() {
		buf := make([]byte, MaxFrame)
		for {
			n, err := c.Read(buf)
			if n > 0 && l.Send(ChanStdin, buf[:n]) != nil {
				return // Receive will fail, too
			}
			if err == io.EOF {
				_ = l.Send(ChanStdin, nil)
				return
			}
			if err != nil {
				l.Abort()
				return
			}
		}
	})

	err := copyToConn(l, c)
	_ = c.Close() // unblocks the other direction
	if err != nil {
		l.Abort()
	} else {
		err = l.Close()
	}
	up.Wait()
	return err
}

// copyToConn copies the session's output to c until the session ends.
func copyToConn(l Conn, c HalfCloseConn) error {
	for {
		ch, data, err := l.Receive()
		switch {
		case err != nil:
			return err
		case ch == ChanEnd:
			return nil
		case ch != ChanStdout:
		case len(data) == 0:
			err = c.CloseWrite()
		default:
			_, err = c.Write(data)
		}
		if err != nil {
			return err
		}
	}
}

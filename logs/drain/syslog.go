package drain

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/internal/egress"
)

const (
	// maxSyslogText is the longest text of a syslog message, in bytes. With the header, a message must have less than
	// 8,000: rsyslog splits longer messages, and the pieces lose their sender.
	maxSyslogText = 7700

	connectTimeout = 10 * time.Second

	// ackTimeout is how long a receiver's machine may not answer until the connection counts as broken.
	// Without this limit, Linux keeps trying for a quarter of an hour.
	ackTimeout = 20 * time.Second

	// refusalDelay is how long a receiver may take to refuse a TLS client. With TLS 1.3, connecting and
	// even the first write succeed before that. For UDP, it's how long the answer may take that nobody
	// listens.
	refusalDelay    = 100 * time.Millisecond
	refusalDelayUDP = 20 * time.Millisecond

	// burstUDP is how many messages are sent by UDP before we wait for that. With Linux's default settings, a
	// receiver loses some of 200.
	burstUDP = 100

	// readTime is how long a receiver may take to read data that has arrived. Syslog has no acknowledgements: lines of
	// this time are sent again after a connection has broken. maxResent limits these lines, in bytes of text.
	readTime  = 5 * time.Second
	maxResent = 8 << 20
)

// A syslogReceiver sends RFC 5424 messages.
type syslogReceiver struct {
	network, addr string
	dialer        egress.Dialer
	tls           *tls.Config // nil: not encrypted
	newline       bool        // messages end with a newline, instead of beginning with their length

	conn   *watchedConn  // nil: not connected
	recent []sentBatch   // the batches that the receiver may not have read yet
	again  []app.LogLine // the lines that the receiver may not have read when the last connection broke
}

// A sentBatch is lines that were written to the connection.
type sentBatch struct {
	at    time.Time
	lines []app.LogLine
	bytes int // of text
}

func newSyslogReceiver(r app.LogReceiver, secure *tls.Config, dialer egress.Dialer) *syslogReceiver {
	s := &syslogReceiver{dialer: dialer, newline: r.Format == app.LogSyslogNewline}
	var encrypted bool
	if s.network, s.addr, encrypted = r.SyslogAddress(); encrypted {
		secure.ServerName, _, _ = net.SplitHostPort(s.addr)
		s.tls = secure
	}
	return s
}

// send implements receiver.
func (s *syslogReceiver) send(ctx context.Context, lines []app.LogLine) error {
	if s.conn != nil && s.conn.hasEnded() {
		s.close()
	}
	if s.conn == nil {
		if err := s.connect(ctx); err != nil {
			return err
		}
	}
	if len(s.again) > 0 {
		if err := s.write(ctx, s.again); err != nil {
			return err
		}
		s.again = nil
	}
	return s.write(ctx, lines)
}

// close implements receiver.
func (s *syslogReceiver) close() {
	if s.conn != nil {
		s.disconnect(time.Now(), nil)
	}
}

// disconnect closes the connection, which worked until the given time at most, and finds out which lines must be
// sent again. err is why it can't be used any more, if that is known.
func (s *syslogReceiver) disconnect(worked time.Time, err error) {
	if s.conn.hasEnded() {
		err = cmp.Or(err, s.conn.err)
	}
	s.conn.Close()
	<-s.conn.ended
	if s.conn.endedAt.Before(worked) {
		worked = s.conn.endedAt
	}

	s.conn = nil
	unread := readTime
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		unread += ackTimeout // nothing has arrived since then
	}

	for _, b := range s.recent {
		if b.at.After(worked.Add(-unread)) {
			s.again = append(s.again, b.lines...)
		}
	}
	s.recent = nil
}

// forgetRead drops the batches that the receiver has read by now, as the connection works.
func (s *syslogReceiver) forgetRead(now time.Time) {
	bytes := 0
	for _, b := range s.recent {
		bytes += b.bytes
	}
	for len(s.recent) > 0 && (bytes > maxResent || s.recent[0].at.Before(now.Add(-readTime-ackTimeout))) {
		bytes -= s.recent[0].bytes
		s.recent = s.recent[1:]
	}
}

func (s *syslogReceiver) connect(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()

	dialer := s.dialer
	if s.network == "tcp" {
		dialer.Control = limitAckTime
	}

	conn, err := dialer.DialContext(ctx, s.network, s.addr)
	if err != nil {
		return err
	}

	if s.tls != nil {
		secure := tls.Client(conn, s.tls)
		if err := secure.HandshakeContext(ctx); err != nil {
			conn.Close()
			return fmt.Errorf("connect to %s by TLS: %w", s.addr, err)
		}
		conn = secure
	}

	s.conn = watch(conn)
	if s.tls != nil {
		if err := s.conn.awaitRefusal(refusalDelay); err != nil {
			s.close()
			return fmt.Errorf("%s has refused the connection: %w", s.addr, err)
		}
	}
	return nil
}

// limitAckTime applies ackTimeout to a TCP connection.
func limitAckTime(_, _ string, c syscall.RawConn) error {
	var err error
	control := func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(ackTimeout.Milliseconds()))
	}
	if failed := c.Control(control); failed != nil {
		return failed
	}
	return err
}

// write writes lines to the connection, and closes it after an error.
func (s *syslogReceiver) write(ctx context.Context, lines []app.LogLine) error {
	began := time.Now()
	conn := s.conn
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	var err error
	var out, message []byte
	bytes := 0

	flush := func() {
		if err == nil && len(out) > 0 {
			_, err = s.conn.Write(out)
		}
		out = out[:0]
	}

	for i, l := range lines {
		bytes += len(l.Text)
		if s.newline { // the rest of the text could pose as a message of another app
			l.Text = strings.ReplaceAll(l.Text, "\n", " ")
		}
		message = appendMessage(message[:0], l)
		switch {
		case s.network == "udp":
			out = append(out, message...)
			flush()
			if err == nil && (i%burstUDP == burstUDP-1 || i == len(lines)-1) {
				err = s.conn.awaitRefusal(refusalDelayUDP)
			}
		case s.newline:
			out = append(append(out, message...), '\n')
		default:
			out = append(strconv.AppendInt(out, int64(len(message)), 10), ' ')
			out = append(out, message...)
		}

		if len(out) > 64<<10 {
			flush()
		}
	}

	flush()
	if err != nil {
		s.disconnect(began, err)
		return fmt.Errorf("send to %s: %w", s.addr, err)
	}
	if s.network == "tcp" {
		s.forgetRead(began)
		s.recent = append(s.recent, sentBatch{time.Now(), lines, bytes})
	}
	return nil
}

// Priorities of messages: the facility "user" with the severities error, notice and info.
const (
	priorityError  = 1<<3 | 3
	priorityNotice = 1<<3 | 5
	priorityInfo   = 1<<3 | 6
)

// syslogTime has as many digits as the RFC allows.
const syslogTime = "2006-01-02T15:04:05.000000Z07:00"

// appendMessage appends l as a message of RFC 5424.
func appendMessage(dst []byte, l app.LogLine) []byte {
	name, project := app.SplitName(l.App)
	priority := priorityInfo
	switch l.Stream {
	case app.Stderr:
		priority = priorityError
	case app.Platform:
		priority = priorityNotice
	}

	dst = fmt.Appendf(dst, "<%d>1 %s %s %s %d %s ", priority, l.At.UTC().Format(syslogTime),
		header(project, 64), header(name, 48), l.Index, header(l.Source, 32))

	// The number tells lines apart that arrive twice.
	dst = fmt.Appendf(dst, "[meta sequenceId=\"%d\"] ", (l.Seq-1)%(1<<31-1)+1)
	return append(dst, l.Text...)
}

// header returns text as a field of a message's header, which can only have printable ASCII characters.
func header(text string, most int) string {
	text = strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return '_'
		}
		return r
	}, text)
	if text == "" {
		return "-"
	}
	return text[:min(len(text), most)]
}

// A watchedConn is a connection of which we know at once when the other side closes it.
type watchedConn struct {
	net.Conn
	ended   chan struct{} // closed when it has ended
	endedAt time.Time     // set then
	err     error         // set then: why
}

// watch reads whatever the other side sends, which is nothing but the end.
func watch(conn net.Conn) *watchedConn {
	c := &watchedConn{Conn: conn, ended: make(chan struct{})}
	go func() {
		defer close(c.ended)
		if _, c.err = io.Copy(io.Discard, conn); c.err == nil {
			c.err = io.EOF
		}
		c.endedAt = time.Now()
	}()
	return c
}

// awaitRefusal returns why the connection has ended, if it does so within this time.
func (c *watchedConn) awaitRefusal(within time.Duration) error {
	select {
	case <-c.ended:
		return c.err
	case <-time.After(within):
		return nil
	}
}

func (c *watchedConn) hasEnded() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}

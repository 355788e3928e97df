// Package drain forwards log lines to receivers outside of the cluster: by syslog, OTLP, Loki's push API, or as JSON.
// Lines wait in the log itself until a receiver accepts them, so that a drain only has to remember a position in the
// log.
//
// Begin with Drain. A Set runs all drains of a cluster.
package drain

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"time"
	"unicode/utf8"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/egress"
)

const (
	batchLines = 500
	batchBytes = 1 << 20 // of text

	// batchDelay is how long a drain waits after a small batch, so that it makes no request for each line.
	batchDelay = 200 * time.Millisecond

	firstRetry   = time.Second
	longestRetry = time.Minute
	longestWait  = 10 * time.Minute // that a receiver can ask for

	// maxHTTPText is the longest text of a line by HTTP, in bytes, a little below Loki's limit.
	maxHTTPText = 250_000
)

// A Source is the log of all apps.
type Source interface {
	// Follow calls fn with the lines after q.Position, in order, until ctx is done or there is an error. A drop notice
	// without a GUID stands for deleted lines, and has their number as Seq.
	Follow(ctx context.Context, q app.LogQuery, fn func([]app.LogLine) error) error
}

// A State records a Drain's progress, so that the Drain can continue after a restart.
type State struct {
	Position uint64 `json:"position"`         // in the Source
	Sent     uint64 `json:"sent"`             // lines that the receiver has taken
	Dropped  uint64 `json:"dropped"`          // lines that the receiver refused, or that were deleted before being sent
	Reason   string `json:"reason,omitempty"` // why lines were dropped the last time
}

// A Drain forwards lines to a receiver, in order. Each line arrives at least once, unless refused by the receiver or
// deleted from the Source. Such lines are counted as dropped.
type Drain struct {
	source   Source
	match    func(app string) bool
	receiver receiver
	maxText  int // bytes of a line; longer lines are sent in pieces

	unreported int // refused lines of the last batch, of which the receiver doesn't know yet; only Run uses it

	mu        sync.Mutex // guards the fields below, which only Run changes
	state     State
	problem   string
	waitsFrom time.Time
}

// A receiver gets lines. It isn't safe for concurrent use.
type receiver interface {
	// send sends lines. A refusedError means that the receiver has refused some lines for good, and accepted the rest.
	// After any other error, the lines must be sent again.
	send(ctx context.Context, lines []app.LogLine) error
	// close ends the connection. send opens a new connection.
	close()
}

// A refusedError says how many lines a receiver has refused.
type refusedError struct {
	lines  int
	reason string
}

func (e refusedError) Error() string { return fmt.Sprintf("%d lines refused: %s", e.lines, e.reason) }

// A busyError says when to try again.
type busyError struct {
	error
	after time.Duration // 0: unknown
}

// New returns a drain that continues from a state. The error is app.ErrInvalid if the receiver's certificates can't
// be read.
func New(d app.LogDrain, source Source, from State, dialer egress.Dialer) (*Drain, error) {
	secure, err := tlsConfig(d.LogReceiver)
	if err != nil {
		return nil, err
	}

	x := &Drain{source: source, match: d.Forwards, state: from}
	switch d.Format {
	case app.LogSyslog, app.LogSyslogNewline:
		x.receiver = newSyslogReceiver(d.LogReceiver, secure, dialer)
		x.maxText = maxSyslogText
	default:
		x.receiver = newHTTPReceiver(d.LogReceiver, secure, dialer)
		x.maxText = maxHTTPText
	}
	return x, nil
}

func tlsConfig(r app.LogReceiver) (*tls.Config, error) {
	c := &tls.Config{InsecureSkipVerify: r.Insecure}
	if r.CA != "" {
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM([]byte(r.CA)) {
			return nil, app.Invalid("the CA of the log drain contains no certificate in PEM")
		}
	}

	if r.ClientCert != "" {
		cert, err := tls.X509KeyPair([]byte(r.ClientCert), []byte(r.ClientCert))
		if err != nil {
			return nil, app.Invalid("the client certificate of the log drain can't be used: put the certificate and its key in PEM into one file")
		}
		c.Certificates = []tls.Certificate{cert}
	}
	return c, nil
}

// Status returns the state of d. If lines are waiting, problem is the reason, and waitsFrom is the time of the first
// waiting line.
func (d *Drain) Status() (s State, problem string, waitsFrom time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state, d.problem, d.waitsFrom
}

// Run forwards lines until ctx is done.
func (d *Drain) Run(ctx context.Context) error {
	defer d.receiver.close()
	for {
		err := d.source.Follow(ctx, app.LogQuery{Apps: d.match, Position: d.state.Position}, func(lines []app.LogLine) error {
			for rest := lines; len(rest) > 0; {
				n := batchSize(rest)
				if !d.deliver(ctx, rest[:n]) {
					return ctx.Err()
				}
				rest = rest[n:]
			}

			if isSmall(lines) {
				backoff.Sleep(ctx, batchDelay)
			}
			return nil
		})

		if ctx.Err() == nil {
			d.setProblem(fmt.Errorf("can't read the log: %w", err), time.Now())
		}
		if !backoff.Sleep(ctx, longestRetry) {
			return nil
		}
	}
}

// isSmall reports whether lines are so few that no more are likely to wait.
func isSmall(lines []app.LogLine) bool {
	bytes := 0
	for _, l := range lines {
		bytes += len(l.Text)
	}
	return len(lines) < batchLines && bytes < batchBytes/2
}

// batchSize returns how many lines to send at once.
func batchSize(lines []app.LogLine) int {
	bytes := 0
	for i, l := range lines {
		bytes += len(l.Text)
		if i == batchLines || (bytes > batchBytes && i > 0) {
			return i
		}
	}
	return len(lines)
}

// deliver sends lines until the receiver has taken or refused them, and returns false if ctx is done first.
func (d *Drain) deliver(ctx context.Context, lines []app.LogLine) bool {
	pieces := splitLong(lines, d.maxText)
	if d.unreported > 0 {
		n := notice(lines[0], "%d lines are missing here: the receiver has refused them", d.unreported)
		pieces = append([]app.LogLine{n}, pieces...)
	}

	for failures := 1; ; failures++ {
		err := d.receiver.send(ctx, pieces)
		if ctx.Err() != nil {
			return false
		}

		refused, isRefused := errors.AsType[refusedError](err)
		if err == nil || isRefused {
			d.recordSent(lines, min(refused.lines, len(lines)), refused.reason)
			return true
		}

		d.setProblem(err, lines[0].At)
		pause := backoff.Jitter(backoff.Delay(failures, firstRetry, longestRetry))
		if busy, ok := errors.AsType[busyError](err); ok {
			pause = max(pause, min(busy.after, longestWait))
		}
		if !backoff.Sleep(ctx, pause) {
			return false
		}
	}
}

// splitLong returns lines with each overlong line split into pieces, of which all but the last are Partial.
func splitLong(lines []app.LogLine, most int) []app.LogLine {
	var all []app.LogLine
	for _, l := range lines {
		for len(l.Text) > most {
			end := most
			for end > most-utf8.UTFMax && !utf8.RuneStart(l.Text[end]) { // not within a character
				end--
			}
			piece := l
			piece.Text = l.Text[:end]
			piece.Partial = true
			all = append(all, piece)
			l.Text = l.Text[end:]
		}
		all = append(all, l)
	}

	return all
}

// notice returns a line from lattice itself that comes before l.
func notice(l app.LogLine, format string, args ...any) app.LogLine {
	return app.LogLine{App: l.App, At: l.At, Stream: app.Platform, Source: app.SourceLog, Text: fmt.Sprintf(format, args...)}
}

func (d *Drain) recordSent(lines []app.LogLine, refused int, reason string) {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.problem = ""
	d.waitsFrom = time.Time{}
	sent := len(lines) - refused
	for _, l := range lines {
		if l.GUID == "" && l.IsDropNotice() {
			sent--
			d.state.Dropped += l.Seq
			d.state.Reason = l.Text
		}
	}

	d.state.Position = lines[len(lines)-1].ID
	d.state.Sent += uint64(max(0, sent))
	d.state.Dropped += uint64(refused)
	d.unreported = refused
	if refused > 0 {
		d.state.Reason = reason
	}
}

func (d *Drain) setProblem(err error, since time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.problem = err.Error()
	d.waitsFrom = since
}

// Package debuglog sends the log of a process to the brain, for display by 'ltc debug-logs'. Begin with New.
package debuglog

import (
	"bytes"
	"context"
	"crypto/rand"
	"log/slog"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/notify"
)

const (
	maxLines   = 1000 // lines kept until the brain has received them
	batchPause = 200 * time.Millisecond
	retryPause = 2 * time.Second
)

// A Log buffers the log of this process until the brain has received the lines.
type Log struct {
	node string // name of this node
	guid string
	wake notify.Signal // there are new lines

	mu    sync.Mutex // guards what follows
	lines []app.LogLine
	seq   uint64
}

// New returns the Log of a node, and a logger that writes to both that Log and log.
func New(node string, log *slog.Logger) (*Log, *slog.Logger) {
	d := &Log{node: node, guid: "log." + rand.Text()[:12], wake: notify.NewSignal()}
	return d, slog.New(slog.NewMultiHandler(log.Handler(), handler{d, log.Handler(), func(h slog.Handler) slog.Handler { return h }}))
}

// add adds a line, and drops the oldest one if there are too many.
func (d *Log) add(at time.Time, text string) {
	d.mu.Lock()
	d.seq++
	d.lines = append(d.lines, app.LogLine{
		App:    app.DebugLogApp,
		GUID:   d.guid,
		Seq:    d.seq,
		At:     at,
		Stream: app.Platform,
		Source: d.node,
		Text:   text[:min(len(text), app.MaxLogPieceBytes)],
	})
	if len(d.lines) > maxLines {
		d.lines = slices.Delete(d.lines, 0, len(d.lines)-maxLines)
	}
	d.mu.Unlock()
	d.wake.Notify()
}

// after returns the lines after sequence number seq, preceded by a notice if
// some were dropped.
func (d *Log) after(seq uint64) []app.LogLine {
	d.mu.Lock()
	defer d.mu.Unlock()

	i := slices.IndexFunc(d.lines, func(l app.LogLine) bool { return l.Seq > seq })
	if i < 0 {
		return nil
	}

	lines := slices.Clone(d.lines[i:])
	if first := lines[0]; first.Seq > seq+1 {
		first.Seq = first.Seq - 1
		first.Source = app.SourceLog
		first.Text = "earlier lines of " + d.node + " are no longer available"
		lines = slices.Insert(lines, 0, first)
	}
	return lines
}

// A Sink receives log lines, and is usually the brain.
type Sink interface {
	LogCursors(ctx context.Context, guids []string) (map[string]uint64, error)
	SendLogs(ctx context.Context, lines []app.LogLine) error
}

// Run sends lines until ctx is done. After an outage the brain gets the missed lines. A brain that lost its logs gets
// all buffered lines with the next new line.
func (d *Log) Run(ctx context.Context, to Sink) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-d.wake:
		}

		pause := batchPause
		if !d.deliver(ctx, to) {
			pause = retryPause
			d.wake.Notify() // to retry
		}
		if !backoff.Sleep(ctx, pause) {
			return nil
		}
	}
}

// deliver sends the lines that the brain lacks. Errors are not logged: that
// would add new lines endlessly, and other parts already report that the brain
// is unreachable.
func (d *Log) deliver(ctx context.Context, to Sink) bool {
	have, err := to.LogCursors(ctx, []string{d.guid})
	if err != nil {
		return false
	}
	lines := d.after(have[d.guid])
	return len(lines) == 0 || to.SendLogs(ctx, lines) == nil
}

// A handler adds each record as a line of text to a Log.
type handler struct {
	to    *Log
	level slog.Handler                    // decides which levels are enabled
	attrs func(slog.Handler) slog.Handler // adds the attributes and groups of the logger
}

// Enabled implements slog.Handler.
func (h handler) Enabled(ctx context.Context, l slog.Level) bool { return h.level.Enabled(ctx, l) }

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	var b bytes.Buffer
	b.WriteString(r.Level.String() + " " + r.Message + " ")
	err := h.attrs(slog.NewTextHandler(&b, &slog.HandlerOptions{Level: r.Level, ReplaceAttr: dropBuiltinAttrs})).Handle(ctx, r)
	h.to.add(r.Time, string(bytes.TrimSpace(b.Bytes())))
	return err
}

// dropBuiltinAttrs removes the time, level and message, which are formatted
// separately.
func dropBuiltinAttrs(groups []string, a slog.Attr) slog.Attr {
	if len(groups) == 0 && (a.Key == slog.TimeKey || a.Key == slog.LevelKey || a.Key == slog.MessageKey) {
		return slog.Attr{}
	}
	return a
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.to, h.level, func(rest slog.Handler) slog.Handler { return h.attrs(rest).WithAttrs(attrs) }}
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.to, h.level, func(rest slog.Handler) slog.Handler { return h.attrs(rest).WithGroup(name) }}
}

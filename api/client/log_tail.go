package client

import (
	"context"
	"time"

	"lattice/api"
	"lattice/app"
)

// AllLines requests all stored lines.
const AllLines = -1

// A LogTail streams the logs of an app, reconnecting when the connection breaks. Each line is emitted once.
type LogTail struct {
	Logs   func(ctx context.Context, app string, o api.LogOptions, each func(app.LogLine) error) error
	App    string
	Lines  int // existing lines to start with; AllLines: all
	Filter app.LogFilter
	Emit   func(app.LogLine) error
	Warn   func(format string, args ...any)

	From time.Time         // the limit in Lines only applies to lines before this time; zero: when Follow is called
	All  bool              // all lines were requested, so older lines must be filtered out
	seen map[string]uint64 // by GUID: sequence number of the last line
}

// Last emits the last existing lines.
func (t *LogTail) Last(ctx context.Context) error {
	return t.Logs(ctx, t.App, api.LogOptions{LogFilter: t.Filter, Lines: t.Lines}, t.accept)
}

// Follow emits the last lines and then each new line, until ctx ends or the app is gone.
func (t *LogTail) Follow(ctx context.Context) error {
	if t.From.IsZero() {
		t.From = time.Now()
	}
	q := api.LogOptions{LogFilter: t.Filter, Lines: t.Lines, Follow: true}
	q.OnPosition = func(p uint64) { q.Position = p }
	var outage Outage
	return RetryStream(ctx, func(ctx context.Context) error {
		err := t.Logs(ctx, t.App, q, func(l app.LogLine) error {
			outage = Outage{}
			if q.Position > 0 && l.ID > q.Position { // so the history is complete
				q.Position = l.ID
				q.Lines = 0
			}
			return t.accept(l)
		})
		if q.Position == 0 && len(t.seen) > 0 { // the brain had no lines at first, so there is no position to resume at
			q.Lines = AllLines
			t.All = true
		}
		return err
	}, func(err error) {
		if outage.IsNews(err) {
			t.Warn("connection lost, retrying: %v", err)
		}
	})
}

// accept emits l unless it is a duplicate or filtered out.
func (t *LogTail) accept(l app.LogLine) error {
	if l.GUID == "" && l.IsDropNotice() { // of the brain; its Seq is a count
		return t.Emit(l)
	}
	if t.seen == nil {
		t.seen = map[string]uint64{}
	}

	last, known := t.seen[l.GUID]
	if (known && l.Seq <= last) || (!known && t.All && l.At.Before(t.From)) {
		return nil
	}

	t.seen[l.GUID] = l.Seq
	return t.Emit(l)
}

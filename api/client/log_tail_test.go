package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
)

// brokenLogs is a brain whose log streams break after each of the answers.
type brokenLogs struct {
	answers [][]app.LogLine
}

func (b *brokenLogs) Logs(_ context.Context, name string, _ api.LogOptions, each func(app.LogLine) error) error {
	if len(b.answers) == 0 {
		return fmt.Errorf("app %q %w", name, app.ErrNotFound)
	}

	lines := b.answers[0]
	b.answers = b.answers[1:]
	for _, l := range lines {
		if err := each(l); err != nil {
			return err
		}
	}
	return fmt.Errorf("cut off: %w", app.ErrUnavailable)
}

// A broken stream is picked up again, and no line is lost or printed twice.
func TestLogsSurviveABrokenStream(t *testing.T) {
	line := func(guid string, seq uint64, text string) app.LogLine {
		return app.LogLine{App: "web", GUID: guid, Seq: seq, Text: text, At: time.Now().Add(time.Hour)}
	}
	old := line("old", 7, "not asked for")
	old.At = time.Now().Add(-time.Hour)
	b := &brokenLogs{answers: [][]app.LogLine{
		{line("a", 4, "four")},
		{old, line("a", 3, "three"), line("a", 4, "four"), line("a", 5, "five"), line("b", 1, "new")},
		{old, line("a", 5, "five"), line("b", 1, "new"), line("b", 2, "last")},
	}}
	var got, warnings []string

	tail := LogTail{
		Logs: b.Logs, App: "web", Lines: 1,
		Emit: func(l app.LogLine) error { got = append(got, l.Text); return nil },
		Warn: func(format string, _ ...any) { warnings = append(warnings, format) },
	}

	if err := tail.Follow(t.Context()); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("got %v, want what ended the last stream", err)
	}
	if g, want := strings.Join(got, " "), "four five new last"; g != want {
		t.Errorf("got %q, want %q", g, want)
	}
	if len(warnings) != 3 {
		t.Errorf("got %d warnings, want one for each break: %q", len(warnings), warnings)
	}
}

// A stream that breaks within the history repeats that; a later one continues after its last line.
func TestLogsResumeAtTheirPosition(t *testing.T) {
	line := func(guid string, id uint64) app.LogLine { return app.LogLine{ID: id, GUID: guid, Seq: id} }
	b := &brokenLogs{answers: [][]app.LogLine{{line("a", 9)}, {line("a", 9), line("b", 5), line("a", 11)}, {line("c", 12)}}}
	var got, asked []any
	tail := LogTail{Lines: 2, Warn: t.Logf, Emit: func(l app.LogLine) error { got = append(got, l.ID); return nil }}

	tail.Logs = func(ctx context.Context, name string, o api.LogOptions, each func(app.LogLine) error) error {
		asked = append(asked, fmt.Sprint(o.Lines, "@", o.Position))
		o.OnPosition(max(10, o.Position))
		return b.Logs(ctx, name, o, each)
	}

	tail.Follow(t.Context())
	if g, want := fmt.Sprint(got, asked), "[9 5 11 12] [2@0 2@10 0@11 0@12]"; g != want {
		t.Errorf("got %s, want %s", g, want)
	}
}

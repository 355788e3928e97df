package logship

import (
	"context"
	"slices"
	"testing"

	"lattice/app"
)

func TestLogQueueWaitsForBrain(t *testing.T) {
	q := NewQueue()
	line := func(guid string, seq uint64) app.LogLine {
		return app.LogLine{App: "web", GUID: guid, Seq: seq, Stream: app.Platform, Source: app.SourceRouter, Text: "x"}
	}
	for i := range uint64(maxQueuedLines + 2) {
		q.Append([]app.LogLine{line("a", i+1)})
	}

	lines, n := q.nextBatch(map[string]uint64{})
	if n != queueBatchSize || len(lines) != n+1 || !lines[0].IsDropNotice() || lines[0].Seq != 2 ||
		lines[0].Text != "2 access log lines dropped: the brain was unreachable for too long" || lines[1].Seq != 3 {
		t.Errorf("got %d of %d lines, the first %+v", len(lines), n, lines[0])
	}
	if lines, _ = q.nextBatch(map[string]uint64{"a": 2}); len(lines) != queueBatchSize || lines[0].Seq != 3 {
		t.Errorf("of which the brain has the first two: %+v", lines[0])
	}

	var got []app.LogLine
	for q.deliver(t.Context(), hubFunc(func(l []app.LogLine) { got = append(got, l...) })) {
	}
	if len(got) != maxQueuedLines+4 || got[len(got)-1].Seq != maxQueuedLines+2 { // each batch begins with a loss, as the hub has nothing
		t.Errorf("%d lines were delivered, the last %+v", len(got), got[len(got)-1])
	}
	if len(q.nextGUIDs()) != 0 {
		t.Error("lines that were delivered are still there")
	}
}

// hubFunc is a brain that never knows what it has.
type hubFunc func([]app.LogLine)

func (f hubFunc) LogCursors(context.Context, []string) (map[string]uint64, error) { return nil, nil }

func (f hubFunc) SendLogs(_ context.Context, lines []app.LogLine) error {
	f(lines)
	return nil
}

func TestLogQueueDropsLinesOfTheBusiestProject(t *testing.T) {
	q := NewQueue()
	q.Append([]app.LogLine{{App: "db.bank", GUID: "quiet", Seq: 1}})
	q.Append(slices.Repeat([]app.LogLine{{App: "web.shop", GUID: "busy"}}, maxQueuedLines))
	if len(q.lines) != maxQueuedLines || q.lines[0].GUID != "quiet" || q.dropped["busy"] != 1 {
		t.Errorf("got %d lines, the first from %s, and the drops %v", len(q.lines), q.lines[0].App, q.dropped)
	}
}

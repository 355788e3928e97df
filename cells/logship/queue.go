package logship

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/notify"
)

const (
	maxQueuedLines  = 20_000
	queueBatchSize  = 5_000 // lines sent at once
	queueRetryPause = 2 * time.Second
)

// A Queue buffers a router's access log lines until the brain has received them. When the queue is full, the oldest
// lines of the project with the most lines are dropped and counted.
type Queue struct {
	wake notify.Signal // lines are queued

	mu      sync.Mutex // guards what follows
	lines   []app.LogLine
	dropped map[string]uint64 // by GUID: number of dropped lines
}

// NewQueue returns an empty queue.
func NewQueue() *Queue {
	return &Queue{wake: notify.NewSignal(), dropped: map[string]uint64{}}
}

// Append adds lines to the queue without blocking.
func (q *Queue) Append(lines []app.LogLine) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.lines = append(q.lines, lines...)
	for len(q.lines) > maxQueuedLines {
		over := len(q.lines) - maxQueuedLines
		project := q.busiestProject()
		q.lines = slices.DeleteFunc(q.lines, func(l app.LogLine) bool {
			if _, p := app.SplitName(l.App); over == 0 || p != project {
				return false
			}
			over--
			q.dropped[l.GUID]++
			return true
		})
	}
	q.wake.Notify()
}

// busiestProject returns the project with the most queued lines. The caller holds q.mu.
func (q *Queue) busiestProject() (busiest string) {
	counts := map[string]int{}
	most := 0
	for i := range q.lines {
		project := app.ProjectOf(q.lines[i].App)
		counts[project]++
		if counts[project] > most {
			busiest = project
			most = counts[project]
		}
	}
	return busiest
}

// nextBatch returns the oldest n lines. If the brain lacks earlier lines of a GUID, that GUID's lines are preceded by a
// notice about the dropped lines; without the notice, the brain rejects lines of an unknown GUID. have is the last
// sequence number that the brain has for each GUID.
func (q *Queue) nextBatch(have map[string]uint64) (lines []app.LogLine, n int) {
	q.mu.Lock()
	defer q.mu.Unlock()

	n = min(len(q.lines), queueBatchSize)
	seen := map[string]bool{}
	for _, l := range q.lines[:n] {
		if !seen[l.GUID] && l.Seq > have[l.GUID]+1 {
			gap := l
			gap.Seq = l.Seq - 1
			gap.Stream = app.Platform
			gap.Source = app.SourceLog
			gap.Text = "earlier access log lines are no longer available"
			if lost := q.dropped[l.GUID]; lost > 0 {
				gap.Text = fmt.Sprintf("%d access log lines dropped: the brain was unreachable for too long", lost)
			}
			lines = append(lines, gap)
		}

		seen[l.GUID] = true
		lines = append(lines, l)
	}

	return lines, n
}

// nextGUIDs returns the GUIDs in the next batch.
func (q *Queue) nextGUIDs() []string {
	q.mu.Lock()
	defer q.mu.Unlock()

	seen := map[string]bool{}
	var all []string
	for _, l := range q.lines[:min(len(q.lines), queueBatchSize)] {
		if !seen[l.GUID] {
			seen[l.GUID] = true
			all = append(all, l.GUID)
		}
	}
	return all
}

// Ship sends queued lines to the brain until ctx is done. Errors are not
// logged: other parts already report that the brain is unreachable.
func (q *Queue) Ship(ctx context.Context, to Sink) error {
	for {
		select {
		case <-ctx.Done():
			q.deliver(ctx, to) // works if the brain is in this process
			return nil
		case <-q.wake:
		}

		for q.deliver(ctx, to) {
		}
		if len(q.nextGUIDs()) > 0 {
			q.wake.Notify()
			if !backoff.Sleep(ctx, queueRetryPause) {
				return nil
			}
		}
	}
}

// deliver sends a batch. It returns false if the queue is empty or sending
// failed.
func (q *Queue) deliver(ctx context.Context, to Sink) bool {
	guids := q.nextGUIDs()
	if len(guids) == 0 {
		return false
	}

	have, err := to.LogCursors(ctx, guids)
	if err != nil {
		return false
	}

	lines, n := q.nextBatch(have)
	last := lines[len(lines)-1]
	if to.SendLogs(ctx, lines) != nil {
		return false
	}

	q.mu.Lock()
	defer q.mu.Unlock()

	// Append may have dropped some of these lines in the meantime.
	at := slices.IndexFunc(q.lines[:min(n, len(q.lines))], func(l app.LogLine) bool { return l.GUID == last.GUID && l.Seq == last.Seq })
	q.lines = slices.Delete(q.lines, 0, at+1)
	for _, guid := range guids {
		delete(q.dropped, guid)
	}
	return true
}

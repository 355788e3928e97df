package serve

import (
	"bytes"
	"io"
	"sync/atomic"
	"time"
)

const (
	logPatience  = time.Second
	logQueueSize = 4096 // lines
)

// A logWriter keeps a log on a hanging disk from blocking every part of the node that has something to say. It waits for each line, so
// that none is lost at an exit. Once that takes too long, it only queues lines until the log has caught up.
type logWriter struct {
	queue   chan queuedLine
	behind  atomic.Bool
	dropped atomic.Int64
}

type queuedLine struct {
	text    []byte
	written chan struct{}
}

func newLogWriter() *logWriter { return &logWriter{queue: make(chan queuedLine, logQueueSize)} }

// run writes the queued lines to out. After it has caught up, it calls onDropped with the number of lines that didn't fit, if any.
func (w *logWriter) run(out io.Writer, onDropped func(lines int64)) {
	for line := range w.queue {
		_, _ = out.Write(line.text) // there is nowhere to report this
		close(line.written)
		if len(w.queue) > 0 {
			continue
		}

		w.behind.Store(false)
		if n := w.dropped.Swap(0); n > 0 {
			onDropped(n)
		}
	}
}

// Write implements io.Writer, and never fails.
func (w *logWriter) Write(p []byte) (int, error) {
	line := queuedLine{bytes.Clone(p), make(chan struct{})}
	select {
	case w.queue <- line:
	default:
		w.dropped.Add(1)
		return len(p), nil
	}

	if !w.behind.Load() {
		select {
		case <-line.written:
		case <-time.After(logPatience):
			w.behind.Store(true)
		}
	}
	return len(p), nil
}

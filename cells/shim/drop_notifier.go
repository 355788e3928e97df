package main

import (
	"sync"
	"time"

	"lattice/cells/logship"
)

// A dropNotifier makes sure that the log gets a notice about dropped lines as
// soon as it is writable again, even if the app writes nothing more.
type dropNotifier struct {
	w *logship.Writer

	mu     sync.Mutex // guards the fields below, and is held during a retry
	timer  *time.Timer
	closed bool
}

// schedule retries after a delay until it succeeds.
func (n *dropNotifier) schedule() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.timer == nil {
		n.timer = time.AfterFunc(noticeRetryDelay, n.retry)
	}
}

func (n *dropNotifier) retry() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed || n.w.WriteDropNotice() == nil {
		n.timer = nil
		return
	}
	n.timer.Reset(noticeRetryDelay)
}

// close closes the log. If the disk is full, it waits a few seconds for free
// space.
func (n *dropNotifier) close() error {
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()

	for range maxFinalRetries {
		if n.w.WriteDropNotice() == nil {
			break
		}
		time.Sleep(noticeRetryDelay)
	}
	return n.w.Close()
}

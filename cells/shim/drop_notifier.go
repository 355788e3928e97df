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
func (s *dropNotifier) schedule() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer == nil {
		s.timer = time.AfterFunc(noticeRetryDelay, s.retry)
	}
}

func (s *dropNotifier) retry() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.w.WriteDropNotice() == nil {
		s.timer = nil
		return
	}
	s.timer.Reset(noticeRetryDelay)
}

// close closes the log. If the disk is full, it waits a few seconds for free
// space.
func (s *dropNotifier) close() error {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	for range maxFinalRetries {
		if s.w.WriteDropNotice() == nil {
			break
		}
		time.Sleep(noticeRetryDelay)
	}
	return s.w.Close()
}

package ratelimit

import (
	"context"
	"sync"
)

// Slots is a semaphore for each key, to limit each client's concurrent work. Keys that hold no slot take no memory.
// Slots is safe for concurrent use.
type Slots[K comparable] struct {
	PerKey int // at least 1

	mu    sync.Mutex // guards byKey and the users of its values
	byKey map[K]*semaphore
}

type semaphore struct {
	taken chan struct{}
	users int // callers that hold a slot or wait for one
}

// TryAcquire takes a slot for the key, unless all are taken. If ok, release must be called once.
func (s *Slots[K]) TryAcquire(key K) (release func(), ok bool) {
	sem := s.enter(key)
	select {
	case sem.taken <- struct{}{}:
		return func() { <-sem.taken; s.leave(key, sem) }, true
	default:
		s.leave(key, sem)
		return nil, false
	}
}

// Acquire is like TryAcquire, but waits for a slot. The error is ctx.Err() if ctx is done first.
func (s *Slots[K]) Acquire(ctx context.Context, key K) (release func(), err error) {
	sem := s.enter(key)
	select {
	case sem.taken <- struct{}{}:
		return func() { <-sem.taken; s.leave(key, sem) }, nil
	case <-ctx.Done():
		s.leave(key, sem)
		return nil, ctx.Err()
	}
}

func (s *Slots[K]) enter(key K) *semaphore {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.byKey == nil {
		s.byKey = map[K]*semaphore{}
	}
	sem := s.byKey[key]
	if sem == nil {
		sem = &semaphore{taken: make(chan struct{}, s.PerKey)}
		s.byKey[key] = sem
	}

	sem.users++
	return sem
}

func (s *Slots[K]) leave(key K, sem *semaphore) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sem.users--
	if sem.users == 0 {
		delete(s.byKey, key)
	}
}

// Package notify wakes goroutines that wait for a change.
package notify

import "sync"

// A Signal wakes a single receiving goroutine. Calls to Notify before the next receive are coalesced.
type Signal chan struct{}

// NewSignal returns a Signal.
func NewSignal() Signal { return make(Signal, 1) }

// Notify wakes the receiver, now or at the next receive.
func (s Signal) Notify() {
	select {
	case s <- struct{}{}:
	default: // already signaled
	}
}

// Clear withdraws the calls of Notify that haven't been received yet.
func (s Signal) Clear() {
	select {
	case <-s:
	default:
	}
}

// A Broadcast wakes all goroutines that wait for a change. The zero value is ready to use.
type Broadcast struct {
	mu sync.Mutex
	ch chan struct{} // nil if nobody waits
}

// Changed returns a channel that is closed by the next call of Notify. To miss no change, call Changed before reading
// the watched state.
func (b *Broadcast) Changed() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch == nil {
		b.ch = make(chan struct{})
	}
	return b.ch
}

// Notify wakes all waiting goroutines.
func (b *Broadcast) Notify() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch != nil {
		close(b.ch)
		b.ch = nil
	}
}

// Broadcasts is a Broadcast for each key. The zero value is ready to use.
type Broadcasts struct {
	mu    sync.Mutex
	byKey map[string]chan struct{} // only keys that have waiters
}

// Changed is Broadcast.Changed of a key.
func (b *Broadcasts) Changed(key string) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.byKey == nil {
		b.byKey = map[string]chan struct{}{}
	}
	if b.byKey[key] == nil {
		b.byKey[key] = make(chan struct{})
	}
	return b.byKey[key]
}

// Notify is Broadcast.Notify of a key.
func (b *Broadcasts) Notify(key string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if ch, ok := b.byKey[key]; ok {
		close(ch)
		delete(b.byKey, key)
	}
}

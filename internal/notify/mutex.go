package notify

import "sync"

// A Mutex is for locks that are held while waiting for the network or a timer. Waiting for a sync.Mutex stops the clock
// of testing/synctest, so its holder would never wake up. The zero value is unlocked.
type Mutex struct {
	once sync.Once
	held chan struct{}
}

// Lock waits until the mutex is free, and takes it.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock releases the mutex. It panics if the mutex isn't locked.
func (m *Mutex) Unlock() {
	select {
	case <-m.held:
	default:
		panic("notify: unlock of an unlocked Mutex")
	}
}

package clustertest

import (
	"sync"
	"time"

	"lattice/test/virtualtime"
)

// slots is a semaphore. Nil has no limit.
type slots chan struct{}

var virtualSlots, realSlots slots

// Limit sets how many tests run at once in virtual time, where each keeps a CPU busy, and in real time, where tests
// mostly wait. Limit must be called before the first test.
func Limit(inVirtualTime, inRealTime int) {
	virtualSlots = make(slots, inVirtualTime)
	realSlots = make(slots, inRealTime)
}

func (s slots) take() (release func()) {
	if s == nil {
		return func() {}
	}
	s <- struct{}{}
	return func() { <-s }
}

// threads is shared by the tests in real time, whose nodes would become suspect without their share of the CPUs. A test
// in virtual time that leaves the process only one thread holds the lock alone.
var threads sync.RWMutex

// beginInRealTime waits for the turn of a test in real time.
func beginInRealTime() (end func()) {
	release := realSlots.take()
	threads.RLock()
	return func() {
		threads.RUnlock()
		release()
	}
}

// beginInVirtualTime waits for the turn of a test in virtual time.
func beginInVirtualTime() (end func()) {
	release := virtualSlots.take()
	if !virtualtime.UsesOneThread {
		return release
	}

	for !threads.TryLock() { // Lock would block the subtests of a test in real time, which then never ends
		time.Sleep(100 * time.Millisecond)
	}
	return func() {
		threads.Unlock()
		release()
	}
}

package clustertest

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

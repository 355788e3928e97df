package containerd

import (
	"sync"
	"time"
)

// An idleCache remembers a fact about each container for as long as the container uses no CPU time. That suits what only its processes
// can change. The zero value is empty. An idleCache is safe for concurrent use.
type idleCache[T any] struct {
	entries sync.Map // by GUID: idleEntry[T]
}

type idleEntry[T any] struct {
	value T
	cpu   time.Duration // of the container, before value was read
	at    time.Time
}

// get returns the last result of read if that is younger than maxAge, and cpu is still the same. Otherwise it calls read.
// Errors aren't remembered.
func (c *idleCache[T]) get(guid string, cpu, maxAge time.Duration, read func() (T, error)) (T, error) {
	stored, _ := c.entries.Load(guid)
	if last, ok := stored.(idleEntry[T]); ok && last.cpu == cpu && time.Since(last.at) < maxAge {
		return last.value, nil
	}

	value, err := read()
	if err == nil {
		c.entries.Store(guid, idleEntry[T]{value, cpu, time.Now()})
	}
	return value, err
}

func (c *idleCache[T]) forget(guid string) { c.entries.Delete(guid) }

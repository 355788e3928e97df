package server

import (
	"bytes"
	"sync"

	"lattice/app"
)

// maxPooledBuffer keeps a rare large body from staying in memory.
const maxPooledBuffer = 1 << 20

var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// getBuffer returns an empty buffer for the body of a request or response.
func getBuffer() *bytes.Buffer { return buffers.Get().(*bytes.Buffer) }

func putBuffer(b *bytes.Buffer) {
	if b.Cap() <= maxPooledBuffer {
		b.Reset()
		buffers.Put(b)
	}
}

// maxPooledInstances is maxPooledBuffer for slices of instances.
const maxPooledInstances = 1024

var instanceBuffers = sync.Pool{New: func() any { return new([]app.Instance) }}

// getInstanceBuffer returns an empty slice. Its capacity has only zero values, so JSON can be decoded into it.
func getInstanceBuffer() *[]app.Instance { return instanceBuffers.Get().(*[]app.Instance) }

func putInstanceBuffer(b *[]app.Instance) {
	if cap(*b) <= maxPooledInstances {
		*b = clearedInstances(*b)
		instanceBuffers.Put(b)
	}
}

// clearedInstances zeroes the whole capacity of all, and returns it as an empty slice.
func clearedInstances(all []app.Instance) []app.Instance {
	clear(all[:cap(all)])
	return all[:0]
}

package run

import (
	"context"
	"fmt"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"lattice/internal/backoff"
)

const (
	trimInterval  = 5 * time.Second
	trimThreshold = 8 << 20  // bytes of free heap
	idleBytes     = 4 << 20  // allocated in a trimInterval, up to which the process counts as idle
	maxTrimPause  = 12       // rounds between two trims of the executable while the process stays idle
	idlePercent   = 60       // see gcPercent
	maxGarbage    = 24 << 20 // bytes, see gcPercent

	// Limits for a small heap under load; see gcPercent.
	busyCollections = 5        // in a trimInterval
	maxBusyGarbage  = 64 << 20 // bytes
	maxBusyPercent  = 400
)

// TrimMemory returns unused memory to the kernel: regularly the free heap left by bursts such as unpacking an image,
// which the Go runtime by itself releases only slowly, and the pages of the executable after the start and while the
// process is idle. On an idle node this is more than half of the memory. TrimMemory also makes the garbage collector
// run earlier when the heap is large, and later when a small heap is under load, unless GOGC is set.
func TrimMemory(ctx context.Context) error {
	heap := []metrics.Sample{
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/gc/gogc:percent"},
	}

	var allocated uint64
	var calm, nextTrim int // rounds since the last burst
	for started := false; backoff.Tick(ctx, trimInterval); started = true {
		metrics.Read(heap)
		free, live := heap[0].Value.Uint64(), heap[1].Value.Uint64()
		recent := heap[2].Value.Uint64() - allocated
		allocated += recent

		calm++
		if recent > trimThreshold {
			calm, nextTrim = 0, 0
		}
		if !started || (recent < idleBytes && calm >= nextTrim) {
			nextTrim = calm + min(calm, maxTrimPause) // the same pages keep coming back
			trimExecutable()
		}
		wanted := gcPercent(live, recent)
		if current := heap[3].Value.Uint64(); os.Getenv("GOGC") == "" && current != uint64(wanted) { // setting it stops the world
			debug.SetGCPercent(wanted)
		}

		if isWorthFreeing(free, live, recent) {
			debug.FreeOSMemory()
		}
	}

	return nil
}

// isWorthFreeing reports whether to return so many free bytes of the heap to the kernel. That costs a garbage collection, which
// takes longer the more bytes are live, and gains nothing if the allocations of the last trimInterval show that they're needed again.
func isWorthFreeing(free, live, recent uint64) bool {
	return free > max(trimThreshold, live/4, busyGarbage(recent))
}

// busyGarbage returns the bytes that a heap may grow by between collections, given the bytes allocated in the last trimInterval.
func busyGarbage(recent uint64) uint64 { return min(recent/busyCollections, maxBusyGarbage) }

// gcPercent lets a heap with so many live bytes grow by maxGarbage until the next collection, but by 15 % at least, and
// to twice the size at most. If more than that was allocated in the last trimInterval, the heap may grow as much, up to
// half the size: that keeps bursts quick, and causes less fragmentation than doubling.
//
// Under a load such as a flood of log lines, a small heap doubles several times a second, and each collection delays all other
// work. Such a heap may grow by busyGarbage instead. While the process is idle, collections are rare anyway, and the heap
// may only grow by idlePercent.
func gcPercent(live, recent uint64) int {
	percentOfLive := func(bytes uint64) int { return int(100 * bytes / max(live, 1<<20)) }
	usual := min(max(percentOfLive(max(maxGarbage, min(recent, live/2))), 15), 100)
	if recent < idleBytes {
		return min(usual, idlePercent)
	}

	busy := min(percentOfLive(busyGarbage(recent)), maxBusyPercent)
	return max(usual, busy)
}

// trimExecutable releases the mapped pages of the executable. Pages that are still needed are mapped again from the
// page cache. Without /proc, nothing happens.
func trimExecutable() {
	exe, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return
	}

	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return
	}

	for line := range strings.Lines(string(maps)) {
		var from, to uintptr
		var perms string
		if _, err := fmt.Sscanf(line, "%x-%x %s", &from, &to, &perms); err != nil ||
			perms[1] == 'w' || !strings.HasSuffix(strings.TrimSpace(line), exe) {
			continue
		}
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_DONTNEED) // only advice, so errors don't matter
	}
}

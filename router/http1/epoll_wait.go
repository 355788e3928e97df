package http1

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// busyRounds is how often a loop must wake up in a monitorInterval to count as busy.
const busyRounds = 100

// waitForEvents fills events and returns how many there are, or less than 1 after a signal.
//
// A goroutine keeps its processor (the runtime's P) during a system call, until the runtime notices that the call
// blocks: in a quiet process after up to 20 ms. There is a loop for each processor, so no other goroutine would run in
// that time. Only busy loops keep theirs.
func (l *eventLoop) waitForEvents(events []unix.EpollEvent) (n int) {
	l.rounds++
	switch {
	case len(l.pendingReads) > 0:
		n, _ = unix.EpollWait(l.epollFD, events, 0) // the only possible error is EINTR
	case l.wasBusy || l.rounds > busyRounds:
		n, _ = unix.EpollWait(l.epollFD, events, -1)
	default:
		n = epollWaitIdle(l.epollFD, &events[0], len(events))
	}
	return n
}

// epollWaitIdle gives up the goroutine's processor, and calls epoll_wait without a timeout.
//
//go:nosplit
//go:norace
func epollWaitIdle(fd int, events *unix.EpollEvent, most int) int {
	entersyscallblock()
	n, _, _ := syscall.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(fd), uintptr(unsafe.Pointer(events)), uintptr(most), ^uintptr(0), 0, 0)
	exitsyscall()
	return int(n)
}

// Go keeps these two available to other packages: see https://go.dev/issue/67401.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

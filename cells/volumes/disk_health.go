package volumes

import (
	"errors"
	"slices"
	"syscall"
	"time"

	"lattice/app"
)

// Thresholds in samples, which are a second apart during trouble. Unlike a clock, they don't count the time in which the
// process or the machine was suspended.
const (
	failingAfter = 3
	hangingAfter = 40 // the kernel resets a device after 30 seconds, which often helps
)

// diskErrors are the errors that blame the disk. Others, such as a lack of memory or file descriptors, can be caused by apps.
var diskErrors = []syscall.Errno{
	syscall.EIO, syscall.EROFS, syscall.EUCLEAN, syscall.EBADMSG, syscall.ENODEV, syscall.ENXIO, syscall.ENODATA,
}

// A probeResult is the outcome of Volumes.probeDisk.
type probeResult struct {
	err   error
	full  bool
	roomy bool // there is more room than releasing the reserves can explain
}

// deviceCounts are the requests that a block device has completed, or is working on. The zero value means that they are unknown.
type deviceCounts struct{ writes, all, inFlight uint64 }

// diskHealth derives the fault of a disk from samples. Its methods are pure, and the zero value is a healthy disk.
type diskHealth struct {
	fault app.DiskFault

	failures int       // of probes in a row
	failedAt time.Time // the first of these

	waits   int // samples for which the current probe has been running
	silent  int // how many of the latest ones saw the device neither write nor be busy with other requests
	device  deviceCounts
	wroteAt time.Time // the last of these samples before which the device may have written anything
}

// afterProbe returns the health after a probe has ended.
func (h diskHealth) afterProbe(r probeResult, now time.Time) diskHealth {
	wasFull := h.fault.Kind == app.DiskOutOfSpace
	isFull := r.full || isOutOfSpace(r.err) // some file systems turn read-only when they are full, so that comes first
	var errno syscall.Errno

	switch {
	case isFull && !wasFull:
		return diskHealth{fault: app.DiskFault{Kind: app.DiskOutOfSpace, Since: now}}
	case isFull, wasFull && !r.roomy:
		return diskHealth{fault: h.fault}
	case !errors.As(r.err, &errno) || !slices.Contains(diskErrors, errno):
		return diskHealth{}
	}

	next := diskHealth{fault: h.fault, failures: h.failures + 1, failedAt: h.failedAt}
	if h.failures == 0 {
		next.failedAt = now
		if h.waits > 0 { // a dying disk often takes long to return its first error
			next.failedAt = h.wroteAt
		}
	}
	if next.failures >= failingAfter {
		next.fault = app.DiskFault{Kind: app.DiskFailing, Since: next.failedAt, Error: errno.Error()}
	}
	return next
}

// whileWaiting returns the health after a sample at which the probe was still running.
func (h diskHealth) whileWaiting(device deviceCounts, now time.Time) diskHealth {
	isUnknown := device == deviceCounts{}
	mayHaveWritten := isUnknown || h.waits == 0 || device.writes != h.device.writes
	isBusy := device.all != h.device.all && device.inFlight > 0 // a stuck file system still reads now and then
	h.silent++
	if mayHaveWritten || isBusy {
		h.silent = 0
	}
	if mayHaveWritten {
		h.wroteAt = now
	}
	h.waits++
	h.device = device

	switch {
	case h.fault.Kind == app.DiskFailing:
	case h.silent >= hangingAfter:
		h.fault = app.DiskFault{Kind: app.DiskHanging, Since: h.wroteAt}
	case h.waits > hangingAfter && h.fault.Kind != app.DiskStalled:
		h.fault = app.DiskFault{Kind: app.DiskStalled, Since: now}
	}
	return h
}

// followFault returns next, with the late writes that were seen during previous if the disk is still broken.
func followFault(previous, next app.DiskFault) app.DiskFault {
	if next.IsBroken() {
		next.WroteAt = previous.WroteAt
	}
	return next
}

// isInDoubt reports whether only a successful write can show that the disk works.
func (h diskHealth) isInDoubt() bool { return h.fault.Kind != "" || h.failures > 0 }

func isOutOfSpace(err error) bool { return errors.Is(err, syscall.ENOSPC) }

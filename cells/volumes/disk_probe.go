package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells/volumes/btrfs"
	"lattice/internal/backoff"
	"lattice/internal/diskspace"
	"lattice/internal/safefs"
)

const (
	sampleInterval = time.Second
	slowOperation  = 2 * time.Second // an operation on a volume that takes longer is a reason to test the disk
)

// DiskFault is described in cells.Volumes.
func (v *Volumes) DiskFault() app.DiskFault {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.diskFault
}

// watchDisk keeps DiskFault up to date until ctx is done. It leaves all access to the disk to another goroutine, and doesn't
// log, because the log may be on that disk.
func (v *Volumes) watchDisk(ctx context.Context) {
	var st unix.Stat_t
	_ = unix.Stat(v.dir, &st) // then the device is unknown

	var health diskHealth
	var reported app.DiskFault
	for backoff.Tick(ctx, v.probeInterval(health)) {
		write := health.isInDoubt() || v.suspectsDisk()
		result := make(chan probeResult, 1)
		go func() { result <- v.probeDisk(write) }()

		for waiting := true; waiting; {
			select {
			case <-ctx.Done():
				return
			case r := <-result:
				health = health.afterProbe(r, time.Now().UTC())
				waiting = false
			case <-time.After(sampleInterval):
				health = health.whileWaiting(readDeviceCounts(uint64(st.Dev)), time.Now().UTC())
			}

			if health.fault != reported {
				reported = health.fault
				v.update(func() { v.diskFault = followFault(v.diskFault, reported) })
			}
		}
	}
}

// noteLateWrites sets DiskFault.WroteAt if a locked, writable image has committed changes since the last call, although its disk
// is failing. Otherwise a copy that lacks these changes would pass for current.
func (v *Volumes) noteLateWrites(im *image) {
	if !im.rec.Live || v.DiskFault().Kind != app.DiskFailing {
		im.changedIn = 0
		return
	}
	if safefs.SyncFS(im.dir.mount()) != nil { // as expected of a failing disk
		return
	}

	live, err := btrfs.Stat(im.dir.live())
	if err != nil {
		return
	}
	if im.changedIn != 0 && live.Changed != im.changedIn {
		v.update(func() {
			if v.diskFault.Kind == app.DiskFailing {
				v.diskFault.WroteAt = time.Now().UTC()
			}
		})
	}
	im.changedIn = live.Changed
}

// probeInterval is only short during trouble, and on cells that wake up every second for leases anyway.
func (v *Volumes) probeInterval(health diskHealth) time.Duration {
	all, _ := v.Desired()
	if health.isInDoubt() || slices.ContainsFunc(all, func(d app.DesiredVolume) bool { return len(d.Witnesses) > 0 }) {
		return sampleInterval
	}
	return checkInterval
}

// suspectsDisk reports whether work on volumes fails or is stuck. Until then, nothing is written to test an idle disk.
func (v *Volumes) suspectsDisk() bool {
	for since := range v.lockedSince.Range {
		if time.Since(*since.(*time.Time)) >= slowOperation {
			return true
		}
	}

	v.mu.Lock()
	defer v.mu.Unlock()
	for _, im := range v.images {
		if im.failed {
			return true
		}
	}
	return v.writeFailed.Swap(false) || v.unsaved
}

// probeDisk tests the disk itself, outside of all volumes and their limits. It may never return.
func (v *Volumes) probeDisk(write bool) probeResult {
	err := unix.Access(v.dir, unix.W_OK)
	if _, attrErr := unix.Getxattr(v.dir, "user.lattice", nil); attrErr == unix.EIO { // the file system was shut down
		err = attrErr
	}
	if write {
		err = writeProbe(filepath.Join(v.dir, ".probe"))
	}
	return probeResult{err: err, full: v.diskIsFull(), roomy: isRoomy(diskspace.Measure(v.dir))}
}

// writeProbe creates, syncs and deletes a file of one block.
func writeProbe(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, 4096))
	syncErr := f.Sync()
	cleanupErr := errors.Join(f.Close(), os.Remove(path))
	return cmp.Or(err, syncErr, cleanupErr)
}

// readDeviceCounts returns zero for file systems that have no single block device, such as btrfs and ZFS.
func readDeviceCounts(device uint64) deviceCounts {
	dir := fmt.Sprintf("/sys/dev/block/%d:%d/", unix.Major(device), unix.Minor(device))
	for _, queue := range []string{"queue", "../queue"} { // the second is for partitions
		if enabled, _ := os.ReadFile(dir + queue + "/iostats"); string(enabled) == "1\n" { // otherwise the counts stand still
			stat, _ := os.ReadFile(dir + "stat")
			return parseDeviceCounts(string(stat))
		}
	}
	return deviceCounts{}
}

// parseDeviceCounts reads the stat file of a block device. It returns zero if that is malformed.
func parseDeviceCounts(stat string) (c deviceCounts) {
	const ( // columns
		reads    = 0
		writes   = 4
		inFlight = 8
		discards = 11
		flushes  = 15
	)

	for i, field := range strings.Fields(stat) {
		n, err := strconv.ParseUint(field, 10, 63)
		if err != nil {
			return deviceCounts{}
		}

		switch i {
		case writes:
			c.writes = n
			c.all += n
		case inFlight:
			c.inFlight = n
		case reads, discards, flushes:
			c.all += n
		}
	}
	return c
}

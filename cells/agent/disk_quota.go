package agent

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"lattice/app"
	"lattice/cells/agent/health"
	"lattice/cells/agent/lifecycle"
	"lattice/internal/backoff"
	"lattice/internal/safefs"
)

// How often the disk usage of an instance is measured. Each scan visits all of
// its files, so it takes longer the more there are.
const (
	minDiskScanInterval       = 2 * time.Second  // for instances with a disk limit
	maxDiskScanInterval       = time.Minute      // for instances with a disk limit
	unlimitedDiskScanInterval = 30 * time.Second // for instances without a limit, where the figure is only displayed
	maxUnlimitedScanInterval  = 5 * time.Minute
	// the pause is this many times the duration of the last scan, so that scans take at most 0.1 % of the time
	diskScanPauseFactor = 1000
	diskScanTimeout     = 10 * time.Second // per scan
	maxDiskScans        = 2                // at the same time
	firstDiskScanDelay  = time.Second      // after the start, so that there is a figure soon
)

// enforceDiskQuota measures the disk usage of the container periodically and
// returns an error when it exceeds the limit.
func (in *instance) enforceDiskQuota(ctx context.Context, s *lifecycle.State) error {
	a := &s.Assignment.App
	warned := false
	last := int64(-1) // bytes
	for d := firstDiskScanDelay; backoff.Sleep(ctx, health.Jitter(d)) && in.awaitAwake(ctx); {
		used, took, err := in.scanDisk(ctx, s.GUID)
		switch {
		case errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil && a.DiskMB > 0 && !warned:
			warned = true
			in.agent.cfg.Log.Warn("instance has too many files to enforce its disk limit",
				"app", a.Name, "instance", s.Assignment.Index, "took", took)
		case errors.Is(err, safefs.ErrTooDeep) && a.DiskMB > 0: // or it could hide any amount of data down there
			return &causedError{error: fmt.Errorf("its disk usage can't be measured: %w", safefs.ErrTooDeep), cause: app.CauseDisk}
		case err == nil:
			in.send(lifecycle.DiskMeasured{Bytes: used})
			if err := checkDiskQuota(used, a.DiskMB); err != nil {
				return err
			}
		} // other errors: the container is ending, or the next scan will succeed

		d = nextDiskScan(took, a.DiskMB > 0, err == nil && used == last)
		last = used
	}

	return ctx.Err()
}

// scanDisk returns the total size of the container's files in bytes, and how
// long it took to measure it.
func (in *instance) scanDisk(ctx context.Context, guid string) (used int64, took time.Duration, err error) {
	select {
	case in.agent.diskScanSlots <- struct{}{}:
		defer func() { <-in.agent.diskScanSlots }()
	case <-ctx.Done():
		return 0, 0, ctx.Err()
	}

	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, diskScanTimeout)
	defer cancel()
	used, err = in.agent.cfg.Runtime.DiskUsage(ctx, guid)
	return used, time.Since(start), err
}

// nextDiskScan returns how long to wait after a scan that took the given time. unchanged says that it had the last scan's result.
func nextDiskScan(took time.Duration, limited, unchanged bool) time.Duration {
	if unchanged && !limited {
		return maxUnlimitedScanInterval
	}

	least, most := minDiskScanInterval, maxDiskScanInterval
	if !limited {
		least = unlimitedDiskScanInterval
		most = maxUnlimitedScanInterval
	}
	return min(max(took*diskScanPauseFactor, least), most)
}

// checkDiskQuota returns an error if an instance uses more disk space than
// allowed. A limitMB of 0 means no limit.
func checkDiskQuota(used int64, limitMB int) error {
	const mib = 1 << 20
	if limitMB <= 0 || used <= int64(limitMB)*mib {
		return nil
	}
	usedMB := int64(math.Ceil(float64(used) / mib))
	return &causedError{error: fmt.Errorf("used %d MiB of disk, the limit is %d MiB", usedMB, limitMB), cause: app.CauseDisk}
}

package diskspace

import (
	"context"
	"slices"
	"time"

	"lattice/internal/backoff"
)

const (
	// leadTime is how long before a disk would be full Watch begins to make room.
	leadTime = 3 * time.Second

	fastestWrite  = 2 << 30 // bytes per second that Watch reckons with between two readings
	shortestPause = 50 * time.Millisecond
)

// Watch makes room on the disk of dir before fast writers fill it, which Run would notice too late. It returns when ctx is done, or
// isNeeded returns false. unwritten returns the bytes that are on their way to the disk, and that the disk doesn't count yet.
func (k *Keeper) Watch(ctx context.Context, dir string, unwritten func() int64, isNeeded func() bool) {
	var recent trend
	for k != nil && isNeeded() {
		s, pending := Measure(dir), unwritten()
		recent = recent.with(reading{time.Now(), s.Free - pending})
		pause := s.pause(pending)

		if lost := recent.lost(); s.isRunningOut(pending, lost) {
			enough := func(s Space) bool { return !s.isRunningOut(unwritten(), lost) }
			k.clean(ctx, dir, Deleted, enough)
			if !enough(Measure(dir)) {
				pause = pollInterval
			}
		}
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
}

// isRunningOut reports whether the unwritten bytes reach the reserve, or the disk would be full after losing as much again as it has
// lost in the last leadTime. Less than 1 % of the disk is left to Run, because the reserve takes that in the meantime.
func (s Space) isRunningOut(unwritten, lost int64) bool {
	isFilling := s.Total > 0 && unwritten+lost >= s.Total/100
	return isFilling && (s.Room() <= unwritten || s.Free-unwritten < lost)
}

// pause returns the time until the next reading, in which the fastest writer gets at most half of the room.
func (s Space) pause(unwritten int64) time.Duration {
	seconds := min((float64(s.Room())-float64(unwritten))/2/fastestWrite, pollInterval.Seconds())
	return max(shortestPause, time.Duration(seconds*float64(time.Second)))
}

// A reading says how many bytes of a disk were neither used nor promised to unwritten data.
type reading struct {
	at   time.Time
	free int64
}

// A trend has the readings that span the last leadTime, oldest first.
type trend []reading

func (t trend) with(r reading) trend {
	for len(t) > 1 && r.at.Sub(t[1].at) >= leadTime {
		t = t[1:]
	}
	return append(slices.Clip(t), r)
}

// lost returns how far the last reading is below the highest. Unlike a rate, that makes no more of a short burst than it was.
func (t trend) lost() (bytes int64) {
	for _, r := range t {
		bytes = max(bytes, r.free-t[len(t)-1].free)
	}
	return bytes
}

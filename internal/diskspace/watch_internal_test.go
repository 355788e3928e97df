package diskspace

import (
	"math/rand/v2"
	"testing"
	"time"
)

// freeAtAlarm writes bytes to a disk at a rate per second, and returns what is free when Watch would make room, or -1 if it never would.
func freeAtAlarm(s Space, bytes, rate int64) int64 {
	var recent trend
	for now := time.Unix(0, 0); ; {
		recent = recent.with(reading{now, s.Free})
		if s.isRunningOut(0, recent.lost()) {
			return s.Free
		}
		if bytes == 0 {
			return -1
		}

		pause := s.pause(0)
		written := min(bytes, int64(pause.Seconds()*float64(rate)))
		now = now.Add(pause)
		bytes -= written
		s.Free -= written
	}
}

func TestWhenADiskIsRunningOut(t *testing.T) {
	for name, tt := range map[string]struct {
		total, free, written, rate int64 // MiB
		least, most                int64 // MiB that are free at the alarm; -1 for none
	}{
		"a steady writer":             {1400, 650, 700, 20, 65, 70},
		"a faster one":                {1400, 650, 700, 100, 290, 320},
		"one large file":              {1400, 650, 700, 1000, 250, 325},
		"a burst that leaves room":    {1400, 650, 300, 2000, -1, -1},
		"a steady writer that stops":  {1400, 650, 570, 20, -1, -1},
		"a fairly full disk":          {1400, 90, 10, 1, -1, -1},
		"a small disk":                {100, 30, 10, 100, -1, -1},
		"a large disk has its buffer": {500_000, 30_000, 4000, 2000, -1, -1},
		"a disk of unknown size":      {0, 0, 100, 100, -1, -1},
	} {
		got := freeAtAlarm(Space{Total: tt.total << 20, Free: tt.free << 20}, tt.written<<20, tt.rate<<20) >> 20
		if got < tt.least || got > tt.most {
			t.Errorf("%s: got %d MiB, want %d to %d", name, got, tt.least, tt.most)
		}
	}
}

func TestUnwrittenDataCountsAsWritten(t *testing.T) {
	s := Space{Total: 1400 << 20, Free: 650 << 20}
	if s.isRunningOut(500<<20, 60<<20) || !s.isRunningOut(590<<20, 0) || !s.isRunningOut(400<<20, 300<<20) {
		t.Error("unwritten data isn't taken off the free space")
	}
}

func TestAWriterIsNoticedInTimeAndNoEarlier(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		s := Space{Total: (1000 + r.Int64N(9000)) << 20}
		s.Free = s.Total/2 + r.Int64N(s.Total/2)
		rate := (40 + r.Int64N(1000)) << 20

		free := freeAtAlarm(s, s.Free, rate)
		if free < min(2*rate, s.Free/4) || free > max(s.reserve(), min(6*rate, s.Free/2)) {
			t.Errorf("%+v at %d MiB/s: %d MiB are free at the alarm", s, rate>>20, free>>20)
		}
	}
}

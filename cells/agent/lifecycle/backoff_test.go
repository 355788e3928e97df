package lifecycle

import (
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

// TestRestartDelay plays sequences of crashes: c is a crash of a process, C a
// crash after it was healthy for a long time, f a failed start.
func TestRestartDelay(t *testing.T) {
	for _, c := range []struct {
		name, ends, want string
	}{
		{"crashes", "ccccccccccc", "0s 0s 0s 10s 20s 40s 1m20s 2m40s 5m0s 5m0s 5m0s"},
		{"no image", "fffffffffff", "1s 2s 4s 8s 16s 32s 1m4s 2m8s 4m16s 5m0s 5m0s"},
		{"crashes after the registry was down", "ffffcccc", "1s 2s 4s 8s 0s 0s 0s 10s"},
		{"no image after crashes", "cccccff", "0s 0s 0s 10s 20s 1s 2s"},
		{"long life in between", "cccccCcccc", "0s 0s 0s 10s 20s 0s 0s 0s 10s 20s"},
		{"long life after failed starts", "fffCf", "1s 2s 4s 0s 1s"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var count CrashCounter
			var got []string
			for _, end := range c.ends {
				healthy := CrashReset - 1
				if end == 'C' {
					healthy = CrashReset
				}
				count = count.afterCrash(end != 'f', healthy)
				got = append(got, count.restartDelay(end != 'f').String())
			}

			if s := strings.Join(got, " "); s != c.want {
				t.Errorf("got  %s\nwant %s", s, c.want)
			}
		})
	}

	for t1, want := range map[CrashCounter]bool{{}: false, {Crashes: 3}: false, {Crashes: 4}: true, {Crashes: 1, FailedStarts: 1}: true} {
		if got := t1.LikelyToFail(); got != want {
			t.Errorf("%+v: likely to fail %v, want %v", t1, got, want)
		}
	}

	if got := (CrashCounter{Crashes: 1 << 30}).restartDelay(true); got != maxRestartDelay {
		t.Errorf("after very many crashes: %v", got)
	}
}

// TestClockChange checks how times that an earlier process saved are read when
// the clock was changed in the meantime.
func TestClockChange(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		name        string
		at          time.Time
		wait, since time.Duration
	}{
		{"soon", now.Add(10 * time.Second), 10 * time.Second, 0},
		{"over", now.Add(-10 * time.Second), 0, 10 * time.Second},
		{"never", time.Time{}, 0, now.Sub(time.Time{})},
		{"the clock was set back by a day", now.Add(24 * time.Hour), maxRestartDelay, 0},
		{"the clock was set forward by a day", now.Add(-24 * time.Hour), 0, 24 * time.Hour},
	} {
		if got := remainingDelay(c.at, now); got != c.wait {
			t.Errorf("%s: waits %v, want %v", c.name, got, c.wait)
		}
		if got := elapsedSince(c.at, now); got != c.since {
			t.Errorf("%s: was %v ago, want %v", c.name, got, c.since)
		}
	}

	for _, jump := range []time.Duration{0, -time.Hour, time.Hour} { // how far the clock was moved while the cell was down
		as := &wire.Assignment{}
		s, _ := Restore(Record{Assignment: as, RetryAt: now.Add(20*time.Second - jump)}, Cell{}, FoundNothing, now)
		if wait := s.retryAt.Sub(now); wait > maxRestartDelay || (jump == 0 && wait != 20*time.Second) {
			t.Errorf("clock set by %v: the next start is in %v", jump, wait)
		}

		s, _ = Restore(Record{Assignment: as, GUID: "g", HealthyAt: now.Add(-time.Minute - jump)}, Cell{}, FoundContainer, now)
		if s.process.healthyAt.After(now) || s.Status().State != app.Running {
			t.Errorf("clock set by %v: healthy since %v, %s", jump, s.process.healthyAt, s.Status().State)
		}
	}
}

func TestNextStartText(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "restarting now", time.Second: "next start in 1s", 5 * time.Minute: "next start in 5m0s",
	} {
		if got := nextStartText(d); got != want {
			t.Errorf("nextStartText(%v) = %q, want %q", d, got, want)
		}
	}
}

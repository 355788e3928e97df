package backoff

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestDelay(t *testing.T) {
	for failures, want := range map[int]time.Duration{-1: 0, 0: 0, 1: 1, 2: 2, 3: 4, 4: 8, 5: 10, 1 << 40: 10} {
		if got := Delay(failures, 1, 10); got != want {
			t.Errorf("%d failures: got %d, want %d", failures, got, want)
		}
	}
}

func TestAligned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		time.Sleep(300 * ms) // the virtual clock starts at a whole second

		for d, want := range map[time.Duration]time.Duration{0: 0, 1999 * ms: 1999 * ms, 2000 * ms: 1700 * ms, 5400 * ms: 5700 * ms} {
			if got := Aligned(d); got != want {
				t.Errorf("Aligned(%v) = %v, want %v", d, got, want)
			}
		}
	})
}

package backoff_test

import (
	"testing"
	"testing/synctest"
	"time"

	"lattice/internal/backoff"
)

func TestTicksCoincide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		midnight := time.Now()
		time.Sleep(300 * time.Millisecond)
		for _, c := range []struct{ interval, want time.Duration }{
			{time.Second, time.Second}, {time.Second, 2 * time.Second}, {5 * time.Second, 5 * time.Second},
		} {
			if !backoff.Tick(t.Context(), c.interval) || time.Since(midnight) != c.want {
				t.Errorf("a tick of %s came after %s, want %s", c.interval, time.Since(midnight), c.want)
			}
		}
	})
}

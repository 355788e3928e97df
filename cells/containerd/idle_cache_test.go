package containerd

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestIdleCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c idleCache[int]
		reads := 0
		expect := func(when, guid string, cpu time.Duration, want int) {
			t.Helper()
			got, _ := c.get(guid, cpu, time.Minute, func() (int, error) {
				reads++
				return reads, nil
			})
			if got != want {
				t.Errorf("%s: got the result of read %d, want %d", when, got, want)
			}
		}

		expect("at first", "a", 0, 1)
		expect("while it's idle", "a", 0, 1)
		expect("for another container", "b", 0, 2)
		expect("after it has run", "a", 1, 3)
		time.Sleep(time.Minute)
		expect("after a minute", "a", 1, 4)
		c.forget("a")
		expect("after its removal", "a", 1, 5)

		failure := errors.New("no such file")
		if _, err := c.get("a", 2, time.Minute, func() (int, error) { return 0, failure }); !errors.Is(err, failure) {
			t.Errorf("got %v", err)
		}
		expect("after an error", "a", 2, 6)
	})
}

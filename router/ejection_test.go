package router

import (
	"testing"
	"time"
)

// TestEjection checks the ejection times without real servers, to avoid waiting for them.
func TestEjection(t *testing.T) {
	var u Upstream
	check := func(at time.Duration, ready bool) {
		t.Helper()
		if got := u.available(at); got != ready {
			t.Errorf("ready after %v: got %v, want %v", at, got, ready)
		}
	}

	fail := func(at time.Duration, ejected, told bool) {
		t.Helper()
		if e, tell := u.connectFailed(at); e != ejected || tell != told {
			t.Errorf("failure after %v: ejected %v, told %v; want %v and %v", at, e, tell, ejected, told)
		}
	}

	check(0, true)
	now := time.Second
	fail(now, true, true)
	fail(now, false, false) // many at once count as one
	check(now+baseEjectionTime-1, false)
	now += baseEjectionTime
	check(now, true)
	u.startProbe(now)
	check(now, false) // one request at a time finds out

	for _, want := range []time.Duration{2 * baseEjectionTime, 4 * baseEjectionTime, 8 * baseEjectionTime, maxEjectionTime, maxEjectionTime} {
		fail(now, false, want == maxEjectionTime) // the first after maxEjectionTime is told again
		check(now+want-1, false)
		now += want
		check(now, true)
	}

	u.startProbe(now)
	u.connectSucceeded()
	check(now, true)
	fail(now+maxEjectionTime, true, true)
	check(now+maxEjectionTime+baseEjectionTime, true) // it starts over
}

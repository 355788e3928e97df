package agent

import (
	"testing"
	"time"

	"lattice/app"
)

func TestDecideSleep(t *testing.T) {
	now := time.Now()
	elsewhere := func(e app.Elsewhere) func(*sleepInput) {
		return func(s *sleepInput) { s.order.Elsewhere, s.order.Busy = e, "db.shop/1" }
	}
	asleep := func(s *sleepInput) { s.asleep = true }
	noBrain := func(s *sleepInput) { s.connected = false }
	const unknown = "the state of its project on other cells is unknown"
	for name, c := range map[string]struct {
		changes []func(*sleepInput)
		state   app.SleepState
		why     string
	}{
		"idle":                 {nil, app.SleepAsleep, ""},
		"no order":             {[]func(*sleepInput){asleep, func(s *sleepInput) { s.order = nil }}, app.SleepAwake, ""},
		"just used":            {[]func(*sleepInput){asleep, func(s *sleepInput) { s.usedAt = now.Add(-59 * time.Second) }}, app.SleepAwake, ""},
		"session":              {[]func(*sleepInput){func(s *sleepInput) { s.sessions = 1 }}, app.SleepAwake, "a session is open"},
		"unready":              {[]func(*sleepInput){func(s *sleepInput) { s.unready = true }}, app.SleepAwake, "it isn't ready"},
		"paused":               {[]func(*sleepInput){func(s *sleepInput) { s.paused = true }}, app.SleepIdle, "it is paused"},
		"lease ends in sleep":  {[]func(*sleepInput){asleep, func(s *sleepInput) { s.paused = true }}, app.SleepAsleep, ""},
		"after a restart":      {[]func(*sleepInput){asleep, noBrain, func(s *sleepInput) { s.usedAt = time.Time{} }}, app.SleepAsleep, ""},
		"alone, with no brain": {[]func(*sleepInput){noBrain}, app.SleepAsleep, ""},
		"busy here": {
			[]func(*sleepInput){asleep, func(s *sleepInput) { s.busyHere = "web.shop/0" }}, app.SleepIdle, "web.shop/0 isn't idle",
		},
		"busy elsewhere":          {[]func(*sleepInput){asleep, elsewhere(app.ElsewhereBusy)}, app.SleepIdle, "db.shop/1 isn't idle"},
		"idle elsewhere":          {[]func(*sleepInput){elsewhere(app.ElsewhereIdle)}, app.SleepAsleep, ""},
		"unknown, awake":          {[]func(*sleepInput){elsewhere(app.ElsewhereUnknown)}, app.SleepIdle, unknown},
		"unknown, asleep":         {[]func(*sleepInput){asleep, elsewhere(app.ElsewhereUnknown)}, app.SleepAsleep, ""},
		"the brain's word is old": {[]func(*sleepInput){noBrain, elsewhere(app.ElsewhereIdle)}, app.SleepIdle, unknown},
		"a peer may be waiting": {
			[]func(*sleepInput){asleep, noBrain, elsewhere(app.ElsewhereIdle), func(s *sleepInput) { s.peerAt = now }}, app.SleepIdle, unknown,
		},
	} {
		s := sleepInput{order: &app.SleepOrder{SleepPolicy: app.SleepPolicy{After: app.Duration(time.Minute)}}, connected: true}
		s.usedAt = now.Add(-time.Minute)
		for _, change := range c.changes {
			change(&s)
		}
		if state, why := s.decide(now); state != c.state || why != c.why {
			t.Errorf("%s: got %s, %q; want %s, %q", name, state, why, c.state, c.why)
		}
	}
}

func TestSleepEndsWithItsContainer(t *testing.T) {
	r := record{GUID: "a", Sleep: sleepRecord{GUID: "a", Stopped: true}}
	if !r.sleepsStopped() || r.sleepsFrozen() {
		t.Errorf("%+v doesn't sleep stopped", r)
	}
	for _, other := range []record{{}, {GUID: "b", Sleep: r.Sleep}, {GUID: "a", Sleep: r.Sleep, keptState: keptState{Over: true}}} {
		if other.isAsleep() {
			t.Errorf("%+v sleeps", other)
		}
	}
}

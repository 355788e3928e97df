package lifecycle

import (
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

func TestDecideSleep(t *testing.T) {
	type changes []func(*machine)
	now := time.Now()
	elsewhere := func(e app.Elsewhere) func(*machine) {
		return func(s *machine) { s.Assignment.Sleep.Elsewhere, s.Assignment.Sleep.Busy = e, "db.shop/1" }
	}
	asleep := func(s *machine) { s.Sleep.GUID = s.GUID }
	noBrain := func(s *machine) { s.sleeper.group.Connected = false }
	const unknown = "the state of its project on other cells is unknown"

	for name, c := range map[string]struct {
		changes changes
		state   app.SleepState
		why     string
	}{
		"idle":                 {nil, app.SleepAsleep, ""},
		"no order":             {changes{asleep, func(s *machine) { s.Assignment.Sleep = nil }}, app.SleepAwake, ""},
		"just used":            {changes{asleep, func(s *machine) { s.sleeper.usedAt = now.Add(-59 * time.Second) }}, app.SleepAwake, ""},
		"session":              {changes{func(s *machine) { s.sleeper.sessions = 1 }}, app.SleepAwake, "a session is open"},
		"unready":              {changes{func(s *machine) { s.sleeper.wasReady = false }}, app.SleepAwake, "it isn't ready"},
		"paused":               {changes{func(s *machine) { s.Frozen = s.GUID }}, app.SleepIdle, "it is paused"},
		"lease ends in sleep":  {changes{asleep, func(s *machine) { s.Frozen = s.GUID }}, app.SleepAsleep, ""},
		"after a restart":      {changes{asleep, noBrain, func(s *machine) { s.sleeper.usedAt = time.Time{} }}, app.SleepAsleep, ""},
		"alone, with no brain": {changes{noBrain}, app.SleepAsleep, ""},
		"busy here": {
			changes{asleep, func(s *machine) { s.sleeper.group.Busy = "web.shop/0" }}, app.SleepIdle, "web.shop/0 isn't idle",
		},
		"busy elsewhere":          {changes{asleep, elsewhere(app.ElsewhereBusy)}, app.SleepIdle, "db.shop/1 isn't idle"},
		"idle elsewhere":          {changes{elsewhere(app.ElsewhereIdle)}, app.SleepAsleep, ""},
		"unknown, awake":          {changes{elsewhere(app.ElsewhereUnknown)}, app.SleepIdle, unknown},
		"unknown, asleep":         {changes{asleep, elsewhere(app.ElsewhereUnknown)}, app.SleepAsleep, ""},
		"the brain's word is old": {changes{noBrain, elsewhere(app.ElsewhereIdle)}, app.SleepIdle, unknown},
		"a peer may be waiting": {
			changes{asleep, noBrain, elsewhere(app.ElsewhereIdle), func(s *machine) { s.sleeper.peerAt = now }}, app.SleepIdle, unknown,
		},
	} {
		s := machine{now: now, State: State{cell: testCell, sleeper: sleeper{wasReady: true, group: Group{Connected: true}}}}
		s.GUID = "g"
		s.Assignment = &wire.Assignment{Sleep: &app.SleepOrder{SleepPolicy: app.SleepPolicy{After: app.Duration(time.Minute)}}}
		s.sleeper.usedAt = now.Add(-time.Minute)
		for _, change := range c.changes {
			change(&s)
		}

		if state, why := s.decideSleep(); state != c.state || why != c.why {
			t.Errorf("%s: got %s, %q; want %s, %q", name, state, why, c.state, c.why)
		}
	}
}

func TestSleepEndsWithItsContainer(t *testing.T) {
	r := Record{GUID: "a", Sleep: SleepRecord{GUID: "a", Stopped: true}}
	if !r.SleepsStopped() || r.SleepsFrozen() {
		t.Errorf("%+v doesn't sleep stopped", r)
	}
	for _, other := range []Record{{}, {GUID: "b", Sleep: r.Sleep}, {GUID: "a", Sleep: r.Sleep, Over: true}} {
		if other.Asleep() {
			t.Errorf("%+v sleeps", other)
		}
	}
}

func TestWorkKeepsAnInstanceAwake(t *testing.T) {
	for _, tt := range []struct {
		name          string
		own, inChecks Worked // in each interval
		want          string
	}{
		{"timers", Worked{CPU: 100 * time.Millisecond, DiskBytes: 64 << 10}, Worked{}, "sleeping"},
		{"computes", Worked{CPU: time.Second}, Worked{}, "running"},
		{"writes", Worked{DiskBytes: 16 << 20}, Worked{}, "running"},
		{"a costly check", Worked{}, Worked{CPU: 2 * time.Second, DiskBytes: 16 << 20}, "sleeping"},
	} {
		w := story{kind: "app freezes", steps: "0s"}.tell(t, 0, 0)
		var total Worked
		add := func(more Worked, probes int) {
			total = Worked{total.CPU + more.CPU, total.DiskBytes + more.DiskBytes, probes}
			w.send(total)
		}

		for range 20 {
			add(tt.own, 1)
			add(tt.inChecks, -1)
			add(Worked{}, 0)
			w.pass(WorkInterval(30 * time.Second))
		}
		w.require(w.summary() == tt.want, tt.name+": the instance is "+tt.want)

		w.input("backup")
		for range 20 {
			w.pass(WorkInterval(30 * time.Second))
			add(Worked{}, 0)
		}
		w.input("backed-up")
		w.pass(0)
		w.require(w.summary() == tt.want, tt.name+": a backup changes nothing")

		w.pass(30 * time.Second)
		w.require(w.summary() == "sleeping", tt.name+": the instance sleeps after its work")
	}
}

func TestGroups(t *testing.T) {
	db := newWorld(t, "app freezes", 0)
	db.as.Sleep = &app.SleepOrder{SleepPolicy: db.as.Sleep.SleepPolicy, Group: []string{"db", "web"}, Elsewhere: app.ElsewhereIdle}
	db.sendAssignment()

	web := newWorld(t, "app stops", 0)
	web.as.App.Name = "web"
	web.restart()
	web.pass(0)

	others := []*State{&newWorld(t, "task", 0).s, &web.s}
	g, changed := db.s.GroupAmong(others, true)
	db.require(changed && g.Busy == "web/0" && len(g.Stoppers) == 1, "web keeps db awake")

	web.pass(time.Minute)
	g, _ = db.s.GroupAmong(others, true)
	db.send(g)
	db.pass(30 * time.Second)
	db.send(PeerSent{By: "web"})
	db.pass(time.Minute)
	db.require(db.summary() == "sleeping", "the last packets of a group wake nothing")

	db.send(PeerSent{By: "web"})
	db.pass(0)
	db.require(db.s.Status().Sleep.WokenBy == "web", "a later packet wakes the instance")
}

package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

// run returns an instance of web on cell c.
func run(state app.State, change ...func(*app.Instance)) app.Instance {
	in := app.Instance{ID: "p0", App: "web", Cell: "c", State: state, GUID: "g"}
	for _, f := range change {
		f(&in)
	}
	return in
}

func crashes(n int, reason string) func(*app.Instance) {
	return func(in *app.Instance) {
		in.Crashes = n
		in.Reason = reason
		in.GUID = ""
	}
}

func started(in *app.Instance) { in.GUID = "g2" }
func pulls(in *app.Instance)   { in.Pull = &app.PullProgress{} }
func unready(in *app.Instance) { in.Unready = true }
func late(in *app.Instance)    { in.Unready, in.Cause = true, app.CauseUnready }
func stops(in *app.Instance)   { in.Stopping = true }
func stray(in *app.Instance)   { in.Stray = true }
func kills(in *app.Instance)   { in.Cause = app.CauseKilled }
func isTask(in *app.Instance)  { in.Task = &app.AttemptStatus{} }

// TestReportDiffer checks the events between two reports, also if there was more than one
// change in between.
func TestReportDiffer(t *testing.T) {
	none := []app.Instance(nil)
	list := func(in app.Instance) []app.Instance { return []app.Instance{in} }
	for name, tt := range map[string]struct {
		before, after []app.Instance
		want          string
	}{
		"nothing":      {none, none, ""},
		"the same":     {list(run(app.Running)), list(run(app.Running)), ""},
		"claimed":      {none, list(run(app.Claimed)), "instance.claimed instance.started"},
		"quick":        {none, list(run(app.Running)), "instance.claimed instance.running"},
		"pulled":       {list(run(app.Claimed)), list(run(app.Claimed, pulls)), "instance.pulling"},
		"still pulled": {list(run(app.Claimed, pulls)), list(run(app.Claimed, pulls)), ""},
		"started": {
			list(run(app.Claimed, pulls, crashes(1, ""))), list(run(app.Claimed, crashes(1, ""), started)), "instance.started",
		},
		"came up":             {list(run(app.Claimed)), list(run(app.Running)), "instance.running"},
		"crashed":             {list(run(app.Running)), list(run(app.Crashed, crashes(1, "exited"))), "instance.crashed"},
		"crashed and came up": {list(run(app.Running)), list(run(app.Running, crashes(1, "exited"))), "instance.crashed instance.running"},
		"twice between":       {list(run(app.Running)), list(run(app.Running, crashes(2, "exited"))), "instance.crashed instance.running"},
		"loops":               {list(run(app.Crashed, crashes(5, "exited"))), list(run(app.Crashed, crashes(6, "exited"))), ""},
		"loops on": {
			list(run(app.Crashed, crashes(7, "exited"))), list(run(app.Crashed, crashes(8, "exited"))), "instance.crashed",
		},
		"loops for a new reason": {
			list(run(app.Crashed, crashes(5, "exited"))), list(run(app.Crashed, crashes(6, "killed"))), "instance.crashed",
		},
		"up in a loop":           {list(run(app.Crashed, crashes(5, ""))), list(run(app.Running, crashes(5, ""))), ""},
		"not ready":              {list(run(app.Running)), list(run(app.Running, unready)), "instance.unready"},
		"starts slowly":          {list(run(app.Claimed)), list(run(app.Running, unready)), "instance.running"},
		"starts too slowly":      {list(run(app.Running, unready)), list(run(app.Running, late)), "instance.unready"},
		"still not ready":        {list(run(app.Running, late)), list(run(app.Running, late)), ""},
		"late when first seen":   {list(run(app.Claimed)), list(run(app.Running, late)), "instance.running instance.unready"},
		"ready again":            {list(run(app.Running, unready)), list(run(app.Running)), "instance.ready"},
		"stopping":               {list(run(app.Running)), list(run(app.Running, stops)), "instance.stopping"},
		"stopped":                {list(run(app.Running)), none, "instance.stopped"},
		"killed":                 {list(run(app.Running, stops)), list(run(app.Running, stops, kills)), "instance.killed"},
		"killed, and told again": {list(run(app.Running, stops, kills)), list(run(app.Running, stops, kills)), ""},
		"a killed task":          {list(run(app.Running, isTask)), list(run(app.Running, isTask, kills)), "task.killed"},
		"a stray":                {none, list(run(app.Running, stray)), ""},
		"a stray is gone":        {list(run(app.Running, stray)), none, ""},
	} {
		teller := reportDiffer{map[string]time.Time{}}
		got := kindsOf(teller.diff(tt.before, tt.after, func(string) bool { return true }, time.Now()))
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
		if got := kindsOf(teller.diff(nil, nil, nil, time.Now())); got != "" {
			t.Errorf("%s: got %q from empty reports", name, got)
		}
	}
}

func kindsOf(es []app.Event) string {
	var all []string
	for _, e := range es {
		all = append(all, e.Kind)
	}
	return strings.Join(all, " ")
}

func TestReportDifferIgnoresUnknownInstances(t *testing.T) {
	teller := reportDiffer{map[string]time.Time{}}
	after := []app.Instance{run(app.Running)}
	if got := kindsOf(teller.diff(nil, after, func(string) bool { return false }, time.Now())); got != "" {
		t.Errorf("got %q in the first report after a restart of the brain", got)
	}
}

// A crash loop is reported less and less often, and once more when the instance stays
// healthy.
func TestCrashLoopEventsAreLimited(t *testing.T) {
	teller := reportDiffer{map[string]time.Time{}}
	now := time.Now()
	told := map[string]int{}
	last := run(app.Claimed)

	see := func(in app.Instance) {
		for _, e := range teller.diff([]app.Instance{last}, []app.Instance{in}, nil, now) {
			told[e.Kind]++
		}
		last = in
	}

	const n = 1000
	for i := range n {
		see(run(app.Running, crashes(i, "exited with code 1")))
		now = now.Add(time.Second)
		see(run(app.Crashed, crashes(i+1, "exited with code 1")))
		now = now.Add(time.Second)
	}

	if got := told[app.EventInstanceCrashed] + told[app.EventInstanceRunning]; got > 20 || told[app.EventInstanceCrashed] < 8 {
		t.Errorf("got %d events of %d crashes", got, n)
	}

	told = map[string]int{}
	for range 3 {
		see(run(app.Running, crashes(n, "")))
		now = now.Add(app.StableTime)
	}

	if got := told[app.EventInstanceRunning]; got != 1 {
		t.Errorf("got %d events when it stays healthy, want 1", got)
	}
}

func TestEventLimiter(t *testing.T) {
	var c eventLimiter
	var es []app.Event
	for i := range 1000 {
		es = append(es, app.Event{Kind: app.EventInstancePlaced, App: "web", Index: i},
			app.Event{Kind: app.EventInstanceClaimed, App: "db", Index: i})
	}

	now := time.Now()
	if got := c.limit(append(es, app.Event{Kind: app.EventAppCreated, App: "web"}), now); len(got) != 2*maxEventsPerWindow+1 {
		t.Errorf("got %d events at once", len(got))
	}
	if got := c.limit(es, now.Add(eventWindow-2*eventSweepInterval)); len(got) != 0 {
		t.Errorf("got %d events a little later", len(got))
	}

	got := c.limit(nil, now.Add(eventWindow))
	if len(got) != 2 || got[0].App != "db" || got[0].Count != 2000-maxEventsPerWindow || got[1].Count != 2000-maxEventsPerWindow {
		t.Errorf("got %+v in the end", got)
	}
	if got := c.limit(nil, now.Add(2*eventWindow)); len(got) != 0 || len(c.counts) != 0 {
		t.Errorf("got %+v after that, and %d are remembered", got, len(c.counts))
	}
}

func TestUnplaceableEventOncePerApp(t *testing.T) {
	var got []string
	s := &Scheduler{unplaceableEvents: map[string]unplaceableEvent{}, cfg: Config{EmitEvent: func(e app.Event) {
		got = append(got, fmt.Sprint(e.App, e.Count, e.Message))
	}}}
	refused := func(n int, why string) (rs []app.Unplaceable) {
		for i := range n {
			rs = append(rs, app.Unplaceable{App: "web", Index: i, Reason: why})
		}
		return rs
	}

	now := time.Now()
	s.emitUnplaceable(refused(3, "a has 1 MiB"), now)
	s.emitUnplaceable(refused(3, "a has 2 MiB"), now.Add(time.Second))
	s.emitUnplaceable(refused(3, "a has 2 MiB"), now.Add(unplaceableEventInterval))
	s.emitUnplaceable(refused(3, "a has 2 MiB"), now.Add(3*unplaceableEventInterval))
	s.emitUnplaceable(nil, now.Add(3*unplaceableEventInterval))
	s.emitUnplaceable(refused(1, "a has 2 MiB"), now.Add(3*unplaceableEventInterval))

	want := []string{"web3this one and 2 more: a has 1 MiB", "web3this one and 2 more: a has 2 MiB", "web1a has 2 MiB"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCellOfThePreviousTermDoesNotJoinAgain(t *testing.T) {
	var got []string
	s := &Scheduler{cfg: Config{Joined: []string{"old", "silent"}, EmitEvent: func(e app.Event) { got = append(got, e.Kind+" "+e.Cell) }}}
	s.knownCells = map[string]app.Cell{
		"old": {ID: "old", State: app.CellAlive}, "new": {ID: "new", State: app.CellAlive}, "silent": {ID: "silent", State: app.CellSuspect},
	}
	s.emitCellEvents(nil)
	s.emitCellEvents(map[string]app.Cell{"new": s.knownCells["new"], "silent": s.knownCells["silent"]}) // old was gone meanwhile
	if want := []string{"cell.joined new", "cell.suspect silent", "cell.joined old"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestChangedFieldsHideValues(t *testing.T) {
	a := app.App{
		Name: "web", Spec: app.Spec{Image: "nginx", Env: map[string]string{"PASSWORD": "hunter2"}}, AppStatus: app.AppStatus{Revision: 1},
	}
	b := a
	b.Image = "nginx:2"
	b.Env = map[string]string{"PASSWORD": "hunter3"}
	b.Revision = 2
	if got := changedFields(a, b); got != "image, env" {
		t.Errorf("got %q", got)
	}
	if got := changedFields(a, a); got != "nothing" {
		t.Errorf("got %q", got)
	}
}

func TestRolloutEventSaysWhatStopsFirst(t *testing.T) {
	var got string
	s := &Scheduler{cfg: Config{EmitEvent: func(e app.Event) { got = e.Message }}}
	for _, volumes := range [][]app.Volume{nil, {{Source: "data", Path: "/data"}}} {
		a := app.App{Name: "db", Spec: app.Spec{Volumes: volumes}}
		a.Revision = 2
		a.Rollout = &app.Rollout{From: 1, To: 2, State: app.RolloutRunning}
		s.emitRolloutStarted(t.Context(), a)
		if strings.Contains(got, "stops first") != (volumes != nil) {
			t.Errorf("with the volumes %v: got %q", volumes, got)
		}
	}
}

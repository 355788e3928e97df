package explain_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/diagnose/explain"
)

var noon = time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)

// web is the status of the app web with these instances.
func web(ins ...app.Instance) app.Status {
	a := app.App{Name: "web", Spec: app.Spec{Image: "nginx", MemoryMB: 256},
		Scale: app.Scale{Instances: max(1, len(ins))}, AppStatus: app.AppStatus{Revision: 1, CreatedAt: noon}}.WithDefaults()
	for i := range ins {
		ins[i].App = "web"
	}
	return app.Status{App: a, Instances: ins}
}

func with(st app.Status, change func(*app.App)) app.Status {
	change(&st.App)
	return st
}

// closed is port 8080, with what the process listens on instead.
func closed(address, process string) []app.ClosedPort {
	return []app.ClosedPort{{Port: 8080, Instead: app.Listener{Address: netip.MustParseAddrPort(address), Process: process}}}
}

func facts(cells ...app.Cell) explain.Input {
	return explain.Input{Program: "ltc", Now: noon.Add(time.Hour), Cells: cells}
}

func cell(id string, state app.CellState, free int) app.Cell {
	return app.Cell{ID: id, State: state, Capacity: app.Resources{MemoryMB: free}}
}

// TestSummaries checks the diagnosis and the suggested command for each way in which
// an app can fail.
func TestSummaries(t *testing.T) {
	alive := cell("c1", app.CellAlive, 100)
	dead := cell("c1", app.CellDead, 0)
	crashed := func(reason string, cause app.Cause) app.Instance {
		return app.Instance{State: app.Crashed, Cell: "c1", Crashes: 4, Reason: reason, Cause: cause, RetryAt: noon.Add(2 * time.Hour)}
	}
	grown := crashed("was killed because its cell ran out of memory", app.CauseCellMemory)
	grown.MemoryBytes = 140 << 20
	grown.MemoryGrowth = app.MemoryGrowth{At: facts().Now, UsualBytes: 150 << 20, Bytes: 250 << 20}
	up := app.Instance{State: app.Running, Cell: "c1", Since: noon}

	for name, tt := range map[string]struct {
		status  app.Status
		cells   []app.Cell
		well    bool
		verdict string // a part of it
		next    string // a part of what to type; "": nothing
	}{
		"all is well": {web(up), nil, true, "healthy: 1 of 1", ""},
		"removed":     {app.Status{App: app.App{Name: "web"}}, nil, true, "was removed", ""},
		"stopped":     {with(web(), func(a *app.App) { a.Stopped = true }), nil, true, "is stopped", "ltc start web"},
		"none wanted": {with(web(), func(a *app.App) { a.Instances = 0 }), nil, true, "web is scaled to 0", "ltc scale web 1"},
		"backup":      {web(app.Instance{State: app.Running, PausedFor: "a backup"}), nil, true, "paused for a backup", ""},
		"no lease": {web(app.Instance{State: app.Running, PausedFor: "a new lease", Unready: true, Cause: app.CauseLease}),
			nil, false, "paused for a new lease", ""},
		"no cell": {web(app.Instance{State: app.Unclaimed, Reason: "no cell has joined yet", Cause: app.CauseRoom}),
			nil, false, "no cell has joined", "lattice cell --join"},
		"cut off": {web(up), []app.Cell{{ID: "c1", State: app.CellAlive, Unreachable: []string{"brain", "c2"}}, {ID: "c2"}},
			false, "cell c1 can't reach apps on c2 through", "ltc doctor"},
		"no platform": {web(app.Instance{State: app.Unclaimed, Reason: "its image only runs on linux/arm64", Cause: app.CausePlatform}),
			[]app.Cell{alive}, false, "no cell can run web/0: its image only runs on", "ltc update web --image"},
		"no room": {
			web(app.Instance{State: app.Unclaimed, Reason: "needs 256 MiB memory; c1 has 100 MiB memory free", Cause: app.CauseRoom}),
			[]app.Cell{alive}, false, "no cell can run web/0: needs 256 MiB", "ltc update web -m 88M",
		},
		"room for some": {web(up, app.Instance{Index: 1, State: app.Unclaimed, Reason: "needs"}),
			[]app.Cell{alive}, false, "no cell can run web/1", "ltc scale web 1"},
		"drains": {web(app.Instance{State: app.Unclaimed, Reason: "needs"}),
			[]app.Cell{{ID: "c1", State: app.CellAlive, Draining: true}}, false, "no cell can run", "ltc cell undrain c1"},
		"waits its turn": {
			web(app.Instance{State: app.Unclaimed, Reason: "waiting for its turn: 9 instances are starting", Cause: app.CauseTurn}), nil, false,
			"web/0 can't start yet: waiting for its turn", "",
		},
		"unplaced": {web(app.Instance{State: app.Unclaimed}), nil, false, "waiting to be placed", "ltc doctor"},
		"pulling": {web(app.Instance{State: app.Claimed, Pull: &app.PullProgress{Done: 5 << 20, Total: 20 << 20}}),
			nil, false, "being pulled: 5 of 20 MiB", "ltc status web --rate"},
		"no such image": {web(crashed("image nginx: registry docker.io has no such image", app.CauseImage)),
			nil, false, "can't start: image nginx", "ltc update web --image"},
		"no such command": {
			web(crashed("start command: no such file", app.CauseCommand)), nil, false, "can't start: start command", "ltc update web -- COMMAND",
		},
		"exit code": {
			web(crashed("exited with code 3", "")), nil, false, "web/0 crashed 4 times: exited with code 3", "ltc logs web -i 0",
		},
		"up in a loop": {
			web(app.Instance{State: app.Running, Cell: "c1", Crashes: 4, Reason: "exited with code 3", Since: noon.Add(time.Hour)}), nil, false,
			"web/0 crashed 4 times: exited with code 3", "ltc logs web -i 0",
		},
		"volume elsewhere": {
			web(app.Instance{State: app.Unclaimed, Reason: "its volume web/data/0 is on cell c2, which is draining", Cause: app.CauseVolume}),
			nil, false, "only run on the cell that has its volume", "ltc volumes",
		},
		"volume in use": {web(app.Instance{State: app.Claimed, Reason: "volume web/data/0 is in use", Cause: app.CauseVolume}), nil, false,
			"web/0 can't start yet: volume web/data/0 is in use", "ltc events web"},
		"unhealthy": {
			web(crashed("no longer healthy, a check failed", app.CauseUnhealthy)), nil, false, "no longer healthy", "--no-check",
		},
		"disk limit":  {web(crashed("used 2 GiB of disk", app.CauseDisk)), nil, false, "used 2 GiB", "ltc update web -d"},
		"exit code 0": {web(crashed("exited with code 0", app.CauseCompleted)), nil, false, "has to keep running", "ltc run nginx"},
		"memory": {web(crashed("ran out of memory: it may use 256 MiB (exit code 137)", app.CauseMemory)),
			nil, false, "ran out of memory", "ltc update web -m 512M"},
		"the cell's memory": {web(crashed("was killed because its cell ran out of memory", app.CauseCellMemory)),
			nil, false, "its cell ran out of memory", "ltc alerts"},
		"a leak": {with(web(grown), func(a *app.App) { a.MemoryMB = 0 }),
			nil, false, "grew from 150M", "ltc update web -m 200M --strategy recreate"},
		"growth within the limit": {web(grown), nil, false, "grew from 150M", "ltc app top"},
		"full disk": {web(crashed("the disk of cell c1 is full: free some space there", app.CauseCellDisk)),
			[]app.Cell{alive, cell("c2", app.CellAlive, 100)}, false, "disk of cell c1 is full", "ltc cell drain c1"},
		"port never opened": {web(crashed("not healthy within 1m0s: port 8080 does not answer", app.CauseStartTimeout)),
			nil, false, "not healthy within", "ltc update web -p PORT"},
		"starting": {
			web(app.Instance{State: app.Claimed, GUID: "g", Reason: "not healthy yet: port 80 refuses", Cause: app.CauseStarting}), nil, false,
			"web/0 is starting: not healthy yet: port 80 refuses", "ltc update web --no-check",
		},
		"unready": {web(app.Instance{State: app.Running, Unready: true, Reason: "GET /ready answers 503"}), nil, false,
			"gets no requests: GET /ready answers 503", "ltc update web --no-readiness"},
		"HEALTHCHECK": {
			with(web(app.Instance{
				State: app.Running, Unready: true, Reason: `not ready: the check's command ended with exit code 127: curl: not found`,
			}),
				func(a *app.App) {
					a.ImageCheck = &app.Check{}
				}),
			nil, false,
			"exit code 127: curl: not found",
			"ignores the HEALTHCHECK of the image",
		},
		"listens elsewhere": {
			web(app.Instance{State: app.Crashed, Crashes: 1, Reason: "not healthy within 1m0s: x",
				Cause: app.CauseStartTimeout, ClosedPorts: closed("127.0.0.1:3000", "next-server")}),
			nil, false, "not healthy within", "ltc update web -p 3000 -e HOSTNAME=0.0.0.0",
		},
		"only on loopback": {
			web(app.Instance{State: app.Claimed, GUID: "g", Cause: app.CauseStarting, ClosedPorts: closed("127.0.0.1:8080", "python3")}),
			nil, false, "is starting", "ltc update web -e HOST=0.0.0.0 ",
		},
		"a closed port": {web(app.Instance{State: app.Running, Reason: "nothing listens on port 8080", Cause: app.CauseClosedPort}),
			nil, false, "web/0 is running, with a closed port: nothing listens on port 8080", "ltc logs web"},
		"a route's port": {with(web(app.Instance{State: app.Running, Cause: app.CauseClosedPort, ClosedPorts: closed("0.0.0.0:80", "nginx")}),
			func(a *app.App) { a.Routes = []app.Route{{Host: "w", Path: "/x", Port: 8080}} }),
			nil, false, "web/0 is running, with a closed port:", "ltc update web --add-route w/x:80 uses"},
		"its cell is dead": {
			web(app.Instance{State: app.Claimed, Cell: "c1"}), []app.Cell{dead}, false, "c1, is not responding", "ltc explain c1",
		},
		"crashed before": {
			web(app.Instance{State: app.Running, Crashes: 2, Reason: "exited with code 3"}), nil, true, "crashed 2 times before", "ltc logs web",
		},
		"replacement waits": {
			web(app.Instance{State: app.Running, Cause: app.CauseTurn, Reason: "waiting for its turn"}), nil, false, "replacement", "progress",
		},
		"can't move": {
			web(app.Instance{State: app.Running, Reason: "waits for room to move to: needs"}), nil, false, "can't move", "adds a cell",
		},
		"a canary": {
			with(web(up), func(a *app.App) { a.Rollout = &app.Rollout{State: app.RolloutPaused} }), nil, true, "a canary", "--promote",
		},
		"failed rollout": {with(web(up), func(a *app.App) { a.Rollout = &app.Rollout{To: 2, State: app.RolloutFailed, Reason: "it crashed"} }),
			nil, false, "the update to revision 2 failed: it crashed", "ltc app revisions web"},
	} {
		s := explain.App(facts(tt.cells...), tt.status, explain.AnyInstance)
		var next []string
		for _, a := range s.Suggestions {
			next = append(next, a.Command+" "+a.Effect)
		}
		got := strings.Join(next, "\n")
		if s.Healthy != tt.well || !strings.Contains(s.Summary, tt.verdict) || !strings.Contains(got, tt.next) || (tt.next == "" && got != "") {
			t.Errorf("%s: got %v, %q and\n%s\nwant %v, %q and %q", name, s.Healthy, s.Summary, got, tt.well, tt.verdict, tt.next)
		}
	}
}

// Requests that were cut when an instance was replaced aren't kept quiet, although all instances run.
func TestCutRequestsAreExplained(t *testing.T) {
	f := facts(cell("c1", app.CellAlive, 100))
	f.Events = []app.Event{
		{At: at(60), Kind: app.EventInstanceCut, App: "web", Index: 1, Message: "stopped with open requests: it waited 5m0s for 1 upload"},
	}
	leaving := app.Instance{
		State: app.Running, Cell: "c1", Draining: true, OpenRequests: app.OpenRequests{Downloads: 2}, DrainUntil: f.Now.Add(time.Minute),
	}
	st := with(web(app.Instance{State: app.Running, Cell: "c1"}, leaving), func(a *app.App) { a.Instances = 1 })
	s := explain.App(f, st, explain.AnyInstance)
	if want := "healthy: 1 of 1 instances are running; " +
		"but 59m0s ago, instance 1 was stopped with open requests: it waited 5m0s for 1 upload"; s.Summary != want {
		t.Errorf("got %q, want %q", s.Summary, want)
	}
	if len(s.Suggestions) != 1 || !strings.Contains(s.Suggestions[0].Command, "--drain-timeout") ||
		len(s.History) != 2 || s.History[1].Outcome != explain.Bad {
		t.Errorf("got %+v, want the event and advice", s)
	}
	if want := "instance 0 on c1 gets no new requests, and stops when 2 downloads have ended, in 1m0s at the latest"; !slices.Contains(
		s.Status, want) {
		t.Errorf("got %q, want %q", s.Status, want)
	}
}

// TestSuggestionsIgnoreWording checks that advice depends on the cause of a reason
// and never on its text, and that there is some for causes of other versions.
func TestSuggestionsIgnoreWording(t *testing.T) {
	wordings := []string{"x", "its volume db/data/0 is on cell c1",
		"waiting for its turn: 3 instances are starting", "not healthy yet: x", "not healthy within 1s: x",
		"no longer healthy, 3 checks failed in a row",
		"ran out of memory", "the disk of cell c1 is full", "used 9 MiB of disk", "exited with code 0", "image x"}
	causes := []app.Cause{app.CauseImage, app.CauseCommand, app.CauseStarting,
		app.CauseStartTimeout, app.CauseUnhealthy, app.CauseCompleted, app.CauseMemory, app.CauseCellMemory,
		app.CauseDisk, app.CauseCellDisk, app.CauseRoom, app.CauseTurn, app.CauseVolume, "", "of-a-later-version"}
	for _, state := range []app.State{app.Unclaimed, app.Claimed, app.Crashed} {
		for _, cause := range causes {
			var want []explain.Suggestion
			for i, reason := range wordings {
				in := app.Instance{State: state, Cell: "c1", Reason: reason, Cause: cause}
				if state != app.Unclaimed {
					in.Crashes = 1
					in.GUID = "g"
				}

				got := explain.App(facts(cell("c1", app.CellAlive, 100)), web(in), explain.AnyInstance).Suggestions
				if i == 0 {
					want = got
				}
				if !slices.Equal(got, want) {
					t.Errorf("%s, cause %q: %q gets the advice %v, %q gets %v", state, cause, reason, got, wordings[0], want)
				}
			}
			if len(want) == 0 && cause != app.CauseTurn {
				t.Errorf("%s, cause %q: no advice", state, cause)
			}
		}
	}
}

func at(seconds int) time.Time { return noon.Add(time.Duration(seconds) * time.Second) }

// TestAppHistory checks that a history has the events of the app and of the one
// instance in order, the output before the last crash, and nothing of a removed app
// of the same name.
func TestAppHistory(t *testing.T) {
	f := facts(cell("c1", app.CellAlive, 100))
	f.Events = []app.Event{
		{At: at(-60), Kind: app.EventAppCreated, App: "web", Index: -1, Message: "a namesake"},
		{At: at(0), Kind: app.EventAppCreated, App: "web", Index: -1, Actor: "jo"},
		{At: at(1), Kind: app.EventInstancePlaced, App: "web", Cell: "c1", Message: "the only cell"},
		{At: at(1), Kind: app.EventInstancePlaced, App: "db", Cell: "c1", Message: "of another app"},
		{At: at(2), Kind: app.EventInstancePlaced, App: "web", Index: 1, Cell: "c1", Message: "of another instance"},
		{At: at(3), Kind: app.EventInstanceCrashed, App: "web", Cell: "c1", GUID: "g1", Message: "exited with code 1"},
		{At: at(4), Kind: app.EventCellSuspect, Cell: "c2", Message: "of another cell"},
		{At: at(5), Kind: app.EventCellSuspect, Cell: "c1", Message: "it does not answer"},
		{At: at(6), Kind: app.EventAppUpdated, App: "web", Index: -1, Actor: "jo", Message: "changed: image"},
		{At: at(7), Kind: app.EventInstanceCrashed, App: "web", Cell: "c1", GUID: "g2", Message: "exited with code 3"},
	}

	for i := range 9 {
		f.Logs = append(f.Logs, app.LogLine{GUID: "g1", Text: "old", At: at(2)}, app.LogLine{GUID: "g2", Text: fmt.Sprint("line ", i), At: at(6)},
			app.LogLine{GUID: "g2", Stream: app.Platform, Text: "platform"}, app.LogLine{GUID: "g2", Index: 1, Text: "other"})
	}

	s := explain.App(f,
		web(app.Instance{State: app.Crashed, Cell: "c1", Crashes: 2, Reason: "exited with code 3"}, app.Instance{Index: 1, State: app.Running}),
		explain.AnyInstance)
	var got []string
	for _, step := range s.History {
		got = append(got, step.Text)
		got = append(got, step.Output...)
	}

	want := []string{
		"requested 2 instances of nginx with 256 MiB of memory each (by jo)",
		"instance 0 placed on c1: the only cell", "instance 0 crashed: exited with code 1",
		"cell c1: it does not answer", "updated: changed: image (by jo)",
		"instance 0 crashed: exited with code 3", "line 4", "line 5", "line 6", "line 7", "line 8",
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestEarlierKill(t *testing.T) {
	f := facts()
	f.Events = []app.Event{{At: at(1), Kind: app.EventInstanceKilled, App: "web", Index: 2, Message: "it was still running 10s after SIGTERM"}}
	s := explain.App(f, web(app.Instance{State: app.Running}), explain.AnyInstance)
	if !s.Healthy || !strings.Contains(s.Summary, "instance 2 was stopped, it had to be killed: it was still running") ||
		s.Suggestions[0].Command != "ltc update web --stop-grace 30s" {
		t.Errorf("got %q, %v", s.Summary, s.Suggestions)
	}
}

func TestCrashWithoutEvents(t *testing.T) {
	f := facts()
	f.Logs = []app.LogLine{{GUID: "g", Text: "last words", At: at(1)}}
	s := explain.App(f, web(app.Instance{State: app.Crashed, Crashes: 7, Reason: "exited with code 3", Since: at(2)}), explain.AnyInstance)
	last := s.History[len(s.History)-1]
	if last.Text != "crashed 7 times: exited with code 3" || len(last.Output) != 1 {
		t.Errorf("got %+v", last)
	}
}

func TestHistoryDoesNotBackdateChanges(t *testing.T) {
	updated := web(app.Instance{State: app.Running})
	updated.App.Revision = 2
	scaled := facts()
	scaled.Events = []app.Event{{At: at(1), Kind: app.EventAppScaled, App: "web", Index: -1}}

	for _, s := range []explain.Explanation{
		explain.App(facts(), updated, explain.AnyInstance),
		explain.App(scaled, web(app.Instance{State: app.Running}), explain.AnyInstance),
	} {
		if first := s.History[0].Text; !strings.HasPrefix(first, "created; it now asks for ") {
			t.Errorf("the history begins with %q", first)
		}
	}
}

func TestLongHistoryIsTruncated(t *testing.T) {
	f := facts()
	for i := range 500 {
		f.Events = append(f.Events, app.Event{At: at(i), Kind: app.EventAppScaled, App: "web", Index: -1, Message: fmt.Sprint(i)})
	}
	s := explain.App(f, web(app.Instance{State: app.Running}), explain.AnyInstance)
	if n := len(s.History); n > 40 || s.History[n-1].Text != "scaled: 499" {
		t.Errorf("got %d steps, the last %q", n, s.History[n-1].Text)
	}
}

func TestTask(t *testing.T) {
	code := 3
	base := app.Task{
		Name: "job", App: app.App{Name: "job", Spec: app.Spec{Image: "busybox"}}, CreatedAt: noon, State: app.Completed, EndedAt: noon,
	}
	for name, tt := range map[string]struct {
		change  func(*app.Task)
		well    bool
		verdict string
	}{
		"ended well": {func(*app.Task) {}, true, "job completed successfully"},
		"failed": {func(j *app.Task) {
			j.Failed = true
			j.Reason = "exited with code 3"
			j.ExitCode = &code
			j.Attempts = []app.Attempt{
				{Failed: true, Reason: "exited with code 3", GUID: "g"},
			}
		}, false, "job failed: exited with code 3"},
		"cancelled": {func(j *app.Task) { j.Cancelled, j.Failed = true, true }, true, "job was cancelled"},
		"no room":   {func(j *app.Task) { j.State, j.Reason = app.Pending, "needs 1 GiB memory" }, false, "no cell can run job: needs"},
		"waits":     {func(j *app.Task) { j.State = app.Pending }, true, "waiting to be placed"},
		"next attempt": {
			func(j *app.Task) {
				j.State = app.Pending
				j.RetryAt = noon.Add(2 * time.Hour)
				j.Reason = "exited"
			}, false, "retried in 1h0m0s: exited",
		},
		"pulls": {func(j *app.Task) { j.State, j.Instance = app.Claimed, &app.Instance{Pull: &app.PullProgress{}} }, true, "being pulled"},
		"runs":  {func(j *app.Task) { j.State, j.Attempts = app.Running, []app.Attempt{{Cell: "c1"}} }, true, "running on c1"},
	} {
		job := base
		tt.change(&job)
		f := facts()
		f.Logs = []app.LogLine{{GUID: "g", Text: "last words"}}

		s := explain.Task(f, job)
		if s.Healthy != tt.well || !strings.Contains(s.Summary, tt.verdict) {
			t.Errorf("%s: got %v %q, want %v %q", name, s.Healthy, s.Summary, tt.well, tt.verdict)
		}
		if last := s.History[len(s.History)-1]; job.Failed && !job.Cancelled && (last.Outcome != explain.Bad || len(last.Output) != 1) {
			t.Errorf("%s: got the last step %+v", name, last)
		}
	}
}

func TestCell(t *testing.T) {
	moves := app.Instance{App: "web", Cell: "c1", State: app.Running}
	stuck := moves
	stuck.Reason = "waits for room to move to: needs"

	ill := app.Instance{App: "web", Cell: "c1", State: app.Crashed}
	for name, tt := range map[string]struct {
		cell    app.Cell
		here    []app.Instance
		events  []app.Event
		well    bool
		verdict string
	}{
		"well":    {cell("c1", app.CellAlive, 1), nil, nil, true, "c1 is healthy"},
		"ill app": {cell("c1", app.CellAlive, 1), []app.Instance{ill}, nil, true, "web/0 on it is not"},
		"dead":    {cell("c1", app.CellDead, 1), nil, nil, false, "c1 is dead"},
		"suspect": {cell("c1", app.CellSuspect, 1), nil, nil, false, "not responding"},
		"slow":    {app.Cell{ID: "c1", State: app.CellSuspect, SlowUntil: time.Now()}, nil, nil, false, "c1 is slow"},
		"unknown": {app.Cell{ID: "c1"}, nil, nil, false, "no longer in the cluster"},
		"too old": {app.Cell{ID: "c1", State: app.CellAlive, Protocol: app.UnnumberedProtocol}, nil, nil, false, app.OldestVersion},
		"revoked": {
			app.Cell{ID: "c1"}, nil, []app.Event{{Kind: app.EventCellRevoked, Cell: "c1", Actor: "jo"}}, false, "removed from the cluster (by jo)",
		},
		"drains":   {app.Cell{ID: "c1", State: app.CellAlive, Draining: true}, []app.Instance{moves}, nil, true, "1 instance left"},
		"is stuck": {app.Cell{ID: "c1", State: app.CellAlive, Draining: true}, []app.Instance{stuck}, nil, false, "waits for room"},
		"drained":  {app.Cell{ID: "c1", State: app.CellAlive, Draining: true}, nil, nil, true, "is drained"},
	} {
		f := facts()
		f.Events = tt.events
		s := explain.Cell(f, tt.cell, []app.Status{web(tt.here...)})
		if s.Healthy != tt.well || !strings.Contains(s.Summary, tt.verdict) {
			t.Errorf("%s: got %v %q, want %v %q", name, s.Healthy, s.Summary, tt.well, tt.verdict)
		}
	}
}

func TestProblemOfAVolume(t *testing.T) {
	in := facts()
	st := web(app.Instance{State: app.Running})
	in.Volumes = []app.VolumeStatus{{Apps: []string{"other"}, Problem: "it's lost"}, {Apps: []string{"web"}, Problem: "it's full"}}
	if got := explain.App(in, st, -1); got.Healthy || !strings.HasSuffix(got.Summary, "it's full") {
		t.Errorf("healthy: %v, summary: %s", got.Healthy, got.Summary)
	}
}

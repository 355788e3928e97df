package apps

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/cli/cmdutil"
)

// A user who waits for a draining instance sees what it is waiting for, and how long it may take.
func TestProgressOfOpenRequests(t *testing.T) {
	now := time.Now()
	leaving := app.Instance{App: "web", State: app.Running, Cell: "c1", Draining: true,
		OpenRequests: app.OpenRequests{Uploads: 1}, DrainUntil: now.Add(4 * time.Minute)}
	s := app.Status{App: app.App{Name: "web", Scale: app.Scale{Instances: 1}}, Instances: []app.Instance{
		{App: "web", State: app.Running, Cell: "c1"}, leaving,
	}}
	if got, want := summary(s, now), "web: 1 of 1 running, waiting for 1 upload on web/0, up to 4m0s"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	s.Instances = append(s.Instances, leaving, leaving, leaving)
	if got, want := summary(s, now), ", and for 2 instances more"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want %q at the end", got, want)
	}
}

// What scrolls by never tears the line at the bottom of a terminal.
func TestProgressOnATerminal(t *testing.T) {
	var out bytes.Buffer
	p := newProgress(&cmdutil.Screen{W: &out, TTY: true}, "ltc")
	s := app.Status{App: app.App{Name: "web", Scale: app.Scale{Instances: 2}}, Instances: []app.Instance{
		{Index: 0, State: app.Running, Cell: "c1"},
		{Index: 1, State: app.Claimed, Cell: "c1", Pull: &app.PullProgress{Done: 1 << 20, Total: 2 << 20}},
	}}
	p.Update(s)
	p.Update(s) // says nothing new
	p.Tick(time.Now())
	p.Warn("careful")
	p.Clear()
	want := strings.Join([]string{
		"web/1 starting on c1\n", "⠋", "⠙",
		"warning: careful\n", "⠙", "",
	}, "|")

	var got []string
	for part := range strings.SplitSeq(out.String(), "\r") {
		part = strings.ReplaceAll(part, "\x1b[K", "")
		if spin, _, ok := strings.Cut(part, " web: 1 of 2 running, pulling the image: 1M of 2M (50%)"); ok {
			part = spin
		}
		got = append(got, part)
	}

	if g := strings.Join(got, "|"); g != want {
		t.Errorf("got %q, want %q", g, want)
	}
}

func TestStrategyOfAnAppWithAVolume(t *testing.T) {
	var a app.App
	a.Rollout = &app.Rollout{}
	a.Volumes = []app.Volume{{Source: "data"}}
	if got := strategyText(a); !strings.Contains(got, "stops first") {
		t.Errorf("got %q, want that the old instance stops first", got)
	}
}

// During a handover two instances have one index, and count once.
func TestRunningCountsEachIndexOnce(t *testing.T) {
	in := func(i int, change ...func(*app.Instance)) app.Instance {
		in := app.Instance{Index: i, State: app.Running}
		for _, f := range change {
			f(&in)
		}
		return in
	}

	draining := func(in *app.Instance) { in.Draining = true }
	stopping := func(in *app.Instance) { in.Stopping = true }
	unready := func(in *app.Instance) { in.Unready = true }
	for _, tt := range []struct {
		instances []app.Instance
		stopped   bool
		want      string
	}{
		{[]app.Instance{in(0), in(1), in(1)}, false, "2/3"},
		{[]app.Instance{in(0), in(0, draining), in(1, draining), in(2, stopping)}, false, "1/3"},
		{[]app.Instance{in(0), in(1), in(2), in(3)}, false, "3/3"},
		{[]app.Instance{in(0), in(0, unready), in(1, unready), in(2)}, false, "3/3, 1 not ready"},
		{[]app.Instance{in(0)}, true, "stopped"},
	} {
		s := app.Status{App: app.App{Scale: app.Scale{Instances: 3}, AppStatus: app.AppStatus{Stopped: tt.stopped}}, Instances: tt.instances}
		if got := instancesField(s, "").Text; got != tt.want {
			t.Errorf("%+v: got %s, want %s", tt.instances, got, tt.want)
		}
	}

	db := app.App{Spec: app.Spec{Check: app.Check{Type: app.CheckNone}}, Scale: app.Scale{Instances: 1}}
	db.StopSignal = "SIGKILL"
	db.ServiceTemplate = "postgres"
	if got := instancesLine(app.Status{App: db, Instances: []app.Instance{in(0)}}).Text; got != "restoring" {
		t.Errorf("a database without a server is %q", got)
	}
}

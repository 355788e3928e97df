package drills

import (
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestJudgeFork(t *testing.T) {
	at := time.Now()
	data := []app.ForkedData{{}}
	for _, tt := range []struct {
		fork    app.Fork
		running int
		want    string
	}{
		{app.Fork{State: app.ForkReady, DataAt: at, Data: data}, 1, ""},
		{app.Fork{State: app.ForkReady, DataAt: at, Data: data}, 0, "all are stopped"},
		{app.Fork{State: app.ForkReady, Data: data}, 1, "nothing was restored"},
		{app.Fork{State: app.ForkReady, DataAt: at, Data: data, Error: "a row"}, 1, "healthy"},
		{app.Fork{State: app.ForkFailed, Error: "a row"}, 0, "couldn't be restored"},
	} {
		got := judgeFork(app.ForkStatus{Fork: tt.fork}, tt.running)
		if !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") || strings.Contains(got, "a row") {
			t.Errorf("%+v: got %q, want %q", tt.fork, got, tt.want)
		}
	}
}

func TestEditorsOnlyChangeTheirOwnDrills(t *testing.T) {
	now := time.Now()
	editor := app.ProjectPrincipal("shop")
	weekly := app.DrillSettings{Cron: "@weekly"}
	d, err := withSettings(editor, app.Drill{}, weekly, now)
	if err != nil || !d.ProjectOwned || !d.NextAt.After(now) {
		t.Fatalf("got %+v, %v", d, err)
	}

	d, _ = withSettings(app.AdminToken(), d, weekly, now)
	if same, err := withSettings(editor, d, weekly, now); err != nil || same != d || d.ProjectOwned {
		t.Errorf("the same settings again: got %+v, %v", same, err)
	}
	for _, s := range []app.DrillSettings{{}, {Cron: "@weekly", Check: &app.AppCommand{App: "db", Command: []string{"true"}}}} {
		if _, err := withSettings(editor, d, s, now); err == nil {
			t.Errorf("an editor has changed an admin's drill to %+v", s)
		}
	}
}

func TestStoppedDatabaseIsUntried(t *testing.T) {
	db := app.App{Name: "db.drill", Scale: app.Scale{Instances: 1}, Spec: app.Spec{Volumes: []app.Volume{{Source: "data", Path: "/data"}}}}
	f := app.ForkStatus{Fork: app.Fork{Data: []app.ForkedData{{App: "db.shop", To: db.Data(0)[0].Volume}}}}
	for _, db.Stopped = range []bool{false, true} {
		if got := untriedVolume(f, []app.Status{{App: db}}); (got != "") != db.Stopped {
			t.Errorf("stopped is %v, and the failure is %q", db.Stopped, got)
		}
	}
}

package restores

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestJudge(t *testing.T) {
	began := time.Now()
	running := app.Instance{State: app.Running, Since: began, GUID: "1"}
	crashing := app.Instance{State: app.Crashed, Crashes: app.CrashLoop, Reason: "exited with code 1"}

	for name, c := range map[string]struct {
		instances []app.Instance
		isStopped bool
		waited    time.Duration
		want      string // empty: it waits
	}{
		"just started":  {instances: []app.Instance{running}},
		"steady":        {instances: []app.Instance{running}, waited: steadyTime, want: "Checked"},
		"crash loop":    {instances: []app.Instance{crashing}, want: "exited with code 1"},
		"not placed":    {waited: time.Minute},
		"never started": {waited: time.Hour, want: "warning: web isn't ready"},
		"stopped":       {isStopped: true, want: "Not checked"},
	} {
		s := app.Status{Instances: c.instances}
		s.App.Name = "web"
		s.App.Instances = 1
		s.App.Check.Type = app.CheckNone
		s.App.Stopped = c.isStopped

		got, err := judge(s, began, began.Add(c.waited))
		if err != nil {
			got = fmt.Sprint(err)
		}
		if !strings.HasPrefix(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestWithoutCopy(t *testing.T) {
	key := app.VolumeKey{App: "db.shop", Name: "data"}
	for name, tt := range map[string]struct {
		edit func(*app.VolumeStatus)
		want int
	}{
		"its copy is empty":    {func(*app.VolumeStatus) {}, 1},
		"its copy is complete": {func(v *app.VolumeStatus) { v.CopyStatus[0].CurrentAt = time.Now() }, 0},
		"it asks for none":     {func(v *app.VolumeStatus) { v.Policy.Copies = 0 }, 0},
		"it's kept data":       {func(v *app.VolumeStatus) { v.Role = app.VolumeRoleKept }, 0},
		"it wasn't restored":   {func(v *app.VolumeStatus) { v.Name = "other" }, 0},
	} {
		v := app.VolumeStatus{CopyStatus: []app.CopyStatus{{Cell: "b"}}}
		v.VolumeKey = key
		v.Policy.Copies = 1
		tt.edit(&v)
		if got := withoutCopy([]app.VolumeStatus{v}, []app.VolumeKey{key}); len(got) != tt.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

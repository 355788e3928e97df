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

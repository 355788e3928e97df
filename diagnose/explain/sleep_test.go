package explain_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/diagnose/explain"
)

func TestSleep(t *testing.T) {
	const after, router = app.Duration(10 * time.Minute), app.UseThroughRouter
	recently := noon.Add(59 * time.Minute)
	shop := func(name string, s *app.SleepStatus, mode app.SleepMode) app.Status {
		if s != nil {
			s.After = after
		}
		st := web(app.Instance{State: app.Running, Cell: "c1", Since: noon, Sleep: s})
		st.App.Name = name + ".shop"
		st.App.SleepMode = mode
		st.URLs = []string{"http://shop.test"}
		return st
	}
	for name, tt := range map[string]struct {
		apps []app.Status // the first is explained
		want []string
	}{
		"asleep": {[]app.Status{shop("web", &app.SleepStatus{State: app.SleepAsleep, Since: recently, Swapped: true}, "")},
			[]string{"the next request or connection wakes it", "is SLEEPING on c1 for 1m0s", "is in swap; its timers don't run"}},
		"in use": {
			[]app.Status{shop("web", &app.SleepStatus{State: app.SleepAwake, Since: noon, WokenBy: router, UsedAt: recently, UsedBy: router}, "")},
			[]string{"woken 1h0m0s ago by " + router, "last used 1m0s ago", "idle in 9m0s", "ltc update web.shop --sleep-path /health"}},
		"kept awake": {[]app.Status{
			shop("db", &app.SleepStatus{State: app.SleepIdle, KeptAwakeBy: "web.shop/0 is in use"}, ""),
			shop("web", &app.SleepStatus{State: app.SleepAwake}, ""),
		}, []string{"stays awake because web.shop/0 is in use", "ltc explain web.shop"}},
		"mixed modes": {[]app.Status{shop("web", &app.SleepStatus{State: app.SleepAwake}, ""), shop("db", nil, app.SleepStop)},
			[]string{"web.shop is frozen when it sleeps, but db.shop is stopped", "ltc update web.shop --sleep-mode stop"}},
		"host network": {[]app.Status{with(shop("web", nil, ""), func(a *app.App) { a.HostNetwork = true })},
			[]string{"never sleeps, because it's in the network of its cell"}},
	} {
		in := facts(cell("c1", app.CellAlive, 100))
		in.Project = app.Project{Name: "shop", SleepAfter: after}
		in.Apps = tt.apps
		e := explain.App(in, tt.apps[0], explain.AnyInstance)
		for _, want := range tt.want {
			if got := fmt.Sprint(e.Summary, e.Status, e.Suggestions); !e.Healthy || !strings.Contains(got, want) {
				t.Errorf("%s: got %s (healthy: %t), want %q", name, got, e.Healthy, want)
			}
		}
	}
}

func TestSleepPathIsOnlySuggestedToAppsWithoutOne(t *testing.T) {
	sleep := &app.SleepStatus{State: app.SleepAwake, UsedBy: app.UseThroughRouter}
	st := web(app.Instance{State: app.Running, Cell: "c1", Since: noon, Sleep: sleep})
	st.URLs = []string{"http://web.test"}
	for _, paths := range [][]string{nil, {"/ping"}} {
		st.App.SleepPaths = paths
		got := fmt.Sprint(explain.App(facts(cell("c1", app.CellAlive, 100)), st, explain.AnyInstance).Suggestions)
		if strings.Contains(got, "--sleep-path") != (paths == nil) {
			t.Errorf("with the sleep paths %q: got %s", paths, got)
		}
	}
}

package deploys

import (
	"testing"
	"time"

	"lattice/app"
)

func TestCrashWatch(t *testing.T) {
	for name, tt := range map[string]struct {
		crashes   []int // of one instance, in seconds after the release
		instances int
		cause     app.Cause
		revokedAt int // 0: never
	}{
		"works":                  {},
		"crashes twice":          {crashes: []int{5, 40}},
		"recovers from a burst":  {crashes: []int{20, 20, 21, 22, 24}},
		"keeps crashing":         {crashes: []int{20, 20, 21, 22, 24, 27, 33}, revokedAt: 33},
		"crashes slowly":         {crashes: []int{50, 100, 150}, revokedAt: 150},
		"begins after a minute":  {crashes: []int{65, 75, 85}},
		"one of three instances": {crashes: []int{10, 20, 30}, instances: 3},
		"another app's leak":     {crashes: []int{10, 20, 30}, cause: app.CauseCellMemory},
		"full disk":              {crashes: []int{10, 20, 30}, cause: app.CauseCellDisk},
	} {
		w := crashWatch{began: time.Now(), firstCrash: map[string]sighting{}}
		s := app.Status{Instances: []app.Instance{{ID: "a", State: app.Running, Cause: tt.cause}}}
		s.App.Instances = max(tt.instances, 1)
		in := &s.Instances[0]

		got := 0
		for now := w.began; got == 0 && !w.isOver(now); now = now.Add(time.Second) {
			second := int(now.Sub(w.began).Seconds())
			for in.Crashes < len(tt.crashes) && tt.crashes[in.Crashes] <= second {
				in.Crashes++
			}
			if w.observe(s, now) != nil {
				got = second
			}
		}
		if got != tt.revokedAt {
			t.Errorf("%s: revoked after %d seconds, want %d", name, got, tt.revokedAt)
		}
	}
}

func TestAppsToWatch(t *testing.T) {
	old := &app.App{}
	for name, tt := range map[string]struct {
		before        state
		trigger       app.ReleaseTrigger
		isFirst, want bool
	}{
		"update":           {before: state{App: old, Running: true}, trigger: app.TriggerUp, want: true},
		"crashed before":   {before: state{App: old, Running: true, Failing: true}, trigger: app.TriggerPush},
		"migration":        {before: state{App: old, Done: true}, trigger: app.TriggerPush},
		"rollback":         {before: state{App: old, Running: true}, trigger: app.TriggerRollback},
		"added by a push":  {trigger: app.TriggerPush, want: true},
		"added by up":      {trigger: app.TriggerUp},
		"the first deploy": {trigger: app.TriggerPush, isFirst: true},
	} {
		rec := record{Release: app.Release{Trigger: tt.trigger}, Revisions: map[string]uint64{"web": 2}}
		j := journal{{subject: subject{ofApp, "web"}, Before: tt.before, After: &state{App: &app.App{}}}}
		if got := appsToWatch(rec, j, tt.isFirst); (len(got) > 0) != tt.want {
			t.Errorf("%s: got %v, want watched: %v", name, got, tt.want)
		}
	}
}

func TestWhichOutagesExcuseCrashes(t *testing.T) {
	running := app.Instance{State: app.Running, Revision: 1}
	crashed := app.Instance{State: app.Crashed, Revision: 1, Crashes: 1}
	stopped := app.Instance{State: app.Completed, Cause: app.CauseStopped}

	// proxy needs web, which needs api, which needs db. Nothing names cache. The release has changed web and api.
	for name, tt := range map[string]struct {
		app                     string
		state                   app.Instance
		always, isOver, excuses bool
	}{
		"all works":                    {app: "db", state: running},
		"indirect, without a cell":     {app: "db", state: app.Instance{State: app.Unclaimed}, excuses: true},
		"indirect, crashes":            {app: "db", state: crashed, excuses: true},
		"indirect, starts":             {app: "db", state: app.Instance{State: app.Running, Health: app.HealthStarting}, excuses: true},
		"indirect, without a lease":    {app: "db", state: app.Instance{State: app.Running, Cause: app.CauseLease}, excuses: true},
		"not reported to a new leader": {app: "db", state: app.Instance{State: app.Claimed}},
		"a job that is done":           {app: "db", state: app.Instance{State: app.Completed, Cause: app.CauseCompleted}},
		"changed, and crashes":         {app: "api", state: crashed},
		"changed, and stopped":         {app: "api", state: stopped, excuses: true},
		"back before the crash":        {app: "api", state: stopped, isOver: true},
		"undeclared, stopped":          {app: "cache", state: stopped, excuses: true},
		"undeclared, never ran":        {app: "cache", state: stopped, always: true},
		"undeclared, crashes too":      {app: "cache", state: crashed},
		"a client":                     {app: "proxy", state: stopped},
	} {
		states := map[string]app.Instance{"proxy": running, "web": running, "api": running, "db": running, "cache": running}
		status := func(name string) (s app.Status, _ error) {
			s.App.Name = name
			s.App.Revision = 1
			s.App.Instances = 1
			s.App.StopBefore = map[string][]string{"proxy": {"web"}, "web": {"api"}, "api": {"db"}}[name]
			s.Instances = []app.Instance{states[name]}
			return s, nil
		}

		rec := record{Members: []string{"proxy", "web", "api", "db", "cache"}, Revisions: map[string]uint64{"web": 1, "api": 1}}
		w := outageWatch{release: rec, status: status, wasUp: map[string]bool{}, excused: map[string]bool{}}
		step := func(name string, in app.Instance) bool {
			states[name] = in
			w.observe()
			web, _ := status("web")
			return w.excuses(web)
		}

		if !tt.always {
			step(tt.app, running)
		}
		step(tt.app, tt.state)
		if tt.isOver {
			step(tt.app, running)
		}
		if during, after := step("web", crashed), step(tt.app, running); during != tt.excuses || after != tt.excuses {
			t.Errorf("%s: excused during the outage: %t, afterwards: %t", name, during, after)
		}
	}
}

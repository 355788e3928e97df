package execute

import (
	"testing"
	"time"

	"lattice/app"
	"lattice/apply/plan"
)

func TestWaitWatchesAServiceWithoutAHealthCheck(t *testing.T) {
	started := time.Now()
	for name, c := range map[string]struct {
		state       app.State
		exits       int
		after       time.Duration
		settling    bool
		done, fails bool
	}{
		"has just started": {state: app.Running, after: app.SettleTime / 2},
		"keeps running":    {state: app.Running, after: app.SettleTime, done: true},
		"cell is silent":   {state: app.Running, after: time.Minute, settling: true},
		"has ended":        {state: app.Completed, exits: 1, after: app.SettleTime / 2, fails: true},
		"has come back":    {state: app.Running, exits: 1, after: app.SettleTime, fails: true},
	} {
		s := service{Step: &plan.Step{ImpliedRestart: true}, launched: true}
		now := app.Status{App: app.App{Name: "web.shop"}, Instances: []app.Instance{{State: c.state}}}
		now.App.Instances = 1
		now.Instances[0].Exits = c.exits
		now.Instances[0].Settling = c.settling

		done, err := s.works(started)(now, started.Add(c.after))
		if done != c.done || (err != nil) != c.fails {
			t.Errorf("%s: got done %v and error %v, want done %v and failure %v", name, done, err, c.done, c.fails)
		}
	}
}

func TestWaitEndsOnceTheRolloutIsDone(t *testing.T) {
	for name, c := range map[string]struct {
		rollout     app.RolloutState
		state       app.State
		exits       int
		done, fails bool
	}{
		"crashed once, and runs":        {rollout: app.RolloutDone, state: app.Running, exits: 1, done: true},
		"crashed once, and starts soon": {rollout: app.RolloutDone, state: app.Crashed, exits: 1},
		"keeps crashing":                {rollout: app.RolloutDone, state: app.Crashed, exits: app.CrashLoop, fails: true},
		"has ended":                     {rollout: app.RolloutDone, state: app.Completed, exits: 1, fails: true},
		"the brain has yet to decide":   {rollout: app.RolloutRunning, state: app.Completed, exits: 1},
	} {
		s := service{Step: &plan.Step{ImpliedRestart: true}, launched: true}
		s.rollout = 2
		now := app.Status{App: app.App{Name: "web.shop"}, Instances: []app.Instance{{State: c.state, Revision: 2}}}
		now.App.Instances = 1
		now.App.Revision = 2
		now.App.Rollout = &app.Rollout{From: 1, To: 2, State: c.rollout}
		now.Instances[0].Exits = c.exits

		done, err := s.works(time.Now())(now, time.Now())
		if done != c.done || (err != nil) != c.fails {
			t.Errorf("%s: got done %v and error %v, want done %v and failure %v", name, done, err, c.done, c.fails)
		}
	}
}

func TestWaitForAStoppedService(t *testing.T) {
	for name, c := range map[string]struct {
		stopped bool
		state   app.State
		done    bool
	}{
		"is still running":             {stopped: true, state: app.Running},
		"was started by somebody else": {state: app.Running, done: true},
	} {
		now := app.Status{App: app.App{Name: "web.shop"}, Instances: []app.Instance{{State: c.state}}}
		now.App.Instances = 1
		now.App.Stopped = c.stopped

		if done, err := isAtRest(now, time.Now()); done != c.done || err != nil {
			t.Errorf("%s: got done %v and error %v, want done %v", name, done, err, c.done)
		}
	}
}

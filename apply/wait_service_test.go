package apply

import (
	"testing"
	"time"

	"lattice/app"
)

func TestWaitWatchesAServiceWithoutAHealthCheck(t *testing.T) {
	started := time.Now()
	for name, c := range map[string]struct {
		state       app.State
		exits       int
		after       time.Duration
		done, fails bool
	}{
		"has just started": {state: app.Running, after: settleTime / 2},
		"keeps running":    {state: app.Running, after: settleTime, done: true},
		"has ended":        {state: app.Completed, exits: 1, after: settleTime / 2, fails: true},
		"has come back":    {state: app.Running, exits: 1, after: settleTime, fails: true},
	} {
		s := service{Step: &Step{impliedRestart: true}, launched: true}
		now := app.Status{App: app.App{Name: "web.shop"}, Instances: []app.Instance{{State: c.state}}}
		now.App.Instances = 1
		now.Instances[0].Exits = c.exits

		done, err := s.works(started)(now, started.Add(c.after))
		if done != c.done || (err != nil) != c.fails {
			t.Errorf("%s: got done %v and error %v, want done %v and failure %v", name, done, err, c.done, c.fails)
		}
	}
}

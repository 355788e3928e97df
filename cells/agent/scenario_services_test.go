package agent_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/test/fakehost"

	"lattice/app/wire"
)

func TestServiceKeepsItsFilesThroughOrders(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("db", asService, withHooks)
		c.wantLogged("post_start has run", 1)
		p.process().WriteFile("/note", []byte("kept"))

		p.order(app.OrderRestart)
		p.awaitStart(2)
		p.order(app.OrderStop)
		s := p.awaitState(app.Completed)
		c.want("it has stopped in order", s.Cause == app.CauseStopped && s.Exits == 2 && s.LastExit.Code == 0)

		c.reboot()
		time.Sleep(time.Minute)
		p.wantCount(fakehost.Start, 2)
		p.order(app.OrderStart)
		p.awaitStart(3)
		_, found := p.process().ReadFile("/note")
		c.want("its file is there", found)

		p.order(app.OrderKill)
		c.want("it was killed", p.awaitState(app.Completed).LastExit.Code == 137)
		c.wantLogged("post_start has run", 3)
		c.wantLogged("pre_stop has run", 2)
		p.remove()
		p.awaitGone()
	})
}

// Whatever the first order is, and however far the cell has got with it, the service ends up as the orders say.
func TestEveryPairOfOrders(t *testing.T) {
	actions := []app.OrderAction{app.OrderStart, app.OrderStop, app.OrderRestart, app.OrderKill, app.OrderPause, app.OrderUnpause}
	for _, first := range actions {
		for _, second := range actions {
			subScenario(t, fmt.Sprint(first, "/", second), func(c *cell) {
				p := c.run("db", asService, withHooks)
				for _, gap := range []time.Duration{0, 150 * time.Millisecond, 5 * time.Second} {
					p.order(first)
					time.Sleep(gap)
					p.order(second)
					time.Sleep(8 * time.Second)

					s := p.status()
					wanted := p.as.App
					c.want("it has taken the orders", s.Order == wanted.Orders.Last && s.Crashes == 0)
					c.want("it runs unless it is stopped", (p.process() == nil) == wanted.Stopped)
					c.want("it says whether it is stopped", (s.State == app.Completed) == wanted.Stopped)
					c.want("it says whether it is frozen", s.Paused == p.frozen())
					if first != app.OrderRestart || second != app.OrderPause { // that pause may find no process
						c.want("it is frozen if it was paused", p.frozen() == (wanted.Orders.Pause > 0 && !wanted.Stopped))
					}

					p.order(app.OrderUnpause)
					p.order(app.OrderStart)
					time.Sleep(5 * time.Second)
					p.awaitReady()
				}
			})
		}
	}
}

func TestSignalsReachAServiceOnce(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("db", asService)
		p.send(app.Order{Action: app.OrderKill, Signal: "HUP"})
		time.Sleep(time.Second)
		c.restart()
		time.Sleep(time.Minute)

		p.send(app.Order{Action: app.OrderKill, Signal: "INT"})
		c.want("a signal that ends it counts as a stop", p.awaitState(app.Completed).Cause == app.CauseStopped)
		p.wantHistory(fakehost.Signal, "SIGHUP", "SIGINT")
	})
}

func TestLaterOrderShortensAStop(t *testing.T) {
	for _, second := range []app.Order{{Action: app.OrderStop, Timeout: new(app.Duration(time.Second))}, {Action: app.OrderKill}} {
		subScenario(t, string(second.Action), func(c *cell) {
			p := c.run("db", asService, command("stubborn"))
			p.send(app.Order{Action: app.OrderStop, Timeout: new(app.Duration(5 * time.Minute))})
			time.Sleep(time.Minute)
			c.want("it still has time", p.status().Stopping && p.process() != nil)

			p.send(second)
			time.Sleep(3 * time.Second)
			c.want("it has ended", p.status().State == app.Completed)
		})
	}
}

func TestBadHooksStopNothing(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("db", asService, func(as *wire.Assignment) {
			as.App.PostStart = []app.Hook{{Command: []string{"exit", "3", "no tables"}}, {Command: []string{"hook", "second"}}}
			as.App.PreStop = []app.Hook{{Command: []string{"sleep"}}}
		})
		c.restart()
		c.want("the failure is reported", strings.Contains(p.status().HookFailure, "exit code 3: no tables"))

		p.order(app.OrderStop)
		p.awaitState(app.Completed)
		p.wantHistory(fakehost.Exec, "exit 3 no tables", "sleep")
		p.wantHistory(fakehost.Exit, "0")
	})
}

func TestServiceWithoutItsCommandWaitsForAUser(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.place("db", asService, command("late"))
		c.want("it says why", p.awaitState(app.Completed).Cause == app.CauseCommand)
		c.host.Programs.Add("late", fakehost.Serve)
		p.order(app.OrderStart)
		p.awaitStart(1)
	})
}

func TestStoppedServiceWaitsForAVisitToItsFiles(t *testing.T) {
	scenario(t, func(c *cell) {
		c.host.Programs.Add(cells.HelperPath, fakehost.Serve)
		p := c.run("db", asService, withVolume)
		p.process().WriteFile("/note", []byte("kept"))
		p.order(app.OrderStop)
		p.awaitState(app.Completed)

		var note string
		var containers int
		c.must(c.agent.VisitFiles(c.Context(), p.as.ID, func(guid string) {
			p.order(app.OrderStart)
			time.Sleep(time.Minute)
			_, note, _ = c.host.ExecSync(c.Context(), guid, []string{"cat", "/note"})
			containers = len(c.host.Processes())
		}))
		c.want("the visitor had the files to itself", note == "kept" && containers == 1)
		p.awaitStart(3)

		ctx, cancel := context.WithTimeout(c.Context(), time.Second)
		defer cancel()
		c.want("a running service has no visitors", c.agent.VisitFiles(ctx, p.as.ID, func(string) {}) != nil)
	})
}

package agent_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/test/fakehost"
)

func snapshotHook(args ...string) option {
	return func(as *wire.Assignment) { as.App.PreSnapshot = []app.Hook{{Command: args}} }
}

var withSave = snapshotHook("hook", "save")

// runSnapshotHooks runs the hooks of the volume's users, and checks a part of the warning. "" stands for no warning.
func (c *cell) runSnapshotHooks(want string) {
	c.Helper()
	_, warnings := c.agent.RunSnapshotHooks(c.Context(), []string{volumeID})
	time.Sleep(time.Millisecond) // for the log
	got := strings.Join(warnings, "\n")
	if !strings.Contains(got, want) || (want == "" && got != "") {
		c.Errorf("got the warnings %q, want %q", got, want)
	}
}

func TestSnapshotHookOfAFrozenService(t *testing.T) {
	eachFreeze(t, func(p *placement, reason string, release func()) {
		p.update(withSave)
		time.Sleep(time.Second)

		switch reason {
		case "user", "lease":
			p.runSnapshotHooks("skipped, because it is paused")
			p.want("it stays frozen, and isn't to blame", p.frozen() && !p.status().SnapshotHookFailed)
			release()
			p.awaitReady()
		case "backup":
			time.AfterFunc(5*time.Second, release)
		}

		p.runSnapshotHooks("")
		p.wantLogged("save has run", 1)
	})
}

func TestSnapshotHookWakesASleeperOnlyOnce(t *testing.T) {
	eachSleeper(t, func(c *cell, sleeps option) {
		p := c.run("db", sleeps, withVolume, withSave)
		for round := 1; round <= 2; round++ {
			c.must(<-p.request("/"))
			p.awaitAsleep()
			for range 2 {
				c.runSnapshotHooks("")
				time.Sleep(10 * time.Second)
				c.want("it sleeps again", p.asleep())
			}

			if p.as.Sleep.Stop {
				c.wantLogged("save has run", 0)
			} else {
				c.wantLogged("save has run", round)
			}
		}
	})
}

func TestFailedSnapshotHookIsReportedUntilItSucceeds(t *testing.T) {
	for logged, hook := range map[string]option{"exit code 3": snapshotHook("exit", "3"), "the time limit": snapshotHook("sleep")} {
		subScenario(t, logged, func(c *cell) {
			p := c.run("db", withVolume, hook)
			c.run("other", hook)
			c.runSnapshotHooks("hook failed; 'ltc logs db' says why")
			c.wantLogged("pre_snapshot hook 1 failed: "+logged, 1)

			c.restart()
			p.update(withSave)
			time.Sleep(5 * time.Second)
			c.want("the failure is reported", p.status().SnapshotHookFailed)

			c.runSnapshotHooks("")
			c.want("the failure is over", !p.status().SnapshotHookFailed)
			p.wantCount(fakehost.Start, 1)
		})
	}
}

func TestSnapshotHookNeedsAStartedProcess(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.place("db", withVolume, withSave, command("sleep"))
		time.Sleep(10 * time.Second)
		c.runSnapshotHooks("it is still starting")

		p.awaitState(app.Crashed)
		c.runSnapshotHooks("")
		c.wantLogged("save has run", 0)
	})
}

func TestSnapshotHookDelaysNoStop(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("db", asService, withVolume, snapshotHook("sleep"))
		var snapshots sync.WaitGroup
		defer snapshots.Wait()
		for range 2 {
			snapshots.Go(func() { c.runSnapshotHooks("may be missing") })
		}
		time.Sleep(10 * time.Second)
		p.wantCount(fakehost.Exec, 1)

		p.order(app.OrderStop)
		time.Sleep(5 * time.Second)
		c.want("it has stopped, and isn't to blame", p.process() == nil && !p.status().SnapshotHookFailed)
	})
}

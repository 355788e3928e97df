package agent_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/agent"
	"lattice/test/fakehost"

	"lattice/app/wire"
)

// interruptions are the ways in which an agent's process can be replaced.
var interruptions = map[string]func(*cell){"restart": (*cell).restart, "crash": (*cell).crash, "reboot": (*cell).reboot}

func TestStartAndRemovalSurviveAnInterruptionAtAnyMoment(t *testing.T) {
	for kindName, kind := range longRunning {
		for name, interrupt := range interruptions {
			subScenario(t, kindName+"/"+name, func(c *cell) {
				for after := time.Millisecond; after < time.Second; after *= 3 {
					p := c.place("web", kind, withVolume, withHooks)
					time.Sleep(after)
					interrupt(c)
					p.awaitReady()
					c.want("there is one container", len(c.host.Processes()) == 1 && p.status().Crashes == 0)

					p.remove()
					time.Sleep(after)
					interrupt(c)
					p.awaitGone()
				}
			})
		}
	}
}

func TestCellNeedsNoBrainToGoOn(t *testing.T) {
	for name, kind := range longRunning {
		subScenario(t, name, func(c *cell) {
			p := c.run("web", kind, withCheck, func(as *wire.Assignment) {
				as.App.Secrets = []app.SecretFile{{Secret: "password"}}
				as.App.SecretVersions = map[string]string{"password": "1"}
			})
			c.brain.setAway(true)
			c.restart()
			c.want("it is ready at once", p.ready())

			c.stop()
			p.process().Crash()
			c.start()
			p.awaitStart(2)
			c.reboot()
			p.awaitStart(3)
			c.want("it has its secret", string(p.process().Secrets[0].Content) == "content of password")

			c.brain.setAway(false)
			p.remove()
			p.awaitGone()
			c.await("its secret is deleted", func() bool {
				left, err := os.ReadDir(c.cfg.SecretDir)
				return err == nil && len(left) == 0
			})
		})
	}
}

func TestContainerOutlivesItsDamagedRecord(t *testing.T) {
	for name, kind := range map[string]option{"app": asApp, "service": asService, "task": asTask} {
		subScenario(t, name, func(c *cell) {
			p := c.run("web", kind, withVolume)
			c.stop()
			c.must(os.WriteFile(filepath.Join(c.cfg.Dir, p.as.ID+".json"), []byte("{"), 0o600))
			c.start()
			time.Sleep(time.Minute)
			p.awaitStart(1)
		})
	}
}

func TestContainerWithoutARecordIsRemoved(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("db", asService)
		c.stop()
		c.must(os.RemoveAll(c.cfg.Dir))
		p.remove()
		c.start()
		time.Sleep(time.Second)
		p.awaitGone()
	})
}

func TestAnotherBrainStopsNothingUnasked(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("web")
		c.brain.change(func() { c.brain.desired = wire.CellDesiredState{StoreID: "other"} })
		time.Sleep(time.Minute)
		c.want("it runs as a stray", p.ready() && len(c.brain.lastReport().Strays) == 1)

		c.brain.change(func() { c.brain.desired.DiscardStrays = []string{p.as.ID} })
		p.awaitGone()
	})
}

func TestShutdownStopsClientsFirstAndForgetsApps(t *testing.T) {
	scenario(t, func(c *cell) {
		db := c.run("db", asService)
		web := c.run("web", command("stubborn"), func(as *wire.Assignment) { as.App.StopBefore = []string{"db"} })
		db.order(app.OrderPause)
		c.await("the database is frozen", db.frozen)
		c.stop()

		c.must(agent.StopAll(c.Context(), c.host, c.cfg.Dir, func(killed cells.Container, _ time.Duration) {
			if killed.App != "web" || db.process() == nil {
				c.Error("the database didn't outlive its client")
			}
		}))
		web.wantHistory(fakehost.Exit, "137")
		db.wantHistory(fakehost.Exit, "0")

		c.must(agent.DeleteAppRecords(c.cfg.Dir))
		c.brain.setAway(true)
		c.reboot()
		db.awaitStart(2)
		c.want("the app is forgotten", web.status().ID == "")
	})
}

package agent_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/fakehost"

	"lattice/app/wire"
)

// eachSleeper runs a scenario for apps and services, with each way to sleep. The test must pass sleeps to its instances.
func eachSleeper(t *testing.T, test func(c *cell, sleeps option)) {
	for kindName, kind := range longRunning {
		for modeName, mode := range map[string]option{"frozen": sleepsFrozen, "stopped": sleepsStopped} {
			subScenario(t, kindName+"/"+modeName, func(c *cell) {
				test(c, func(as *wire.Assignment) {
					kind(as)
					mode(as)
				})
			})
		}
	}
}

func TestIdleInstanceSleepsUntilItIsUsed(t *testing.T) {
	eachSleeper(t, func(c *cell, sleeps option) {
		p := c.run("web", sleeps, withCheck)
		before := p.status()
		for _, use := range []func() <-chan error{p.session, func() <-chan error { return p.request("/") }} {
			time.Sleep(idleTime - 5*time.Second)
			c.want("it is awake until its time is over", p.ready())
			time.Sleep(15 * time.Second)
			c.want("it sleeps, although it was checked", p.asleep())
			time.Sleep(3 * time.Minute)
			c.want("it sleeps without memory", p.asleep() && p.status().MemoryBytes == 0)

			began := time.Now()
			c.must(<-use())
			c.want("it wakes quickly", time.Since(began) < 4*time.Second)
		}

		s := p.status()
		c.want("nobody can tell", s.GUID == before.GUID && s.IP == before.IP && s.Crashes == 0 && s.Exits == 0)

		p.awaitAsleep()
		p.remove()
		p.awaitGone()
		c.want("it was never killed", !slices.Contains(p.history(fakehost.Exit), "137"))
	})
}

func TestRequestIsAnsweredWhileTheInstanceFallsAsleep(t *testing.T) {
	eachSleeper(t, func(c *cell, sleeps option) {
		p := c.run("web", sleeps, withHooks)
		for late := time.Millisecond; late < 8*time.Second; late *= 2 {
			c.must(<-p.request("/"))
			time.Sleep(idleTime - 2*time.Millisecond + late)
		}
		c.want("it hasn't crashed", p.status().Crashes == 0)
	})
}

func TestWhatIsInUseStaysAwake(t *testing.T) {
	const duration = 3*idleTime + idleTime/2 // it must not end at the very moment at which the cell looks for open connections
	for name, use := range map[string]func(*placement){
		"open request": func(p *placement) { p.must(<-p.request(fmt.Sprint("/sleep/", duration))) },
		"session": func(p *placement) {
			done, err := p.agent.KeepAwake(p.Context(), p.status().GUID)
			p.must(err)
			time.Sleep(duration)
			done()
		},
		"CPU": func(p *placement) {
			ctx, cancel := context.WithTimeout(p.Context(), duration)
			defer cancel()
			process := p.process()
			go func() {
				for ctx.Err() == nil && process.Work(time.Second) {
				}
			}()
			<-ctx.Done()
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachSleeper(t, func(c *cell, sleeps option) {
				p := c.run("web", sleeps)
				use(p)
				p.wantCount(fakehost.Pause, 0)
				p.wantCount(fakehost.Stop, 0)
				p.awaitAsleep()
			})
		})
	}
}

func TestSleepOutlastsTheAgent(t *testing.T) {
	eachSleeper(t, func(c *cell, sleeps option) {
		p := c.run("web", sleeps)
		p.awaitAsleep()
		c.restart()
		time.Sleep(10 * time.Second)
		c.want("it has slept on", p.asleep() && p.count(fakehost.Resume) == 0 && p.count(fakehost.Start) == 1)

		c.stop()
		answered := p.request("/")
		time.Sleep(time.Second)
		c.start()
		c.must(<-answered)
		time.Sleep(5 * time.Second)
		c.want("it is awake", p.ready() && !p.asleep())

		p.awaitAsleep()
		c.reboot()
		time.Sleep(10 * time.Second)
		c.must(<-p.request("/"))
	})
}

func TestProjectSleepsAndWakesTogether(t *testing.T) {
	eachSleeper(t, func(c *cell, sleeps option) {
		together := func(as *wire.Assignment) { as.Sleep.Group = []string{"db.shop", "web.shop"} }
		db := c.run("db.shop", sleeps, together)
		web := c.run("web.shop", sleeps, together, func(as *wire.Assignment) { as.App.StopBefore = []string{"db"} })
		for range 5 {
			c.must(<-web.request("/"))
			time.Sleep(idleTime / 2)
		}
		c.want("the database waits for its client", db.ready() && strings.Contains(db.status().Sleep.KeptAwakeBy, "web.shop"))

		db.awaitAsleep()
		c.want("its client has stopped first", !web.as.Sleep.Stop || web.process() == nil)
		web.awaitAsleep()
		c.must(<-web.request("/"))
		db.awaitReady()
	})
}

func TestNewSettingsWakeAnInstance(t *testing.T) {
	eachSleeper(t, func(c *cell, sleeps option) {
		p := c.run("web", sleeps)
		p.awaitAsleep()
		p.update(sleeps, func(as *wire.Assignment) { as.Sleep.Elsewhere = app.ElsewhereBusy })
		p.awaitReady()

		p.update(sleeps)
		p.awaitAsleep()
		p.update(func(as *wire.Assignment) { as.Sleep = nil })
		time.Sleep(3 * idleTime)
		c.want("it is awake for good", p.ready() && p.status().Sleep == nil)
	})
}

func TestOrdersReachAServiceThatWasStoppedToSleep(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("db", asService, sleepsStopped, withHooks)
		p.awaitAsleep()
		p.order(app.OrderPause)
		c.await("it is paused", func() bool { return p.frozen() && p.status().Paused })
		c.wantLogged("post_start has run", 2)
		p.order(app.OrderUnpause)

		p.awaitAsleep()
		p.order(app.OrderRestart)
		p.awaitStart(3)
		c.must(<-p.request("/"))

		p.awaitAsleep()
		p.order(app.OrderStop)
		c.want("it has the exit code of its last process", p.awaitState(app.Completed).LastExit.Code == 0)
		p.wantCount(fakehost.Start, 3)
		c.wantLogged("pre_stop has run", 3)
		p.remove()
		p.awaitGone()
	})
}

func TestFailuresAroundSleepHeal(t *testing.T) {
	eachSleeper(t, func(c *cell, sleeps option) {
		p := c.run("web", sleeps)
		c.host.FailNext(fakehost.Pause, syscall.EBUSY)
		p.awaitAsleep()

		c.host.FailNext(fakehost.Resume, syscall.EIO)
		c.host.FailNext(fakehost.Start, syscall.EIO)
		<-p.request("/") // is lost if the start fails
		p.awaitReady()
		c.must(<-p.request("/"))
		p.remove()
		p.awaitGone()
	})
}

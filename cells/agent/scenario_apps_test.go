package agent_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/test/fakehost"

	"lattice/app/wire"
)

func TestInstanceRunsUntilItIsRemoved(t *testing.T) {
	for name, kind := range longRunning {
		subScenario(t, name, func(c *cell) {
			p := c.run("web", kind)
			c.must(<-p.request("/"))
			c.await("the brain knows its usage and its listeners", func() bool {
				all := c.brain.lastReport().Instances
				return len(all) == 1 && all[0].MemoryBytes > 0 && len(all[0].Listeners) == 1
			})

			open := p.request("/sleep/3s")
			time.Sleep(time.Second)
			p.remove()
			time.Sleep(100 * time.Millisecond)
			c.want("routers hear of the stop before the container does", p.status().Stopping && p.count(fakehost.Stop) == 0)
			c.must(<-open)
			p.awaitGone()
			p.wantHistory(fakehost.Exit, "0")
		})
	}
}

func TestStubbornAppIsKilledAfterItsGrace(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("web", command("stubborn"))
		p.remove()
		time.Sleep(app.DefaultStopGrace)
		p.wantCount(fakehost.Exit, 0)
		p.awaitGone()
		c.wantLogged("--stop-grace", 1)
	})
}

func TestCrashingAppBacksOffAndIsForgiven(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("web")
		for n := 2; n <= 4; n++ {
			began := time.Now()
			p.process().Crash()
			p.awaitStart(n)
			c.want("the first restarts are immediate", time.Since(began) < 5*time.Second)
		}

		p.process().Crash()
		time.Sleep(2 * time.Second)
		c.restart()
		time.Sleep(5 * time.Second)
		s := p.status()
		c.want("the fourth restart waits", s.State == app.Crashed && s.Crashes == 4 && s.RetryAt.After(time.Now()))
		p.awaitStart(5)

		time.Sleep(6 * time.Minute)
		p.process().Crash()
		p.awaitStart(6)
		c.want("old crashes are forgotten", p.status().Crashes == 1)
	})
}

func TestRestartPoliciesDecideAfterAnExit(t *testing.T) {
	const forever = 0
	for name, kind := range longRunning {
		for _, tt := range []struct {
			policy app.RestartPolicy
			code   string
			starts int
		}{
			{app.RestartAlways, "0", forever},
			{app.RestartOnFailure, "1", forever},
			{app.RestartOnFailure, "0", 1},
			{app.RestartOnFailure.WithLimit(2), "1", 3},
			{app.RestartNever, "1", 1},
		} {
			subScenario(t, fmt.Sprint(name, "/", tt.policy, "/exit ", tt.code), func(c *cell) {
				p := c.place("web", kind, restarting(tt.policy), command("exit", tt.code))
				if tt.starts == forever {
					time.Sleep(time.Minute)
					c.want("it is restarted, with pauses", p.count(fakehost.Start) > 4 && p.count(fakehost.Start) < 12)
				} else {
					p.awaitState(app.Completed)
					c.reboot()
					time.Sleep(time.Minute)
					p.awaitState(app.Completed)
					p.wantCount(fakehost.Start, tt.starts)
				}

				p.remove()
				p.awaitGone()
			})
		}
	}
}

func TestFailedOperationsAreRetried(t *testing.T) {
	for name, kind := range longRunning {
		subScenario(t, name, func(c *cell) {
			c.host.FailNext(fakehost.Pull, fmt.Errorf("%w: no registry", cells.ErrImage))
			c.host.FailNext(fakehost.Start, syscall.ENOSPC)
			p := c.place("web", kind)
			p.awaitCause(app.CauseImage)
			p.awaitCause(app.CauseCellDisk)
			p.awaitStart(1)

			c.host.FailNext(fakehost.Stop, syscall.EIO)
			c.host.FailNext(fakehost.Remove, syscall.EIO, syscall.EIO)
			p.remove()
			p.awaitGone()
		})
	}
}

func TestAppThatNeverListensTimesOut(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.place("web", command("sleep"))
		time.Sleep(app.DefaultStartTimeout - time.Second)
		c.want("it is still starting", p.status().Cause == app.CauseStarting && p.count(fakehost.Exit) == 0)
		time.Sleep(10 * time.Second)
		c.want("it was restarted", p.status().Crashes == 1 && p.count(fakehost.Start) == 2)
	})
}

func TestAppThatConvertsItsDataGetsMoreTime(t *testing.T) {
	scenario(t, func(c *cell) {
		c.host.Programs.Add("convert", func(p *fakehost.Process) int {
			for range 200 {
				p.Work(time.Second)
			}
			return fakehost.Serve(p)
		})
		p := c.place("db", withVolume, command("convert"))
		p.awaitCause(app.CauseAtWork)
		p.awaitStart(1)
	})
}

func TestFailedLivenessCheckRestartsAnApp(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("web", withCheck)
		c.sick.Store(true)
		c.await("it has crashed", func() bool { return p.status().Crashes == 1 })
		c.sick.Store(false)
		p.awaitStart(2)
		c.want("it says why", p.status().Cause == app.CauseUnhealthy && strings.Contains(p.status().Reason, "sick"))
	})
}

func TestFailedReadinessCheckRestartsNothing(t *testing.T) {
	for name, kind := range longRunning {
		subScenario(t, name, func(c *cell) {
			c.sick.Store(true)
			p := c.place("web", kind, withReadiness)
			p.awaitCause(app.CauseReadyTimeout)
			c.sick.Store(false)
			p.awaitReady()

			c.sick.Store(true)
			p.awaitCause(app.CauseUnready)
			c.restart()
			c.want("it is still unready", p.status().Unready)
			c.sick.Store(false)
			p.awaitStart(1)
		})
	}
}

func TestDiskLimitStopsEveryKind(t *testing.T) {
	for name, kind := range map[string]option{"app": asApp, "service": asService, "task": asTask} {
		subScenario(t, name, func(c *cell) {
			p := c.run("web", kind, func(as *wire.Assignment) { as.App.DiskMB = 1 })
			p.process().WriteFile("/large", make([]byte, 2<<20))
			if name == "app" {
				p.awaitStart(2)
			} else {
				p.awaitState(app.Completed)
			}
			c.want("it says why", strings.Contains(p.status().Reason, "used 2 MiB of disk"))
		})
	}
}

func TestSidecarFollowsTheOwnerOfItsNetwork(t *testing.T) {
	scenario(t, func(c *cell) {
		sidecar := c.place("sidecar", func(as *wire.Assignment) {
			as.App.NetworkOf = "web"
			as.App.Ports = []int{9000}
		})
		sidecar.awaitCause(app.CauseNetwork)
		web := c.run("web")
		sidecar.awaitStart(1)

		web.process().Crash()
		web.awaitStart(2)
		c.await("the sidecar has the new address", func() bool { return sidecar.ready() && sidecar.status().IP == web.status().IP })
		c.want("the sidecar isn't blamed", sidecar.status().Crashes == 0)
	})
}

func TestOnlyUnusedImagesArePruned(t *testing.T) {
	scenario(t, func(c *cell) {
		c.run("web")
		c.brain.change(func() { c.brain.desired.StandbyImages = []string{"old", "standby"} })
		c.await("all images are reported", func() bool { return len(c.brain.lastReport().Images) == 3 })

		c.brain.change(func() {
			c.brain.desired.StandbyImages = []string{"standby"}
			c.brain.desired.PruneImages = &wire.ImagePrune{At: time.Now(), BuildCache: true}
		})
		c.await("an image is gone", func() bool { return len(c.brain.lastReport().Images) == 2 })
		c.want("the unused image is gone", !c.host.HasImage(c.Context(), "old"))
	})
}

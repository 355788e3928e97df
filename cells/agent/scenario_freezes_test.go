package agent_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/test/fakehost"

	"lattice/app/wire"
)

// A freeze is a reason for which a container is frozen. It returns once it holds the container, which must have a volume.
type freeze func(*placement) (release func())

var freezes = map[string]freeze{
	"user": func(p *placement) func() {
		p.order(app.OrderPause)
		time.Sleep(2 * time.Second)
		return func() { p.order(app.OrderUnpause) }
	},
	"backup": func(p *placement) func() {
		end := p.beginBackup()
		return func() { p.must(end()) }
	},
	"lease": func(p *placement) func() {
		p.leases.setLost(true)
		time.Sleep(2 * time.Second)
		return func() { p.leases.setLost(false) }
	},
	"sleep": func(p *placement) func() {
		p.update(sleepsFrozen)
		time.Sleep(idleTime + 10*time.Second)
		return func() { p.update(func(as *wire.Assignment) { as.Sleep = nil }) }
	},
}

// eachFreeze runs a scenario for each reason to freeze a service with hooks and a check.
func eachFreeze(t *testing.T, test func(p *placement, reason string, release func())) {
	for reason, hold := range freezes {
		subScenario(t, reason, func(c *cell) {
			p := c.run("db", asService, withVolume, withHooks, withCheck)
			release := hold(p)
			c.want("it is frozen", p.frozen())
			test(p, reason, release)
		})
	}
}

func TestContainerIsFrozenUntilTheLastHolderReleasesIt(t *testing.T) {
	for second, hold := range freezes {
		for _, order := range []string{"same order", "reverse order"} {
			t.Run("then "+second+"/"+order, func(t *testing.T) {
				eachFreeze(t, func(p *placement, first string, release func()) {
					if first == second {
						release()
						return
					}
					reasons := []string{first, second}
					releases := map[string]func(){first: release, second: hold(p)}
					if order == "reverse order" {
						slices.Reverse(reasons)
					}

					thaws := p.count(fakehost.Resume)
					releases[reasons[0]]()
					time.Sleep(10 * time.Second)
					if reasons[1] != "sleep" { // the other holder may have woken it, or kept it awake
						p.want("it has stayed frozen", p.frozen() && p.count(fakehost.Resume) == thaws)
					}

					releases[reasons[1]]()
					time.Sleep(5 * time.Second)
					p.want("it runs again", p.ready() && p.status().PausedFor == "")
					p.wantCount(fakehost.Start, 1)
					p.wantLogged("unhealthy", 0)
				})
			})
		}
	}
}

func TestFrozenServiceStopsInOrder(t *testing.T) {
	for name, stop := range map[string]func(*placement){
		"stop":    func(p *placement) { p.order(app.OrderStop) },
		"restart": func(p *placement) { p.order(app.OrderRestart) },
		"suspend": func(p *placement) { p.update(func(as *wire.Assignment) { as.Suspended = "its volume is moved" }) },
		"remove":  (*placement).remove,
	} {
		t.Run(name, func(t *testing.T) {
			eachFreeze(t, func(p *placement, reason string, release func()) {
				stop(p)
				if reason == "backup" {
					time.Sleep(2 * time.Minute) // longer than the time for its hook and its grace
					p.want("the backup isn't disturbed", p.frozen() && p.count(fakehost.Resume) == 0)
					release()
				}
				time.Sleep(5 * time.Second)
				p.wantHistory(fakehost.Exit, "0")
				p.wantLogged("pre_stop has run", 1)
			})
		})
	}
}

func TestFrozenServiceCanBeKilled(t *testing.T) {
	eachFreeze(t, func(p *placement, reason string, release func()) {
		p.order(app.OrderKill)
		time.Sleep(5 * time.Second)
		p.want("only a backup may delay the kill", p.process() == nil || (reason == "backup" && p.frozen()))
		release()
		p.awaitState(app.Completed)
		p.wantHistory(fakehost.Exit, "137")

		p.order(app.OrderStart)
		p.awaitStart(2)
	})
}

func TestSignalForAFrozenServiceIsNotLost(t *testing.T) {
	eachFreeze(t, func(p *placement, reason string, release func()) {
		p.send(app.Order{Action: app.OrderKill, Signal: "TERM"})
		time.Sleep(5 * time.Second)
		p.want("only a backup and a lease keep it frozen", p.frozen() == (reason == "backup" || reason == "lease"))
		release()
		p.awaitState(app.Completed)
		p.wantHistory(fakehost.Exit, "0")
	})
}

func TestFrozenContainerThatDiesIsReplaced(t *testing.T) {
	eachFreeze(t, func(p *placement, reason string, release func()) {
		p.process().Crash()
		time.Sleep(10 * time.Second)
		if reason == "backup" || reason == "lease" {
			p.wantCount(fakehost.Start, 1)
			release()
		}
		p.awaitStart(2)
	})
}

func TestSessionInAFrozenContainer(t *testing.T) {
	eachFreeze(t, func(p *placement, reason string, release func()) {
		result := p.session()
		time.Sleep(3 * time.Second)
		p.want("a session only ends sleep", p.frozen() == (reason != "sleep"))
		release()

		err := <-result
		if reason == "user" {
			p.want("the session is refused", errors.Is(err, app.ErrInvalid))
		} else {
			p.must(err)
		}
	})
}

func TestFreezeOutlastsTheAgentUnlessItWasForABackup(t *testing.T) {
	eachFreeze(t, func(p *placement, reason string, release func()) {
		if reason == "backup" {
			// The pause is left open, as by a process that was killed.
			saved := p.TempDir()
			p.must(os.CopyFS(saved, os.DirFS(p.cfg.Dir)))
			release()
			p.stop()
			p.must(p.host.Pause(p.Context(), p.process().GUID))
			p.cfg.Dir = saved
			p.start()
		} else {
			p.crash()
			time.Sleep(30 * time.Second)
			p.wantCount(fakehost.Resume, 0)
			release()
		}

		p.awaitStart(1)
		p.wantLogged("unhealthy", 0)
	})
}

func TestFreezeFailsNoCheck(t *testing.T) {
	for _, reason := range []string{"backup", "lease"} {
		for _, check := range []app.Check{strictCheck, {Type: app.CheckHTTP, Path: "/sleep/300ms", Interval: strictCheck.Interval, Failures: 1}} {
			subScenario(t, fmt.Sprint(reason, "/", check.Type), func(c *cell) {
				p := c.run("web", withVolume, func(as *wire.Assignment) { as.App.Check = check })
				for gap := time.Duration(0); gap < 1500*time.Millisecond; gap += 130 * time.Millisecond {
					release := freezes[reason](p)
					time.Sleep(5 * time.Second)
					release()
					time.Sleep(gap)
				}
				p.awaitStart(1)
			})
		}
	}
}

func TestBackupAtAnyMomentFailsNoHook(t *testing.T) {
	for after := time.Millisecond; after < time.Second; after *= 2 {
		subScenario(t, after.String(), func(c *cell) {
			p := c.run("db", asService, withVolume, withHooks)
			p.order(app.OrderRestart)
			time.Sleep(after)

			end := c.beginBackup()
			for range 30 {
				c.want("nothing runs during the backup", p.process() == nil || p.frozen())
				time.Sleep(100 * time.Millisecond)
			}
			c.must(end())

			p.awaitStart(2)
			p.wantHistory(fakehost.Exit, "0")
			c.wantLogged("pre_stop has run", 1)
			c.wantLogged("post_start has run", 2)
		})
	}
}

// These holders don't wait for a command that is being started, so the runtime refuses the command.
func TestFreezeThatOvertakesAHookOnlyDelaysIt(t *testing.T) {
	for _, reason := range []string{"user", "lease"} {
		subScenario(t, reason, func(c *cell) {
			c.host.Delay = func(op fakehost.Op) time.Duration {
				return map[fakehost.Op]time.Duration{fakehost.Exec: time.Second}[op]
			}
			p := c.place("db", asService, withVolume, withHooks)
			time.Sleep(500 * time.Millisecond)
			release := freezes[reason](p)
			release()

			p.awaitStart(1)
			c.wantLogged("post_start has run", 1)
		})
	}
}

func TestFrozenTimeIsNotStartTime(t *testing.T) {
	for _, reason := range []string{"backup", "lease"} {
		subScenario(t, reason, func(c *cell) {
			c.sick.Store(true)
			p := c.place("web", withVolume, withCheck)
			time.Sleep(5 * time.Second)
			release := freezes[reason](p)
			time.Sleep(2 * app.DefaultStartTimeout)
			release()

			time.Sleep(5 * time.Second)
			c.sick.Store(false)
			p.awaitStart(1)
		})
	}
}

func TestBackupEndsItsPauseWhateverHappens(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("db", withVolume)
		err := c.agent.WhilePaused(c.Context(), []string{volumeID}, "a backup", 5*time.Second, func(context.Context) error {
			time.Sleep(time.Second)
			c.want("the pause is shown", p.status().PausedFor == "a backup")
			time.Sleep(time.Minute)
			c.want("the pause has ended at its limit", p.ready())
			return nil
		})
		c.want("the backup fails", errors.Is(err, cells.ErrPauseTooLong))

		err = c.agent.WhilePaused(c.Context(), []string{volumeID}, "a backup", time.Second, func(ctx context.Context) error {
			<-ctx.Done()
			time.Sleep(time.Nanosecond) // the thaw is under way
			return nil
		})
		c.want("the container runs when the backup has failed", err != nil && !p.frozen())

		c.host.FailNext(fakehost.Pause, syscall.EBUSY)
		_ = c.agent.WhilePaused(c.Context(), []string{volumeID}, "a backup", time.Minute, func(context.Context) error {
			c.want("a backup only begins once the container is frozen", p.frozen())
			return nil
		})
		p.awaitReady()

		end := c.beginBackup()
		c.host.FailNext(fakehost.Resume, syscall.EIO, syscall.EIO)
		c.must(end())
		p.awaitStart(1)
	})
}

func TestRequestWaitsForTheBackupOfASleeper(t *testing.T) {
	eachSleeper(t, func(c *cell, sleeps option) {
		p := c.run("db", sleeps, withVolume)
		p.awaitAsleep()
		c.must(c.beginBackup()())
		end := c.beginBackup()
		answered := p.request("/")
		time.Sleep(10 * time.Second)

		p.wantCount(fakehost.Resume, 0)
		p.wantCount(fakehost.Start, 1)
		c.must(end())
		c.must(<-answered)
	})
}

func TestStartsThatWaitForABackupDelayNoOthers(t *testing.T) {
	scenario(t, func(c *cell) {
		c.place("db", withVolume, command("exit", "1"))
		time.Sleep(time.Minute)
		end := c.beginBackup()
		time.Sleep(10 * time.Minute) // the back-off ends

		other := c.place("web", command("exit", "1"))
		time.Sleep(2 * time.Minute)
		c.want("another app is restarted after its back-off", other.count(fakehost.Start) > 4)
		c.must(end())
	})
}

// slowExec is a runtime that takes ten seconds to start a command.
type slowExec struct{ cells.Runtime }

func (r slowExec) Exec(ctx context.Context, guid string, cmd cells.Command) (cells.Process, error) {
	time.Sleep(10 * time.Second)
	return r.Runtime.Exec(ctx, guid, cmd)
}

func TestFreezeThatOvertakesAHookDoesNotFailIt(t *testing.T) {
	for _, reason := range []string{"user", "lease"} {
		subScenario(t, reason, func(c *cell) {
			c.cfg.Runtime = slowExec{c.host}
			c.restart()
			p := c.place("db", asService, withVolume, withHooks)
			c.await("the process runs", func() bool { return p.status().GUID != "" })

			release := freezes[reason](p)
			time.Sleep(time.Minute)
			release()
			p.awaitReady()
			p.wantLogged("post_start has run", 1)
		})
	}
}

package agent_test

import (
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/test/fakehost"
)

const mib = 1 << 20

func inFork(as *wire.Assignment) { as.Fork = "staging" }

// limitMemory gives the cell 1000 MiB. The result is how many bytes of them are free, which is none at first.
func (c *cell) limitMemory() *atomic.Int64 {
	free := new(atomic.Int64)
	c.cfg.Memory = func() cells.Memory { return cells.Memory{Total: 1000 * mib, Free: free.Load()} }
	c.restart()
	return free
}

// cellIsBlamed reports whether the brain has heard of a shortage that no app explains.
func (c *cell) cellIsBlamed() bool { return !c.brain.lastReport().HostStatus.OutOfMemoryAt.IsZero() }

func (p *placement) isBlamed() bool { return p.status().MemoryGrowth.IsRecent(time.Now()) }

func TestLeakIsBlamedAndForksGiveWay(t *testing.T) {
	scenario(t, func(c *cell) {
		free := c.limitMemory()
		leak := c.run("leak")
		large := c.run("large")
		large.process().UseMemory(500 * mib)
		victim := c.run("victim", inFork)
		sleeper := c.run("sleeper", inFork, sleepsFrozen, func(as *wire.Assignment) { as.Sleep.After = app.Duration(time.Hour) })
		time.Sleep(2 * app.StableTime)

		leak.process().UseMemory(400 * mib)
		victim.process().KillForMemory()
		c.await("the leak is blamed", leak.isBlamed)
		c.want("its growth is right", leak.status().MemoryGrowth.Bytes == 400*mib && leak.status().MemoryGrowth.UsualBytes < 2*mib)

		time.Sleep(2 * time.Minute)
		c.want("nothing else is blamed", !large.isBlamed() && !victim.isBlamed() && !c.cellIsBlamed())
		c.want("the other fork sleeps without a process", sleeper.asleep() && sleeper.process() == nil)
		victim.awaitCause(app.CauseCellMemory)
		for _, p := range []*placement{leak, large, victim, sleeper} {
			p.wantCount(fakehost.Start, 1)
		}

		free.Store(400 * mib)
		time.Sleep(time.Minute)
		c.want("the fork that can't sleep is back", victim.ready())
		c.want("the other one sleeps on", sleeper.asleep())
		c.must(<-sleeper.request("/"))

		c.restart()
		c.want("a new agent remembers the leak", leak.isBlamed())
	})
}

func TestShortageWithoutGrowthBlamesTheCell(t *testing.T) {
	scenario(t, func(c *cell) {
		c.limitMemory()
		p := c.run("web")
		p.process().UseMemory(900 * mib)
		time.Sleep(2 * app.StableTime)

		p.process().KillForMemory()
		c.await("the cell is blamed", c.cellIsBlamed)
		p.awaitStart(2)
		c.want("the app isn't", !p.isBlamed())
	})
}

func TestBlameMovesToALargerLeak(t *testing.T) {
	scenario(t, func(c *cell) {
		c.limitMemory()
		small := c.run("small")
		large := c.run("large")
		victim := c.run("victim")
		time.Sleep(2 * app.StableTime)

		small.process().UseMemory(200 * mib)
		victim.process().KillForMemory()
		c.await("the small leak is blamed", small.isBlamed)

		victim.awaitStart(2)
		large.process().UseMemory(700 * mib)
		victim.process().KillForMemory()
		c.await("only the large leak is blamed", func() bool { return large.isBlamed() && !small.isBlamed() })
	})
}

func TestRemovedLeakLeavesTheBlameToTheNextOne(t *testing.T) {
	scenario(t, func(c *cell) {
		c.limitMemory()
		first := c.run("first")
		second := c.run("second")
		victim := c.run("victim")
		time.Sleep(2 * app.StableTime)

		first.process().UseMemory(700 * mib)
		victim.process().KillForMemory()
		c.await("the first leak is blamed", first.isBlamed)
		first.remove()
		time.Sleep(10 * time.Second)

		victim.awaitStart(2)
		second.process().UseMemory(600 * mib)
		victim.process().KillForMemory()
		c.await("the second leak is blamed", second.isBlamed)
	})
}

func (p *placement) diesFirst() bool { return p.process().OOMScore() > 0 }

func TestSlowLeakDiesBeforeALargerApp(t *testing.T) {
	scenario(t, func(c *cell) {
		free := c.limitMemory()
		free.Store(500 * mib)
		leak := c.run("leak")
		large := c.run("large")
		large.process().UseMemory(500 * mib)
		time.Sleep(2 * app.StableTime)

		leak.process().UseMemory(200 * mib)
		free.Store(300 * mib)
		time.Sleep(time.Minute)
		c.want("an app may grow while there is room", !leak.diesFirst())

		leak.process().UseMemory(450 * mib)
		free.Store(50 * mib)
		c.await("the leak dies first", leak.diesFirst)
		c.want("the larger app doesn't", !large.diesFirst())

		c.restart()
		time.Sleep(time.Minute)
		c.want("a new agent still knows the leak", leak.diesFirst())

		leak.process().UseMemory(mib)
		c.await("the app has its usual score again", func() bool { return !leak.diesFirst() })
	})
}

func TestSuddenLeakDiesAfterItsFirstVictim(t *testing.T) {
	scenario(t, func(c *cell) {
		c.limitMemory().Store(500 * mib)
		leak := c.run("leak")
		bystander := c.run("bystander")
		time.Sleep(2 * app.StableTime)

		leak.process().UseMemory(500 * mib)
		bystander.process().KillForMemory()
		bystander.awaitStart(2)
		c.want("the leak dies next", leak.diesFirst())

		leak.process().UseMemory(mib)
		c.restart()
		c.await("a new agent restores its score", func() bool { return !leak.diesFirst() })
	})
}

func TestAppWithinItsLimitIsNoLeak(t *testing.T) {
	scenario(t, func(c *cell) {
		c.limitMemory()
		p := c.run("web", func(as *wire.Assignment) { as.App.MemoryMB = 512 })
		time.Sleep(2 * app.StableTime)

		p.process().UseMemory(400 * mib)
		time.Sleep(time.Minute)
		c.want("it keeps its score", !p.diesFirst())
	})
}

// The alert appears a few seconds after the reported time, so it would vanish at each kill if that time moved.
func TestShortageKeepsItsTime(t *testing.T) {
	scenario(t, func(c *cell) {
		c.limitMemory()
		p := c.run("web")
		p.process().KillForMemory()
		c.await("the cell is blamed", c.cellIsBlamed)
		began := c.brain.lastReport().HostStatus.OutOfMemoryAt

		p.awaitStart(2)
		time.Sleep(time.Second)
		p.process().KillForMemory()
		time.Sleep(time.Minute)
		c.want("the time is the same", c.brain.lastReport().HostStatus.OutOfMemoryAt.Equal(began))
	})
}

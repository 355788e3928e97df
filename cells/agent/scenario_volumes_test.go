package agent_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/fakehost"

	"lattice/app/wire"
)

func TestSuccessorWaitsForTheVolume(t *testing.T) {
	scenario(t, func(c *cell) {
		old := c.run("db", withVolume, command("stubborn"))
		next := c.place("db", withVolume)
		next.awaitCause(app.CauseVolume)
		old.process().Crash()
		old.awaitStart(2)

		old.remove()
		c.await("the successor is ready", func() bool {
			c.want("the volume has one writer", len(c.host.Processes()) <= 1)
			return next.ready()
		})
		movable, bound := c.agent.Movable()
		c.want("it is bound to the cell", movable == 0 && bound == 1)
	})
}

func TestNothingRunsWithoutItsLease(t *testing.T) {
	for name, kind := range map[string]option{"app": asApp, "service": asService, "task": asTask} {
		subScenario(t, name, func(c *cell) {
			c.leases.setLost(true)
			p := c.place("db", kind, withVolume)
			time.Sleep(time.Minute)
			c.want("it waits", p.status().Cause == app.CauseLease && p.count(fakehost.Start) == 0)
			c.leases.setLost(false)
			p.awaitReady()

			c.host.FailNext(fakehost.Pause, syscall.EBUSY)
			c.leases.setLost(true)
			c.await("it is frozen", p.frozen)
			c.want("it is cut off", p.process().CutOff() && p.status().Unready && p.status().Cause == app.CauseLease)
			c.leases.setLost(false)
			p.awaitStart(1)

			c.stop()
			time.Sleep(time.Minute)
			c.want("its gate closes without the agent", p.process().CutOff())
		})
	}
}

func TestRecalledVolumeStopsItsUsersWithoutBlame(t *testing.T) {
	eachFreeze(t, func(p *placement, reason string, release func()) {
		release = sync.OnceFunc(release)
		if reason == "backup" {
			time.AfterFunc(5*time.Second, release)
		}
		resume, err := p.recall(true)
		p.must(err)
		p.wantHistory(fakehost.Exit, "0")

		release()
		time.Sleep(time.Minute)
		p.wantCount(fakehost.Start, 1)
		resume()
		p.awaitStart(2)
		p.want("it isn't blamed", p.status().Crashes == 0)
	})
}

func TestOnlyAForcedRecallStopsATask(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("job", asTask, withVolume)
		_, err := c.recall(false)
		c.want("the recall is refused", err != nil && p.ready())

		resume, err := c.recall(true)
		c.must(err)
		resume()
		c.want("the task has failed", p.awaitState(app.Completed).Task.Failed)
	})
}

func TestMissingVolumeIsNotReplacedByAnEmptyOne(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.place("db", withVolume, func(as *wire.Assignment) { as.Volumes[0].MustExist = true })
		c.want("it says why", strings.Contains(p.awaitState(app.Crashed).Reason, "is missing on cell"))
	})
}

func TestVolumeIsOnlyDeletedWithoutUsers(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("db", withVolume)
		c.brain.change(func() { c.brain.desired.DeleteVolumes = []string{volumeID} })
		time.Sleep(time.Minute)
		c.want("the volume is still there", len(c.brain.lastReport().Volumes) == 1)

		p.remove()
		c.await("the volume is gone", func() bool { return len(c.brain.lastReport().Volumes) == 0 })
		time.Sleep(time.Minute) // a loop that never rests would stop the clock
	})
}

func TestSuspendedServiceLetsItsVolumeBeSent(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("db", asService, withVolume)
		c.must(os.WriteFile(filepath.Join(p.process().Mounts[0].Dir, "table"), []byte("rows"), 0o600))

		var archive bytes.Buffer
		sent := make(chan error, 1)
		go func() {
			sent <- c.agent.SendVolume(c.Context(), app.VolumeTransfer{ID: volumeID}, &archive, func(int64) {})
		}()
		time.Sleep(time.Minute)
		c.want("the transfer waits", len(sent) == 0)

		p.update(func(as *wire.Assignment) { as.Suspended = "its volume is moved" })
		c.await("the volume is sent", func() bool { return len(sent) == 1 })
		c.must(<-sent)
		p.awaitCause(app.CauseVolume)
		p.update(func(as *wire.Assignment) { as.Suspended = "" })
		p.awaitStart(2)

		to := app.VolumeTransfer{ID: "volume-2", Key: p.as.App.Volumes[0].Key("copy", 0)}
		c.must(c.agent.MakeRoom(c.Context(), to))
		c.must(c.agent.ReceiveVolume(c.Context(), to, &archive))
		size, err := c.agent.MeasureVolume(c.Context(), to)
		c.must(err)
		c.want("the copy has the data", size > 0)
	})
}

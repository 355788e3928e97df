package agent_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/diskspace"
	"lattice/test/fakehost"

	"lattice/app/wire"
	"lattice/test/needs"
)

func TestTaskKeepsItsResult(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("job", asTask, command("sleep", "30"), func(as *wire.Assignment) { as.Task.ResultFile = "/result" })
		p.process().WriteFile("/result", []byte("42"))
		c.stop()
		time.Sleep(time.Minute)
		c.start()
		p.awaitState(app.Completed)

		c.reboot()
		run := p.awaitState(app.Completed).Task
		c.want("it has succeeded", !run.Failed && *run.ExitCode == 0 && run.Result == "42")
		p.wantCount(fakehost.Start, 1)
		p.remove()
		p.awaitGone()
	})
}

func TestTaskSaysWhyItFailed(t *testing.T) {
	for reason, change := range map[string]option{
		"code 3":                command("exit", "3"),
		"not in the image":      command("missing"),
		"did not end within":    func(as *wire.Assignment) { as.Task.Timeout = app.Duration(time.Second) },
		"can't read the result": func(as *wire.Assignment) { as.Task.ResultFile = "/missing" },
		"lost its records":      func(as *wire.Assignment) { as.Task.AlreadyStarted = true },
	} {
		subScenario(t, reason, func(c *cell) {
			s := c.place("job", asTask, command("sleep", "30"), change).awaitState(app.Completed)
			c.want("it says why", s.Task.Failed && strings.Contains(s.Reason, reason))
		})
	}
}

func TestTaskIsOnlyRetriedIfItNeverRan(t *testing.T) {
	for failure, starts := range map[error]int{syscall.EBUSY: 1, cells.ErrMaybeStarted: 0} {
		subScenario(t, failure.Error(), func(c *cell) {
			c.host.FailNext(fakehost.Start, failure)
			p := c.place("job", asTask, command("exit", "0"))
			c.want("only a retry succeeds", p.awaitState(app.Completed).Task.Failed == (starts == 0))
			p.wantCount(fakehost.Start, starts)
		})
	}
}

func TestTaskStartsOnceWheneverTheCellIsInterrupted(t *testing.T) {
	for name, interrupt := range interruptions {
		subScenario(t, name, func(c *cell) {
			for after := time.Millisecond; after < 2*time.Second; after *= 2 {
				p := c.place(fmt.Sprint("job-", after.Milliseconds()), asTask, command("sleep", "0.2"))
				time.Sleep(after)
				interrupt(c)

				failed := p.awaitState(app.Completed).Task.Failed
				c.want("only a reboot fails it", !failed || name == "reboot")
				p.wantCount(fakehost.Start, 1)
				p.remove()
				p.awaitGone()
			}
		})
	}
}

func TestBuildIsFrozenWhileRoomIsMade(t *testing.T) {
	needs.Root(t)
	for _, helps := range []bool{true, false} {
		subScenario(t, fmt.Sprint("cleaning helps=", helps), func(c *cell) {
			dir := c.TempDir()
			c.must(syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=8m"))
			defer func() {
				c.stop()
				c.must(syscall.Unmount(dir, syscall.MNT_DETACH))
			}()
			c.cfg.Dir = filepath.Join(dir, "instances")
			c.cfg.Disk = diskspace.NewKeeper(100)
			c.restart()

			p := c.run("build", asTask, command("sleep", "60"), func(as *wire.Assignment) { as.Task.Build = &app.Build{} })
			layer := filepath.Join(dir, "layer")
			c.cfg.Disk.Add(diskspace.Cleaner{Dir: dir, Clean: func(context.Context, func() bool) {
				time.Sleep(time.Second)
				if !p.frozen() {
					c.Error("the build goes on writing")
				}
				if helps {
					os.Remove(layer)
				}
			}})
			c.must(os.WriteFile(layer, make([]byte, diskspace.Measure(dir).Room()), 0o600))

			s := p.awaitState(app.Completed)
			c.want("it only fails without room", s.Task.Failed != helps && strings.Contains(s.Reason, "free up space") != helps)
			p.wantCount(fakehost.Pause, 1)
		})
	}
}

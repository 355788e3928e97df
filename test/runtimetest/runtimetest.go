// Package runtimetest has the contract tests of cells.Runtime. Both containerd and the fake host must pass, so that a
// result obtained with the fake host also holds for real containers.
package runtimetest

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"lattice/app"
	"lattice/cells"
)

// Program is the path of the program that Subject.Image must have. The first argument selects the behavior:
//
//	exit CODE        exits
//	run              prints "running", and exits with 7 on SIGTERM
//	stubborn         prints "running", and ignores SIGTERM
//	write FILE TEXT  writes a file
//	cat FILE         prints a file, or exits with 1
const Program = "/bin/app"

const (
	stoppedCode = 7
	killedCode  = 137

	// moment is how long a test waits for something that must not happen.
	moment = 200 * time.Millisecond
)

// A Subject is a runtime without containers.
type Subject struct {
	cells.Runtime
	Image string // as returned by Pull

	// AwaitRunning waits until a container has printed "running". It may be nil if programs handle signals from the start.
	AwaitRunning func(t *testing.T, guid string)
}

// Run runs the contract tests in sequence.
func Run(t *testing.T, s Subject) {
	for name, test := range map[string]func(container){
		"exit":             testExit,
		"missing":          testMissing,
		"stop":             testStop,
		"exec":             testExec,
		"pause":            testPause,
		"end-while-paused": testEndWhilePaused,
		"kept-files":       testKeptFiles,
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			c := container{Subject: s, t: t, ctx: ctx, guid: name}
			defer c.remove()
			test(c)
		})
	}
}

// A container is the container of one test.
type container struct {
	Subject
	t    *testing.T
	ctx  context.Context
	guid string
	kept string
}

func (c container) want(what string, got, want error) {
	c.t.Helper()
	if !errors.Is(got, want) {
		c.t.Fatalf("%s: got the error %v, want %v", what, got, want)
	}
}

func (c container) tryStart(args ...string) error {
	return c.Start(c.ctx, cells.Spec{
		GUID:       c.guid,
		App:        "web",
		Index:      2,
		Image:      c.Image,
		Args:       args,
		Kept:       c.kept,
		MemoryMB:   64,
		CPUWeight:  100,
		MaxPIDs:    100,
		Attachment: cells.Attachment{GUID: c.guid},
	})
}

func (c container) start(args ...string) {
	c.t.Helper()
	c.want("start", c.tryStart(append([]string{Program}, args...)...), nil)

	keepsRunning := args[0] == "run" || args[0] == "stubborn"
	if keepsRunning && c.AwaitRunning != nil {
		c.AwaitRunning(c.t, c.guid)
	}
}

// another returns a second container for the same test, with a log of its own.
func (c container) another(name string) container {
	c.guid += "-" + name
	return c
}

func (c container) remove() {
	c.t.Helper()
	c.want("remove", c.Remove(c.ctx, c.guid), nil)
}

func (c container) wantExit(code int) {
	c.t.Helper()
	if exit, err := c.Wait(c.ctx, c.guid); err != nil || exit.Code != code || exit.At.IsZero() {
		c.t.Fatalf("got the exit %+v and the error %v, want the code %d", exit, err, code)
	}
}

func (c container) wantStop(grace time.Duration, wantKilled bool) {
	c.t.Helper()
	if killed, err := c.Stop(c.ctx, c.guid, "SIGTERM", grace); err != nil || killed != wantKilled {
		c.t.Fatalf("stop: got killed=%v and the error %v, want killed=%v", killed, err, wantKilled)
	}
}

func (c container) wantListed(running bool) {
	c.t.Helper()
	all, err := c.List(c.ctx)
	c.want("list", err, nil)
	if len(all) != 1 || all[0].GUID != c.guid || all[0].Index != 2 || all[0].Running != running {
		c.t.Fatalf("got the list %+v, want %s with running=%v", all, c.guid, running)
	}
}

// wantNotRunning checks what holds both for a container that has ended and for an unknown container.
func (c container) wantNotRunning() {
	c.t.Helper()
	c.wantStop(time.Minute, false)
	c.want("signal", c.Signal(c.ctx, c.guid, "SIGTERM"), nil)
	c.want("pause", c.Pause(c.ctx, c.guid), app.ErrNotFound)
	c.want("set the OOM score", c.SetOOMScore(c.guid, 900), app.ErrNotFound)

	_, err := c.Exec(c.ctx, c.guid, cells.Command{Args: []string{Program, "exit", "0"}})
	c.want("exec", err, app.ErrNotFound)
	_, err = c.Listeners(c.ctx, c.guid)
	c.want("listeners", err, app.ErrNotFound)
}

func testExit(c container) {
	c.start("write", "/result", "four")
	c.wantExit(0)
	c.wantExit(0) // it can be asked for again
	c.wantListed(false)
	c.wantNotRunning()

	if img, err := c.ImageOf(c.ctx, c.guid); err != nil || img.Name != c.Image {
		c.t.Errorf("got the image %q and the error %v", img.Name, err)
	}
	if data, err := c.ReadFile(c.ctx, c.guid, "/result", 4); err != nil || string(data) != "four" {
		c.t.Errorf("got the file %q and the error %v", data, err)
	}
	_, err := c.ReadFile(c.ctx, c.guid, "/result", 3)
	c.want("read a large file", err, app.ErrInvalid)
	_, err = c.ReadFile(c.ctx, c.guid, "/missing", 3)
	c.want("read a missing file", err, app.ErrNotFound)
}

func testMissing(c container) {
	c.want("start", c.tryStart("/bin/missing"), cells.ErrCommand)
	c.wantNotRunning()

	_, err := c.Wait(c.ctx, c.guid)
	c.want("wait", err, app.ErrNotFound)
	_, err = c.ImageOf(c.ctx, c.guid)
	c.want("image", err, app.ErrNotFound)
	_, err = c.Usage(c.ctx, c.guid)
	c.want("usage", err, app.ErrNotFound)
	c.want("resume", c.Resume(c.ctx, c.guid), app.ErrNotFound)
}

func testStop(c container) {
	c.start("run")
	c.wantListed(true)
	c.wantStop(time.Minute, false)
	c.wantExit(stoppedCode)

	stubborn := c.another("stubborn")
	defer stubborn.remove()
	stubborn.start("stubborn")
	stubborn.wantStop(moment, true)
	stubborn.wantExit(killedCode)
}

func testExec(c container) {
	c.start("run")
	if code, _, err := c.ExecSync(c.ctx, c.guid, []string{Program, "exit", "3"}); err != nil || code != 3 {
		c.t.Errorf("got the code %d and the error %v, want 3", code, err)
	}
	_, _, err := c.ExecSync(c.ctx, c.guid, []string{"/bin/missing"})
	c.want("a missing command", err, cells.ErrCommand)

	soon, cancel := context.WithTimeout(c.ctx, moment)
	defer cancel()
	if _, _, err := c.ExecSync(soon, c.guid, []string{Program, "stubborn"}); err == nil {
		c.t.Error("a command that timed out has no error")
	}

	_, _, err = c.ExecSync(c.ctx, c.guid, []string{Program, "write", "/note", "hello"})
	c.want("write", err, nil)
	p, err := c.Exec(c.ctx, c.guid, cells.Command{Args: []string{Program, "cat", "/note"}})
	c.want("exec", err, nil)
	defer p.Close()
	if out, err := io.ReadAll(p.Stdout()); err != nil || string(out) != "hello" {
		c.t.Errorf("got the output %q and the error %v", out, err)
	}
}

func testPause(c container) {
	c.start("run")
	c.want("resume without a pause", c.Resume(c.ctx, c.guid), nil)
	c.want("pause", c.Pause(c.ctx, c.guid), nil)
	c.want("pause again", c.Pause(c.ctx, c.guid), nil)
	c.wantListed(false)
	if usage, err := c.Usage(c.ctx, c.guid); err != nil || usage.MemoryBytes == 0 {
		c.t.Errorf("got the usage %+v and the error %v", usage, err)
	}

	_, _, err := c.ExecSync(c.ctx, c.guid, []string{Program, "exit", "0"})
	if err == nil || errors.Is(err, app.ErrNotFound) {
		c.t.Errorf("got the error %v for a command, want a refusal", err)
	}

	c.want("signal", c.Signal(c.ctx, c.guid, "SIGTERM"), nil)
	soon, cancel := context.WithTimeout(c.ctx, moment)
	defer cancel()
	_, err = c.Wait(soon, c.guid)
	c.want("wait while the signal is pending", err, context.DeadlineExceeded)

	c.want("resume", c.Resume(c.ctx, c.guid), nil) // once is enough
	c.wantExit(stoppedCode)
}

func testEndWhilePaused(c container) {
	paused := func(name string) container {
		other := c.another(name)
		other.start("run")
		c.want("pause", c.Pause(c.ctx, other.guid), nil)
		return other
	}
	paused("removed").remove()

	killed := paused("killed")
	defer killed.remove()
	c.want("kill", c.Signal(c.ctx, killed.guid, "SIGKILL"), nil)
	killed.wantExit(killedCode)

	stopped := paused("stopped")
	defer stopped.remove()
	stopped.wantStop(time.Minute, false)
	stopped.wantExit(stoppedCode)
}

func testKeptFiles(c container) {
	run := func(code int, args ...string) {
		c.t.Helper()
		c.start(args...)
		c.wantExit(code)
		c.remove()
	}
	run(0, "write", "/note", "lost")
	run(1, "cat", "/note")

	c.kept = "service"
	run(0, "write", "/note", "kept")
	run(0, "cat", "/note")
	if all, err := c.ListKept(c.ctx); err != nil || !slices.Equal(all, []string{c.kept}) {
		c.t.Errorf("got the kept files %v and the error %v", all, err)
	}

	c.want("remove the files", c.RemoveKept(c.ctx, c.kept), nil)
	run(1, "cat", "/note")
	c.want("remove the new files", c.RemoveKept(c.ctx, c.kept), nil)
	c.want("remove them again", c.RemoveKept(c.ctx, c.kept), nil)
}

package fakehost

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"lattice/app/sessions"
	"lattice/cells"
)

// Exec runs the Program that the command names, directly or as the first word of a line for a shell. Any other
// command runs on the machine of the test, in real time, and can't be frozen.
func (h *Host) Exec(ctx context.Context, guid string, cmd cells.Command) (cells.Process, error) {
	if err := h.begin(ctx, Exec); err != nil {
		return nil, err
	}

	c, err := h.admit(guid, strings.Join(cmd.Args, " "))
	if err != nil {
		return nil, err
	}

	args := withoutShell(cmd.Args)
	program, ok := h.Programs.find(args[0])
	if !ok {
		return h.local.Exec(ctx, guid, cmd)
	}

	spec := c.main.Spec
	spec.Args = args
	spec.Env = slices.Concat(cmd.Env, spec.Env) // Getenv takes the first
	return c.startCommand(spec, program), nil
}

// admit returns the container if a command can start in it.
func (h *Host) admit(guid, command string) (*container, error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	c, err := h.running(guid)
	if err != nil {
		return nil, err
	}
	if c.thawed != nil {
		c.observe(RefuseExec, command)
		return nil, fmt.Errorf("exec in container %s: cannot exec in a paused container", guid)
	}

	c.observe(Exec, command)
	return c, nil
}

// withoutShell returns the words of a simple command line for a shell, and any other command as it is.
func withoutShell(args []string) []string {
	if len(args) != 3 || args[1] != "-c" || strings.ContainsAny(args[2], `;&|<>$'"`) {
		return args
	}
	if words := strings.Fields(args[2]); len(words) > 0 {
		return words
	}
	return args
}

// ExecSync implements cells.Runtime.
func (h *Host) ExecSync(ctx context.Context, guid string, args []string) (code int, output string, err error) {
	p, err := h.Exec(ctx, guid, cells.Command{Args: args})
	if err != nil {
		return 0, "", err
	}
	defer p.Close()
	defer context.AfterFunc(ctx, func() { p.Close() })()
	p.Stdin().Close()

	out, readErr := io.ReadAll(p.Stdout())
	code, err = p.Wait()
	return code, string(out), cmp.Or(ctx.Err(), readErr, err)
}

// A command is a Program that runs beside the main process. It implements cells.Process.
type command struct {
	process *Process
	stdin   io.WriteCloser
	stdout  io.Reader
	done    chan struct{}
	code    int // valid once done is closed
}

func (c *container) startCommand(spec cells.Spec, program Program) *command {
	input, stdin := io.Pipe()
	stdout, output := io.Pipe()
	p := c.newProcess(c.main.alive, spec, output)
	p.stdin = input
	context.AfterFunc(p.alive, func() {
		input.Close()
		output.Close()
	})

	cmd := &command{process: p, stdin: stdin, stdout: stdout, done: make(chan struct{})}
	go func() {
		cmd.code = p.run(program)
		close(cmd.done)
	}()
	return cmd
}

func (c *command) Stdin() io.WriteCloser            { return c.stdin }
func (c *command) Stdout() io.Reader                { return c.stdout }
func (*command) Stderr() io.Reader                  { return strings.NewReader("") }
func (*command) Resize(sessions.TerminalSize) error { return nil }

func (c *command) Signal(name string) error {
	if strings.HasSuffix(name, "KILL") {
		c.process.kill()
	}
	c.process.stop()
	return nil
}

func (c *command) Wait() (int, error) {
	<-c.done
	return c.code, nil
}

func (c *command) Close() error {
	c.process.kill()
	<-c.done
	return nil
}

package apps

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"lattice/api/client"
	"lattice/app"
	"lattice/app/sessions"
	"lattice/cli/cmdutil"
)

const (
	exitSession = 255 // like ssh: the session broke or didn't start

	sizePollInterval = 250 * time.Millisecond // between checks of the terminal's size
	interruptGrace   = 10 * time.Second       // for the program to exit after Ctrl-C
)

// A RemoteExitCode is the exit code of a remote program. The command exits with the same code, without printing an
// error.
type RemoteExitCode int

func (e RemoteExitCode) Error() string { return "exit code " + strconv.Itoa(int(e)) }

// An execTarget is an instance or a task to open sessions in.
type execTarget struct {
	brain *client.Client
	name  string
	index int // app.NoIndex for a task
	task  bool
}

// String returns APP/INDEX or the name of the task.
func (t execTarget) String() string {
	if t.task {
		return t.name
	}
	return t.name + "/" + strconv.Itoa(t.index)
}

// indexFlag adds the flag --index to cmd.
func indexFlag(cmd *cobra.Command) *int {
	return cmd.Flags().IntP("index", "i", app.NoIndex, "use instance `N` (default: the first running instance)")
}

// findExecTarget parses APP, APP/INDEX or the name of a task. Without an index it picks
// the first running instance.
func findExecTarget(cmd *cobra.Command, text string, index int) (execTarget, error) {
	name, number, err := parseInstance(text)
	if err != nil {
		return execTarget{}, cmdutil.UsageError(cmd, "%w", err)
	}
	if cmd.Flags().Changed("index") {
		if index < 0 || (number != cmdutil.EveryInstance && number != index) {
			return execTarget{}, cmdutil.UsageError(cmd, "--index must be 0 or more and match %s", text)
		}
		number = index
	}

	c, err := cmdutil.Client()
	if err != nil {
		return execTarget{}, err
	}

	in := execTarget{brain: c, name: name, index: number}
	st, err := c.App(cmd.Context(), name)
	switch {
	case errors.Is(err, app.ErrNotFound) && number == cmdutil.EveryInstance:
		if _, taskErr := c.Task(cmd.Context(), name); taskErr == nil {
			return execTarget{brain: c, name: name, index: app.NoIndex, task: true}, nil
		}
		fallthrough
	case err != nil:
		return execTarget{}, fmt.Errorf("open a session in %s: %w", text, err)
	}

	if number == cmdutil.EveryInstance {
		in.index = firstRunning(st)
	}
	return in, nil
}

// firstRunning returns the lowest running index, or else 0, for which the brain returns a better error.
func firstRunning(st app.Status) int {
	for _, in := range st.Instances { // by index
		if in.Up() {
			return in.Index
		}
	}
	return 0
}

// open starts a session.
func (t execTarget) open(ctx context.Context, r sessions.Request) (sessions.Conn, error) {
	if t.task {
		return t.brain.ExecTask(ctx, t.name, r)
	}
	return t.brain.Exec(ctx, t.name, t.index, r)
}

// exitError returns the result of a session as an error.
func exitError(e sessions.End) error {
	switch {
	case e.Reason != "":
		return &cmdutil.Failure{Code: e.Code, Err: errors.New(e.Reason), Hint: noHint}
	case e.Code != 0:
		return RemoteExitCode(e.Code)
	}
	return nil
}

// noHint suppresses the hint of an error that explains itself.
const noHint = " "

// sessionBroken returns the error of a session whose connection broke.
func sessionBroken(in execTarget, err error) error {
	return &cmdutil.Failure{Code: exitSession, Err: fmt.Errorf("the session in %s broke: %w", in, err), Hint: noHint}
}

// attach connects a session to standard input and output until it ends.
func attach(ctx context.Context, st *cmdutil.Streams, in execTarget, r sessions.Request) error {
	if r.TTY {
		restore, err := makeRaw(st, &r)
		if err != nil {
			return err
		}
		defer restore()
	}

	l, err := in.open(ctx, r)
	if err != nil {
		return fmt.Errorf("open a session in %s: %w", in, err)
	}
	defer l.Abort()

	over := make(chan struct{})
	defer close(over)

	go sendInput(st, l)
	if r.TTY {
		go syncTerminalSize(st, l, r.Size, over)
	}
	defer context.AfterFunc(ctx, func() { interrupt(l, over) })()
	return printOutput(st, in, l)
}

// interrupt sends the program a Ctrl-C, gives it time to exit, and then disconnects.
func interrupt(l sessions.Conn, over <-chan struct{}) {
	if sessions.SendControl(l, sessions.Control{Signal: "INT"}) == nil {
		select {
		case <-over:
		case <-time.After(interruptGrace):
		}
	}
	l.Abort()
}

// makeRaw switches the terminal to raw mode and describes it in r.
func makeRaw(st *cmdutil.Streams, r *sessions.Request) (restore func(), err error) {
	r.Term = cmp.Or(r.Term, os.Getenv("TERM"))
	r.Size = terminalSize(st)
	if !readsTerminal(st) {
		return func() {}, nil
	}

	f := st.In.(*os.File)
	old, err := term.MakeRaw(int(f.Fd()))
	if err != nil {
		return nil, fmt.Errorf("set the terminal to raw mode: %w", err)
	}
	return func() { _ = term.Restore(int(f.Fd()), old) }, nil
}

func terminalSize(st *cmdutil.Streams) sessions.TerminalSize {
	cols, rows := st.Out.Size()
	return sessions.TerminalSize{Cols: min(cols, sessions.MaxTerminalSize), Rows: min(rows, sessions.MaxTerminalSize)}
}

// syncTerminalSize sends the size of the terminal whenever it changes.
func syncTerminalSize(st *cmdutil.Streams, l sessions.Conn, told sessions.TerminalSize, over <-chan struct{}) {
	tick := time.NewTicker(sizePollInterval)
	defer tick.Stop()

	for {
		select {
		case <-over:
			return
		case <-tick.C:
		}

		if now := terminalSize(st); now != told {
			told = now
			if sessions.SendControl(l, sessions.Control{Resize: &now}) != nil {
				return
			}
		}
	}
}

// sendInput sends standard input.
func sendInput(st *cmdutil.Streams, l sessions.Conn) {
	if sessions.SendStream(l, sessions.ChanStdin, st.In) != nil {
		_ = l.Send(sessions.ChanStdin, nil) // unreadable input is no input
	}
}

// printOutput prints the output of the session until it ends.
func printOutput(st *cmdutil.Streams, in execTarget, l sessions.Conn) error {
	for {
		ch, data, err := l.Receive()
		switch {
		case err != nil:
			return sessionBroken(in, err)
		case ch == sessions.ChanEnd:
			_ = l.Close() // the session is over
			return sessionResult(data)
		case ch == sessions.ChanStdout:
			_, err = st.Out.Write(data)
		case ch == sessions.ChanStderr:
			_, err = st.Err.Write(data)
		}
		if err != nil {
			return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("write the output of the program: %w", err))
		}
	}
}

func sessionResult(data []byte) error {
	var e sessions.End
	if err := json.Unmarshal(data, &e); err != nil {
		return cmdutil.Fail(exitSession, fmt.Errorf("read the end of the session: %w", err))
	}
	return exitError(e)
}

// ttyFlags decide whether the session gets a terminal.
type ttyFlags struct{ force, never bool }

func (f *ttyFlags) register(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&f.force, "tty", "t", false, "allocate a terminal even if standard output is not one")
	cmd.Flags().BoolVarP(&f.never, "no-tty", "T", false, "don't allocate a terminal")
}

// wanted reports whether the session gets a terminal: by default if both standard input
// and output are one, because a terminal would corrupt piped data.
func (f *ttyFlags) wanted(cmd *cobra.Command, st *cmdutil.Streams) (bool, error) {
	if err := cmdutil.MutuallyExclusive(cmd, "tty", "no-tty"); err != nil {
		return false, err
	}
	here := readsTerminal(st)
	if f.force && !here {
		return false, cmdutil.UsageError(cmd, "-t needs a terminal as standard input")
	}
	return !f.never && here && (f.force || st.Out.TTY), nil
}

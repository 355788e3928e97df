package apps

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"

	"github.com/spf13/cobra"

	"lattice/app/sessions"
	"lattice/apply/inspect"
	"lattice/cli/cmdutil"
)

// defaultDetachKeys leave a container's terminal, as in Docker.
const defaultDetachKeys = "ctrl-p,ctrl-q"

// maxInterrupts is how often Ctrl-C is passed on to a process before the client gives up on it.
const maxInterrupts = 3

var errDetached = errors.New("detached")

// An attachment is how a client connects to the main process of a container.
type attachment struct {
	tty     bool   // the process has a terminal
	input   bool   // standard input is passed on
	signals bool   // so are signals; otherwise they end the client
	keys    string // typed into the terminal, they end the client; see parseDetachKeys
}

func (c *composeCmd) attachCommand() *cobra.Command {
	var a attachment
	cmd := &cobra.Command{
		Use:   "attach SERVICE",
		Short: "Connect to the input and output of a service",
		Long: `Connect to the main process of a service's first running container, or of the one given by --index, and exit
with its exit code. It gets your input if the service has stdin_open. Ctrl-C interrupts the process. If the
service also has tty, Ctrl-P and then Ctrl-Q disconnect and leave it running.`,
		Example: c.st.Program + " compose attach web\n" + c.st.Program + " compose attach --sig-proxy=false --no-stdin worker",
		Args:    cmdutil.RangeArgs(1, 1, "SERVICE"),
	}

	number := numberFlag(cmd)
	noInput := cmd.Flags().Bool("no-stdin", false, "don't pass standard input on")
	cmd.Flags().BoolVar(&a.signals, "sig-proxy", true, "pass signals on; with --sig-proxy=false, Ctrl-C only disconnects")
	cmd.Flags().StringVar(&a.keys, "detach-keys", defaultDetachKeys, "the `KEYS` that disconnect from a terminal")

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		p, e, err := c.open(cmd.Context())
		if err != nil {
			return err
		}

		in, err := inspect.RunningContainer(cmd.Context(), e, p, args[0], *number)
		if err != nil {
			return err
		}

		a.tty, a.input = in.App.TTY, in.App.StdinOpen && !*noInput
		if a.tty && a.input && !readsTerminal(c.st) {
			return fmt.Errorf("%w: use --no-stdin", errNoTerminal)
		}

		a.signals = a.signals && !a.tty
		if err = a.run(cmd.Context(), c.st, targetOf(e, in.Instance)); errors.Is(err, errDetached) {
			return nil
		}
		return err
	}
	return cmd
}

// run stays connected until the process ends, and returns its RemoteExitCode unless that is 0, or until errDetached.
func (a attachment) run(ctx context.Context, st *cmdutil.Streams, in execTarget) error {
	keys, err := parseDetachKeys(a.keys)
	if err != nil {
		return err
	}

	r := sessions.Request{Kind: sessions.KindAttach, TTY: a.tty}
	received := make(chan os.Signal, 16)
	if a.signals {
		signal.Notify(received)
		defer signal.Stop(received)
		ctx = context.WithoutCancel(ctx)
	}

	if a.tty && a.input {
		restore, err := makeRaw(st, &r)
		if err != nil {
			return err
		}
		defer restore()
	}

	ctx, leave := context.WithCancelCause(ctx)
	defer leave(nil)

	l, err := in.open(ctx, r)
	if err != nil {
		return fmt.Errorf("attach to %s: %w", in, err)
	}
	defer l.Abort()
	defer context.AfterFunc(ctx, l.Abort)()

	if a.tty {
		go syncTerminalSize(st, l, r.Size, ctx.Done())
	}

	if a.tty && a.input {
		go func() {
			if copyUntil(linkWriter{l, sessions.ChanStdin}, st.In, keys) {
				leave(errDetached)
			}
		}()
	} else if a.input {
		go sendInput(st, l)
	}

	go forwardSignals(ctx, l, received, leave)
	err = printOutput(st, in, l)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// forwardSignals passes signals on until ctx is done, and calls leave if the process ignores several interrupts.
func forwardSignals(ctx context.Context, l sessions.Conn, received <-chan os.Signal, leave context.CancelCauseFunc) {
	names := map[string]string{ // by their descriptions, because Windows lacks some of the constants
		"interrupt": "INT", "terminated": "TERM", "hangup": "HUP", "quit": "QUIT",
		"user defined signal 1": "USR1", "user defined signal 2": "USR2",
	}
	for interrupts := 0; ; {
		select {
		case <-ctx.Done():
			return
		case s := <-received:
			if name := names[s.String()]; name != "" {
				go sessions.SendControl(l, sessions.Control{Signal: name}) // it may have to wait behind input that nobody reads
			}
			if s == os.Interrupt {
				interrupts++
				if interrupts == maxInterrupts {
					leave(errors.New("the process ignores Ctrl-C, and keeps running"))
				}
			}
		}
	}
}

// parseDetachKeys parses a comma-separated list of keys. Each is a character, or ctrl- and a letter or one of @[\]^_.
func parseDetachKeys(text string) (keys []byte, err error) {
	for key := range strings.SplitSeq(text, ",") {
		switch char, control := strings.CutPrefix(strings.ToUpper(key), "CTRL-"); {
		case len(key) == 1:
			keys = append(keys, key[0])
		case control && len(char) == 1 && char[0] >= '@' && char[0] <= '_':
			keys = append(keys, char[0]-'@')
		default:
			return nil, fmt.Errorf("invalid detach keys %q: use keys such as %s", text, defaultDetachKeys)
		}
	}

	return keys, nil
}

// copyUntil copies r to w up to, but not including, the sequence keys, and reports whether keys was found.
func copyUntil(w io.Writer, r io.Reader, keys []byte) bool {
	var held []byte // may be the beginning of keys
	for buf := make([]byte, 4096); ; {
		n, err := r.Read(buf)
		text, _, found := bytes.Cut(append(held, buf[:n]...), keys)
		end := len(text)
		if !found && err == nil {
			for end = max(0, end-len(keys)); !bytes.HasPrefix(keys, text[end:]); {
				end++
			}
		}
		if _, writeErr := w.Write(text[:end]); found || err != nil || writeErr != nil {
			return found
		}
		held = bytes.Clone(text[end:])
	}
}

package cells

import (
	"io"

	"lattice/app/sessions"
)

// A Command runs inside a container next to the main process, with the same limits, capabilities and seccomp profile.
type Command struct {
	Args   []string
	Helper bool     // Args are for lattice-helper, which is available in every container
	Launch bool     // in an image from buildpacks, the command gets their variables; see Launched
	Env    []string // added to the container's environment; the last value of a name wins
	User   string   // in the format of Spec.User; defaults to the main process's user
	Dir    string   // working directory; defaults to the main process's
	TTY    bool     // run the command in a terminal; Process.Stderr is then empty
	Size   sessions.TerminalSize
}

// A Process is a running Command. The methods may be called concurrently.
type Process interface {
	// Stdin is the process's standard input. Writes fail once the process has
	// ended.
	Stdin() io.WriteCloser

	// Stdout and Stderr return io.EOF once the process has ended and all output was read. Output of child processes
	// that outlive the process by more than a few seconds is lost.
	Stdout() io.Reader
	Stderr() io.Reader

	Resize(sessions.TerminalSize) error

	// Signal sends a signal such as INT or TERM to the process and its children. Signaling a process that has ended is
	// not an error.
	Signal(name string) error

	// Wait returns the exit code, or 128+n if signal n ended the process.
	Wait() (int, error)

	// Close ends the process if necessary, first with SIGHUP, then with SIGKILL, and releases all resources. Close may
	// be called more than once.
	Close() error
}

package serve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"lattice/cli/cmdutil"
	"lattice/node/config"
	"lattice/node/run"
)

// A detached child reports over this file descriptor that it is ready.
const (
	readyFD  = 3
	readyEnv = "LATTICE_READY_FD"
)

// detach runs the same command in the background, without the flags in drop, and returns once the process is ready or
// has failed. The process logs to a file. tokenFile is the content read from --token-file, if any, because that file
// may be a pipe, which can be read only once.
func detach(ctx context.Context, st *cmdutil.Streams, c config.Common, tokenFile config.Secret, drop ...string) error {
	if err := run.CheckDataDir(c.DataDir); err != nil {
		return err
	}

	if pid := run.LockOwner(c.DataDir); pid != 0 {
		st.Info("Lattice is already running (process %d), and keeps the settings that it was started with.", pid)
		if program, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)); strings.HasSuffix(program, " (deleted)") {
			st.Warn("it still runs the build that it was started with: to switch, stop it with 'sudo %s down', and start it again", st.Program)
		}
		return nil
	}

	self, err := os.Executable()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(c.DataDir, 0o700); err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("create the data directory: %w", err))
	}

	path := filepath.Join(c.DataDir, "lattice.log")
	log, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("open the log: %w", err))
	}
	defer log.Close()

	start, err := log.Seek(0, io.SeekEnd)
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, err)
	}

	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()

	cmd := exec.Command(self, slices.DeleteFunc(slices.Clone(os.Args[1:]), func(a string) bool { return slices.Contains(drop, a) })...)
	cmd.Args[0] = os.Args[0] // so that its hints work as typed
	if tokenFile != "" {
		cmd.Args = append(cmd.Args, "--token-file=/dev/stdin")
		cmd.Stdin = strings.NewReader(string(tokenFile))
	}

	cmd.Stderr = log
	cmd.ExtraFiles = []*os.File{w}
	cmd.Stdout = log
	cmd.Env = append(os.Environ(), fmt.Sprint(readyEnv, "=", readyFD))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	st.Info("Starting Lattice. Its log is %s.", path)
	err = cmd.Start()
	w.Close()
	if err != nil {
		return fmt.Errorf("start lattice: %w", err)
	}
	return awaitChild(ctx, st, cmd, r, path, start)
}

// awaitChild waits until the child is ready and prints the output, or returns why the child exited.
func awaitChild(ctx context.Context, st *cmdutil.Streams, cmd *exec.Cmd, r io.Reader, path string, start int64) error {
	said := make(chan string, 1)
	go func() { b, _ := io.ReadAll(r); said <- string(b) }()
	select {
	case <-ctx.Done():
		cmd.Process.Signal(syscall.SIGTERM)
		return ctx.Err()
	case s := <-said:
		lines := newLines(path, start)
		if s == "ready" {
			for _, l := range lines {
				if !strings.HasPrefix(l, "time=") && !strings.HasPrefix(l, "{") { // log lines
					fmt.Fprintln(st.Out, l)
				}
			}
			return nil
		}

		f := &cmdutil.Failure{Code: cmdutil.ExitFailed, Err: errors.New("can't start Lattice"), Hint: "the full log is in " + path}
		f.Details = lines[max(0, len(lines)-10):]
		if err := cmd.Wait(); err != nil {
			f.Err = fmt.Errorf("can't start Lattice: %w", err)
		}
		return f
	}
}

// newLines returns the lines of the file after offset.
func newLines(path string, offset int64) []string {
	b, err := os.ReadFile(path)
	if err != nil || int64(len(b)) <= offset {
		return nil
	}
	return strings.Split(strings.TrimRight(string(b[offset:]), "\n"), "\n")
}

// isDetached reports whether detach has started this process.
func isDetached() bool { return os.Getenv(readyEnv) != "" }

// notifyParent tells the parent of a detached process that startup is complete.
func notifyParent() {
	if !isDetached() {
		return
	}
	f := os.NewFile(readyFD, "ready")
	f.WriteString("ready") // fails if the parent is gone, which doesn't matter
	f.Close()
}

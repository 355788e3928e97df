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
	"time"

	"lattice/cli/cmdutil"
	"lattice/node/config"
	"lattice/node/host/systemd"
	"lattice/node/run"
)

// A detached child reports over this file descriptor that it is ready.
const (
	readyFD  = 3
	readyEnv = "LATTICE_READY_FD"
)

// A detachment is the start of this same command in the background.
type detachment struct {
	st      *cmdutil.Streams
	role    string // the command: up, brain or cell
	dataDir string

	// token is the content of --token-file, if any, because that file may be a pipe, which can be read only once.
	token config.Secret

	// evacuation is how long a cell may take to move its instances away when it stops.
	evacuation time.Duration

	command  []string // the program's path and its arguments
	log      *os.File
	logStart int64 // the log's length before the start
}

// run starts the command without --detach, and returns once it's ready or has failed. Its output goes to a log file. With systemd it
// becomes a transient service, and otherwise a child process.
func (d detachment) run(ctx context.Context) error {
	if err := run.CheckDataDir(d.dataDir); err != nil {
		return err
	}

	if pid := run.LockOwner(d.dataDir); pid != 0 {
		d.st.Info("Lattice is already running (process %d), and keeps the settings that it was started with.", pid)
		if program, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)); strings.HasSuffix(program, " (deleted)") {
			d.st.Warn("it still runs the build that it was started with: to switch, stop it with 'sudo %s down', and start it again", d.st.Program)
		}
		return nil
	}

	self, err := os.Executable()
	if err != nil {
		return err
	}
	isDetachFlag := func(arg string) bool { return arg == "--detach" || arg == "-d" }
	d.command = append([]string{self}, slices.DeleteFunc(slices.Clone(os.Args[1:]), isDetachFlag)...)

	if err := os.MkdirAll(d.dataDir, 0o700); err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("create the data directory: %w", err))
	}
	d.log, err = os.OpenFile(filepath.Join(d.dataDir, "lattice.log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, fmt.Errorf("open the log: %w", err))
	}
	defer d.log.Close()

	if d.logStart, err = d.log.Seek(0, io.SeekEnd); err != nil {
		return cmdutil.Fail(cmdutil.ExitFile, err)
	}

	d.st.Info("Starting Lattice. Its log is %s.", d.log.Name())
	if systemd.CanStartTransient() {
		err := d.startService(ctx)
		mayHaveRun := len(d.output()) > 0 || d.checkLog() != nil
		if mayHaveRun || err == nil || ctx.Err() != nil {
			return d.report(ctx, err)
		}
		d.st.Warn("systemd can't run this program (%v), so a logout may stop it: 'sudo %s install %s' avoids that", err, d.st.Program, d.role)
	}
	return d.report(ctx, d.startChild(ctx))
}

// startService runs the command as a transient service, and waits until it's ready.
func (d detachment) startService(ctx context.Context) error {
	private, err := os.MkdirTemp("/run", "lattice-detach-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(private)

	service := systemd.Transient{
		Command:     d.command,
		Env:         os.Environ(),
		Log:         d.log.Name(),
		DataDir:     d.dataDir,
		StopSeconds: stopSeconds(d.evacuation),
	}
	if d.token != "" {
		tokenFile := filepath.Join(private, "token")
		if err := os.WriteFile(tokenFile, []byte(d.token), 0o600); err != nil {
			return err
		}
		service.Command = append(slices.Clip(d.command), "--token-file="+tokenFile)
	}
	return service.Start(ctx, private)
}

// startChild runs the command as a child process, and waits until it's ready.
func (d detachment) startChild(ctx context.Context) error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()

	cmd := exec.Command(d.command[0], d.command[1:]...)
	cmd.Args[0] = os.Args[0] // so that its hints work as typed
	if d.token != "" {
		cmd.Args = append(cmd.Args, "--token-file=/dev/stdin")
		cmd.Stdin = strings.NewReader(string(d.token))
	}

	cmd.Stdout = d.log
	cmd.Stderr = d.log
	cmd.ExtraFiles = []*os.File{w}
	cmd.Env = append(os.Environ(), fmt.Sprint(readyEnv, "=", readyFD))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err = cmd.Start()
	w.Close()
	if err != nil {
		return err
	}

	said := make(chan string, 1)
	go func() {
		text, _ := io.ReadAll(r)
		said <- string(text)
	}()
	select {
	case <-ctx.Done():
		cmd.Process.Signal(syscall.SIGTERM)
		return ctx.Err()
	case text := <-said:
		if text == "ready" {
			return nil
		}
		if err := cmd.Wait(); err != nil {
			return err
		}
		return errors.New("it has ended")
	}
}

// report prints the command's output if it's ready, and otherwise returns err with the end of the output.
func (d detachment) report(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}

	lines := d.output()
	if err != nil && len(lines) == 0 {
		err = errors.Join(err, d.checkLog())
	}
	if err != nil {
		return &cmdutil.Failure{
			Code:    cmdutil.ExitFailed,
			Err:     fmt.Errorf("can't start Lattice: %w", err),
			Details: lines[max(0, len(lines)-10):],
			Hint:    "the full log is in " + d.log.Name(),
		}
	}

	for _, line := range lines {
		if isLogLine := strings.HasPrefix(line, "time=") || strings.HasPrefix(line, "{"); !isLogLine {
			fmt.Fprintln(d.st.Out, line)
		}
	}
	return nil
}

// checkLog returns why the command can't have written to the log, such as a full disk.
func (d detachment) checkLog() error {
	const block = 4096
	size, _ := d.log.Seek(0, io.SeekEnd) // it has worked before
	_, err := d.log.WriteString(strings.Repeat("\n", block))
	return errors.Join(err, d.log.Truncate(size))
}

// output returns the lines that the command has written to the log.
func (d detachment) output() []string {
	b, err := os.ReadFile(d.log.Name())
	if err != nil || int64(len(b)) <= d.logStart {
		return nil
	}
	return strings.Split(strings.TrimRight(string(b[d.logStart:]), "\n"), "\n")
}

// isDetached reports whether a detachment has started this process.
func isDetached() bool { return os.Getenv(readyEnv) != "" || systemd.IsTransient() }

// notifyParent tells the parent of a detached child process that startup is complete.
func notifyParent() {
	if os.Getenv(readyEnv) == "" {
		return
	}
	f := os.NewFile(readyFD, "ready")
	f.WriteString("ready") // fails if the parent is gone, which doesn't matter
	f.Close()
}

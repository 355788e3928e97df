package systemd

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"unicode/utf8"
)

// envTransient is set in a Transient service.
const envTransient = "LATTICE_TRANSIENT_SERVICE"

// transientSettings are the settings that a Transient service shares with the installed one, whose unit explains them.
var transientSettings = []string{
	"Type=notify",
	"After=network.target remote-fs.target",
	"KillMode=process",
	"Delegate=yes",
	"TasksMax=infinity",
	"LimitNPROC=infinity",
	"LimitNOFILE=1048576",
	"OOMPolicy=continue",
	"OOMScoreAdjust=-500",
}

// A Transient is a service that only exists until it ends. Unlike a child process, it doesn't belong to the user's login session. So it
// outlives a logout, and a shutdown stops it before the network and the mounts go away. It isn't restarted, and doesn't start at boot.
type Transient struct {
	Command     []string // the program's absolute path and its arguments, which every user can read
	Env         []string // NAME=value; only root can read these
	Log         string   // the absolute path of a file to which the output is appended
	DataDir     string   // stays mounted until the service has stopped
	StopSeconds int      // from SIGTERM to SIGKILL, unless the service extends that time
}

// IsTransient reports whether this process is a Transient service.
func IsTransient() bool { return os.Getenv(envTransient) != "" }

// CanStartTransient reports whether systemd runs here, and would give a service the same network and files that this process has.
func CanStartTransient() bool {
	if os.Geteuid() != 0 || !IsInit() {
		return false
	}

	for _, name := range []string{"ns/net", "ns/mnt", "root"} {
		ours, ourErr := os.Stat("/proc/self/" + name)
		its, itsErr := os.Stat("/proc/1/" + name)
		if ourErr != nil || itsErr != nil || !os.SameFile(ours, its) {
			return false
		}
	}
	return true
}

// Start starts the service in the current directory, and returns once it has called Ready. If ctx is done before that, the service is
// stopped. private is an empty directory that only root can read, which the caller deletes afterwards.
func (t Transient) Start(ctx context.Context, private string) error {
	envFile := filepath.Join(private, "environment")
	if err := os.WriteFile(envFile, []byte(environmentFile(t.Env)), 0o600); err != nil {
		return err
	}

	unit := fmt.Sprintf("lattice-detached-%d.service", os.Getpid()) // the containers of an earlier one keep its name in use
	out, err := exec.CommandContext(ctx, "systemd-run", t.arguments(unit, envFile)...).CombinedOutput()
	if ctx.Err() != nil {
		stop := exec.Command("systemctl", "stop", "--no-block", unit)
		stop.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // a second Ctrl-C must not reach it
		_ = stop.Run()                                         // the service may not exist yet
		return ctx.Err()
	}
	if first, _, _ := bytes.Cut(out, []byte("\n")); err != nil && len(first) > 0 {
		return fmt.Errorf("systemd-run: %s", first)
	}
	if err != nil {
		return fmt.Errorf("the service %s has failed", unit)
	}
	return nil
}

// arguments returns the arguments for systemd-run.
func (t Transient) arguments(unit, envFile string) []string {
	args := []string{"--quiet", "--collect", "--same-dir", "--unit=" + unit, "--description=Lattice, started with --detach"}
	settings := append([]string{
		"Environment=" + envTransient + "=1",
		"EnvironmentFile=" + envFile,
		"StandardOutput=append:" + t.Log, // standard error follows it
		"RequiresMountsFor=" + doubleQuoted(t.DataDir),
		"TimeoutStartSec=infinity", // the user is waiting, and can interrupt
		fmt.Sprint("TimeoutStopSec=", t.StopSeconds),
	}, transientSettings...)
	for _, setting := range settings {
		args = append(args, "--property="+setting)
	}

	args = append(args, "--", t.Command[0])
	for _, arg := range t.Command[1:] {
		args = append(args, strings.ReplaceAll(arg, "$", "$$")) // systemd would expand variables
	}
	return args
}

// environmentFile returns variables in the format of systemd's EnvironmentFile. It leaves out those that systemd would refuse, and those
// that it sets for each service.
func environmentFile(env []string) string {
	validName := regexp.MustCompile(`^[A-Za-z_]\w*$`)
	systemdsOwn := regexp.MustCompile(`^(NOTIFY_SOCKET|INVOCATION_ID|JOURNAL_STREAM|LISTEN_\w+|WATCHDOG_\w+)$`)

	var text strings.Builder
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		if validName.MatchString(name) && !systemdsOwn.MatchString(name) && utf8.ValidString(value) {
			fmt.Fprintf(&text, "%s=%s\n", name, doubleQuoted(value))
		}
	}
	return text.String()
}

func doubleQuoted(text string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text) + `"`
}

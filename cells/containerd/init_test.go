package containerd_test

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/cells"
	"lattice/test/tier"
)

// TestInitProgram runs lattice-init as a process of this machine.
func TestInitProgram(t *testing.T) {
	tier.Integration(t)
	needsPrograms(t)
	for _, c := range []struct {
		args   string
		code   int
		output string
	}{
		{"-- sh -c exit|3", 3, ""},
		{"-- sh -c kill|-9|$$", 137, ""},
		{"-- /no/such/program", 127, ""},
		{"-- no-such-program", 127, ""},
		{"-- /", 126, ""},
		{"sh", 2, ""},
		{"-- cat", 0, ""}, // its input is empty
		{"-stdin -- timeout 0.1 cat", 124, ""},
		{"-tty -- sh -c test|-t|0|&&|test|-t|1|&&|echo|yes", 0, "yes\n"},
		{"-check -- sh -c sleep|1000|&|exit|4", 4, ""}, // the output ends, so nothing is left
	} {
		args := strings.Fields(c.args)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "|", " ")
		}

		cmd := exec.Command(filepath.Join(bin, "lattice-init"), args...)
		out, err := cmd.Output()
		if cmd.ProcessState == nil {
			t.Fatal(err)
		}
		if code := cmd.ProcessState.ExitCode(); code != c.code || string(out) != c.output {
			t.Errorf("%s: got %d %q, want %d %q", c.args, code, out, c.code, c.output)
		}
	}
}

// TestStopReachesTheApp: an app ends by SIGTERM although it doesn't handle the signal, and with what
// it has to do although a script started it.
func TestStopReachesTheApp(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	for _, tt := range []struct {
		guid, output string
		code         int
		args         []string
	}{
		{"no-handler", "", 143, []string{"sleep"}},
		{"script", "running\nsaved everything\n", 143, []string{"script", "graceful"}},
		{"pipeline", "running\nsaved everything\n", 143, []string{"logged", "graceful"}},
		{"nested", "running\nsaved everything\n", 143, []string{"script", "script", "graceful"}},
	} {
		start(t, r, tt.guid, nil, tt.args...)
		if tt.output != "" {
			outputReader(t, cfg, tt.guid, "running\n")
		}

		killed, err := r.Stop(t.Context(), tt.guid, "SIGTERM", time.Minute)
		if e := wait(t, r, tt.guid); killed || err != nil || e.Code != tt.code {
			t.Errorf("%s: killed: %v, %v, exit code %d", tt.guid, killed, err, e.Code)
		}
		if got := outputReader(t, cfg, tt.guid, tt.output); got != tt.output {
			t.Errorf("%s: got %q", tt.guid, got)
		}
	}
}

// TestWhoIsProcess1: systemd and the like must be it.
func TestWhoIsProcess1(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	for guid, tt := range map[string]struct {
		change func(*cells.Spec)
		init   bool
	}{
		"usual":   {nil, true},
		"off":     {func(s *cells.Spec) { s.Init = new(false) }, false},
		"systemd": {func(s *cells.Spec) { s.Args = append(s.Args, "/sbin/init") }, false},
		"wanted":  {func(s *cells.Spec) { s.Init, s.Args = new(true), append(s.Args, "/sbin/init") }, true},
		"gosu":    {func(s *cells.Spec) { s.CapDrop, s.CapAdd = []string{"ALL"}, []string{"SETUID", "SETGID"} }, false},
	} {
		start(t, r, guid, tt.change, "run")
		outputReader(t, cfg, guid, "running\n") // until then, process 1 may still be runc
		_, out, err := r.ExecSync(t.Context(), guid, []string{"/bin/app", "cat", "/proc/1/cmdline"})
		if err != nil || strings.Contains(out, "lattice-init") != tt.init {
			t.Errorf("%s: process 1 is %q, %v", guid, out, err)
		}
	}
}

// TestChecksLeaveNothingBehind: neither a check that starts a process in the background, nor one
// that takes too long.
func TestChecksLeaveNothingBehind(t *testing.T) {
	tier.Integration(t)
	r := open(t, config(t))
	start(t, r, "checked", func(s *cells.Spec) { s.Init = new(false) }, "run")
	code, out, err := r.ExecSync(t.Context(), "checked", []string{"/bin/app", "daemon", "exit", "3"})
	if code != 3 || !strings.Contains(out, "left") || err != nil {
		t.Errorf("got %d %q %v", code, out, err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // it must have started by then
	defer cancel()

	if _, _, err := r.ExecSync(ctx, "checked", []string{"/bin/app", "script", "stubborn"}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want DeadlineExceeded", err)
	}
	if left, err := procs(r, "checked"); err != nil || strings.Contains(left, "sleep") || strings.Contains(left, "stubborn") {
		t.Errorf("these processes run: %q, %v", left, err)
	}
}

// TestUnknownFormat: only the kernel finds out that a program can't run here.
func TestUnknownFormat(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	start(t, r, "garbage", func(s *cells.Spec) { s.Args = []string{"/bin/garbage"} })
	if e := wait(t, r, "garbage"); e.Code != 126 {
		t.Errorf("got exit code %d", e.Code)
	}
}

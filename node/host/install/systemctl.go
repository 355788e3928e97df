package install

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

// systemctl runs systemctl. An error includes its output.
func systemctl(ctx context.Context, args ...string) error {
	var said bytes.Buffer
	cmd := exec.CommandContext(ctx, "systemctl", args...)
	cmd.Stdout = &said
	cmd.Stderr = &said
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(said.String()))
	}
	return nil
}

// Active reports whether the service is running and ready.
func Active(ctx context.Context) bool { return active(ctx, Unit) }

func active(ctx context.Context, unit string) bool {
	return exec.CommandContext(ctx, "systemctl", "is-active", "--quiet", unit).Run() == nil
}

// lastLogs returns the last lines that the service logged.
func lastLogs(ctx context.Context) string {
	out, err := exec.CommandContext(ctx, "journalctl", "--unit", Unit, "--lines", "10", "--no-pager", "--output", "cat").Output()
	if err != nil {
		return "see `journalctl -u lattice` for the reason"
	}
	return strings.TrimSpace(string(out))
}

var execLine = regexp.MustCompile(`(?m)^ExecStart=\S+ (brain|cell|up) `)

// installedRole returns the installed role, or "" if there is none.
func installedRole() (string, error) {
	text, err := os.ReadFile(unitPath)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}

	m := execLine.FindSubmatch(text)
	if m == nil {
		return "", fmt.Errorf("%s was not created by lattice: remove it first", unitPath)
	}
	return string(m[1]), nil
}

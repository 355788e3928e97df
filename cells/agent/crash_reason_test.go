package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"testing"

	"lattice/app"
	"lattice/cells"
)

func TestExplainError(t *testing.T) {
	for _, c := range []struct {
		err   error
		want  string
		cause app.Cause
	}{
		{errors.New("exited with code 1"), "exited with code 1", ""},
		{fmt.Errorf("%w x: no such image", cells.ErrImage), "image x: no such image", app.CauseImage},
		{fmt.Errorf("%w: no such file", cells.ErrCommand), "start command: no such file", app.CauseCommand},
		{errors.New("image processing failed"), "image processing failed", ""},
		{fmt.Errorf("stopped: %w", error(&causedError{errors.New("too big"), app.CauseDisk, 0})), "stopped: too big", app.CauseDisk},
		{fmt.Errorf("save instance: %w", &fs.PathError{Op: "write", Path: "/x", Err: syscall.ENOSPC}),
			"the disk of cell c1 is full: free up some space there: save instance: write /x: no space left on device",
			app.CauseCellDisk},
		{fmt.Errorf("%w x: %w", cells.ErrImage, syscall.ENOSPC),
			"the disk of cell c1 is full: free up some space there: image x: no space left on device", app.CauseCellDisk},
		{errors.New("runc: mkdir /x: no space left on device"),
			"the disk of cell c1 is full: free up some space there: runc: mkdir /x: no space left on device",
			app.CauseCellDisk},
	} {
		if got := causeOf(c.err); got != c.cause {
			t.Errorf("%v has cause %q, want %q", c.err, got, c.cause)
		}
		if got := explainError(c.err, "c1"); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

func TestExitReason(t *testing.T) {
	for _, c := range []struct {
		exit cells.Exit
		want string
	}{
		{cells.Exit{Code: 0}, "exited with code 0"},
		{cells.Exit{Code: 3}, "exited with code 3"},
		{cells.Exit{Code: 137}, "killed by SIGKILL (exit code 137)"},
		{cells.Exit{Code: 143}, "killed by SIGTERM (exit code 143)"},
		{cells.Exit{Code: 255}, "exited with code 255"},
		{cells.Exit{Code: 255, ShimDied: true}, "ended because its shim, the process that supervises it on the cell, died"},
		{cells.Exit{Code: 137, OOMKilled: true, OOM: cells.OOM{ByCell: true}}, "was killed because its cell ran out of memory (exit code 137)"},
		{cells.Exit{Code: 137, OOMKilled: true}, "ran out of memory: the limit is 64 MiB (exit code 137)"},
	} {
		if got := exitReason(c.exit, 64); got != c.want {
			t.Errorf("%+v: got %q, want %q", c.exit, got, c.want)
		}
	}
}

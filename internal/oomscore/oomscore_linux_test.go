package oomscore_test

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"lattice/internal/oomscore"
)

func TestScoreOfAChild(t *testing.T) {
	child := exec.CommandContext(t.Context(), "sleep", "1000")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	pid := child.Process.Pid
	wantScore := func(want int) {
		t.Helper()
		if got, err := oomscore.Get(pid); got != want || err != nil {
			t.Errorf("got the score %d and the error %v, want %d", got, err, want)
		}
	}

	own, err := oomscore.Get(oomscore.Self)
	if err != nil {
		t.Fatal(err)
	}
	wantScore(own)

	if err := oomscore.Set(pid, oomscore.Max); err != nil {
		t.Error(err)
	}
	if err := oomscore.Set(pid, oomscore.Max+1); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("a score that is too high gave the error %v", err)
	}
	wantScore(oomscore.Max)

	child.Process.Kill()
	child.Wait()
	if err := oomscore.Set(pid, oomscore.Max); !errors.Is(err, os.ErrProcessDone) {
		t.Errorf("Set after the process's end: %v", err)
	}
	if _, err := oomscore.Get(pid); !errors.Is(err, os.ErrProcessDone) {
		t.Errorf("Get after the process's end: %v", err)
	}
}

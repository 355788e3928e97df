package containerd_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"lattice/test/tier"
)

// TestOrphanShimsAreKilled opens a runtime after an earlier process died in the
// middle of a start: there is an unknown shim. A
// process with the command line of a shim plays the shim.
func TestOrphanShimsAreKilled(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	shim := &exec.Cmd{
		Path: os.Args[0], Env: append(os.Environ(), "LATTICE_TEST_SLEEP=1"),
		Args: []string{
			filepath.Join(cfg.Bin, "lattice-shim"), "-namespace", "lattice", "-id", "orphan", "-address", filepath.Join(cfg.State, "grpc.sock"),
		},
	}
	if err := shim.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { shim.Process.Kill() })
	ended := make(chan error, 1)
	go func() { ended <- shim.Wait() }()

	open(t, cfg)
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Error("the shim is still running")
	}
}

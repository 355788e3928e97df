package containerd_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"lattice/test/tier"
)

// The shim relies on how runc holds back a created container. If another version
// did that differently, containers would still start, only more slowly.
func TestShimStartsWithoutRunc(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	cfg.Bin = t.TempDir()
	script := filepath.Join(t.TempDir(), "runc")
	text := fmt.Sprintf("#!/bin/sh\ncase \"$*\" in *' start '*) exit 1;; esac\nexec %s/runc \"$@\"\n", bin)
	if err := os.WriteFile(script, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}

	for _, from := range []string{bin + "/.", script} {
		if out, err := exec.Command("cp", "-r", from, cfg.Bin).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}

	r := open(t, cfg)
	start(t, r, "web", nil, "exit", "7")
	if e := wait(t, r, "web"); e.Code != 7 {
		t.Errorf("got %+v, want exit code 7", e)
	}
}

//go:build !bundle

package containerd_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/cells/containerd"
	"lattice/test/tier"
)

func TestUnpackFindsOnPath(t *testing.T) {
	tier.Integration(t)
	needsPrograms(t)
	t.Setenv("PATH", bin)
	for range 2 {
		got, err := containerd.Unpack(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"runc", "lattice-shim", "lattice-helper", "lattice-init", "lattice-netd"} {
			if target, err := os.Readlink(filepath.Join(got, name)); err != nil || target != filepath.Join(bin, name) {
				t.Errorf("%s is a link to %s, %v", name, target, err)
			}
		}
	}

	t.Setenv("PATH", "/nowhere")
	_, err := containerd.Unpack(t.TempDir())
	if err == nil || !strings.Contains(err.Error(), "no runc, no lattice-shim, no lattice-helper, no lattice-init, no lattice-netd") {
		t.Errorf("got %v, want the missing programs", err)
	}
}

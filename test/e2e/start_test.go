package e2e

import (
	"os/exec"
	"strings"
	"testing"

	"lattice/test/tier"
)

// TestCollectorIsDelayedInTime checks that package lategc is initialized before nearly all libraries, which need package os.
func TestCollectorIsDelayedInTime(t *testing.T) {
	tier.Integration(t)
	cmd := exec.Command(binary, "help")
	cmd.Env = []string{"GODEBUG=inittrace=1"}
	out, err := cmd.CombinedOutput()

	_, later, _ := strings.Cut(string(out), "init lattice/internal/lategc ")
	if err != nil || !strings.Contains(later, "init os ") {
		t.Errorf("%v\n%s", err, out)
	}
}

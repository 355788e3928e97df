package e2e

import (
	"os/exec"
	"strings"
	"testing"

	"lattice/test/tier"
)

// TestCollectorIsDelayedInTime checks that package lategc is initialized before the library that allocates most.
func TestCollectorIsDelayedInTime(t *testing.T) {
	tier.Integration(t)
	cmd := exec.Command(binary, "help")
	cmd.Env = []string{"GODEBUG=inittrace=1"}
	out, err := cmd.CombinedOutput()

	_, later, _ := strings.Cut(string(out), "init lattice/internal/lategc ")
	if err != nil || !strings.Contains(later, "/jsonschema/") {
		t.Errorf("%v\n%s", err, out)
	}
}

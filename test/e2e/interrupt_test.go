package e2e

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"lattice/test/needs"
	"lattice/test/tier"
)

// The test starts itself again, and interrupts that process while it runs a container.
func TestCtrlCRemovesTheLab(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	needs.Root(t)
	const (
		childEnv = "LATTICE_TEST_AWAIT_INTERRUPT"
		ready    = "running in "
	)
	if os.Getenv(childEnv) != "" {
		h := newLab(t, "a").host("a")
		h.ltc("up", "--detach", "--sample")
		fmt.Println(ready + h.dir)
		eventually(t, hangTimeout, "Ctrl-C", func() string { return "still waiting" })
	}

	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), childEnv+"=1")
	stdout, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}

	output := bufio.NewReader(stdout)
	first, _ := output.ReadString('\n') // a missing line is reported below
	_ = child.Process.Signal(syscall.SIGINT)
	rest, _ := io.ReadAll(output)
	_ = child.Wait() // the child's test fails on purpose

	dir, isReady := strings.CutPrefix(strings.TrimSpace(first), ready)
	if !isReady || !strings.Contains(string(rest), "were interrupted") || strings.Contains(string(rest), "left behind") {
		t.Fatalf("the interrupted test printed:\n%s%s", first, rest)
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("%s is still there: %v", dir, err)
	}
}

// Package needs skips the tests that can't run on this machine. 'make test' lists the reasons, and fails because of them in CI.
package needs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// Root skips a test unless it has the privileges to run containers: to mount, to create namespaces, and to act as other users.
// Root in an unprivileged container doesn't have them.
func Root(t testing.TB) {
	t.Helper()
	reason, err := whyNoContainers()
	if err != nil {
		t.Fatal(err)
	}
	if reason != "" {
		t.Skip("containers can't run here: " + reason)
	}
}

// Sandbox skips a test that runs git or a deploy as the brain does, unless that works here. Root confines them, which takes the
// privileges that Root asks for. Other users need none.
func Sandbox(t testing.TB) {
	t.Helper()
	if os.Geteuid() == 0 {
		Root(t)
	}
}

// Programs skips a test unless all programs are installed. A name without a slash is looked up on the PATH.
func Programs(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("%s isn't installed", filepath.Base(name))
		}
	}
}

// packageDir is the directory in which 'go test' started the tests. It's empty if it can't be read.
var packageDir, _ = os.Getwd()

// whyNoContainers asks the script that 'make up' asks. The reason is empty if containers can run.
var whyNoContainers = sync.OnceValues(func() (reason string, err error) {
	for dir := packageDir; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		out, err := exec.Command(filepath.Join(dir, "tool", "can-run"), "--reason").Output()
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil && len(out) == 0 {
			return "", fmt.Errorf("run tool/can-run: %w", err)
		}
		return strings.TrimSpace(string(out)), nil
	}
	return "", fmt.Errorf("%q isn't in the repository: run the test in its package's directory", packageDir)
})

package test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"lattice/test/needs"
)

// shell runs a script that must succeed, outside of any make that runs the tests. $0 is a temporary directory.
func shell(t *testing.T, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script, t.TempDir())
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return strings.TrimSpace(string(out))
}

func TestHelpBeginsWithANewcomersTargets(t *testing.T) {
	needs.Programs(t, "make")
	if got, want := shell(t, `make help | awk 'NR > 1 && NR < 8 { print $1 }' | xargs`), "up test install down clean"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWhatRootBuildsBelongsToTheClonesOwner(t *testing.T) {
	needs.Root(t)
	needs.Programs(t, "make")
	got := shell(t, `
		cp -r --parents Makefile tool $(sed -n 's/^include //p' Makefile | tr ' ' '\n' | grep -v ^tool/) "$0"
		cd "$0"
		chown -R 4242:4242 .
		mkdir elsewhere
		echo 'fails: ; @mkdir -p build/a bin && touch build/a/b && ln -s ../elsewhere bin/link && false' >>Makefile
		make fails 2>/dev/null || echo failed
		find . -user 0 -o -path ./build/a/b | sort | xargs stat -c '%n %u:%g'`)
	if want := "failed\n./build/a/b 4242:4242\n./elsewhere 0:0"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMeanwhileWaitsForBothAndReportsEither(t *testing.T) {
	got := shell(t, `
		tool/meanwhile 'sleep 0.1; echo job' false || echo failed
		tool/meanwhile false echo command || echo failed`)
	if want := "job\nfailed\ncommand\nfailed"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A recipe that calls apt itself would leave the packages' servers running.
func TestOnlyOneScriptInstallsPackages(t *testing.T) {
	recipes := shell(t, `cat Makefile $(sed -n 's/^include //p' Makefile) | sed -z 's/\\\n//g'`)
	for line := range strings.Lines(recipes) {
		staysOffThisMachine := strings.Contains(line, "chroot") || strings.Contains(line, "--download-only")
		if strings.Contains(line, "apt-get install") && !staysOffThisMachine {
			t.Errorf("use tool/apt-install instead of: %s", line)
		}
	}
}

package cli

import (
	"context"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"lattice/test/tier"
)

var update = flag.Bool("update", false, "rewrite the expected output in testdata/script")

// isolateNetwork is clustertest.IsolateNetwork, on the systems that have test clusters.
var isolateNetwork = func() {}

func TestMain(m *testing.M) {
	if name := filepath.Base(os.Args[0]); name != "ltc" && name != "lattice" {
		isolateNetwork()
	}

	completionTimeout = time.Minute // the machine may be busy
	run := func() { os.Exit(Main(context.Background(), os.Args, os.Stdin, os.Stdout, os.Stderr)) }
	testscript.Main(m, map[string]func(){"ltc": run, "lattice": run})
}

// TestScripts runs testdata/script against a real API server with a fake brain
// behind it. Custom commands:
//
//	brain FILE            gives the fake brain its apps, cells and steps
//	exits CODE ARGS...    runs a program that must end with CODE
//	hold STEP TEXT        delays a step of the fake brain until the next "exits" has TEXT on its standard error
//	perm PATH MODE        checks the permission of a file
//
//test:norace because it starts ltc over a thousand times
func TestScripts(t *testing.T) {
	tier.Integration(t)
	testscript.Run(t, testscript.Params{
		Dir:           "testdata/script",
		UpdateScripts: *update,
		Setup: func(env *testscript.Env) error {
			b, url, ca := startFakeBrain(t, env.Defer)
			env.Values["brain"] = b
			for name, text := range map[string]string{"ca.pem": ca, "token": testToken + "\n"} {
				if err := os.WriteFile(filepath.Join(env.WorkDir, name), []byte(text), 0o600); err != nil {
					return err
				}
			}

			env.Setenv("GORACE", "atexit_sleep_ms=0") // else each command takes a second
			env.Setenv("GOGC", "800")                 // most commands then end before their first garbage collection
			env.Setenv("URL", url)
			env.Setenv("WEBHOOK", startWebhook(env.Defer))
			env.Setenv("TOKEN", testToken)
			env.Setenv("LATTICE_CLI_HOME", env.WorkDir)
			env.Setenv("TZ", "UTC")
			for _, name := range []string{"LATTICE_TARGET", "LATTICE_PROJECT", "LATTICE_TOKEN", "LATTICE_CA", "NO_COLOR"} {
				env.Setenv(name, "")
			}
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"brain": loadBrain,
			"exits": exits,
			"hold":  addHold,
			"perm":  perm,
		},
	})
}

func loadBrain(ts *testscript.TestScript, _ bool, args []string) {
	f, err := os.Open(ts.MkAbs(args[0]))
	ts.Check(err)
	defer f.Close()
	ts.Check(ts.Value("brain").(*fakeBrain).load(f))
}

func exits(ts *testscript.TestScript, _ bool, args []string) {
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	err = execWithHolds(ts, args[1:])
	got := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got = exit.ExitCode()
	} else {
		ts.Check(err)
	}
	if got != want {
		ts.Fatalf("%s ended with %d, want %d", strings.Join(args[1:], " "), got, want)
	}
}

func perm(ts *testscript.TestScript, _ bool, args []string) {
	info, err := os.Stat(ts.MkAbs(args[0]))
	ts.Check(err)
	if got := strconv.FormatUint(uint64(info.Mode().Perm()), 8); got != args[1] {
		ts.Fatalf("%s has permission %s, want %s", args[0], got, args[1])
	}
}

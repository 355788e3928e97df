// Command run runs one tier of the tests, as marked with package tier. It goes on after failures, and ends with a summary.
// The Makefile calls it in the repository's root, after installing what the tier needs.
//
//	go run ./test/run test | integration | long [PART...]
//
// suites.go says how each tier is run. The events of the last run are in build/test-events.json, as from 'go test -json'.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const eventsFile = "build/test-events.json"

func main() {
	// Ctrl-C also reaches 'go test', whose results so far are still worth a summary.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()

	r := newReport(os.Stdout)
	if err := runSuite(ctx, os.Args[1:], r); err != nil {
		r.failed = append(r.failed, err.Error())
	}
	if !r.summarize(isCI(os.Getenv("CI"))) {
		os.Exit(1)
	}
}

func isCI(variable string) bool { return !slices.Contains([]string{"", "0", "false"}, variable) }

// runSuite adds the results of a suite to r. Failed tests aren't an error.
func runSuite(ctx context.Context, args []string, r *report) error {
	steps, err := suite(args)
	if err != nil {
		return err
	}

	if err := os.MkdirAll(filepath.Dir(eventsFile), 0o755); err != nil {
		return err
	}
	events, err := os.Create(eventsFile)
	if err != nil {
		return err
	}
	defer events.Close()

	for _, s := range steps {
		if err := runStep(s, r, events); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		if ctx.Err() != nil {
			return errors.New("the run was interrupted")
		}
	}
	return nil
}

func runStep(s step, r *report, events io.Writer) error {
	tests, err := findTests(s.buildTags())
	if err != nil {
		return err
	}
	selected := s.selectFrom(tests)
	if len(selected) == 0 {
		return nil
	}

	dir, err := os.MkdirTemp("", "lattice-test-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	cmd, err := goTest(s, selected, dir)
	if err != nil {
		return err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return err
	}

	fmt.Fprintf(r.out, "=== %s: compiling and running the tests of %s\n", s.name, abbreviate(selected.packages()))
	began := time.Now()
	failedBefore := len(r.failed)
	if err := r.read(io.TeeReader(output, events), selected); err != nil {
		return errors.Join(err, output.Close(), cmd.Wait())
	}
	fmt.Fprintf(r.out, "=== %s: %.0f s\n", s.name, time.Since(began).Seconds())

	if err := cmd.Wait(); err != nil && len(r.failed) == failedBefore {
		return fmt.Errorf("go test: %w", err)
	}
	return nil
}

// goTest returns the command for a step. 'go test' has one -run flag for all packages, but tests in different packages and tiers
// may have the same name. So a script, which is written to dir, adds the flag to each package's test binary.
func goTest(s step, selected selection, dir string) (*exec.Cmd, error) {
	root, err := os.Getwd()
	if err != nil {
		return nil, err
	}

	script := "case ${PWD#\"$LATTICE_TEST_ROOT\"/} in\n"
	for pkg, names := range selected {
		script += pkg + ") "
		if !s.collectsLessIn(pkg) {
			script += "unset GOGC; "
		}
		script += fmt.Sprintf("exec \"$@\" '-test.run=^(%s)$' ;;\n", strings.Join(names, "|"))
	}
	wrapper := filepath.Join(dir, "exec")
	if err := os.WriteFile(wrapper, []byte(script+"esac\n"), 0o600); err != nil {
		return nil, err
	}

	cmd := exec.Command("go", "test", "-json", "-count=1", "-vet=off", "-exec", "sh '"+wrapper+"'")
	cmd.Env = append(os.Environ(), "GOGC=400", "LATTICE_TEST_ROOT="+root)
	cmd.Args = append(cmd.Args, "-toolexec=env GOMAXPROCS=1") // several compilers run at once, and each is most efficient with one thread
	cmd.Args = append(cmd.Args, strings.Fields(s.flags)...)
	if s.bundle {
		cmd.Args = append(cmd.Args, "-tags=bundle,nomsgpack")
	}
	if s.race {
		cmd.Args = append(cmd.Args, "-race")
		cmd.Env = append(cmd.Env, "CGO_ENABLED=1", "GORACE=atexit_sleep_ms=0") // by default, every process sleeps before it exits
	}
	if s.builtEtcd {
		cmd.Env = append(cmd.Env, "LATTICE_TEST_ETCD="+filepath.Join(root, "build/bundle/lattice-etcd"))
	}
	for _, pkg := range selected.packages() {
		cmd.Args = append(cmd.Args, "./"+pkg)
	}
	return cmd, nil
}

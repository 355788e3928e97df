// Package selftest tests a running cluster end to end, for 'ltc test'. The test creates an app from the bundled image,
// exercises the app's lifecycle through the API and the router, and cleans up, even when a step fails.
//
// The list of steps is at the top of this file.
package selftest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"lattice/api/client"
	"lattice/app"
	"lattice/internal/backoff"
)

// image is bundled with lattice, so that no registry is needed.
const image = "lattice/hello"

// cleanUpTimeout bounds the removal of the test's app and task.
const cleanUpTimeout = 30 * time.Second

// Config says which cluster to test.
type Config struct {
	Brain  *client.Client
	Router string // host:port of the router to test
	Domain string // of the cluster

	// OnStep is called after each step; err is nil if the step passed.
	OnStep func(name string, took time.Duration, err error)
}

// A step tests a single feature. A failure doesn't stop later steps, except in the first step, which creates the app.
type step struct {
	name string
	run  func(context.Context, *testRun) error
}

// steps returns all steps in the order in which they run.
func steps() []step {
	return []step{
		{"an app is created and responds", createApp},
		{"it has its environment variables", checkEnvironment},
		{"its output and its requests are logged", checkLogs},
		{"three instances share the requests", scaleUp},
		{"a TCP route reaches it", addTCPRoute},
		{"a crashed instance is restarted", crashInstance},
		{"an instance is restarted on request", restartInstance},
		{"an update fails no request", updateApp},
		{"a rollback restores the previous revision", rollBackApp},
		{"a second route reaches it", addRoute},
		{"a command runs in an instance and returns its exit code", execCommand},
		{"a task runs and returns its result", runTask},
		{"the app stops and starts", stopAndStart},
		{"the app is removed", removeApp},
	}
}

// Run runs all steps and returns how many failed. err is not nil if the test could
// not run, or could not clean up.
func Run(ctx context.Context, cfg Config) (failed int, err error) {
	t := newTestRun(cfg)
	if err := t.brain.Ping(ctx); err != nil {
		return 0, err
	}
	defer func() {
		done, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpTimeout)
		defer cancel()
		if e := t.cleanUp(done); e != nil && err == nil {
			err = fmt.Errorf("clean up: %w", e)
		}
	}()

	for i, s := range steps() {
		start := time.Now()
		e := s.run(ctx, t)
		if ctx.Err() != nil {
			e = fmt.Errorf("timed out: %w", cmp.Or(t.lastErr, ctx.Err()))
		}

		cfg.OnStep(s.name, time.Since(start), e)
		if e != nil {
			failed++
			if i == 0 || ctx.Err() != nil {
				return failed, nil
			}
		}
	}

	return failed, nil
}

// A testRun is a run of the test, with the app and the task created for the run.
type testRun struct {
	Config
	brain   *client.Client
	http    *http.Client
	name    string // of the app
	task    string // name of the task
	lastErr error  // why the condition that a step waits for is not met yet
}

func newTestRun(cfg Config) *testRun {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, cfg.Router)
	}
	id := app.NewGUID()[:8]
	return &testRun{
		Config: cfg,
		brain:  cfg.Brain,
		http:   &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: dial}},
		name:   "lattice-test-" + id,
		task:   "lattice-test-" + id + "-task",
	}
}

// cleanUp removes anything that the steps have left behind.
func (t *testRun) cleanUp(ctx context.Context) error {
	t.http.CloseIdleConnections()
	err := t.brain.RemoveApp(ctx, t.name, false)
	if errors.Is(err, app.ErrNotFound) {
		err = nil
	}
	return errors.Join(err, t.deleteTask(ctx))
}

// pollInterval is the pause between two attempts of waitFor.
const pollInterval = 50 * time.Millisecond

// waitFor calls try until try returns nil or ctx ends. The parameter what names the condition in the error.
func (t *testRun) waitFor(ctx context.Context, what string, try func() error) error {
	for {
		err := try()
		if err == nil {
			t.lastErr = nil
			return nil
		}
		t.lastErr = fmt.Errorf("%s: %w", what, err)
		if !backoff.Sleep(ctx, pollInterval) {
			return t.lastErr
		}
	}
}

// tcpTimeout bounds the wait for a TCP route, so that a port closed by a firewall
// doesn't use up the time of the other steps.
const tcpTimeout = 20 * time.Second

// waitAtMost is waitFor with a timeout.
func (t *testRun) waitAtMost(ctx context.Context, limit time.Duration, what string, try func() error) error {
	short, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return t.waitFor(short, what, try)
}

// waitRunning waits until exactly n instances run, all of the current revision.
func (t *testRun) waitRunning(ctx context.Context, n int) (app.Status, error) {
	var s app.Status
	err := t.waitFor(ctx, fmt.Sprintf("wait for %d running instances", n), func() (err error) {
		if s, err = t.brain.App(ctx, t.name); err != nil {
			return err
		}

		ready := slices.DeleteFunc(slices.Clone(s.Instances), func(in app.Instance) bool {
			return !in.InService() || in.Revision != s.App.Revision
		})
		if len(ready) != n || len(s.Instances) != n {
			return fmt.Errorf("%d of %d are running%s", len(ready), len(s.Instances), reasons(s))
		}
		return nil
	})
	return s, err
}

// reasons returns the reason of the first instance that has one, or "".
func reasons(s app.Status) string {
	for _, in := range s.Instances {
		if in.Reason != "" {
			return fmt.Sprintf("; %s/%d: %s", in.App, in.Index, in.Reason)
		}
	}
	return ""
}

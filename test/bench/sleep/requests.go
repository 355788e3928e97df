package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/test/lab"
)

// maxStep is the most by which the pause before an app's next requests changes.
const maxStep = 10 * time.Millisecond

// A tally counts requests.
type tally struct {
	wanted atomic.Int64 // still to be sent

	mu     sync.Mutex // guards the fields below
	asleep int        // found their app frozen, or stopped
	failed []error
	took   []time.Duration
}

// requests counts the requests that fail around the moment when their app is frozen, or stopped.
func (m *machine) requests(ctx context.Context, o options, r *result) error {
	image, err := savePostgres(m.lab.Dir)
	if err != nil {
		return err
	}
	if err := m.Run(m.binary, "push", image); err != nil {
		return err
	}

	fmt.Printf("\n%-10s %10s %10s %10s %10s %10s\n", "requests", "sent", "asleep", "failed", "median ms", "slowest")
	frozen, err := m.raceWith(ctx, app.SleepFreeze, 2*o.apps, o.requests)
	if err != nil {
		return fmt.Errorf("requests to apps that freeze: %w", err)
	}

	stopped, err := m.raceWith(ctx, app.SleepStop, o.apps/5+1, o.requests/20)
	if err != nil {
		return fmt.Errorf("requests to apps that stop: %w", err)
	}

	r.Failed = new(frozen + stopped)
	return nil
}

// raceWith creates small apps, sends them requests as they fall asleep, and returns how many have failed. The sample app
// keeps the router's connections open, and BusyBox closes each.
func (m *machine) raceWith(ctx context.Context, mode app.SleepMode, apps, requests int) (int, error) {
	targets, err := m.create(ctx, []program{
		{"hello-" + string(mode), "lattice/hello"},
		{"busybox-" + string(mode), "cluster/postgres -p 80 -- sh /bin/guestbook"},
	}, apps, "-m", "0", "--sleep-after", app.MinSleepAfter.String(), "--sleep-mode", string(mode))
	if err != nil {
		return 0, err
	}

	var sum tally
	sum.wanted.Store(int64(requests))
	g, racing := errgroup.WithContext(ctx)
	for _, t := range targets {
		g.Go(func() error { return m.race(racing, t, &sum) })
	}

	if err := g.Wait(); err != nil {
		return 0, err
	}

	fmt.Printf("%-10s %10d %10d %10d %10.0f %10.0f\n", mode, len(sum.took), sum.asleep, len(sum.failed),
		milliseconds(lab.Median(sum.took)), milliseconds(lab.Quantile(sum.took, 1)))
	for _, err := range sum.failed[:min(len(sum.failed), 10)] {
		fmt.Println("  ", err)
	}
	return len(sum.failed), nil
}

// race sends an app a GET and a POST at once, again and again. The pause between rounds shrinks whenever the app is
// found asleep, and grows otherwise, so that requests arrive on both sides of the moment of falling asleep.
func (m *machine) race(ctx context.Context, t target, sum *tally) error {
	in, err := m.instance(ctx, t)
	if err != nil {
		return err
	}

	backoff.Sleep(ctx, rand.N(app.MinSleepAfter)) // or all apps would keep in step
	if _, err := m.visit(ctx, t); err != nil {
		return err
	}

	dir, v2, err := lab.Cgroup("freezer", in.GUID)
	if err != nil {
		return err
	}

	var pause time.Duration
	for began := time.Now(); !isAsleep(dir, v2); pause = time.Since(began) {
		if !backoff.Sleep(ctx, maxStep) || pause > patience {
			if err := ctx.Err(); err != nil {
				return err
			}
			return fmt.Errorf("%s doesn't fall asleep", t.name)
		}
	}

	for sum.wanted.Add(-2) >= 0 && ctx.Err() == nil {
		asleep := isAsleep(dir, v2)
		var both sync.WaitGroup
		both.Go(func() { m.send(ctx, t, http.MethodGet, asleep, sum) })
		both.Go(func() { m.send(ctx, t, http.MethodPost, asleep, sum) })
		both.Wait()

		if asleep {
			pause -= rand.N(maxStep)
		} else {
			pause += rand.N(maxStep)
		}
		backoff.Sleep(ctx, pause)
	}

	return ctx.Err()
}

// send sends a request, checks the answer, and counts it.
func (m *machine) send(ctx context.Context, t target, method string, asleep bool, sum *tally) {
	var body string
	if method == http.MethodPost {
		body = app.NewGUID()
	}

	path, want := "/cgi-bin/echo", body
	if strings.HasPrefix(t.name, "hello") {
		path, want = "/index", "0"
	}

	began := time.Now()
	answer, err := m.request(ctx, method, t.url+path, body)
	if err == nil && strings.TrimSpace(answer) != want {
		err = fmt.Errorf("%s %s: got %q, want %q", method, t.url+path, answer, want)
	}

	sum.mu.Lock()
	defer sum.mu.Unlock()

	sum.took = append(sum.took, time.Since(began))
	if asleep {
		sum.asleep++
	}
	if err != nil {
		sum.failed = append(sum.failed, err)
	}
}

// isAsleep asks the kernel whether a cgroup is frozen, or has no processes. The brain's answer would come too late.
func isAsleep(dir string, v2 bool) bool {
	file, awake := "/freezer.state", "THAWED\n"
	if v2 {
		file, awake = "/cgroup.freeze", "0\n"
	}
	state, _ := os.ReadFile(dir + file) // a stopped container may have no cgroup
	processes, _ := os.ReadFile(dir + "/cgroup.procs")
	return string(state) != awake || len(processes) == 0
}

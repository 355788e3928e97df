package clustertest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"lattice/internal/backoff"
	"lattice/internal/memnet"
)

const (
	// maxDelay is the longest that data takes from one machine to another.
	maxDelay = 5 * time.Millisecond

	// lingerTime is how long goroutines may outlive a test, for example until an idle connection times out.
	lingerTime = 5 * time.Minute

	// stallTimeout is the real time after which a test counts as hung if its virtual clock hasn't moved.
	stallTimeout = 2 * time.Minute
)

// Virtual runs test in virtual time, in parallel with other tests. Its clusters use a network in memory, whose delays
// are chosen by the environment variable CLUSTER_SEED (default 0). See VirtualWithSeed for the rules.
func Virtual(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("CLUSTER_SEED"), "0"), 10, 64)
	if err != nil {
		t.Fatalf("CLUSTER_SEED: %v", err)
	}
	VirtualWithSeed(t, seed, test)
}

// VirtualWithSeed runs test in a testing/synctest bubble, and fails if test leaves goroutines behind. t.Parallel isn't
// called. The clock starts at the real time, which files carry, and only moves while all goroutines wait for channels,
// timers or Net. So test must not keep real sockets or processes open, or call t.Run.
func VirtualWithSeed(t *testing.T, seed uint64, test func(*testing.T)) {
	virtual(t, seed, time.Now, test)
}

// VirtualAt is VirtualWithSeed with a clock that starts at a fixed time, for data whose logins and logs would expire otherwise.
func VirtualAt(t *testing.T, start time.Time, test func(*testing.T)) {
	virtual(t, 0, func() time.Time { return start }, test)
}

func virtual(t *testing.T, seed uint64, start func() time.Time, test func(*testing.T)) {
	defer virtualSlots.take()()

	var moved atomic.Bool
	defer watchClock(t.Name(), &moved)()
	defer func() {
		if deadlock := recover(); deadlock != nil {
			t.Errorf("%v:\n%s", deadlock, stacksOf(t.Name()))
		}
	}()

	now := start()
	var skipped bool
	synctest.Test(t, func(t *testing.T) {
		defer func() { skipped = t.Skipped() }()
		pprof.SetGoroutineLabels(pprof.WithLabels(t.Context(), pprof.Labels("test", t.Name())))
		time.Sleep(time.Until(now))
		t.Cleanup(func() { time.Sleep(lingerTime) })
		go func() {
			for backoff.Tick(t.Context(), logPollInterval) {
				moved.Store(true)
			}
		}()

		w := newWorld(t, memnet.New(seed, maxDelay))
		w.virtual = true
		w.seed = seed
		test(t)
	})
	if skipped {
		t.SkipNow() // synctest reports a skipped test as passed
	}
}

// watchClock ends the process unless moved is set again and again, until stop is called. A hung bubble can't be ended
// in any other way.
func watchClock(test string, moved *atomic.Bool) (stop func()) {
	timeout := stallTimeout
	if d, err := time.ParseDuration(os.Getenv("CLUSTER_STALL")); err == nil {
		timeout = d
	}

	ctx, stop := context.WithCancel(context.Background())
	go func() {
		for backoff.Sleep(ctx, timeout) {
			if !moved.Swap(false) {
				panic(fmt.Sprintf("the virtual clock of %s has stood still for %v: "+
					"a goroutine spins, or waits for a mutex, a real socket or a process\n\n%s", test, timeout, stacksOf(test)))
			}
		}
	}()
	return stop
}

// stacksOf returns the stacks of the goroutines of a test in virtual time.
func stacksOf(test string) string {
	label := fmt.Sprintf(`"test":%q`, test)
	all := strings.SplitAfter(stacks(), "\n\n")
	return strings.Join(slices.DeleteFunc(all, func(stack string) bool { return !strings.Contains(stack, label) }), "")
}

// Goroutines is runtime.NumGoroutine for a single test in virtual time.
func Goroutines(t testing.TB) (total int) {
	for line := range strings.Lines(stacksOf(t.Name())) {
		count, _, _ := strings.Cut(line, " @ ")
		if n, err := strconv.Atoi(count); err == nil {
			total += n
		}
	}
	return total
}

package lab_test

import (
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"lattice/test/lab"
	"lattice/test/needs"
)

func TestHostsReachEachOtherAndLeaveNothingBehind(t *testing.T) {
	needs.Root(t)

	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	l, err := lab.New()
	must(err)
	defer l.Close()

	hosts, err := l.AddAll("a", "b")
	must(err)
	ln, err := hosts["b"].Listen(":7000")
	must(err)
	defer ln.Close()

	c, err := hosts["a"].Dial(t.Context(), "tcp", hosts["b"].Addr+":7000")
	must(err)
	defer c.Close()

	if got := c.LocalAddr().String(); !strings.HasPrefix(got, "10.99.0.1:") {
		t.Errorf("connected from %s, want a's address", got)
	}

	pid, err := hosts["a"].Start("started", "sh", "-c", "echo started; exec sleep 100")
	must(err)

	must(l.Close())
	if syscall.Kill(pid, 0) == nil {
		t.Error("the process still runs")
	}
	for _, path := range []string{l.Dir, "/run/netns/" + hosts["a"].Namespace, "/run/netns/" + hosts["b"].Namespace} {
		if _, err := os.Stat(path); err == nil {
			t.Errorf("%s is left behind", path)
		}
	}
}

func TestQuantile(t *testing.T) {
	values := []int{40, 10, 30, 20}
	for q, want := range map[float64]int{0: 10, 0.25: 20, 0.5: 30, 0.99: 40, 1: 40} {
		if got := lab.Quantile(values, q); got != want {
			t.Errorf("quantile %v is %d, want %d", q, got, want)
		}
	}

	if !slices.Equal(values, []int{40, 10, 30, 20}) {
		t.Errorf("the values were changed to %v", values)
	}
	if got := lab.Median([]int{}); got != 0 {
		t.Errorf("the median of nothing is %d", got)
	}
}

func TestCPUTimeAgreesWithGetrusage(t *testing.T) {
	used := func() (sum time.Duration) {
		for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
			var u syscall.Rusage
			if err := syscall.Getrusage(who, &u); err != nil {
				t.Fatal(err)
			}
			sum += time.Duration(u.Utime.Nano() + u.Stime.Nano())
		}
		return sum
	}

	before := used()
	for before < 200*time.Millisecond {
		before = used()
	}

	got, err := lab.CPUTime(os.Getpid())
	// Each of the four fields is rounded down.
	if after := used(); err != nil || got < before-40*time.Millisecond || got > after {
		t.Errorf("got %v, %v, want between %v and %v", got, err, before, after)
	}
}

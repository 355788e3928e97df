package etcd_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"lattice/store"
	"lattice/test/tier"
)

// soak returns how long a test of `make etcd-soak` runs, or otherwise.
func soak(otherwise time.Duration) time.Duration {
	if d, err := time.ParseDuration(os.Getenv("ETCD_SOAK")); err == nil {
		return d
	}
	return otherwise
}

// An access is what a leader does with one value, which it loads when its term begins and then keeps in memory. It
// either answers from memory after Confirm, or commits another value.
type access struct {
	remembered, written string // written is empty for a read
	unknown             bool   // the commit has failed, and may be applied at any time
}

// register holds if a leader's memory is right whenever it acts on it.
var register = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, input, _ any) (bool, any) {
		a := input.(access)
		if state != a.remembered {
			return a.unknown, state
		}
		if a.written == "" {
			return true, state
		}
		return true, a.written
	},
}

type history struct {
	began   time.Time
	commits atomic.Int64 // that have succeeded

	mu    sync.Mutex
	ops   []porcupine.Operation
	terms int
}

// lead uses a term until something fails. It ignores Lost, as a leader does that hasn't noticed yet.
func (h *history) lead(ctx context.Context, term store.Backend) {
	defer term.Close()
	values, err := term.Load("k/")
	for memory := string(values["k/v"]); err == nil && ctx.Err() == nil; time.Sleep(rand.N(10 * time.Millisecond)) {
		a := access{remembered: memory}
		call := time.Since(h.began)
		if rand.N(2) == 0 {
			if err = term.Confirm(ctx); err != nil {
				break
			}
		} else {
			memory = strconv.FormatUint(rand.Uint64(), 36)
			if err = term.Commit(batch("k/v", memory)); err == nil {
				h.commits.Add(1)
			}
			a.written = memory
			a.unknown = err != nil
		}

		op := porcupine.Operation{Input: a, Call: int64(call), Return: int64(time.Since(h.began))}
		if a.unknown {
			op.Return = math.MaxInt64
		}

		h.mu.Lock()
		h.ops = append(h.ops, op)
		h.mu.Unlock()
	}

	h.mu.Lock()
	h.terms++
	h.mu.Unlock()
}

// injure causes one fault, mostly for the leader, and returns its name and the cure.
func (c *cluster) injure(kind int) (string, func()) {
	victim := c.brains[rand.N(len(c.brains))]
	for _, b := range c.brains {
		if st, _ := b.Status(); st.Leader == b.cfg.Name && rand.N(4) > 0 {
			victim = b
		}
	}

	switch kind % 6 {
	case 0:
		c.isolate(victim)
		return "cut off " + victim.cfg.Name, c.heal
	case 1:
		pid := victim.signal(syscall.SIGSTOP)
		return "freeze " + victim.cfg.Name, func() {
			if pid != 0 {
				_ = syscall.Kill(pid, syscall.SIGCONT)
			}
		}
	case 2:
		victim.signal(syscall.SIGKILL)
		return "kill " + victim.cfg.Name, func() {}
	case 3:
		for _, other := range c.others(victim) {
			c.cutLink(other, victim)
		}
		return "deafen " + victim.cfg.Name, c.heal
	case 4:
		c.cutLink(victim, c.others(victim)[0])
		return "cut one link of " + victim.cfg.Name, c.heal
	}

	for _, b := range c.brains {
		b.signal(syscall.SIGKILL)
	}
	return "kill all", func() {}
}

func TestHistoriesAreLinearizable(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := newCluster(t, 3)
	h := &history{began: time.Now()}
	ctx, cancel := context.WithCancel(t.Context())
	var leaders sync.WaitGroup
	defer leaders.Wait()
	defer cancel()

	campaign := func(b *brain) bool {
		term, err := b.Campaign(ctx)
		if err == nil {
			h.lead(ctx, term)
		}
		return err == nil
	}

	for _, b := range c.brains {
		leaders.Go(func() {
			for campaign(b) {
			}
		})
	}

	progress := func(after string) {
		before := h.commits.Load()
		eventually(t, "a commit after "+after, func() error {
			if h.commits.Load() < before+5 {
				return context.DeadlineExceeded
			}
			return nil
		})
	}

	progress("the start")
	for n := 0; n < 6 || time.Since(h.began) < soak(0); n++ {
		name, cure := c.injure(n)
		time.Sleep(time.Second + rand.N(2*time.Second))
		cure()
		progress(name)

		// A second term beside the current one, which nothing but the fence stops.
		_, term := c.elect(c.brains...)
		leaders.Go(func() { h.lead(ctx, term) })
		progress("a second term")
	}
	cancel()
	leaders.Wait()
	t.Logf("%d operations in %d terms", len(h.ops), h.terms)
	if result := porcupine.CheckOperationsTimeout(register, h.ops, patience); result != porcupine.Ok {
		t.Errorf("the history is %s", result)
	}
}

// keepsItsTerm commits for as long as the soak lasts, in bursts and with pauses, and fails if the term ends.
func keepsItsTerm(t *testing.T, burden func(*cluster)) {
	if soak(0) == 0 {
		t.Skip("this depends on the machine, and runs in make etcd-soak")
	}

	c := emptyCluster(t)
	c.direct = true
	_, term := c.grow(3).elect(c.brains...)
	burden(c)
	value := strings.Repeat("x", 200<<10) // so that the log moves on to new files, and old values are dropped
	commits := 0
	slowest := time.Duration(0)

	for began := time.Now(); time.Since(began) < soak(0); commits++ {
		sent := time.Now()
		if err := term.Commit(batch(fmt.Sprint("k/", commits%10), value)); err != nil {
			t.Fatalf("after %v: %v", time.Since(began), err)
		}
		slowest = max(slowest, time.Since(sent))
		time.Sleep(20 * time.Millisecond)
		if rand.N(10) == 0 {
			time.Sleep(rand.N(2 * time.Second))
		}
	}
	t.Logf("no election in %v; the slowest of %d commits took %v", soak(0), commits, slowest)
}

func TestNoElectionWithSlowDisks(t *testing.T) {
	tier.Manual(t, "make etcd-soak")
	t.Parallel()
	keepsItsTerm(t, func(c *cluster) {
		for _, b := range c.brains {
			background(t, "strace", "--quiet=all", "--output=/dev/null", "--follow-forks", "--attach="+strconv.Itoa(b.PID()),
				"--trace=fsync,fdatasync", "--inject=fsync,fdatasync:delay_exit=300ms")
		}
	})
}

func TestNoElectionWithAllCoresBusy(t *testing.T) {
	tier.Manual(t, "make etcd-soak")
	t.Parallel()
	keepsItsTerm(t, func(*cluster) {
		for range 4 * runtime.NumCPU() {
			background(t, "sha256sum", "/dev/zero")
		}
	})
}

// background runs a command for the rest of the test, and fails if it ends before.
func background(t *testing.T, name string, args ...string) {
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stderr = t.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(t, cmd.Start())
	ended := make(chan struct{})

	go func() {
		err := cmd.Wait()
		if t.Context().Err() == nil {
			t.Errorf("%s has ended: %v", name, err)
		}
		close(ended)
	}()
	t.Cleanup(func() { <-ended })
}

func BenchmarkCommit(b *testing.B) {
	c := emptyCluster(b)
	c.direct = true
	_, replicated := c.grow(3).elect(c.brains...)
	file, err := store.OpenFile(b.TempDir() + "/brain.db")
	check(b, err)
	defer file.Close()

	for _, keys := range []int{1, 1000} {
		placements := batch()
		for n := range keys {
			placements[fmt.Sprint("placements/web/", n)] = make([]byte, 160)
		}

		for name, backend := range map[string]store.Backend{"file": file, "etcd": replicated} {
			b.Run(fmt.Sprintf("%s/%d", name, keys), func(b *testing.B) {
				for b.Loop() {
					check(b, backend.Commit(placements))
				}
			})
		}
	}

	b.Run("confirm", func(b *testing.B) {
		for b.Loop() {
			check(b, replicated.Confirm(b.Context()))
		}
	})
}

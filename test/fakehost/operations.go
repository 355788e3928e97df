package fakehost

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// An Op is something that happens on a host.
type Op string

// Operations, named after the methods of Host.
const (
	Pull    Op = "pull"
	Start   Op = "start"
	Stop    Op = "stop"
	Signal  Op = "signal"
	Pause   Op = "pause"
	Resume  Op = "resume"
	Exec    Op = "exec"
	Remove  Op = "remove"
	Reclaim Op = "reclaim"

	Exit       Op = "exit"        // only in events: the main process has ended
	RefuseExec Op = "refuse-exec" // only in events: a command was not run, because the container is frozen
)

// An Event is an operation that has had an effect on a container.
type Event struct {
	Op      Op
	Process *Process // the container's main process
	Detail  string   // the signal, the command or the exit code
}

// typicalDelays are roughly what containerd needs.
var typicalDelays = map[Op]time.Duration{
	Pull:    5 * time.Millisecond,
	Start:   100 * time.Millisecond,
	Stop:    15 * time.Millisecond,
	Signal:  15 * time.Millisecond,
	Pause:   10 * time.Millisecond,
	Resume:  time.Millisecond,
	Exec:    25 * time.Millisecond,
	Remove:  50 * time.Millisecond,
	Reclaim: 200 * time.Millisecond,
}

// SeededDelays returns a Config.Delay. Most operations take up to twice their typical time, and every tenth up to ten times.
func SeededDelays(seed uint64) func(Op) time.Duration {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 0))

	return func(op Op) time.Duration {
		mu.Lock()
		defer mu.Unlock()
		factor := 2.0
		if random.IntN(10) == 0 {
			factor = 10
		}
		return time.Duration(factor * random.Float64() * float64(typicalDelays[op]))
	}
}

// FailNext makes the next operations of a kind fail with errs, in order. A failed operation has no effect.
func (h *Host) FailNext(op Op, errs ...error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failures[op] = append(h.failures[op], errs...)
}

// begin waits for as long as an operation takes, and returns an error if the operation must fail.
func (h *Host) begin(ctx context.Context, op Op) error {
	if h.Delay != nil {
		select {
		case <-time.After(h.Delay(op)):
		case <-ctx.Done():
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	planned := h.failures[op]
	if len(planned) == 0 {
		return nil
	}
	h.failures[op] = planned[1:]
	return planned[0]
}

// Observe calls f for each event from now on, in order. f must not block or call methods of the host or its processes.
func (h *Host) Observe(f func(Event)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.observer = f
}

// observe reports an event. The caller holds Host.mu.
func (c *container) observe(op Op, detail string) {
	if c.host.observer != nil {
		c.host.observer(Event{Op: op, Process: c.main, Detail: detail})
	}
}

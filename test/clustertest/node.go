package clustertest

import (
	"context"
	"errors"
	"runtime/pprof"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"lattice/node/config"
)

// A Node is a machine with a process, which is either a brain or a cell.
type Node struct {
	t       testing.TB
	machine *machine
	host    *host // nil for a brain without a cell

	Name        string // in gossip
	API, SSH    string // addresses of its brain; empty: none
	HTTP, HTTPS string // addresses of its router; empty: none
	DataDir     string
	Config      *config.BrainConfig // for the next start; only set by New and AddBrain
	flags       []string            // that it was started with
	run         func(ctx context.Context, ready func()) error
	stop        func() // waits until the process has ended; nil: it never ran
	hurries     bool   // see WithShortIntervals
}

// WithShortIntervals is a flag for New and AddCell. It makes gossip, copies and leases several times as fast. On a busy
// machine, nodes then become suspect and leases end without a fault.
const WithShortIntervals = "--with-short-intervals"

// alertSpeed is how many times faster than usual alerts begin and end.
const alertSpeed = 10

func (n *Node) shortenIntervals(cfg *config.Common) {
	if n.hurries {
		cfg.ProbeInterval, cfg.CopyInterval, cfg.LeaseDuration = 300*time.Millisecond, 500*time.Millisecond, time.Second
	}
}

// Start starts the node's process, and its machine if it was powered off. It
// returns when the process is ready.
func (n *Node) Start() {
	n.t.Helper()
	n.machine.setOff(false)
	n.machine.setCut(false)
	ctx, cancel := context.WithCancel(n.machine.traceRequests(context.Background()))
	ready, ended := make(chan struct{}), make(chan struct{})
	var err error
	go func() {
		defer close(ended)
		err = n.run(ctx, sync.OnceFunc(func() { close(ready) }))
	}()
	n.stop = sync.OnceFunc(func() {
		cancel()
		select {
		case <-ended:
			if err != nil && (n.machine.connected() || !errors.Is(err, syscall.EIO)) { // a test may cut the power of its disk
				n.t.Errorf("a node failed: %v", err)
			}
		case <-time.After(stateTimeout):
			n.t.Errorf("a node didn't stop within %v:\n%s", stateTimeout, stacks())
		}
		n.machine.setOff(true)
	})
	select {
	case <-ready:
	case <-ended:
		n.t.Fatalf("a node didn't start: %v", err)
	case <-time.After(stateTimeout):
		n.t.Fatalf("a node didn't start within %v:\n%s", stateTimeout, stacks())
	}
}

// stacks returns the stacks of all goroutines.
func stacks() string {
	var b strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&b, 1) // a Builder takes everything
	return b.String()
}

// Stop stops the node's process in order. Containers keep running.
func (n *Node) Stop() { n.stop() }

// PowerOff switches the machine off: its containers are gone, and nobody is
// told.
func (n *Node) PowerOff() {
	n.Disconnect()
	n.stop() // first, or it would restart the containers
	if n.host != nil {
		n.host.PowerOff()
	}
}

// Disconnect cuts the machine's network. Its router and containers still reach
// each other.
func (n *Node) Disconnect() { n.machine.setCut(true) }

// Reconnect restores the machine's network.
func (n *Node) Reconnect() { n.machine.setCut(false) }

// Block makes the node's requests to others fail, as a firewall would. Their requests to it still work, and so does gossip. Each call
// replaces the previous one, so without arguments it unblocks all.
func (n *Node) Block(others ...*Node) {
	var machines []*machine
	for _, other := range others {
		machines = append(machines, other.machine)
	}
	n.machine.setBlocked(machines)
}

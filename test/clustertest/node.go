package clustertest

import (
	"context"
	"errors"
	"net/netip"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"lattice/internal/memnet"
	"lattice/internal/netstack"
	"lattice/node/config"
)

// A Node is a machine with a process, which is either a brain or a cell.
type Node struct {
	t       testing.TB
	machine *machine
	host    *host // nil for a brain without a cell

	Name        string // in gossip
	API, SSH    string // the addresses of the node's brain, if any
	HTTP, HTTPS string // the addresses of the node's router, if any
	DataDir     string
	Config      *config.BrainConfig // for the next start; only set by New and AddBrain
	UpConfig    *config.UpConfig    // for the next start; only set by AddBrainWithCell
	flags       []string            // that it was started with
	run         func(ctx context.Context, ready func()) error
	stop        func() // waits until the process has ended; nil: it never ran
	hurries     bool   // see WithShortIntervals
}

// WithShortIntervals is a flag for New and AddCell that makes gossip, copies and leases several times as fast. On a
// busy machine, nodes then become suspect and leases end without a fault.
const WithShortIntervals = "--with-short-intervals"

// alertSpeed is how many times faster than usual alerts begin and end.
const alertSpeed = 10

// WithPeerPort is a flag for a cell that opens the port for other cells, without which the cell can't keep copies of
// volumes or grant leases.
const WithPeerPort = "--with-peer-port"

// replacePeerPort returns flags with a real flag instead of WithPeerPort.
func (n *Node) replacePeerPort(flags []string) []string {
	if i := slices.Index(flags, WithPeerPort); i >= 0 {
		addr := n.machine.freeAddr()
		n.machine.net.Expedite(netip.MustParseAddrPort(addr)) // for btrfs send and receive
		flags[i] = "--layers=" + addr
	}
	return flags
}

// configure applies the settings that have no flags to each role of a node.
func (c *Cluster) configure(n *Node, roles ...*config.Common) {
	for _, cfg := range roles {
		cfg.Net = netstack.Network{Stack: n.machine}
		cfg.SharesProcess = true
		cfg.AfterCommit = c.afterCommit
		cfg.AlertSpeed = alertSpeed
		cfg.ProbeInterval = probeInterval

		if n.hurries {
			cfg.ProbeInterval = 300 * time.Millisecond
			cfg.CopyInterval = 500 * time.Millisecond
			cfg.LeaseDuration = time.Second
		}
	}
}

// Start starts the node's process, powering the machine on if necessary, and returns when the process is ready.
func (n *Node) Start() {
	n.t.Helper()
	n.machine.SetCut(false)
	ctx, cancel := context.WithCancel(context.Background())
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
			if err != nil && (!n.machine.IsCut() || !errors.Is(err, syscall.EIO)) { // a test may cut the power of its disk
				n.t.Errorf("a node failed: %v", err)
			}
		case <-time.After(stateTimeout):
			n.t.Errorf("a node didn't stop within %v:\n%s", stateTimeout, stacks())
		}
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

// PowerOff switches the machine off: the containers are gone, and nobody is told.
func (n *Node) PowerOff() {
	n.Disconnect()
	n.stop() // first, or it would restart the containers
	if n.host != nil {
		n.host.PowerOff()
	}
}

// Disconnect cuts the machine's network. The machine's router and containers still reach each other.
func (n *Node) Disconnect() { n.machine.SetCut(true) }

// Reconnect restores the machine's network.
func (n *Node) Reconnect() { n.machine.SetCut(false) }

// Block makes the node's requests to others fail, as a firewall would. Requests in the other direction still work, and
// so do the packets of gossip. Each call replaces the previous list, so a call without arguments unblocks all.
func (n *Node) Block(others ...*Node) {
	var machines []*memnet.Host
	for _, other := range others {
		machines = append(machines, other.machine.Host)
	}
	n.machine.Block(machines...)
}

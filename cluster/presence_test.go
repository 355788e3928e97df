package cluster_test

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/cluster"
)

// A port that is open but never served is what a stalled process looks like from outside.
func TestSlowIsNotDead(t *testing.T) {
	t.Parallel()
	nodes := together(t, 2)
	p := &cluster.Presence{
		Cluster: nodes[0].Cluster, Needed: func(string) bool { return true }, EmitEvent: func(app.Event) {},
		PrivateAddress: func(string) netip.Addr { return netip.Addr{} },
	}

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { must(t, p.Run(ctx)) })
	defer running.Wait()
	defer cancel()

	await := func(what string, ok func([]app.Cell) bool) {
		t.Helper()
		for limit := time.After(time.Minute); ; {
			changed := p.Changed()
			if ok(p.Cells()) {
				return
			}
			select {
			case <-changed:
			case <-limit:
				t.Fatalf("timeout: %s; got %+v", what, p.Cells())
			}
		}
	}
	await("both cells", func(all []app.Cell) bool { return len(all) == 2 })

	must(t, nodes[1].Close())
	stalled, err := net.Listen("tcp", nodes[1].Addr())
	must(t, err)
	defer stalled.Close()
	await("b is slow", func(all []app.Cell) bool { return slices.ContainsFunc(all, app.Cell.Slow) })
	time.Sleep(time.Second) // longer than a dead cell gets
	if all := p.Staying(); len(all) != 2 || !all[1].Slow() || time.Until(all[1].SlowUntil) < 30*time.Second {
		t.Errorf("got %+v, want b to have most of a minute left", all)
	}

	must(t, stalled.Close()) // it is killed
	await("b is dead", func(all []app.Cell) bool { return len(all) == 1 })
	a, hasA := p.Cell("cell-a")
	if _, hasB := p.Cell("cell-b"); !hasA || a.State != app.CellAlive || hasB {
		t.Errorf("Cell returns %+v for a, and %v for b", a, hasB)
	}
	if !p.MachineRuns("cell-b") || p.MachineRuns("unknown") {
		t.Error("only the machine of b runs")
	}
}

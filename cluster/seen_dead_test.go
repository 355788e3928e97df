package cluster_test

import (
	"context"
	"net/netip"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/cluster"
)

func TestDeathsCountOnlyWithAMajority(t *testing.T) {
	t.Parallel()
	nodes := together(t, 3)
	p := &cluster.Presence{
		Cluster: nodes[0].Cluster, Needed: func(string) bool { return true }, EmitEvent: func(app.Event) {},
		PrivateAddress: func(string) netip.Addr { return netip.Addr{} },
		Brains:         func() []app.Brain { return []app.Brain{{Name: "a"}, {Name: "b"}, {Name: "c"}} },
	}

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { must(t, p.Run(ctx)) })
	defer running.Wait()
	defer cancel()

	awaitCells := func(n int) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); len(p.Cells()) != n; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("got %+v, want %d cells", p.Cells(), n)
			}
		}
	}

	awaitCells(3)
	must(t, nodes[2].Close())
	awaitCells(2)
	if !p.SeenDead("cell-c") || p.SeenDead("cell-b") || p.SeenDead("unknown") {
		t.Error("only c has died")
	}

	must(t, nodes[1].Close())
	awaitCells(1)
	if p.SeenDead("cell-c") || p.SeenDead("cell-b") {
		t.Error("a node that is alone can't know who is cut off")
	}
}

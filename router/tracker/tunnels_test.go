package tracker

import (
	"slices"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

func TestNeedsHostPorts(t *testing.T) {
	now := time.Now()
	at := func(s int) time.Time { return now.Add(time.Duration(s) * time.Second) }
	tr := NewTunnels("local", now)
	check := func(what, cell string, second int, want string) {
		t.Helper()
		needs, certain := tr.NeedsHostPorts(cell, at(second))
		if got := map[bool]string{true: "open", false: "closed"}[needs] + map[bool]string{false: "?"}[certain]; got != want {
			t.Errorf("%s: got %s, want %s", what, got, want)
		}
	}

	reports := func(cell string, reached ...string) {
		tr.ApplyReport(wire.RouterReport{Cell: cell, Tunnels: reached})
	}
	check("the only machine, just started", "local", 1, "closed?")
	check("the only machine", "local", 60, "closed")
	check("the brain's router may still report", "a", 1, "open?")
	check("the brain's router reports nothing", "a", 60, "open")
	tr.SetReached("local", []string{"a"})
	check("it was needed a moment ago", "a", 61, "open?")
	check("the brain's router reaches it", "a", 90, "closed")

	tr.SetRouters([]string{"gate"}, at(100))
	check("a new router", "a", 101, "open?")
	tr.ApplyReport(wire.RouterReport{Cell: "gate"})
	check("a router that never reports", "a", 120, "open")
	reports("gate", "local")
	check("a router reaches another cell only", "a", 121, "open")
	check("the other cell", "local", 121, "closed")
	check("its own cell", "gate", 121, "open") // the brain's router doesn't reach it
	reports("gate", "local", "a")
	tr.SetRouters([]string{"gate"}, at(150))
	check("all routers reach it", "a", 151, "closed")
	tr.ApplyReport(wire.RouterReport{Cell: "gate", Tunnels: []string{}})
	check("no longer", "a", 152, "open")
	tr.SetRouters(nil, at(200))
	check("the router is gone", "a", 201, "closed")
}

func TestDisconnectedCellIsNotBlamedOnTheTunnel(t *testing.T) {
	tr := NewTunnels("a", time.Now())
	tr.SetReached("a", nil)
	tr.SetReached("b", nil)

	cells := []app.Cell{
		{ID: "a", State: app.CellAlive},
		{ID: "b", State: app.CellAlive, DisconnectedSince: time.Now()},
		{ID: "c", State: app.CellAlive},
	}
	tr.AddUnreachable(cells, nil)
	if !slices.Equal(cells[0].Unreachable, []string{"c"}) || len(cells[1].Unreachable) > 0 {
		t.Errorf("a doesn't reach %v, and b doesn't reach %v", cells[0].Unreachable, cells[1].Unreachable)
	}
}

// Package schedulertest runs a real scheduler for tests that play the part of the cells.
package schedulertest

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler"
)

// WebApp returns an app with n instances of 256 MiB each.
func WebApp(n int) app.App {
	return app.App{
		Name:      "web",
		Spec:      app.Spec{Image: "img", MemoryMB: 256},
		Scale:     app.Scale{Instances: n},
		AppStatus: app.AppStatus{Revision: 1},
	}.WithDefaults()
}

// AliveCell returns a live cell with memoryMB MiB of memory.
func AliveCell(id string, memoryMB int) app.Cell {
	return app.Cell{ID: id, Zone: "z1", State: app.CellAlive, Capacity: app.Resources{MemoryMB: memoryMB, DiskMB: 1000, Containers: 100}}
}

// Members is a list of cells that a test can change, instead of gossip.
type Members struct {
	mu      sync.Mutex
	cells   []app.Cell
	changed chan struct{}
}

// NewMembers returns a list of these cells.
func NewMembers(cs ...app.Cell) *Members {
	return &Members{cells: cs, changed: make(chan struct{})}
}

// Get is a scheduler.Members.
func (g *Members) Get() ([]app.Cell, <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.cells, g.changed
}

// Set replaces the cells.
func (g *Members) Set(cs ...app.Cell) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cells = cs
	close(g.changed)
	g.changed = make(chan struct{})
}

// Start runs a Scheduler until the test ends.
func Start(t *testing.T, s scheduler.Store, g *Members, grace time.Duration) *scheduler.Scheduler {
	t.Helper()
	return StartWith(t, scheduler.Config{Store: s, Members: g.Get, RestartGrace: grace})
}

// StartWith is Start with any Config. At the end of the test, it checks that the feed of changes has missed nothing.
func StartWith(t *testing.T, cfg scheduler.Config) *scheduler.Scheduler {
	t.Helper()
	cfg.Domain = "d.test"
	cfg.Log = slog.New(slog.DiscardHandler)

	sch, err := scheduler.New(cfg)
	if err != nil {
		t.Fatal(err)
	}

	checkFeed(t, sch)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- sch.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	return sch
}

// Until waits up to a minute for a condition on the state of the scheduler.
func Until(t *testing.T, s *scheduler.Scheduler, what string, ok func() bool) {
	t.Helper()
	limit := time.After(time.Minute)
	for {
		changed := s.Changed()
		if ok() {
			return
		}
		select {
		case <-changed:
		case <-limit:
			t.Fatalf("not within a minute: %s; now %+v", what, s.Statuses())
		}
	}
}

// PlacedOn returns the cells of an app's instances, separated by spaces, or the text of an error.
func PlacedOn(s *scheduler.Scheduler, name string) string {
	st, err := s.Status(name)
	if err != nil {
		return err.Error()
	}
	var on []string
	for _, in := range st.Instances {
		on = append(on, in.Cell)
	}
	return strings.Join(on, " ")
}

// ReportRunning reports all assigned instances of a cell as running, and returns its desired
// state.
func ReportRunning(t *testing.T, s *scheduler.Scheduler, cell string) wire.CellDesiredState {
	t.Helper()
	w, err := s.DesiredState(cell)
	if err != nil {
		t.Fatal(err)
	}

	r := wire.CellReport{Cell: cell}
	for _, as := range w.Assignments {
		r.Instances = append(r.Instances, app.Instance{ID: as.ID, App: as.App.Name, Index: as.Index, Cell: cell, State: app.Running})
	}

	if err := s.Report(r); err != nil {
		t.Fatal(err)
	}
	return w
}

// AsAdmin returns the test's context with all rights.
func AsAdmin(t testing.TB) context.Context {
	return app.WithPrincipal(t.Context(), app.System())
}

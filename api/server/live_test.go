package server

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/changes"
	"lattice/scheduler"
	"lattice/scheduler/placement"
)

// discardStore is a scheduler.Store that keeps nothing.
type discardStore struct{}

func (discardStore) ID() string                    { return "store" }
func (discardStore) Load() (app.StoreState, error) { return app.StoreState{}, nil }
func (discardStore) Commit(app.StoreChange) error  { return nil }

// schedulerBackend has what a liveFeed needs of Apps and Cells.
type schedulerBackend struct {
	backend
	s *scheduler.Scheduler
}

type backend interface {
	Apps
	cells
}

// cells is Cells with a name that its method doesn't have.
type cells interface{ Cells }

func (b schedulerBackend) Subscribe(keys ...changes.Key) *changes.Feed { return b.s.Subscribe(keys...) }
func (b schedulerBackend) StatusesOf(names []string) ([]app.Status, []string) {
	return b.s.StatusesOf(names)
}
func (b schedulerBackend) ProjectStatuses(p string) []app.Status        { return b.s.ProjectStatuses(p) }
func (b schedulerBackend) Cells() []app.Cell                            { return b.s.Cells() }
func (b schedulerBackend) InstanceCounts() map[string]app.InstanceCount { return b.s.InstanceCounts() }

// largeCluster returns a scheduler with running instances of many apps, and the last report
// of each cell.
func largeCluster(b *testing.B, cells, perCell int) (*scheduler.Scheduler, []wire.CellReport) {
	const perApp = 20
	all := make([]app.Cell, cells)
	for i := range all {
		all[i] = app.Cell{
			ID: fmt.Sprintf("cell-%04d", i), State: app.CellAlive, Capacity: app.Resources{MemoryMB: 64 << 10, DiskMB: 1 << 20, Containers: 600},
		}
	}

	s, err := scheduler.New(scheduler.Config{Store: discardStore{}, Members: func() ([]app.Cell, <-chan struct{}) { return all, nil },
		RestartGrace: time.Minute, Placement: placement.Options{MaxStartsPerCell: 1000}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}

	for i := range cells * perCell / perApp {
		a := app.App{Name: fmt.Sprintf("app-%05d", i), Spec: app.Spec{Image: "img", MemoryMB: 128}, Scale: app.Scale{Instances: perApp}}
		if _, err := s.Create(b.Context(), a.WithDefaults()); err != nil {
			b.Fatal(err)
		}
	}

	ctx, cancel := context.WithCancel(b.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()

	for placed := 0; placed < cells*perCell; {
		changed := s.Changed()
		placed = 0
		for _, n := range s.InstanceCounts() {
			placed += n.Claimed
		}
		if placed < cells*perCell {
			<-changed
		}
	}
	cancel()
	<-done
	reports := make([]wire.CellReport, cells)
	for i, c := range all {
		w, err := s.DesiredState(c.ID)
		if err != nil {
			b.Fatal(err)
		}

		reports[i].Cell = c.ID
		for _, as := range w.Assignments {
			reports[i].Instances = append(reports[i].Instances, app.Instance{
				ID: as.ID, App: as.App.Name, Index: as.Index, Cell: c.ID, State: app.Running, Revision: 1, MemoryBytes: 1 << 20,
			})
		}

		if err := s.Report(reports[i]); err != nil {
			b.Fatal(err)
		}
	}

	return s, reports
}

// BenchmarkLive measures an update of the dashboard after one of 50,000 instances has
// crashed or recovered, with five updates a second.
func BenchmarkLive(b *testing.B) {
	s, reports := largeCluster(b, 1000, 50)
	back := schedulerBackend{s: s}
	f := newLiveFeed(app.AdminToken(), "", &Config{Apps: back, Cells: back})
	now := time.Now()
	_, seq, _ := f.eventsSince(0, now)

	for b.Loop() {
		r := &reports[rand.IntN(len(reports))]
		r.Instances = slices.Clone(r.Instances)
		in := &r.Instances[rand.IntN(len(r.Instances))]
		if in.State == app.Running {
			in.State = app.Crashed
		} else {
			in.State = app.Running
		}
		if err := s.Report(*r); err != nil {
			b.Fatal(err)
		}

		now = now.Add(liveInterval)
		events, next, _ := f.eventsSince(seq, now)
		if len(events) != 1 {
			b.Fatalf("got %d events", len(events))
		}
		seq = next
	}
}

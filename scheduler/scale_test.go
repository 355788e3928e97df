package scheduler

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/changes"
	"lattice/scheduler/placement"
)

// discardStore is a Store that discards all changes, so that only the scheduler is measured.
type discardStore struct{}

func (discardStore) ID() string                    { return "store" }
func (discardStore) Load() (app.StoreState, error) { return app.StoreState{}, nil }
func (discardStore) Commit(app.StoreChange) error  { return nil }

// largeCluster is a Scheduler with a thousand cells on which all instances are running.
type largeCluster struct {
	*Scheduler
	cells   []app.Cell
	reports map[string]wire.CellReport
	feed    *changes.Feed
}

func newLargeCluster(b testing.TB, apps, each int) *largeCluster {
	l := &largeCluster{reports: map[string]wire.CellReport{}}
	for i := range 1000 {
		l.cells = append(l.cells, app.Cell{ID: fmt.Sprintf("cell-%04d", i), Zone: fmt.Sprint("z", i%4), State: app.CellAlive,
			Capacity: app.Resources{MemoryMB: 64 << 10, DiskMB: 1 << 20, Containers: 600}})
	}

	changed := make(chan struct{})
	s, err := New(Config{Store: discardStore{},
		Members: func() ([]app.Cell, <-chan struct{}) { return l.cells, changed }, RestartGrace: time.Minute,
		Placement: placement.Options{MaxStartsPerCell: 64}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}

	l.Scheduler = s
	l.feed = s.Subscribe(changes.Key{Kind: changes.Routes})
	for i := range apps {
		if _, err := s.Create(app.WithPrincipal(context.Background(), app.System()), app.App{
			Name: fmt.Sprintf("app-%05d", i), Spec: app.Spec{Image: "img", MemoryMB: 128}, Scale: app.Scale{Instances: each},
		}.WithDefaults()); err != nil {
			b.Fatal(err)
		}
	}

	for placed := -1; placed != len(s.placements); {
		placed = len(s.placements)
		l.plan(b)
		for _, c := range l.cells {
			l.reportRunning(b, c.ID)
		}
	}

	if len(s.placements) != apps*each {
		b.Fatal(len(s.placements))
	}

	l.plan(b)
	return l
}

func (l *largeCluster) plan(b testing.TB) {
	if err := l.planAndCommit(l.cells); err != nil {
		b.Fatal(err)
	}
	names, _ := l.feed.Next()
	l.StatusesOf(names[changes.Routes])
}

// reportRunning reports all assigned instances of a cell as running.
func (l *largeCluster) reportRunning(b testing.TB, cell string) {
	w, err := l.DesiredState(cell)
	if err != nil {
		b.Fatal(err)
	}

	r := wire.CellReport{Cell: cell}
	for _, as := range w.Assignments {
		r.Instances = append(r.Instances, app.Instance{ID: as.ID, App: as.App.Name, Index: as.Index, Cell: cell, State: app.Running, Revision: 1})
	}

	l.reports[cell] = r
	if err := l.Report(r); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkReport measures a report in which one instance has crashed or recovered, with the
// resulting plan and route update.
func BenchmarkReport(b *testing.B) {
	for _, apps := range []int{500, 2500} {
		b.Run(fmt.Sprint(20*apps), func(b *testing.B) {
			l := newLargeCluster(b, apps, 20)
			for b.Loop() {
				cell := l.cells[rand.IntN(len(l.cells))].ID
				r := l.reports[cell]
				r.Instances = append([]app.Instance(nil), r.Instances...)
				if in := &r.Instances[rand.IntN(len(r.Instances))]; in.State == app.Running {
					in.State = app.Crashed
					in.Crashes = in.Crashes + 1
				} else {
					in.State = app.Running
				}

				l.reports[cell] = r
				if err := l.Report(r); err != nil {
					b.Fatal(err)
				}
				l.plan(b)
			}
		})
	}
}

// BenchmarkDeploy deploys 50,000 instances on empty cells until all are running.
func BenchmarkDeploy(b *testing.B) {
	for b.Loop() {
		newLargeCluster(b, 2500, 20)
	}
}

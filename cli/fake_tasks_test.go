package cli

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/changes"
	"lattice/scheduler"
	"lattice/store"
)

// newFakeTasks returns the real thing for tasks and schedules, with a cell that
// plays them in place of running them. Their commands are words:
//
//	say TEXT     prints a line; complain TEXT to stderr
//	result TEXT  is in the result file
//	exit CODE    ends; without it the task runs until it is cancelled
func newFakeTasks(t testing.TB, b *fakeBrain, done func(func())) *scheduler.Scheduler {
	t.Helper()
	st, err := store.Open(filepath.Join(t.TempDir(), "brain.db"))
	if err != nil {
		t.Fatal(err)
	}

	cell := app.Cell{ID: "cell-1", State: app.CellAlive, Capacity: app.Resources{MemoryMB: 1024, DiskMB: 1024, Containers: 10}}
	s, err := scheduler.New(scheduler.Config{
		Store: st, Domain: "lattice.test", RestartGrace: time.Minute, Log: slog.New(slog.DiscardHandler),
		Members: func() ([]app.Cell, <-chan struct{}) { return []app.Cell{cell}, nil },
	})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	var parts sync.WaitGroup
	parts.Go(func() { _ = s.Run(ctx) })
	p := fakeCell{brain: b, tasks: s, runs: map[string]*app.Instance{}}
	parts.Go(func() { p.run(ctx) })

	parts.Go(func() {
		for {
			changed := s.Changed()
			b.mu.Lock()
			b.notifyChanged()
			b.mu.Unlock()
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	})

	done(func() {
		cancel()
		parts.Wait()
		if err := st.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// A fakeCell is a cell for tasks.
type fakeCell struct {
	brain *fakeBrain
	tasks *scheduler.Scheduler
	runs  map[string]*app.Instance // by attempt
}

func (c *fakeCell) run(ctx context.Context) {
	feed := c.tasks.Subscribe(changes.Key{Kind: changes.DesiredState, Name: "cell-1"})
	defer feed.Close()

	for {
		changed := feed.Changed()
		if w, err := c.tasks.DesiredState("cell-1"); err == nil {
			c.reconcile(w)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// reconcile plays what is new, and stops what is no longer wanted.
func (c *fakeCell) reconcile(w wire.CellDesiredState) {
	for id := range c.runs {
		if !slices.ContainsFunc(w.Tasks, func(as wire.Assignment) bool { return as.ID == id }) {
			delete(c.runs, id)
		}
	}

	for _, as := range w.Tasks {
		if c.runs[as.ID] == nil {
			c.runs[as.ID] = &app.Instance{ID: as.ID, App: as.App.Name, Cell: "cell-1",
				GUID: "g-" + as.ID, State: app.Running, Task: &app.AttemptStatus{StartedAt: time.Now().UTC()}}
			c.report()
			c.play(as)
		}
	}
	c.report()
}

func (c *fakeCell) report() {
	r := wire.CellReport{Cell: "cell-1"}
	for _, in := range c.runs {
		r.Instances = append(r.Instances, *in)
	}
	_ = c.tasks.Report(r)
}

func (c *fakeCell) play(as wire.Assignment) {
	in := *c.runs[as.ID]
	run := *in.Task
	in.Task = &run

	for i, word := range as.App.Command {
		next := append(as.App.Command, "")[i+1]
		switch word {
		case "say", "complain":
			stream := app.Stdout
			if word == "complain" {
				stream = app.Stderr
			}
			run.LastLogSeq++
			c.brain.mu.Lock()
			c.brain.addLine(as.App.Name, app.LogLine{GUID: in.GUID, Text: next, Stream: stream})
			c.brain.notifyChanged()
			c.brain.mu.Unlock()
		case "result":
			run.Result = next
		case "exit":
			code, _ := strconv.Atoi(next)
			in.State = app.Completed
			run.EndedAt = time.Now().UTC()
			run.ExitCode = &code
			run.Failed = code != 0
			if run.Failed {
				in.Reason = "exited with code " + next
			}
		}
	}
	c.runs[as.ID] = &in
}

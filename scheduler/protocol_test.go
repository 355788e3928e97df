package scheduler_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	"lattice/scheduler"
	"lattice/store/storetest"
)

func cellWith(id string, p app.PeerProtocol) app.Cell {
	c := aliveCell(id, 4096)
	c.Protocol = p
	return c
}

func TestChangesWaitForAnUnsupportedBrain(t *testing.T) {
	ctx := asAdmin(t)
	var protocol atomic.Int32
	protocol.Store(int32(app.UnnumberedProtocol))
	s := startWith(t, scheduler.Config{
		Store: storetest.Open(t), Members: newFakeMembers(aliveCell("a", 4096)).Get,
		Brains: func() []app.Brain {
			return []app.Brain{{Name: "a"}, {Name: "b", Protocol: app.PeerProtocol(protocol.Load())}}
		},
	})

	_, appErr := s.Create(ctx, webApp(1))
	forkErr := s.AddFork(app.Project{Name: "staging", Fork: &app.Fork{Parent: "shop", State: app.ForkReady}}, nil)
	for _, err := range []error{appErr, forkErr} {
		if !errors.Is(err, app.ErrConflict) || !strings.Contains(err.Error(), "brain b") {
			t.Errorf("got %v, want advice to upgrade brain b", err)
		}
	}

	protocol.Store(int32(app.OldestProtocol))
	if _, err := s.Create(ctx, webApp(1)); err != nil {
		t.Errorf("after the upgrade: %v", err)
	}
}

func TestUnsupportedCellGetsNothing(t *testing.T) {
	members := newFakeMembers(cellWith("a", app.OldestProtocol-1), cellWith("b", app.OldestProtocol))
	s := start(t, storetest.Open(t), members, time.Minute)
	web := app.App{Name: "web", Spec: app.Spec{Image: "lattice/hello"}, Scale: app.Scale{Instances: 2}}
	if _, err := s.Create(asAdmin(t), web.WithDefaults()); err != nil {
		t.Fatal(err)
	}

	until(t, s, "web is on the supported cell", func() bool { return placedOn(s, "web") == "b b" })
	if _, err := s.DesiredState("a"); err == nil || !strings.Contains(err.Error(), app.OldestVersion) {
		t.Errorf("got %v, want the way to upgrade", err)
	}
}

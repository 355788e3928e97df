package scheduler_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/store/storetest"
)

func cellWith(id string, p app.PeerProtocol) app.Cell {
	c := aliveCell(id, 4096)
	c.Protocol = p
	return c
}

func TestNewFeaturesWaitForAllCells(t *testing.T) {
	ctx := asAdmin(t)
	members := newFakeMembers(cellWith("a", app.Protocol2))
	s := start(t, storetest.Open(t), members, time.Minute)
	change := func(p app.PeerProtocol) {
		members.Set(cellWith("a", p))
		until(t, s, "the protocol is known", func() bool { return len(s.Cells()) == 1 && s.Cells()[0].Protocol == p })
	}
	web := app.App{Name: "web", Spec: app.Spec{Image: "lattice/hello"}}.WithDefaults()
	web.AllowOverlap = true

	change(app.Protocol2)
	if _, err := s.Create(ctx, web); !errors.Is(err, app.ErrConflict) || !strings.Contains(err.Error(), "cell a") {
		t.Fatalf("got %v, want advice to upgrade cell a", err)
	}

	change(app.Protocol3)
	if _, err := s.Create(ctx, web); err != nil {
		t.Fatalf("after the upgrade: %v", err)
	}

	change(app.Protocol2)
	if _, err := s.Scale(ctx, "web", 2); err != nil {
		t.Errorf("an old cell has returned, and blocks an app that has the feature already: %v", err)
	}
}

func TestUnsupportedCellGetsNothing(t *testing.T) {
	members := newFakeMembers(cellWith("a", app.Protocol1), cellWith("b", app.Protocol2))
	s := start(t, storetest.Open(t), members, time.Minute)
	web := app.App{Name: "web", Spec: app.Spec{Image: "lattice/hello"}, Scale: app.Scale{Instances: 2}}
	if _, err := s.Create(asAdmin(t), web.WithDefaults()); err != nil {
		t.Fatal(err)
	}

	until(t, s, "web is on the supported cell", func() bool { return placedOn(s, "web") == "b b" })
	if _, err := s.DesiredState("a"); err == nil || !strings.Contains(err.Error(), app.UpgradePath) {
		t.Errorf("got %v, want the way to upgrade", err)
	}
}

package scheduler_test

import (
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

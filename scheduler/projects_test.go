package scheduler_test

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"lattice/app"
	"lattice/store/storetest"
)

func TestProjectSettingsOutliveApps(t *testing.T) {
	st := storetest.Open(t)
	s := start(t, st, newFakeMembers(aliveCell("a", 4096)), time.Minute)
	allow := func(what ...app.Permission) func(app.Project) app.Project {
		return func(p app.Project) app.Project {
			p.Allowed = what
			return p
		}
	}

	if _, err := s.ChangeProject(asAdmin(t), "shop", allow("everything")); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("an unknown permission: got %v", err)
	}
	if _, err := s.ChangeProject(asAdmin(t), "Shop!", allow()); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("an invalid name: got %v", err)
	}

	for _, name := range []string{"db.shop", "web"} {
		if _, err := s.Create(asAdmin(t), app.App{Name: name, Spec: app.Spec{Image: "x"}}.WithDefaults()); err != nil {
			t.Fatal(err)
		}
	}

	if _, err := s.ChangeProject(asAdmin(t), "shop", allow(app.PermissionPorts)); err != nil {
		t.Fatal(err)
	}
	if _, err := s.ChangeProject(asAdmin(t), "empty", allow()); err != nil {
		t.Fatal(err)
	}

	shop := app.Project{Name: "shop", Allowed: []app.Permission{app.PermissionPorts}}
	if got, want := s.Projects(), []app.Project{{Name: "default"}, shop}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if err := s.Remove(asAdmin(t), "db.shop", false); err != nil {
		t.Fatal(err)
	}

	again := start(t, st, newFakeMembers(aliveCell("a", 4096)), time.Minute)
	if got, want := again.Projects(), []app.Project{{Name: "default"}, shop}; !reflect.DeepEqual(got, want) {
		t.Errorf("after a restart: got %+v, want %+v", got, want)
	}
}

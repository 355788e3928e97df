package scheduler_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"lattice/app"
	"lattice/scheduler"
	"lattice/store/storetest"
)

func TestClientsConnectAtTheSameTime(t *testing.T) {
	s := startWith(t, scheduler.Config{Store: storetest.Open(t), Members: newFakeMembers().Get})
	create := func(name string) {
		t.Helper()
		a := app.App{Name: name, Spec: app.Spec{Image: "lattice/hello"}}
		if name == "db.reports" {
			a.Clients = []string{"old"} // all apps of a project
		}
		if _, err := s.Create(asAdmin(t), a.WithDefaults()); err != nil {
			t.Fatal(err)
		}
	}

	create("db.reports")
	want := []string{"old"}
	var all sync.WaitGroup
	for i := range 20 {
		client := fmt.Sprintf("web%02d", i)
		create(client)
		want = append(want, client+".default")
		all.Go(func() {
			if _, err := s.SetClient(asAdmin(t), "db.reports", client, true); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	clients := func() []string {
		now, err := s.Status("db.reports")
		if err != nil {
			t.Fatal(err)
		}
		return slices.Sorted(slices.Values(now.App.Clients))
	}

	if got := clients(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if _, err := s.SetClient(asAdmin(t), "db.reports", "nobody.old", true); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("an app that doesn't exist: %v", err)
	}

	for _, client := range []string{"nobody.old", "web00"} {
		if _, err := s.SetClient(asAdmin(t), "db.reports", client, false); err != nil {
			t.Error(err)
		}
	}

	if got := clients(); !slices.Equal(got, want[2:]) {
		t.Errorf("after disconnecting: got %v, want %v", got, want[2:])
	}
}

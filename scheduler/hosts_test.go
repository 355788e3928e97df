package scheduler_test

import (
	"errors"
	"strings"
	"testing"

	"lattice/app"
	"lattice/scheduler"
	"lattice/store/storetest"
)

// A host name belongs to one project: others are refused it, unless it is only their default.
func TestHostsBelongToOneProject(t *testing.T) {
	s := startWith(t, scheduler.Config{Store: storetest.Open(t), Members: newFakeMembers().Get})
	create := func(name string, hosts ...string) (app.App, error) {
		a := app.App{Name: name, Spec: app.Spec{Image: "x"}}
		for _, h := range hosts {
			a.Routes = append(a.Routes, app.Route{Host: h})
		}
		return s.Create(asAdmin(t), a)
	}

	for name, hosts := range map[string][]string{"db-shop": nil, "web": {"www.example.com"}, "api": {"www.example.com"}} {
		if _, err := create(name, hosts...); err != nil {
			t.Fatal(err)
		}
	}

	for _, host := range []string{"www.example.com", "db-shop", "db-shop.d.test"} {
		_, err := create("other.shop", host)
		if !errors.Is(err, app.ErrInvalid) || !strings.Contains(err.Error(), "in another project") {
			t.Errorf("%s: got %v", host, err)
		}
	}

	db, err := create("db.shop")
	if err != nil || !strings.HasPrefix(db.DefaultHost(0), "db-shop-") {
		t.Fatalf("got the host %s, %v", db.DefaultHost(0), err)
	}

	db.Instances = 2
	if again, err := s.Update(asAdmin(t), db, app.RolloutOptions{}); err != nil || again.DefaultHost(0) != db.DefaultHost(0) {
		t.Errorf("after an update the host is %s, %v", again.DefaultHost(0), err)
	}

	web, err := create("web.shop")
	if err != nil || web.DefaultHost(0) != "web-shop" {
		t.Fatalf("got the host %s, %v", web.DefaultHost(0), err)
	}

	web.Routes = []app.Route{{Host: "www.example.com"}}
	if _, err := s.Update(asAdmin(t), web, app.RolloutOptions{}); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("update to the host of another project: got %v", err)
	}
}

// Tasks, schedules and rollbacks pass the same check as apps.
func TestEveryWayInChecksNames(t *testing.T) {
	s := startWith(t, scheduler.Config{
		Store: storetest.Open(t), Members: newFakeMembers().Get, EditedProjects: func() []string { return []string{"shop", "shop-2"} },
	})
	ann := app.WithPrincipal(t.Context(), app.ProjectPrincipal("shop"))
	task := app.Task{Name: "job.shop", App: app.App{Spec: app.Spec{Image: "x"}, Routing: app.Routing{Networks: []string{"bank_default"}}}}
	if _, err := s.CreateTask(ann, task.WithDefaults()); !errors.Is(err, app.ErrForbidden) {
		t.Errorf("a task in the network of bank: got %v", err)
	}
	if _, err := s.CreateSchedule(ann, app.Schedule{Name: "nightly.shop", Cron: "0 0 * * *", Task: task}); !errors.Is(err, app.ErrForbidden) {
		t.Errorf("a schedule in the network of bank: got %v", err)
	}

	web, err := s.Create(asAdmin(t), app.App{Name: "web.shop", Spec: app.Spec{Image: "x", Ports: []int{2}}})
	if err != nil {
		t.Fatal(err)
	}

	web.Ports = []int{8080}
	if _, err := s.Update(ann, web, app.RolloutOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Rollback(ann, web.Name, 1); !errors.Is(err, app.ErrForbidden) {
		t.Errorf("back to the host web-shop-2: got %v", err)
	}
}

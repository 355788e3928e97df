package inspect

import (
	"fmt"
	"testing"
	"time"

	"lattice/app"
)

func TestContainersShowOneInstanceForEachNumber(t *testing.T) {
	now := time.Unix(1e9, 0)
	kept := app.ContainerStatus{CreatedAt: now.Add(-time.Hour), StartedAt: now.Add(-5 * time.Minute)}
	old := app.Instance{Revision: 1, State: app.Running, ContainerStatus: kept}
	starting := old
	draining := old
	exited := old
	starting.Revision = 2
	starting.Unready = true
	starting.Health = app.HealthStarting
	draining.Draining = true
	exited.Index = 1
	exited.State = app.Completed
	exited.Exits = 1
	exited.LastExit = &app.Exit{Code: 3, At: now.Add(-2 * time.Minute)}
	web := app.App{Name: "web.shop", Spec: app.Spec{Compose: true}}
	web.Revision = 2
	failed := app.Instance{Revision: 3, State: app.Running, Health: app.HealthStarting}
	paused := old
	paused.Revision = 2
	paused.PausedFor = "a backup"

	former := app.App{Name: "db.shop", Scale: app.Scale{Instances: 1}, AppStatus: app.AppStatus{Stopped: true, CreatedAt: kept.CreatedAt}}
	for want, s := range map[string]app.Status{
		"shop-web-1 Up 5 minutes; ":                                      {App: web, Instances: []app.Instance{starting, old}},
		"shop-web-1 Up 5 minutes (health: starting); ":                   {App: web, Instances: []app.Instance{draining, starting}},
		"shop-web-1 Up 5 minutes; shop-web-2 Exited (3) 2 minutes ago; ": {App: web, Instances: []app.Instance{exited, old}},
		"shop-web-1 Up 5 minutes (Paused); ":                             {App: web, Instances: []app.Instance{paused, failed}},
		"shop-db-1 Exited (0) About an hour ago; ":                       {App: former},
		"": {App: web, Instances: []app.Instance{{State: app.Running, Stray: true}}},
	} {
		got := ""
		for _, c := range Containers([]app.Status{s}) {
			got += fmt.Sprintf("%s %s; ", c.Name(), c.StatusText(now))
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

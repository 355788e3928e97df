package clustertest_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/test/clustertest"
)

func TestLogsOfProjects(t *testing.T) { clustertest.Virtual(t, testLogsOfProjects) }

func testLogsOfProjects(t *testing.T) {
	c := clustertest.New(t)
	c.Program("talk", func(p *clustertest.Process) int {
		p.Println("hello")
		<-p.Stopped
		return 0
	})

	cell := c.AddCell("a")
	for _, name := range []string{"web", "web.shop", "db.shop"} {
		c.Create(name, 1, app.Spec{Command: []string{"talk"}, Check: app.Check{Type: app.CheckNone}})
	}

	apps := func(who *client.Client, project string) string {
		var names []string
		if err := who.LogsOfProject(t.Context(), project, api.LogOptions{Lines: -1}, func(l app.LogLine) error {
			names = append(names, l.App)
			return nil
		}); err != nil {
			return err.Error()
		}
		slices.Sort(names)
		return strings.Join(slices.Compact(names), " ")
	}
	c.Wait("all apps have lines", func() bool { return apps(c.Client, "*") == "db.shop web web.shop" })
	ann := addUser(t, c, "viewer", "shop")
	for project, want := range map[string]string{"*": "db.shop web.shop", "shop": "db.shop web.shop", "default": ""} {
		if got := apps(ann.Client, project); got != want {
			t.Errorf("of the project %s, a viewer of shop got %q, want %q", project, got, want)
		}
	}

	for _, name := range []string{"web", app.DebugLogApp} {
		if err := ann.LogsOfApps(t.Context(), []string{"db.shop", name}, api.LogOptions{}, nil); !errors.Is(err, app.ErrNotFound) {
			t.Errorf("of %s, a viewer of shop got %v", name, err)
		}
	}

	cell.PowerOff()
	c.Brain.Stop()
	c.Brain.Start()
	c.Wait("the lines of a dead cell are there after a restart", func() bool { return apps(c.Client, "default") == "web" })
}

package clustertest_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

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

func TestSlowAndFailingPaths(t *testing.T) { clustertest.Virtual(t, testSlowAndFailingPaths) }

func testSlowAndFailingPaths(t *testing.T) {
	c := clustertest.New(t)
	cell := c.AddCell("a", "--router")
	for _, name := range []string{"web.shop", "api.shop", "web.blog"} {
		c.Create(name, 1, app.Spec{})
	}
	c.Wait("the cell's router responds", func() bool { status, _ := cell.Get("web-blog", "/"); return status == 200 })

	began := time.Now()
	c.Get("web-shop", "/orders/17?token=secret")
	cell.Get("web-shop", "/orders/18")
	c.Get("api-shop", "/sleep/3s")
	c.Get("web-blog", "/sleep/9s")
	beforeFailure := time.Now()
	c.Get("web-shop", "/status/503")

	ann := addUser(t, c, "viewer", "shop")
	summary := func(names []string, until time.Time) string {
		sum, err := ann.RequestSummary(t.Context(), "shop", names, began, until)
		if err != nil {
			return err.Error()
		}

		text := fmt.Sprintf("%d requests, partial %q", sum.Requests, sum.Partial)
		for _, p := range sum.Slowest {
			if p.P95 > 1 {
				text += fmt.Sprintf(", %s %s took %.0fs", p.App, p.Pattern, p.P95)
			}
		}
		for _, p := range sum.Failing {
			text += fmt.Sprintf(", %s %s got %d", p.App, p.Pattern, p.LastFailureStatus)
		}
		return text
	}

	const slow, failed = ", api.shop /sleep/3s took 3s", ", web.shop /status/:id got 503"
	c.Wait("both routers' requests are summed up", func() bool { return summary(nil, time.Time{}) == "4 requests, partial []"+slow+failed })
	if got := summary([]string{"web.shop"}, time.Time{}); got != "3 requests, partial []"+failed {
		t.Errorf("of one app: got %s", got)
	}
	if got := summary(nil, beforeFailure); got != "3 requests, partial []"+slow {
		t.Errorf("before the failure: got %s", got)
	}

	if _, err := ann.RequestSummary(t.Context(), "blog", nil, began, time.Time{}); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("of another project: got %v", err)
	}
	if _, err := ann.RequestSummary(t.Context(), "shop", []string{"web.blog"}, began, time.Time{}); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("of another project's app: got %v", err)
	}

	for condition, want := range map[string]string{"status>=500": "/status/503", "duration>2s": "/sleep/3s", "path=/orders/17": "/orders/17"} {
		where, _ := app.ParseLogField(condition)
		got := ""
		search := api.LogOptions{Lines: -1, LogFilter: app.LogFilter{Where: []app.LogField{where}}}
		err := ann.LogsOfProject(t.Context(), "*", search, func(l app.LogLine) error {
			got += l.Request.Path
			return nil
		})
		if err != nil || got != want {
			t.Errorf("%s: got %q, want %q; %v", condition, got, want, err)
		}
	}

	c.Wait("the project has a history", func() bool {
		return strings.Contains(ann.read(t, c, "/api/v1/history?project=shop"), `"points":[[`)
	})
}

func TestLogsKeepBuildsApart(t *testing.T) { clustertest.Virtual(t, testLogsKeepBuildsApart) }

func testLogsKeepBuildsApart(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	for _, name := range []string{"web.shop", "build-server.shop", "build-1a2b.shop"} {
		c.Create(name, 1, app.Spec{})
		c.Wait("there is a line", func() bool { return hasLine(t, c, name, "listening") })
	}

	// A log that has a build's name, and belongs to no app, is treated as a build's.
	if err := c.RemoveApp(t.Context(), "build-1a2b.shop", false); err != nil {
		t.Fatal(err)
	}

	editor := addUser(t, c, "editor", "shop")
	for builds, want := range map[string]string{"true": "build-1a2b.shop", "false": "build-server.shop web.shop"} {
		c.Wait("builds="+builds+" has the lines of "+want, func() bool {
			text := editor.read(t, c, "/api/v1/logs?project=shop&builds="+builds)
			all := []string{"build-1a2b.shop", "build-server.shop", "web.shop"}
			return strings.Join(slices.DeleteFunc(all, func(name string) bool { return !strings.Contains(text, name) }), " ") == want
		})
	}
}

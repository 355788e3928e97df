package clustertest_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
)

// A logReceiver keeps the log lines that it gets as lines of JSON.
type logReceiver struct {
	*httptest.Server

	mu    sync.Mutex // guards what follows
	lines []app.LogLine
	away  bool
}

func newLogReceiver(t *testing.T) *logReceiver {
	r := &logReceiver{}
	r.Server = clustertest.NewServer(t, r)
	t.Cleanup(r.Close)
	return r
}

func (r *logReceiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.away || req.Header.Get("X-Key") != "s3cret-key" {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}

	for lines := bufio.NewScanner(req.Body); lines.Scan(); {
		var l app.LogLine
		if err := json.Unmarshal(lines.Bytes(), &l); err != nil {
			panic(err)
		}
		r.lines = append(r.lines, l)
	}
}

func (r *logReceiver) setAway(away bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.away = away
}

// texts returns the texts that apps have printed, without those that arrived twice.
func (r *logReceiver) texts() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []string
	for _, l := range r.lines {
		if text := l.App + ": " + l.Text; l.Source == app.SourceApp && !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	return strings.Join(all, "\n")
}

func TestLogDrains(t *testing.T) { clustertest.Virtual(t, testLogDrains) }

func testLogDrains(t *testing.T) {
	c := clustertest.New(t)
	say := make(chan string)
	c.Program("talk", func(p *clustertest.Process) int {
		for {
			select {
			case text := <-say:
				p.Println(text)
			case <-p.Stopped:
				return 0
			}
		}
	})

	c.AddCell("a")
	one, all := newLogReceiver(t), newLogReceiver(t)
	add := func(d app.LogDrain) {
		t.Helper()
		d.Headers = map[string]string{"X-Key": "s3cret-key"}
		for _, want := range []bool{true, false} {
			if changed, err := c.PutLogDrain(t.Context(), d, false); err != nil || changed != want {
				t.Fatalf("got %v, %v", changed, err)
			}
		}
	}

	add(app.LogDrain{Name: "one.shop", Apps: []string{"db.shop"}, LogReceiver: app.LogReceiver{URL: one.URL + "/s3cret-path"}})
	add(app.LogDrain{Name: "all", AllProjects: true, LogReceiver: app.LogReceiver{URL: all.URL}})
	talk := app.Spec{Command: []string{"talk"}, Check: app.Check{Type: app.CheckNone}}
	c.Create("web.shop", 1, talk)
	say <- "first"
	c.Wait("the line has arrived", func() bool { return all.texts() == "web.shop: first" })

	// While the receiver is away, lines wait, also over a restart of the brain.
	all.setAway(true)
	say <- "second"
	state := func(name string) (s app.LogDrainStatus) {
		drains, err := c.LogDrains(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		for _, d := range drains {
			if d.Name == name {
				s = d
			}
		}
		return s
	}
	c.Wait("the line waits", func() bool { return strings.Contains(state("all").Problem, "503") })
	c.Brain.Stop()
	say <- "third"
	c.Brain.Start()
	all.setAway(false)
	c.Wait("all lines have arrived", func() bool { return all.texts() == "web.shop: first\nweb.shop: second\nweb.shop: third" })
	c.Wait("nothing waits", func() bool { s := state("all"); return s.Problem == "" && s.Sent >= 3 && s.Dropped == 0 })
	if got := one.texts(); got != "" {
		t.Errorf("the receiver for db got %s", got)
	}
	if d := state("one.shop"); d.URL != one.URL+"/(hidden)" || d.Headers["X-Key"] != "(hidden)" {
		t.Errorf("got %+v", d)
	}

	for _, secret := range []string{"s3cret-key", "s3cret-path"} {
		if files := filesWith(t, c.Brain.DataDir, secret); len(files) > 0 {
			t.Errorf("%s is in %v", secret, files)
		}
	}

	ann := addUser(t, c, "editor", "shop")
	for _, tt := range []struct {
		what   string
		drain  app.LogDrain
		reason string
	}{
		{"without permission", app.LogDrain{Name: "x.shop"}, "'ltc project allow shop host-network'"},
		{"for all projects", app.LogDrain{Name: "x.shop", AllProjects: true}, "for all projects"},
		{"in another project", app.LogDrain{Name: "x"}, "not found"},
	} {
		tt.drain.URL = one.URL
		if _, err := ann.PutLogDrain(t.Context(), tt.drain, false); err == nil || !strings.Contains(err.Error(), tt.reason) {
			t.Errorf("%s, an editor got %v", tt.what, err)
		}
	}

	if _, err := c.ChangeProject(t.Context(), "shop", api.ProjectChange{Allow: []app.Permission{app.PermissionHostNetwork}}); err != nil {
		t.Fatal(err)
	}
	if _, err := ann.PutLogDrain(t.Context(), app.LogDrain{Name: "x.shop", LogReceiver: app.LogReceiver{URL: one.URL}}, false); err != nil {
		t.Errorf("with permission, an editor got %v", err)
	}
	if err := ann.RemoveLogDrain(t.Context(), "x.shop"); err != nil {
		t.Error(err)
	}
	if err := addUser(t, c, "editor").RemoveLogDrain(t.Context(), "all"); !errors.Is(err, app.ErrForbidden) {
		t.Errorf("an editor removes the drain for all projects: %v", err)
	}
	if err := c.RemoveLogDrain(t.Context(), "all"); err != nil {
		t.Error(err)
	}
}

package clustertest_test

import (
	"maps"
	"strings"
	"sync"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/app/sessions"
	"lattice/test/clustertest"
)

func TestRollout(t *testing.T) { clustertest.Virtual(t, testRollout) }

func testRollout(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	b := c.AddCell("b", "--router")
	c.Create("web", 4, app.Spec{Env: map[string]string{"GREETING": "old"}})
	c.Wait("the cell's router responds", func() bool { status, _ := b.Get("web", "/"); return status == 200 })
	stop := requestAll(t, "web", c.Brain, b)
	if _, err := c.UpdateApp(t.Context(), withGreeting(c, "new"), app.RolloutOptions{}, false); err != nil {
		t.Fatal(err)
	}

	c.Wait("the rollout has ended", func() bool { return c.Status("web").App.Rollout.Ended() })
	c.WaitRunning("web", 4)
	stop()
	if _, body := c.Get("web", "/"); !strings.HasPrefix(body, "new from") {
		t.Errorf("got %q", body)
	}

	// The next revision doesn't start.
	stop = requestAll(t, "web", c.Brain, b)
	broken := withGreeting(c, "broken")
	broken.Command = []string{"exit", "1"}
	if _, err := c.UpdateApp(t.Context(), broken, app.RolloutOptions{}, false); err != nil {
		t.Fatal(err)
	}
	c.Wait("the rollout has failed", func() bool { return c.Status("web").App.Rollout.State == app.RolloutFailed })
	c.WaitRunning("web", 4)
	stop()
	if _, body := c.Get("web", "/"); !strings.HasPrefix(body, "new from") {
		t.Errorf("after the failed rollout: got %q", body)
	}
}

// withGreeting returns the app web with another greeting.
func withGreeting(c *clustertest.Cluster, text string) app.App {
	a := c.Status("web").App
	a.Env = maps.Clone(a.Env)
	if a.Env == nil {
		a.Env = map[string]string{}
	}
	a.Env["GREETING"] = text
	return a
}

// requestAll sends requests to an app through several routers until stop is
// called. None may fail.
func requestAll(t *testing.T, name string, routers ...*clustertest.Node) (stop func()) {
	t.Helper()
	done := make(chan struct{})
	var clients sync.WaitGroup
	for _, router := range routers {
		clients.Go(func() {
			for n := 0; ; n++ {
				select {
				case <-done:
					return
				default:
				}
				if status, body := router.Get(name, "/sleep/5ms"); status != 200 {
					t.Errorf("request %d: got %d %s", n, status, body)
					return
				}
			}
		})
	}

	return func() { close(done); clients.Wait() }
}

func TestDrain(t *testing.T) { clustertest.Virtual(t, testDrain) }

func testDrain(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	b := c.AddCell("b")
	c.Create("web", 4, app.Spec{})
	stop := requestAll(t, "web", c.Brain)
	if err := c.Drain(t.Context(), "b", 0); err != nil {
		t.Fatal(err)
	}

	c.Wait("the cell is empty", func() bool { return b.Containers() == 0 })
	stop()
	if on := runningOn(c, "web"); on["a"] != 4 {
		t.Errorf("got %v", on)
	}
	if err := c.Undrain(t.Context(), "b"); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Scale(t.Context(), "web", 8); err != nil {
		t.Fatal(err)
	}
	c.Wait("the cell gets new instances", func() bool { return runningOn(c, "web")["b"] > 0 })
}

func TestEvacuateOnStop(t *testing.T) { clustertest.Virtual(t, testEvacuateOnStop) }

func testEvacuateOnStop(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	b := c.AddCell("b", "--drain-on-stop")
	c.Create("web", 2, app.Spec{})
	stop := requestAll(t, "web", c.Brain)
	b.Stop()
	stop()
	if n := b.Containers(); n != 0 {
		t.Errorf("%d containers are left", n)
	}

	b.Start()
	c.Wait("the cell accepts instances again", func() bool { s := c.Cell("b"); return s.State == app.CellAlive && !s.Draining })
}

//test:race
func TestSessions(t *testing.T) {
	clustertest.Virtual(t, testSessions)
}

func testSessions(t *testing.T) {
	c := clustertest.New(t)
	c.Expedite()
	c.AddCell("a")
	c.Create("web", 1, app.Spec{})

	port := c.Status("web").Instances[0].Ports[0].Container
	for _, tt := range []struct {
		request     sessions.Request
		input, want string
	}{
		{sessions.Request{Kind: sessions.KindExec, Command: []string{"cat"}}, "hello", "hello"},
		{sessions.Request{Kind: sessions.KindDial, Host: "localhost", Port: port}, "GET / HTTP/1.0\r\n\r\n", "from web/0"},
	} {
		session, err := c.Exec(t.Context(), "web", 0, tt.request)
		if err != nil {
			t.Fatal(err)
		}

		for _, data := range []string{tt.input, ""} { // an empty frame closes the stream
			if err := session.Send(sessions.ChanStdin, []byte(data)); err != nil {
				t.Fatal(err)
			}
		}

		var output strings.Builder
		for ch := sessions.ChanStdout; ch != sessions.ChanEnd; {
			var data []byte
			if ch, data, err = session.Receive(); err != nil {
				t.Fatal(err)
			}
			if ch == sessions.ChanStdout {
				output.Write(data)
			}
		}
		session.Close()
		if !strings.Contains(output.String(), tt.want) {
			t.Errorf("%s: got %q", tt.request.Kind, output.String())
		}
	}
}

//test:race
func TestLogsAndEvents(t *testing.T) {
	clustertest.Virtual(t, testLogsAndEvents)
}

func testLogsAndEvents(t *testing.T) {
	c := clustertest.New(t)
	a := c.AddCell("a", "--router")
	c.Create("web", 1, app.Spec{})
	c.Get("web", "/print/one")
	c.Wait("the line has arrived", func() bool { return hasLine(t, c, "web", "one") })
	c.Wait("there is an access log", func() bool { return hasLine(t, c, "web", "GET web.lattice.test/print/one") })
	c.Wait("the cell's router responds", func() bool { status, _ := a.Get("web", "/"); return status == 200 })
	c.Brain.Stop()
	a.Get("web", "/print/two")
	c.Brain.Start()
	c.Wait("the line has arrived that was written while the brain was stopped", func() bool { return hasLine(t, c, "web", "two") })

	hasEvent := func(kind string) (found bool) {
		err := c.Events(t.Context(), app.EventQuery{App: "web", Kind: kind, Limit: -1}, false, func(app.Event) error {
			found = true
			return nil
		})
		return err == nil && found
	}
	for _, kind := range []string{app.EventAppCreated, app.EventInstancePlaced, app.EventInstanceRunning} {
		c.Wait("there is an event "+kind, func() bool { return hasEvent(kind) })
	}
	c.Wait("there is an event for a crash", func() bool {
		c.Get("web", "/exit/7")
		return hasEvent(app.EventInstanceCrashed)
	})
}

// hasLine reports whether the log of an app or task has a line that contains
// text.
func hasLine(t *testing.T, c *clustertest.Cluster, name, text string) (found bool) {
	t.Helper()
	return countLines(t, c, name, text) > 0
}

// countLines returns how many lines of an app contain text.
func countLines(t *testing.T, c *clustertest.Cluster, name, text string) (n int) {
	t.Helper()
	_ = c.Logs(t.Context(), name, api.LogOptions{Lines: -1}, func(l app.LogLine) error { // the app may be new
		if strings.Contains(l.Text, text) {
			n++
		}
		return nil
	})
	return n
}

package clustertest_test

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/test/clustertest"
)

// startUpload begins to send a body to an app through a router. finish sends the rest and returns
// the response.
func startUpload(t *testing.T, router, name string) (finish func() (status int, body string)) {
	t.Helper()
	body, rest := io.Pipe()
	t.Cleanup(func() { rest.Close() })

	req, err := http.NewRequestWithContext(t.Context(), "POST", "http://"+router+"/", body)
	if err != nil {
		t.Fatal(err)
	}

	req.Host = name + ".lattice.test"
	answered := make(chan *http.Response, 1)
	go func() {
		res, err := clustertest.HTTPClient(t).Do(req)
		if err != nil {
			t.Error(err)
		}
		answered <- res
	}()

	if _, err := io.WriteString(rest, "begin "); err != nil {
		t.Fatal(err)
	}

	return func() (int, string) {
		if _, err := io.WriteString(rest, "end"); err != nil {
			t.Error(err)
		}

		rest.Close()
		res := <-answered
		if res == nil {
			return 0, ""
		}
		defer res.Body.Close()

		text, err := io.ReadAll(res.Body)
		if err != nil {
			t.Error(err)
		}
		return res.StatusCode, string(text)
	}
}

// An update waits until the uploads through all routers have ended, and shows that.
func TestUpdateWaitsForUploads(t *testing.T) { clustertest.Virtual(t, testUpdateWaitsForUploads) }

func testUpdateWaitsForUploads(t *testing.T) {
	c := clustertest.New(t)
	edge := c.AddCell("a", "--router")
	c.AddCell("b")
	begun := make(chan bool, 2)

	c.Program("echo", func(p *clustertest.Process) int {
		err := p.Serve(&http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			part := make([]byte, len("begin "))
			if _, err := io.ReadFull(r.Body, part); err == nil {
				begun <- true
			}
			rest, err := io.ReadAll(r.Body)
			if err == nil {
				w.Write(append(part, rest...))
			}
		})})
		if err != nil {
			p.Println(err)
			return 1
		}

		<-p.Stopped
		return 0 // at once, so that it cuts what is open
	})

	c.Create("web", 1, app.Spec{Command: []string{"echo"}})
	c.Wait("the router of the cell has the route", func() bool { status, _ := edge.Get("web", "/"); return status == 200 })
	finish := []func() (int, string){startUpload(t, c.Brain.HTTP, "web"), startUpload(t, edge.HTTP, "web")}
	<-begun
	<-begun
	a := c.Status("web").App
	a.Env = map[string]string{"NEW": "1"}
	if _, err := c.UpdateApp(t.Context(), a, app.RolloutOptions{}, false); err != nil {
		t.Fatal(err)
	}

	waits := func(in app.Instance) bool { return in.Draining && in.OpenRequests == app.OpenRequests{Uploads: 2} }
	c.Wait("the old instance waits for two uploads", func() bool { return slices.ContainsFunc(c.Status("web").Instances, waits) })
	for _, f := range finish {
		if status, body := f(); status != 200 || body != "begin end" {
			t.Errorf("got %d %q", status, body)
		}
	}
	c.WaitRunning("web", 1)
}

// When the next instance can't start before the old one has stopped, requests wait for it instead of failing.
func TestRequestsWaitForTheNextInstance(t *testing.T) {
	t.Parallel()
	volumes := []app.Volume{{Source: "data", Path: "/data"}}
	runVirtual(t, "volume", func(t *testing.T) { updateDuringRequests(t, app.Spec{Volumes: volumes}, app.RolloutOptions{}) })
	runVirtual(t, "readiness check", func(t *testing.T) {
		slow := &app.Check{Type: app.CheckCommand, Command: "sleep 0.1"}
		updateDuringRequests(t, app.Spec{Volumes: volumes, Readiness: slow}, app.RolloutOptions{})
	})
	runVirtual(t, "recreate", func(t *testing.T) { updateDuringRequests(t, app.Spec{}, app.RolloutOptions{Strategy: app.Recreate}) })
}

// updateDuringRequests updates an app with one instance a few times, while the routers of the brain and of its cell get requests.
func updateDuringRequests(t *testing.T, spec app.Spec, options app.RolloutOptions) {
	c := clustertest.New(t)
	edge := c.AddCell("a", "--router")
	c.Create("db", 1, spec)
	c.Wait("the router of the cell has the route", func() bool { status, _ := edge.Get("db", "/"); return status == 200 })
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup

	for _, node := range []*clustertest.Node{c.Brain, edge} {
		clients.Go(func() {
			for backoff.Sleep(ctx, 5*time.Millisecond) {
				if status, body := node.Get("db", "/"); status != 200 {
					t.Errorf("got %d %q from %s", status, body, node.HTTP)
					return
				}
			}
		})
	}

	for i := range 3 {
		a := c.Status("db").App
		a.Env = map[string]string{"GREETING": strconv.Itoa(i)}
		if _, err := c.UpdateApp(ctx, a, options, false); err != nil {
			t.Error(err)
			break
		}

		c.Wait("it is updated", func() bool {
			s := c.Status("db")
			return s.App.Rollout.State == app.RolloutDone && len(s.Instances) == 1
		})
	}

	stop()
	clients.Wait()
	if _, body := c.Get("db", "/"); body != "2 from db/0" {
		t.Errorf("got %q of the last revision", body)
	}
}

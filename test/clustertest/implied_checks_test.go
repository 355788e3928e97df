package clustertest_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
)

// prefork opens its ports at once, as gunicorn does. After the time in its first argument, it "answers" or "exits".
func prefork(p *clustertest.Process) int {
	loaded := make(chan struct{})
	err := p.Serve(&http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		select {
		case <-loaded:
			fmt.Fprint(w, "new")
		case <-p.Killed:
			panic(http.ErrAbortHandler)
		}
	})})

	delay, _ := time.ParseDuration(p.Args[1])
	if err != nil || !p.Sleep(delay) || p.Args[2] == "exits" {
		return 3
	}
	close(loaded)
	<-p.Stopped
	return 0
}

// awaitRolloutEnd returns the rollout of web once it has ended. Until then, it calls meanwhile four times a second.
func awaitRolloutEnd(t *testing.T, c *clustertest.Cluster, meanwhile func()) *app.Rollout {
	t.Helper()
	for began := time.Now(); time.Since(began) < 3*time.Minute; time.Sleep(250 * time.Millisecond) {
		meanwhile()
		if r := c.Status("web").App.Rollout; r.Ended() {
			return r
		}
	}
	t.Fatalf("the rollout hasn't ended: %+v", c.Status("web"))
	return nil
}

func TestNewVersionMustDoWhatTheOldOneDid(t *testing.T) {
	for name, tt := range map[string]struct {
		command             string
		plain, volume, off  bool
		restarts, otherPort bool
		failure             string
	}{
		"late import error":           {command: "prefork 6s exits", failure: "crashed 2 times"},
		"late import error of an app": {command: "prefork 6s exits", plain: true, failure: "crashed 2 times"},
		"slow import":                 {command: "prefork 12s answers"},
		"slow import of an app":       {command: "prefork 12s answers", plain: true},
		"app that hangs":              {command: "prefork 1h answers", plain: true, failure: "doesn't answer HTTP"},
		"hangs with a volume":         {command: "prefork 1h answers", volume: true, failure: "doesn't answer HTTP"},
		"closed port with a volume":   {command: "sleep", volume: true, failure: "nothing listens on port 8080"},
		"brain and cell restart":      {command: "prefork 1h answers", volume: true, restarts: true, failure: "doesn't answer HTTP"},
		"port is no longer declared":  {command: "serve", otherPort: true},
		"turned off":                  {command: "sleep", volume: true, off: true},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Virtual(t, func(t *testing.T) {
				c := clustertest.New(t)
				cell := c.AddCell("a")
				c.Program("prefork", prefork)

				spec := composeSpec("old")
				spec.StartTimeout = app.Duration(20 * time.Second)
				if tt.plain {
					spec.Compose = false
					spec.Check = app.Check{}
				}
				if tt.volume {
					spec.Volumes = []app.Volume{{Source: "data", Path: "/data"}}
				}
				c.Create("web", 1, spec)

				a := c.Status("web").App
				a.Command = strings.Fields(tt.command)
				a.NoImpliedChecks = tt.off
				if tt.otherPort {
					a.Ports = []int{9090}
				}
				must(c.UpdateApp(t.Context(), a, app.RolloutOptions{}, false))(t)

				if tt.restarts {
					time.Sleep(5 * time.Second)
					c.Brain.Stop()
					cell.Stop()
					c.Brain.Start()
					cell.Start()
				}

				r := awaitRolloutEnd(t, c, func() {
					if tt.volume || tt.otherPort {
						return
					}
					began := time.Now()
					if status, body := c.Get("web", "/"); status != http.StatusOK || time.Since(began) > time.Second {
						t.Fatalf("a request got %d %q after %v", status, body, time.Since(began))
					}
				})
				if (r.State == app.RolloutFailed) != (tt.failure != "") || !strings.Contains(r.Reason, tt.failure) {
					t.Fatalf("the rollout is %s with the reason %q, want the failure %q", r.State, r.Reason, tt.failure)
				}
				if tt.failure != "" {
					c.Wait("the old version answers", func() bool { _, body := c.Get("web", "/"); return body == "old from web/0" })
				}
			})
		})
	}
}

func TestOnlyUpdatesSendRequestsAndNeverToDatabases(t *testing.T) {
	clustertest.Virtual(t, testOnlyUpdatesSendRequestsAndNeverToDatabases)
}

func testOnlyUpdatesSendRequestsAndNeverToDatabases(t *testing.T) {
	c := clustertest.NewWithCell(t)
	var probes atomic.Int32
	c.Program("count", func(p *clustertest.Process) int {
		_ = p.Serve(&http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.UserAgent() == "lattice-check" {
				probes.Add(1)
			}
			fmt.Fprint(w, "hello from web/0")
		})})
		<-p.Stopped
		return 0
	})

	spec := composeSpec("old")
	spec.Command = []string{"count"}
	spec.Ports = []int{8080, 5432}
	c.Create("web", 1, spec)
	time.Sleep(10 * time.Second)

	spec.Env = nil
	setSpec(t, c, "web", spec)
	b := awaitRolloutEnd(t, c, func() {}).Baseline
	if len(b.Ports) != 2 || !slices.Equal(b.HTTP, []int{8080}) || probes.Load() != 2 {
		t.Errorf("got the baseline %+v and %d requests, want one request for each version, on port 8080", b, probes.Load())
	}
}

func TestSilentCellDoesNotCompleteAnUpdate(t *testing.T) {
	clustertest.Virtual(t, testSilentCellDoesNotCompleteAnUpdate)
}

func testSilentCellDoesNotCompleteAnUpdate(t *testing.T) {
	c := clustertest.New(t)
	cell := c.AddCell("a")
	spec := composeSpec("old")
	spec.Volumes = []app.Volume{{Source: "data", Path: "/data"}}
	c.Create("web", 1, spec)

	spec.Env = nil
	setSpec(t, c, "web", spec)
	c.Wait("the new version runs", func() bool { return c.Status("web").RunningRevision(2) == 1 })
	time.Sleep(time.Until(c.Status("web").Instances[0].Since.Add(app.UpdateSettleTime - 100*time.Millisecond)))
	cell.Disconnect()

	time.Sleep(time.Second)
	if r := c.Status("web").App.Rollout; r.Ended() {
		t.Errorf("the rollout is %s without a word from the cell", r.State)
	}

	cell.Reconnect()
	if r := awaitRolloutEnd(t, c, func() {}); r.State != app.RolloutDone {
		t.Errorf("the rollout is %s: %s", r.State, r.Reason)
	}
}

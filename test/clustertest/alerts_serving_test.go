package clustertest_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
)

func TestAlertsAboutRunningApps(t *testing.T) { clustertest.Virtual(t, testAlertsAboutRunningApps) }

func testAlertsAboutRunningApps(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	messages := newInbox(t)
	must(c.AddAlertReceiver(t.Context(), app.AlertReceiver{URL: messages.URL}))(t)

	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/broken" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})}
	c.Program("supervisor", func(p *clustertest.Process) int {
		if p.Serve(server) != nil {
			return 1
		}
		<-p.Stopped
		return 0
	})
	c.Create("web", 1, app.Spec{Command: []string{"supervisor"}, Ports: []int{clustertest.Port(t)}, Check: app.Check{Type: app.CheckNone}})

	visit := func(path string, times int) {
		for range times {
			time.Sleep(3 * time.Second)
			c.Get("web", path)
		}
	}

	visit("/broken", 30)
	if m := messages.await(t, c, "serving/web", "firing"); m.Rule != app.AlertRequests || !strings.Contains(m.Cause, "500") {
		t.Errorf("got %+v", m)
	}
	visit("/", 20)
	messages.await(t, c, "serving/web", "resolved")

	failed := 0
	for _, count := range must(c.Requests(t.Context(), "web"))(t) {
		failed += count.Failed
	}
	if failed < 25 || failed > 35 { // the first interval of a term has another length
		t.Errorf("the API reports %d failed requests, want about 30", failed)
	}

	server.Close()
	time.Sleep(time.Minute)
	if m := messages.await(t, c, "serving/web", "firing"); m.Rule != app.AlertClosedPort {
		t.Errorf("got %+v", m)
	}
}

package ingress

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/app/accesslog"
	"lattice/logs"
	"lattice/logs/logstest"
	"lattice/router"
)

func access(name string, at time.Time) *router.AccessEntry {
	return &router.AccessEntry{
		App: name, Index: 2, Addr: "10.0.0.2:8080", Method: "GET", Host: "web.lab", Target: "/a?b=\"\x1b[2J", Proto: "HTTP/1.1",
		Client: "1.2.3.4", UserAgent: "me", Time: at, Duration: 1500 * time.Microsecond, Status: 200, BytesSent: 512, ID: "r1",
	}
}

// Package accesslog must read what the router writes, whatever a client sends.
func FuzzAccessLinesAreRead(f *testing.F) {
	f.Add("/a?b=\"\x1b[2J", "me")
	f.Add(`/x" 200 1 0.0001s to -`, `" 200 1 0.0001s to -`)
	f.Add("/"+strings.Repeat("é", 3000), "\n")
	f.Fuzz(func(t *testing.T, target, agent string) {
		a := access("web", time.Now())
		a.Target = "/" + target
		a.UserAgent = agent
		a.Status = 503
		for name, duration := range map[string]float64{"": 0.0015, "json": 0.0015, "combined": -1} {
			format, err := newAccessFormat(name)
			if err != nil {
				t.Fatal(err)
			}

			line := string(format(nil, a))
			r, ok := accesslog.Parse(line)
			if !ok || r.Status != 503 || r.Duration != duration || r.Method != "GET" || r.Client != "1.2.3.4" || !strings.HasPrefix(r.Path, "/") {
				t.Errorf("format %q: got %+v from %s", name, r, line)
			}
		}
	})
}

func TestAccessLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := logstest.Open(t)
		l := newAccessLog(unqueued{store}, appendAccessText)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		ended := make(chan error, 1)
		go func() { ended <- l.Run(ctx) }()
		l.add(access("web", time.Now()))
		time.Sleep(accessFlushInterval + time.Millisecond)
		got := logstest.All(t, store, "web")
		const want = `1.2.3.4 "GET web.lab/a?b=\"\x1b[2J HTTP/1.1" 200 512 0.0015s to 2@10.0.0.2:8080 agent="me" request_id="r1"`
		if len(got) != 1 || got[0].Text != want || got[0].Source != app.SourceRouter || got[0].Index != 2 || !strings.Contains(got[0].GUID, ".") {
			t.Fatalf("got %+v", got)
		}

		// A flood is cut, and says so; another app is not touched by it.
		for range 5000 {
			l.add(access("web", time.Now()))
		}

		l.add(access("calm", time.Now()))
		time.Sleep(time.Second)
		stop()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}

		got = logstest.All(t, store, "web")
		loss := got[len(got)-1]
		if len(got) != accessBurst+2 || !loss.IsDropNotice() ||
			loss.Text != fmt.Sprintf("%d requests not logged: the limit is 100 per second", 5000-accessBurst) {
			t.Errorf("%d lines; the last is %q", len(got), loss.Text)
		}

		for i := 1; i < len(got); i++ {
			if got[i].Seq <= got[i-1].Seq || strings.Contains(got[i].Text, "missing") {
				t.Fatalf("line %d after %d: %q", got[i].Seq, got[i-1].Seq, got[i].Text)
			}
		}

		if n := len(logstest.All(t, store, "calm")); n != 1 {
			t.Errorf("another app has %d lines", n)
		}

		l.flush(time.Now().Add(accessIdleTimeout + time.Second))
		if len(l.apps) != 0 {
			t.Errorf("%d apps are remembered", len(l.apps))
		}
	})
}

// unqueued writes lines at once.
type unqueued struct{ *logs.Store }

func (u unqueued) Append(lines []app.LogLine) { u.Store.Append(lines) }

package router_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"lattice/router"
)

// TestInFlightWhileDraining checks that an open request is counted until it ends, even
// if its instance was removed from the table.
func TestInFlightWhileDraining(t *testing.T) {
	held, finish := make(chan struct{}), make(chan struct{})
	server := startInstance(t, "only", func(w http.ResponseWriter, _ *http.Request) {
		close(held)
		<-finish
		io.WriteString(w, "done")
	})

	r, client := startRouter(t, tableFor("web", addr(server)))
	instance := r.Counts().Backends[0].Instance
	answered := make(chan error, 1)
	go func() {
		resp, err := client.Get("http://web.lab/")
		if err == nil {
			err = resp.Body.Close()
		}
		answered <- err
	}()

	<-held
	r.Swap(router.BuildTable(nil, "lab", nil))
	if n := r.OpenRequests(instance).Total(); n != 1 {
		t.Errorf("out of the table with an open request: %d in flight, want 1", n)
	}

	close(finish)
	if err := <-answered; err != nil {
		t.Errorf("the request was cut: %v", err)
	}
	eventually(t, func() bool { return r.OpenRequests(instance).Total() == 0 })
}

// A caller that waits for open requests to end learns what kind they are.
func TestKindsOfOpenRequests(t *testing.T) {
	server := startInstance(t, "", func(w http.ResponseWriter, req *http.Request) {
		switch req.URL.Path {
		case "/upload":
			io.ReadAll(req.Body)
		case "/websocket":
			c, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			defer c.Close()
			io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			io.Copy(io.Discard, c)
			return
		case "/events":
			w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
			fallthrough
		case "/download":
			io.WriteString(w, "a part")
			_ = http.NewResponseController(w).Flush()
		}
		<-req.Context().Done() // the client has disconnected
	})

	ln, r := serveTable(t, tableFor("web", addr(server)))
	instance := r.Counts().Backends[0].Instance
	requests := map[string]string{
		"1 request":      "GET /wait HTTP/1.1\r\nHost: web.lab\r\n\r\n",
		"1 upload":       "POST /upload HTTP/1.1\r\nHost: web.lab\r\nContent-Length: 10000\r\n\r\na part",
		"1 download":     "GET /download HTTP/1.1\r\nHost: web.lab\r\n\r\n",
		"1 event stream": "GET /events HTTP/1.1\r\nHost: web.lab\r\n\r\n",
		"1 WebSocket":    "GET /websocket HTTP/1.1\r\nHost: web.lab\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n",
	}
	for want, request := range requests {
		c := dial(t, ln)
		io.WriteString(c, request)
		eventually(t, func() bool { return r.OpenRequests(instance).String() == want })
		c.Close()
		eventually(t, func() bool { return r.OpenRequests(instance).Total() == 0 })
	}

	for _, request := range requests {
		io.WriteString(dial(t, ln), request)
	}

	eventually(t, func() bool { return r.OpenRequests(instance).Total() == len(requests) })
	r.Swap(router.BuildTable(nil, "lab", nil))
	eventually(t, func() bool {
		text := r.Draining()[instance].String()
		for want := range requests {
			if !strings.Contains(text, want) {
				return false
			}
		}
		return true
	})
}

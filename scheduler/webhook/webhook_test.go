package webhook

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/internal/egress"
)

func anywhere(string, bool) egress.Dialer { return egress.Dialer{} }

// fakeTasks is a Tasks with one task.
type fakeTasks struct {
	mu      sync.Mutex
	task    app.Task
	changed chan struct{}
}

func (e *fakeTasks) DueCallbacks(now time.Time) ([]app.Task, time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch c := e.task.Callback; {
	case c.Finished():
		return nil, time.Time{}
	case c.NextAt.After(now):
		return nil, c.NextAt
	}
	return []app.Task{e.task}, time.Time{}
}

func (e *fakeTasks) RecordCallback(_ app.Task, c app.CallbackStatus) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.task.Callback = &c
	close(e.changed)
	e.changed = make(chan struct{})
	return nil
}

func (e *fakeTasks) Changed() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.changed
}

// until waits for a state of the call.
func (e *fakeTasks) until(t *testing.T, ok func(app.CallbackStatus) bool) app.CallbackStatus {
	t.Helper()
	limit := time.After(30 * time.Second)
	for {
		changed := e.Changed()
		e.mu.Lock()
		c := *e.task.Callback
		e.mu.Unlock()
		if ok(c) {
			return c
		}

		select {
		case <-changed:
		case <-limit:
			t.Fatalf("not within 30 s: %+v", c)
		}
	}
}

func TestWebhookIsRetriedUntilAccepted(t *testing.T) {
	type call struct {
		task app.Task
		text string
	}
	calls := make(chan call, 10)
	first := true
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var c call
		var raw json.RawMessage
		if err := json.NewDecoder(r.Body).Decode(&raw); err != nil {
			t.Error(err)
		}

		c.text = string(raw)
		if err := json.Unmarshal(raw, &c.task); err != nil || r.Method != http.MethodPost || r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("%s %v %v", r.Method, r.Header, err)
		}

		calls <- c
		if first {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		first = false
	}))
	defer srv.Close()

	code := 3
	e := &fakeTasks{changed: make(chan struct{}),
		task: app.Task{Name: "job", State: app.Completed, Failed: true, ExitCode: &code, Result: "out",
			App:         app.App{Spec: app.Spec{Env: map[string]string{"KEY": "sesame"}}},
			TaskOptions: app.TaskOptions{CallbackURL: srv.URL + "/done?key=open"}, Callback: &app.CallbackStatus{}}}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- NewSender(e, anywhere, slog.New(slog.DiscardHandler)).Run(ctx) }()

	tried := e.until(t, func(c app.CallbackStatus) bool { return c.Attempts == 1 })
	if tried.Delivered || tried.GaveUp || !strings.Contains(tried.Reason, "503") || tried.NextAt.IsZero() {
		t.Errorf("after a refusal: %+v", tried)
	}
	if c := e.until(t, func(c app.CallbackStatus) bool { return c.Attempts == 2 }); !c.Delivered || c.Reason != "" {
		t.Errorf("after it was taken: %+v", c)
	}

	stop()
	if err := <-ended; err != nil || len(calls) != 2 {
		t.Errorf("%d calls, %v", len(calls), err)
	}

	c := <-calls
	if c.task.Name != "job" || *c.task.ExitCode != 3 || c.task.Result != "out" || strings.Contains(c.text, "sesame") {
		t.Errorf("told: %s", c.text)
	}
}

func TestSlowWebhooksHoldUpOnlyTheirProject(t *testing.T) {
	calls := make(chan string, 100)
	finish := make(chan struct{})
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		calls <- r.URL.Path
		<-finish
	}))
	defer srv.Close()

	sender := NewSender(&fakeTasks{changed: make(chan struct{})}, anywhere, slog.New(slog.DiscardHandler))
	var sending sync.WaitGroup
	defer sending.Wait()
	defer close(finish)

	send := func(project string, n int) {
		task := app.Task{Name: "job." + project, Callback: &app.CallbackStatus{}}
		task.CallbackURL = srv.URL + "/" + project
		for range n {
			sending.Go(func() { sender.sendWhenFree(t.Context(), task) })
		}
	}

	send("shop", 3*maxParallel)
	for range maxParallel {
		<-calls
	}

	send("bank", 1)
	if got := <-calls; got != "/bank" {
		t.Errorf("got a call of %s while shop's calls are at their limit, want /bank", got)
	}
}

func TestWebhookGivesUp(t *testing.T) {
	c := app.CallbackStatus{}
	now := time.Now()
	total := time.Duration(0)
	for n := 1; !c.Finished(); n++ {
		if c = afterAttempt(c, errors.New("no"), now); c.Attempts != n || n > maxTries {
			t.Fatalf("%+v", c)
		}
		if !c.GaveUp {
			total += c.NextAt.Sub(now)
		}
	}
	if c.Attempts != maxTries || total > 30*time.Minute {
		t.Errorf("%d tries in %v", c.Attempts, total)
	}
}

func TestWebhookErrorsHideURL(t *testing.T) {
	c := NewSender(nil, anywhere, slog.New(slog.DiscardHandler))
	for _, address := range []string{"http://127.0.0.1:1/sesame", "http://sesame.invalid/x?sesame", "http://[::1"} {
		err := c.post(t.Context(), app.Task{TaskOptions: app.TaskOptions{CallbackURL: address}})
		if err == nil || strings.Contains(err.Error(), "x?sesame") || strings.Contains(err.Error(), "1/sesame") {
			t.Errorf("%s: %v", address, err)
		}
	}
}

package cli

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"lattice/app"
	"lattice/diagnose/alertrules"
	"lattice/internal/egress"
	"lattice/internal/keyfile"
	"lattice/internal/table"
	"lattice/leader/alerts"
)

// newAlerts returns the alerts of a cluster in which a task has failed. Nothing sends them.
func newAlerts(t testing.TB) *alerts.Set {
	key, err := keyfile.Generate()
	if err != nil {
		t.Fatal(err)
	}

	failed := app.Task{Name: "import", State: app.Completed, Failed: true, Reason: "exit code 3", EndedAt: time.Now().Add(-time.Minute)}
	set, err := alerts.Open(alerts.Config{
		Store: &table.Memory{}, Term: context.Background(), Key: key, Log: slog.New(slog.DiscardHandler), Speed: 1e9,
		Observe: func(string) alertrules.Input { return alertrules.Input{Now: time.Now(), Tasks: []app.Task{failed}} },
		Dialer:  func(app.AlertReceiver) egress.Dialer { return egress.Dialer{} },
	})
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// startWebhook returns the URL of a webhook that takes everything but requests to /broken.
func startWebhook(done func(func())) string {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/broken" {
			w.WriteHeader(http.StatusBadGateway)
		}
	}))
	done(srv.Close)
	return srv.URL
}

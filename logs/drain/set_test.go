package drain_test

import (
	"bytes"
	"context"
	"log/slog"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/internal/egress"
	"lattice/logs/drain"
	"lattice/logs/logstest"
	"lattice/scheduler"
	"lattice/store/storetest"
)

// A drain that is added gets the lines from then on, and continues after a restart. Its secret is stored encrypted.
func TestSetContinuesAfterARestart(t *testing.T) {
	receiver := &fussyReceiver{}
	srv := httptest.NewServer(receiver)
	defer srv.Close()

	db := storetest.Open(t)
	quiet := slog.New(slog.DiscardHandler)
	path := filepath.Join(t.TempDir(), "positions.json")

	sched, err := scheduler.New(scheduler.Config{Store: db, Members: func() ([]app.Cell, <-chan struct{}) { return nil, nil }, Log: quiet})
	if err != nil {
		t.Fatal(err)
	}

	lines := logstest.Open(t)
	open := func() *drain.Set {
		set, err := drain.OpenSet(path, sched, lines, db.Key(), func(string, bool) egress.Dialer { return egress.Dialer{} }, quiet)
		if err != nil {
			t.Fatal(err)
		}
		return set
	}

	write := func(seq uint64, text string) {
		if err := lines.Append([]app.LogLine{{App: "web", GUID: "g", Seq: seq, At: time.Now(), Text: text}}); err != nil {
			t.Fatal(err)
		}
	}

	runUntilSent := func(set *drain.Set, n uint64) {
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() { set.Run(ctx) })
		wait(t, "the lines are sent", func() bool { return set.LogDrains()[0].Sent >= n })
	}

	write(1, "before")
	set := open()
	want := app.LogDrain{Name: "all", LogReceiver: app.LogReceiver{URL: srv.URL + "/?token=marker", Format: app.LogJSON}}
	for _, changes := range []bool{true, false} {
		if changed, err := set.PutLogDrain(t.Context(), want, false); err != nil || changed != changes {
			t.Fatalf("got %v, %v, want %v", changed, err, changes)
		}
	}

	if stored := sched.LogDrains()[0]; strings.Contains(stored.URL, "marker") || bytes.Contains(stored.Encrypted, []byte("marker")) {
		t.Errorf("the secret is stored in clear: %+v", stored)
	}

	write(2, "first")
	runUntilSent(set, 1)
	write(3, "second")
	runUntilSent(open(), 2)
	if got := receiver.taken(); !slices.Equal(got, []string{"first", "second"}) {
		t.Errorf("the receiver got %q", got)
	}
}

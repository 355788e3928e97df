package debuglog

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/logs"
	"lattice/logs/logstest"
)

// A restartingBrain sink is a brain that is away for a while, or restarts.
type restartingBrain struct {
	mu    sync.Mutex // guards what follows
	store *logs.Store
	away  bool
}

func (f *restartingBrain) LogCursors(_ context.Context, guids []string) (map[string]uint64, error) {
	store, away := f.get()
	if away {
		return nil, errors.New("away")
	}
	return store.Cursors(guids), nil
}

func (f *restartingBrain) SendLogs(_ context.Context, lines []app.LogLine) error {
	store, _ := f.get()
	return store.Append(lines)
}

func (f *restartingBrain) get() (*logs.Store, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.store, f.away
}

// disconnect takes it away; set brings it back.
func (f *restartingBrain) disconnect() {
	store, _ := f.get()
	f.set(store, true)
}

func (f *restartingBrain) set(store *logs.Store, away bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.store = store
	f.away = away
}

func TestDebugLogReachesTheBrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, log := New("cell-1", slog.New(slog.NewTextHandler(io.Discard, nil)))
		brain := &restartingBrain{store: logstest.Open(t)}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- d.Run(ctx, brain) }()

		texts := func() string {
			synctest.Wait()
			time.Sleep(5 * time.Second)
			var all []string
			store, _ := brain.get()
			for _, l := range logstest.All(t, store, app.DebugLogApp) {
				all = append(all, l.Source+": "+l.Text)
			}
			return strings.Join(all, "\n")
		}

		log.With("part", "agent").Info("instance crashed", "app", "web", "reason", "exited with code 1")
		log.Debug("not wanted at this level")
		log.WithGroup("g").Warn("grouped", "k", "v")

		want := "cell-1: INFO instance crashed part=agent app=web reason=\"exited with code 1\"\ncell-1: WARN grouped g.k=v"
		if got := texts(); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}

		brain.disconnect()
		log.Info("while it is away")
		texts()
		brain.set(logstest.Open(t), false)
		if got := texts(); got != want+"\ncell-1: INFO while it is away" {
			t.Errorf("a restarted brain got\n%s", got)
		}

		brain.disconnect()
		for range maxLines + 5 {
			log.Info("storm")
		}
		texts()
		brain.set(logstest.Open(t), false)
		got := texts()
		if n := strings.Count(got, "storm"); n != maxLines || !strings.HasPrefix(got, "LOG: earlier lines of cell-1 are no longer available") {
			t.Errorf("got %d lines, and first %.60s", n, got)
		}
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

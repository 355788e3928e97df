package logship

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"lattice/internal/diskspace/disktest"
)

// A blindWatcher reports no changes.
type blindWatcher struct{}

func (blindWatcher) Add(string) error                        { return nil }
func (blindWatcher) Remove(string) error                     { return nil }
func (blindWatcher) Close() error                            { return nil }
func (blindWatcher) Run(ctx context.Context, _ func(string)) { <-ctx.Done() }

func TestCatchUpWaitsForTheLinesOfAnEarlierProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := t.TempDir()
		write(t, root, "earlier", 3, 0, false)
		m := memory{}
		s := &Shipper{
			Root:     root,
			Sink:     m,
			Deferral: NewDeferral(func() bool { return true }),
			Log:      slog.New(slog.DiscardHandler),
			Watch:    func() (Watcher, error) { return blindWatcher{}, nil },
		}

		var shipping sync.WaitGroup
		defer shipping.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		shipping.Go(func() {
			time.Sleep(time.Second) // the API is quicker
			if err := s.Run(ctx); err != nil {
				t.Error(err)
			}
		})

		s.Deferral.CatchUp()
		synctest.Wait()
		if got := len(m["earlier"]); got != 3 {
			t.Errorf("the sink has %d lines, want 3", got)
		}
	})
}

// When many instances end at once, their logs can be more than the cell keeps.
func TestDeferredLinesArentTruncated(t *testing.T) {
	root := t.TempDir()
	write(t, root, "older", 100, 2*time.Second, false)
	write(t, root, "newer", 100, time.Second, false)
	m := memory{}
	s := &Shipper{
		Root:      root,
		Sink:      m,
		Live:      func() map[string]bool { return map[string]bool{} },
		Retention: Retention{Age: 24 * time.Hour, PerInstance: 3, Bytes: 20_000},
		Deferral:  NewDeferral(func() bool { return true }),
		Log:       slog.New(slog.DiscardHandler),
	}
	w, err := newDirWatcher(root, func() (Watcher, error) { return blindWatcher{}, nil }, s.Log)
	if err != nil {
		t.Fatal(err)
	}

	sh := newShipperState(s, w)
	sh.housekeep(time.Now())
	s.Deferral.end()
	s.Deferral.begin()

	later := time.Now().Add(pruneInterval)
	sh.housekeep(later)
	if _, err := sh.shipBatch(t.Context(), later); err != nil {
		t.Fatal(err)
	}
	if len(m["older"]) != 100 || len(m["newer"]) != 100 {
		t.Errorf("the sink has %d and %d lines, want 100 of each log", len(m["older"]), len(m["newer"]))
	}
}

func TestNothingIsDeferredOnADiskThatIsNearlyFull(t *testing.T) {
	for freeMB, want := range map[int64]bool{10: true, 1: false} {
		root := disktest.New(t, 40)
		disktest.Fill(t, root, freeMB<<20)
		s := &Shipper{Root: root, Deferral: NewDeferral(func() bool { return true })}
		w, err := newDirWatcher(root, func() (Watcher, error) { return blindWatcher{}, nil }, nil)
		if err != nil {
			t.Fatal(err)
		}

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		newShipperState(s, w).awaitWork(ended, time.NewTimer(0))
		if got := s.Deferral.isPending(); got != want {
			t.Errorf("with %d MiB free, deferring is %v", freeMB, got)
		}
	}
}

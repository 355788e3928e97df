package api_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/app/wire"
)

// counter is an app whose revision a test moves on.
type counter struct {
	*fakeBackend
	revision atomic.Uint64
	looks    atomic.Int64 // calls of Status
	pad      string       // makes a status as large as a test wants it
}

func newCounter() *counter {
	c := &counter{fakeBackend: &fakeBackend{}}
	c.status = func(name string) (app.Status, error) {
		c.looks.Add(1)
		return app.Status{App: app.App{Name: name, AppStatus: app.AppStatus{Revision: c.revision.Load()}}, URLs: []string{c.pad}}, nil
	}
	return c
}

func (c *counter) next() { c.revision.Add(1); c.notifyChanged() }

func TestWatchSendsEachValueOnce(t *testing.T) {
	c := newCounter()
	b := start(t, c.fakeBackend)
	ctx := contextWithin(t, 20*time.Second)
	var got []uint64
	enough := errors.New("enough")

	err := b.user.WatchApp(ctx, "web", func(s app.Status) error {
		got = append(got, s.App.Revision)
		if len(got) == 4 {
			return enough
		}

		for range 3 { // changes of something else: they must not be seen
			looks := c.looks.Load()
			c.notifyChanged()
			for c.looks.Load() == looks {
				runtime.Gosched()
			}
		}

		c.next()
		return nil
	})

	if want := []uint64{0, 1, 2, 3}; err != enough || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v and %v, want %v", got, err, want)
	}
}

func TestWatchCoalescesChanges(t *testing.T) {
	const interval = 10 * time.Millisecond // the server's, for a single app
	const slack = 20

	c := newCounter()
	b := start(t, c.fakeBackend)
	began := time.Now()
	err := b.user.WatchApp(contextWithin(t, time.Minute), "web", func(s app.Status) error {
		if s.App.Revision == 0 {
			for range 100_000 {
				c.next()
			}
			return nil
		}
		if s.App.Revision == 100_000 {
			return io.EOF
		}
		return nil
	})
	if err != io.EOF {
		t.Errorf("got %v, want the newest value", err)
	}

	looks := int(c.looks.Load())
	if took := time.Since(began); looks > slack+int(took/interval) {
		t.Errorf("the brain was asked %d times in %v for 100,000 changes", looks, took)
	}
}

func TestSlowWatcherGetsNewest(t *testing.T) {
	c := newCounter()
	c.pad = strings.Repeat("x", 1<<20) // so that a few fill all buffers on the way
	b := start(t, c.fakeBackend)
	var got []uint64

	err := b.user.WatchApp(contextWithin(t, 60*time.Second), "web", func(s app.Status) error {
		got = append(got, s.App.Revision)
		if s.App.Revision >= 1000 {
			return io.EOF
		}

		if len(got) == 1 {
			// While nobody reads, the server looks until it is stuck in a write.
			for looks := int64(-1); looks != c.looks.Load(); {
				looks = c.looks.Load()
				for range 10 {
					c.next()
					time.Sleep(20 * time.Millisecond) // the time the server may take for a look
				}
			}
			c.revision.Store(1000)
			c.notifyChanged()
		}

		return nil
	})
	if err != io.EOF || got[len(got)-1] != 1000 || len(got) > 50 {
		t.Errorf("got %v and %v", got, err)
	}
}

func TestWatchDesiredState(t *testing.T) {
	var assigned atomic.Uint64
	var looks atomic.Int64
	bk := &fakeBackend{work: func(cell string) (wire.CellDesiredState, error) {
		if cell != "c" {
			return wire.CellDesiredState{}, fmt.Errorf("the cell %q: %w", cell, app.ErrNotFound)
		}
		defer looks.Add(1)
		return wire.CellDesiredState{StoreID: "s", Assignments: make([]wire.Assignment, assigned.Load())}, nil
	}}

	b := start(t, bk)
	ctx := contextWithin(t, 20*time.Second)
	var got []string
	err := b.cell.WatchDesiredState(ctx, "c", func(w wire.CellDesiredState) error {
		got = append(got, fmt.Sprint(len(w.Assignments)))
		if len(got) == 3 {
			return io.EOF
		}

		seen := looks.Load()
		bk.notifyChanged() // the same state isn't sent again
		for looks.Load() == seen {
			runtime.Gosched()
		}

		assigned.Add(1)
		bk.notifyChanged()
		return nil
	})

	if want := []string{"0", "1", "2"}; err != io.EOF || !reflect.DeepEqual(got, want) {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
	if err := b.client(t, "", b.asCell(t, "other")).WatchDesiredState(ctx, "other", nil); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("an unknown cell: got %v", err)
	}
}

func TestWatchEndsWhenAppRemoved(t *testing.T) {
	var gone atomic.Bool
	bk := &fakeBackend{status: func(name string) (app.Status, error) {
		if gone.Load() {
			return app.Status{}, fmt.Errorf("the app %q: %w", name, app.ErrNotFound)
		}
		return app.Status{}, nil
	}}

	b := start(t, bk)
	err := b.user.WatchApp(contextWithin(t, 20*time.Second), "web", func(app.Status) error {
		gone.Store(true)
		bk.notifyChanged()
		return nil
	})
	if !errors.Is(err, app.ErrNotFound) || err.Error() != `the app "web": not found` {
		t.Errorf("got %v", err)
	}
}

func TestFollowLogs(t *testing.T) {
	more := make(chan []app.LogLine)
	left := make(chan error, 1)
	bk := &fakeBackend{
		status: func(string) (app.Status, error) { return app.Status{}, nil },
		follow: func(ctx context.Context, fn func([]app.LogLine) error) error {
			for seq := range uint64(2) {
				if err := fn([]app.LogLine{{Seq: seq + 1}}); err != nil {
					return err
				}
			}

			for {
				select {
				case <-ctx.Done():
					left <- ctx.Err()
					return ctx.Err()
				case lines := <-more:
					if err := fn(lines); err != nil {
						return err
					}
				}
			}
		},
	}

	b := start(t, bk)
	var last uint64
	err := b.user.Logs(contextWithin(t, 20*time.Second), "web", api.LogOptions{Lines: 2, Follow: true}, func(l app.LogLine) error {
		if l.Seq != last+1 {
			t.Errorf("got %d after %d", l.Seq, last)
		}

		last = l.Seq
		switch l.Seq {
		case 2:
			batch := make([]app.LogLine, 5000)
			for i := range batch {
				batch[i] = app.LogLine{Seq: uint64(i) + 3, Text: strings.Repeat("é", 50)}
			}
			more <- batch
		case 5002:
			return io.EOF
		}

		return nil
	})
	if err != io.EOF {
		t.Errorf("got %v", err)
	}
	if err := <-left; err != context.Canceled { // the brain notices that the client went away
		t.Errorf("the backend ended with %v", err)
	}
}

func TestLogsOfRemovedApp(t *testing.T) {
	b := start(t, &fakeBackend{
		status: func(string) (app.Status, error) { return app.Status{}, app.ErrNotFound },
	}, withLogs(t, app.LogLine{App: "old", Seq: 1}))
	lines := 0
	count := func(app.LogLine) error { lines++; return nil }
	if err := b.user.Logs(t.Context(), "old", api.LogOptions{Lines: 5}, count); err != nil || lines != 1 {
		t.Errorf("got %v and %d lines, want the one that is kept", err, lines)
	}
	if err := b.user.Logs(t.Context(), "never", api.LogOptions{Lines: 5}, count); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("got %v, want not found", err)
	}
}

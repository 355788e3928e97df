package agent

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/backoff"
)

func TestPauseIsShownAndEndsEvenIfTheWorkIsStuck(t *testing.T) {
	h := newLeaseHost(t)
	w := appWork(time.Second, false)
	w.Assignments[0].App.Check = app.Check{Type: app.CheckCommand, Command: "c", Interval: app.Duration(time.Millisecond), Failures: 1}
	volume := []string{w.Assignments[0].Volumes[0].ID}
	h.left.Store(int64(time.Hour))
	b, _ := h.run()
	b.work <- w
	first := b.waitFor(t, "it runs", inState(app.Running))

	err := h.agent.WhilePaused(t.Context(), volume, "a backup", time.Hour, func(context.Context) error {
		in := b.waitFor(t, "the pause is shown", func(in *app.Instance) bool { return in != nil && in.PausedFor != "" })
		if !h.frozen.Load() || in.StateText() != "PAUSED" || in.ReasonText(time.Now()) != "paused for a backup" {
			t.Errorf("during the pause: %+v; frozen: %v", in, h.frozen.Load())
		}
		if h.agent.volumeClaims.tryAcquire(claim{volume: volume[0], user: &app.App{Name: "reader"}}, "other") {
			t.Error("another instance got the volume")
		}
		return nil
	})
	if err != nil || h.frozen.Load() {
		t.Errorf("got %v; frozen: %v", err, h.frozen.Load())
	}

	in := b.waitFor(t, "it goes on", func(in *app.Instance) bool { return inState(app.Running)(in) && in.PausedFor == "" })
	if in.GUID != first.GUID || in.Crashes > 0 {
		t.Errorf("its check has run during the pause: %+v", in)
	}

	err = h.agent.WhilePaused(t.Context(), volume, "a backup", 100*time.Millisecond, func(context.Context) error {
		for h.frozen.Load() && backoff.Sleep(t.Context(), time.Millisecond) { // ignores its context
		}
		return nil
	})
	if !errors.Is(err, cells.ErrPauseTooLong) {
		t.Errorf("work that went on after the pause: got %v", err)
	}
}

func TestNextProcessEndsAPause(t *testing.T) {
	for _, faults := range []int64{0, 2} {
		h := newLeaseHost(t)
		w := appWork(time.Second, false)
		h.left.Store(int64(time.Hour))
		b, stop := h.run()
		b.work <- w
		first := b.waitFor(t, "it runs", inState(app.Running))

		// A kill would leave the record as it is during the pause. The agent may be replacing the file, so a hard link could fail.
		file := h.agent.records.path(w.Assignments[0].ID)
		var record []byte
		volume := []string{w.Assignments[0].Volumes[0].ID}
		err := h.agent.WhilePaused(t.Context(), volume, "a backup", time.Hour, func(context.Context) (err error) {
			record, err = os.ReadFile(file)
			return err
		})
		stop()
		if err = errors.Join(err, os.WriteFile(file, record, 0o600)); err != nil {
			t.Fatal(err)
		}

		h.frozen.Store(true)
		h.faults.Store(faults)
		b, _ = h.run()

		for deadline := time.Now().Add(time.Minute); h.frozen.Load(); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("it stays frozen after %d faults", faults)
			}
		}

		if in := b.waitFor(t, "it goes on", inState(app.Running)); in.GUID != first.GUID {
			t.Errorf("it was replaced: %+v", in)
		}
	}
}

func TestOverlaps(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"/p/data", "/p/data"}: true, {"/p", "/p/data"}: true, {"/p/data/x", "/p/data"}: true, {"/p/data", "/p/data2"}: false, {"ab", "a"}: false,
	} {
		if overlaps(pair[0], pair[1]) != want {
			t.Errorf("%q: want %v", pair, want)
		}
	}
}

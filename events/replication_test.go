package events_test

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/events"
)

func copyEvents(t *testing.T, from, to *events.Journal) {
	t.Helper()
	err := from.Export(t.Context(), to.Last(), false, func(all []app.Event) error {
		to.Import(all)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestEventsSurviveFailovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		first, _ := open(t, t.TempDir(), events.Limits{})
		second, stop := open(t, dir, events.Limits{})
		second.Pause()
		second.Emit(app.Event{Message: "stale"})
		time.Sleep(time.Minute)
		first.Emit(app.Event{Message: "copied"})
		copyEvents(t, first, second)
		if !reflect.DeepEqual(second.Tail(all), first.Tail(all)) {
			t.Errorf("got %v, want %v", second.Tail(all), first.Tail(all))
		}

		first.Emit(app.Event{Message: "last"})
		first.Pause()
		second.Emit(app.Event{Message: "elected"})
		second.Resume(second.NextFloor(0))
		second.Emit(app.Event{Message: "new"})
		copyEvents(t, second, first)
		if got, want := messages(first.Tail(all)), "copied last elected new"; got != want {
			t.Errorf("the first leader has %q, want %q", got, want)
		}

		stop()
		second, _ = open(t, dir, events.Limits{})
		if got, want := messages(second.Tail(all)), "copied elected new"; got != want {
			t.Errorf("the second leader has %q on disk, want %q", got, want)
		}
	})
}

package scheduler_test

import (
	"testing"
	"time"

	"lattice/app"
	"lattice/scheduler"
	"lattice/store/storetest"
)

// A draining instance is shown with what it waits for. When its time is over, an event tells
// what was cut.
func TestOpenRequestsAreShownAndCutsReported(t *testing.T) {
	cut := make(chan app.Event, 10)
	g := newFakeMembers(aliveCell("a", 2048))
	s := startWith(t, scheduler.Config{
		Store: storetest.Open(t), Members: g.Get,
		OpenRequests: func(app.Instance, time.Time) app.OpenRequests { return app.OpenRequests{Uploads: 1, WebSockets: 2} },
		EmitEvent: func(e app.Event) {
			if e.Kind == app.EventInstanceCut {
				cut <- e
			}
		},
	})

	(&fakeCells{crashing: map[string]bool{}}).follow(t, s, "a")
	a, err := s.Create(asAdmin(t), webApp(1))
	if err != nil {
		t.Fatal(err)
	}

	until(t, s, "it runs", func() bool { return revisions(s, "web") == "1" })
	if _, err := s.SetStopped(asAdmin(t), "web", true); err != nil {
		t.Fatal(err)
	}

	var in app.Instance
	until(t, s, "it waits", func() bool {
		if st, _ := s.Status("web"); len(st.Instances) == 1 {
			in = st.Instances[0]
		}
		return in.OpenRequests.Total() > 0
	})

	left := time.Until(in.DrainUntil)
	if !in.Draining || in.OpenRequests.String() != "1 upload and 2 WebSockets" || left > 5*time.Minute || left < 4*time.Minute {
		t.Errorf("got %+v, want one that waits five minutes for an upload and two WebSockets", in)
	}

	a.Stopped = true
	a.DrainTimeout = app.Duration(time.Millisecond)
	if _, err := s.Update(asAdmin(t), a, app.RolloutOptions{}); err != nil { // in force at once
		t.Fatal(err)
	}

	until(t, s, "it is gone", func() bool { st, _ := s.Status("web"); return len(st.Instances) == 0 })
	select { // the event follows the change
	case e := <-cut:
		if len(cut) > 0 || e.Index != 0 || e.Message != "stopped with open requests: it waited 1ms for 1 upload and 2 WebSockets" {
			t.Errorf("got %+v and %d more events, want one about the open requests", e, len(cut))
		}
	case <-time.After(time.Minute):
		t.Error("no event says that requests were cut")
	}
}

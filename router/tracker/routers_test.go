package tracker

import (
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

// An instance is let go of when each router that is there goes by a table of
// after it was taken out, and has no request open to it.
func TestRouterTracker(t *testing.T) {
	now := time.Now()
	at := func(s int) time.Time { return now.Add(time.Duration(s) * time.Second) }
	r := NewRouters()
	open := func(what string, want bool) {
		t.Helper()
		if got := r.OpenRequests("g1", at(10)); (got != app.OpenRequests{}) != want {
			t.Errorf("%s: %+v are open, want some: %t", what, got, want)
		}
	}

	open("no router", false)
	r.SetAlive([]string{"c1", "c2"})
	open("two that have not come yet", true)
	s1, s2 := r.StreamStarted("c1"), r.StreamStarted("c2")
	r.UnchangedAt("c2", s2, at(11)) // it has nothing to learn
	open("one that has heard nothing", true)
	before := r.UpdateSent("c1", s1, at(9))
	after := r.UpdateSent("c1", s1, at(10))
	r.ApplyReport(wire.RouterReport{Cell: "c1", Version: before})
	open("one that has the table of before", true)
	r.ApplyReport(wire.RouterReport{Cell: "c1", Version: after, Draining: map[string]app.OpenRequests{"g1": {Uploads: 1}}})
	open("one that has a request open", true)
	r.ApplyReport(wire.RouterReport{Cell: "c1", Version: after, Draining: map[string]app.OpenRequests{"g2": {Uploads: 1}}})
	open("all have confirmed", false)

	r.StreamEnded("c1", s1)
	open("one whose stream broke after that", false)
	again := r.StreamStarted("c1")
	r.StreamEnded("c1", s1) // it is over already
	r.UnchangedAt("c1", s1, at(20))
	v := r.UpdateSent("c1", again, at(21))
	if n := r.OpenRequests("g1", at(21)).Unconfirmed; n != 2 {
		t.Errorf("%d are waited for, want the one with the new stream and the one that has heard nothing since", n)
	}

	r.ApplyReport(wire.RouterReport{Cell: "c1", Version: v - 1})
	r.UnchangedAt("c1", again, at(22))
	r.UnchangedAt("c2", s2, at(22))
	if n := r.OpenRequests("g1", at(22)).Unconfirmed; n != 1 {
		t.Errorf("an old word counts as the newest: %d", n)
	}

	r.ApplyReport(wire.RouterReport{Cell: "c1", Version: v})
	if n := r.OpenRequests("g1", at(22)).Unconfirmed; n != 0 {
		t.Errorf("what was sent is so later, too: %d", n)
	}

	r.SetAlive([]string{"c2"})
	r.StreamEnded("c1", again)
	if n := r.OpenRequests("g1", at(99)).Unconfirmed; n != 1 || len(r.Counts()) != 1 {
		t.Errorf("one that is gone counts: %d, %v", n, r.Counts())
	}
}

// A cell may connect to an instance until it confirms, so only later counts of the instance's cell are complete.
func TestConnectionsAreCountedAfterAllHaveConfirmed(t *testing.T) {
	now := time.Now()
	r := NewRouters()
	r.SetAlive([]string{"client", "server"})

	count := func(want int) {
		t.Helper()
		r.ApplyReport(wire.RouterReport{Cell: "server", Draining: map[string]app.OpenRequests{"g1": {}}})
		if got := r.OpenRequests("g1", now).Unconfirmed; got != want {
			t.Errorf("got %d unconfirmed, want %d", got, want)
		}
	}

	r.UnchangedAt("server", r.StreamStarted("server"), now)
	for range 3 {
		count(1)
	}

	r.UnchangedAt("client", r.StreamStarted("client"), now)
	count(1)
	count(1)
	count(0)
}

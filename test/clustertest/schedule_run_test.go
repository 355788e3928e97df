package clustertest_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
)

func TestScheduleRunsOnRequest(t *testing.T) { clustertest.Virtual(t, testScheduleRunsOnRequest) }

func testScheduleRunsOnRequest(t *testing.T) {
	ctx := t.Context()
	c := clustertest.New(t)
	c.AddCell("a")
	c.Program("endless", func(p *clustertest.Process) int { <-p.Stopped; return 0 })
	c.Create("web.shop", 1, app.Spec{Env: map[string]string{"PASSWORD": "sesame"}})
	c.WaitRunning("web.shop", 1)
	eve := c.ClientWithToken(must(c.AddUser(ctx, api.UserRequest{Name: "eve", Role: "editor", Projects: []string{"shop"}}))(t).Token)

	for _, tt := range []struct {
		policy           app.ConcurrencyPolicy
		err              error
		runs             uint64
		isFirstCancelled bool
	}{
		{app.AllowConcurrent, nil, 2, false},
		{app.ForbidConcurrent, app.ErrConflict, 1, false},
		{app.ReplaceConcurrent, nil, 2, true},
	} {
		yearly := app.Schedule{Name: string(tt.policy) + ".shop", Cron: "@yearly", Concurrency: tt.policy, Task: taskAs("web.shop", "endless")}
		before := must(c.CreateSchedule(ctx, yearly))(t)
		first := must(eve.RunSchedule(ctx, before.Name))(t)
		if first.Owner != before.Task.Owner || first.Schedule != before.Name || first.App.Env["PASSWORD"] == "sesame" {
			t.Errorf("%s: got %+v, want a task of the schedule and its owner, without secrets", tt.policy, first)
		}

		_, err := eve.RunSchedule(ctx, before.Name)
		if !errors.Is(err, tt.err) {
			t.Errorf("%s: the second run got %v, want %v", tt.policy, err, tt.err)
		}
		if got := must(c.Task(ctx, first.Name))(t).Cancelled; got != tt.isFirstCancelled {
			t.Errorf("%s: the first task is cancelled: %t, want %t", tt.policy, got, tt.isFirstCancelled)
		}

		after := must(c.Schedule(ctx, before.Name))(t)
		isRecorded := after.Runs == tt.runs && len(after.History) == int(tt.runs) && after.History[0].Note == "started by eve"
		if !isRecorded || !after.NextAt.Equal(before.NextAt) {
			t.Errorf("%s: got %+v, want %d runs by eve, and the same next run", tt.policy, after, tt.runs)
		}
	}

	must(c.SetStopped(ctx, "web.shop", true))(t)
	if _, err := eve.RunSchedule(ctx, "allow.shop"); !errors.Is(err, app.ErrConflict) {
		t.Errorf("a run as a stopped app got %v, want a conflict", err)
	}

	isAudit := func(e app.Event) bool {
		return e.Actor == "eve" && strings.Contains(e.Message, "/schedules/forbid.shop/run")
	}
	if events := eventsOf(t, c, app.EventQuery{Limit: 1000}); !slices.ContainsFunc(events, isAudit) {
		t.Errorf("no event says who has run the schedule: %+v", events)
	}
}

package app_test

import (
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestScheduleFailure(t *testing.T) {
	runs := map[rune]app.ScheduleRun{
		'+': {Task: "job-1", State: app.Completed},
		'x': {Task: "job-2", State: app.Completed, Failed: true, Reason: "exit code 3"},
		'>': {Task: "job-3"}, // running
		'w': {Task: "job-4", State: app.Pending, Reason: "no room"},
		's': {Note: "job-3 has not ended"},
	}

	for _, c := range []struct {
		history, want string
		since         int // index in history
	}{
		{"", "", 0}, {"+", "", 0}, {"x+", "", 0}, {"xx+>", "", 0}, {"+>s", "", 0}, {"+w", "", 0},
		{"+x", "job-2 failed: exit code 3", 1},
		{"x+xx>", "job-2 failed", 2},
		{"+xs", "job-2 failed", 1},
		{"+>ss", "skipped: job-3 has not ended", 2},
		{"+ww", "job-4 hasn't started: no room", 1},
	} {
		s := app.Schedule{Name: "job.shop", NextAt: time.Unix(1000, 0)}
		for i, kind := range c.history {
			r := runs[kind]
			r.At = time.Unix(int64(i), 0)
			s.History = append(s.History, r)
		}

		p, failing := s.Failure()
		if failing != (c.want != "") ||
			(failing && (!strings.Contains(p.Error, c.want) || p.Since.Unix() != int64(c.since) || p.Project != "shop")) {
			t.Errorf("%q: got %+v, %v; want %q since run %d", c.history, p, failing, c.want, c.since)
		}
	}
}

func TestProblemEventsStayWithThoseWhoSeeTheProblem(t *testing.T) {
	shop := app.EventQuery{Projects: []string{"shop"}}
	p := app.Problem{What: "can't remove container", Error: "/var/lib/lattice is read-only", Cell: "a", Apps: []string{"web.shop"}}
	if e := p.Event(); shop.Matches(e) || e.Kind != app.EventCellWarning {
		t.Errorf("a problem without a project became %+v", e)
	}
	p.Project = "shop"
	if e := p.Event(); !shop.Matches(e) || e.Kind != app.EventAppWarning {
		t.Errorf("a problem of the project became %+v", e)
	}
}

package explain

import (
	"fmt"
	"slices"

	"lattice/app"
)

// Schedule explains a schedule.
func Schedule(f Input, sch app.Schedule) Explanation {
	s := Explanation{Subject: "schedule " + sch.Name, Healthy: true, History: []Step{}, Status: []string{"it won't run again"}}
	s.Summary = fmt.Sprintf("%s has created %s", sch.Name, plural(int(sch.Runs), "task", "tasks"))
	if !sch.NextAt.IsZero() {
		s.Status = []string{"its next run is in " + timeUntil(sch.NextAt, f.Now)}
	}

	for _, r := range sch.History {
		step := Step{Time: r.At, Text: "created " + r.Task}
		switch {
		case r.Task == "":
			step.Text = "skipped a run: " + r.Note
		case r.Failed:
			step.Outcome = Bad
			step.Text = r.Task + " failed: " + r.Reason
		case r.State == app.Completed:
			step.Outcome = Good
			step.Text = r.Task + " succeeded"
		}
		s.History = append(s.History, step)
	}

	return f.withProblems(s, affects(sch.Name))
}

func affects(name string) func(app.Problem) bool {
	return func(p app.Problem) bool { return slices.Contains(p.Apps, name) }
}

// withProblems adds the problems that concern the subject of s. With one, the subject needs attention.
func (f Input) withProblems(s Explanation, concerns func(app.Problem) bool) Explanation {
	for _, p := range f.Problems {
		if !concerns(p) {
			continue
		}
		if s.Healthy {
			s.Healthy = false
			s.Summary = s.Summary + ", but Lattice " + p.What
		}

		s.Status = append(s.Status, fmt.Sprintf("for %s: %s", formatAge(f.Now.Sub(p.Since)), p))
		next := Suggestion{Command: f.command("%s", p.Command), Effect: p.Advice}
		if p.Command == "" {
			next = Suggestion{Command: p.Advice, Effect: "Lattice tries again by itself"}
		}
		if !slices.Contains(s.Suggestions, next) {
			s.Suggestions = append(s.Suggestions, next)
		}
	}

	return s
}

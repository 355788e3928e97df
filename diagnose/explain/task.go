package explain

import (
	"fmt"

	"lattice/app"
)

// Task explains a task.
func Task(f Input, t app.Task) Explanation {
	s := Explanation{Subject: "task " + t.Name, History: truncate(f.taskHistory(t), f.Program, "--task "+t.Name), Status: f.taskStatus(t)}
	s.Healthy, s.Summary, s.Suggestions = f.diagnoseTask(t)
	return s
}

func (f Input) taskHistory(t app.Task) []Step {
	steps := []Step{{Time: t.CreatedAt, Text: fmt.Sprintf("requested one run of %s%s", t.App.Image, bySchedule(t))}}
	failed := -1
	for _, e := range f.Events {
		if e.Task != t.Name || e.At.Before(t.CreatedAt.Add(-clockSlack)) {
			continue
		}
		s := Step{Time: e.At, Outcome: outcomeOf(e.Kind), Text: verb(e.Kind) + ": " + e.Message + byActor(e.Actor)}
		if e.Kind == app.EventTaskFailed {
			failed = len(steps)
		}
		steps = append(steps, s)
	}

	if last := t.LastAttempt(); last != nil && last.Failed {
		if failed < 0 {
			failed = len(steps)
			steps = append(steps, Step{Time: last.EndedAt, Outcome: Bad, Text: "failed: " + last.Reason})
		}
		steps[failed].Output = f.lastOutput(0, last.GUID, last.EndedAt)
	}
	return steps
}

func bySchedule(t app.Task) string {
	if t.Schedule == "" {
		return ""
	}
	return ", by schedule " + t.Schedule
}

func (f Input) taskStatus(t app.Task) []string {
	lines := []string{fmt.Sprintf("%s after %s", t.State.Text(), plural(len(t.Attempts), "attempt", "attempts"))}
	if t.State == app.Completed && !t.ExpiresAt().Before(f.Now) {
		lines = append(lines, "it will be deleted in "+timeUntil(t.ExpiresAt(), f.Now))
	}

	if c := t.Callback; c != nil && !c.Delivered {
		text := fmt.Sprintf("its callback failed after %s: %s", plural(c.Attempts, "attempt", "attempts"), c.Reason)
		if c.GaveUp {
			text += "; it will not be retried"
		}
		lines = append(lines, text)
	}
	return lines
}

func (f Input) diagnoseTask(t app.Task) (well bool, verdict string, next []Suggestion) {
	logs := Suggestion{f.command("logs %s -n 200 --no-follow", t.Name), "shows its output"}
	switch {
	case t.State == app.Completed && t.Cancelled:
		return true, t.Name + " was cancelled", nil
	case t.State == app.Completed && t.Failed:
		return false, fmt.Sprintf("%s failed: %s", t.Name, t.Reason), []Suggestion{
			logs, {f.command("task show %s", t.Name), "shows its attempts and result"},
		}
	case t.State == app.Completed:
		return true, t.Name + " completed successfully", nil
	case t.State == app.Pending && t.RetryAt.After(f.Now):
		return false, fmt.Sprintf("%s failed and will be retried in %s: %s",
			t.Name, timeUntil(t.RetryAt, f.Now), t.Reason), []Suggestion{logs, {f.command("task cancel %s", t.Name), "stops the retries"}}
	case t.State == app.Pending && t.Reason != "":
		return false, fmt.Sprintf("no cell can run %s: %s", t.Name, t.Reason),
			append(f.suggestCells(), addCell, Suggestion{f.command("task cancel %s", t.Name), "cancels it"})
	case t.State == app.Pending:
		return true, t.Name + " is waiting to be placed", nil
	case t.Instance != nil && t.Instance.Pull != nil:
		return true, "its image is being pulled: " + pullProgress(*t.Instance.Pull), nil
	case t.Reason != "":
		return false, t.Reason, []Suggestion{{f.command("explain %s", t.Cell()), "explains what happened to its cell"}}
	}

	return true, fmt.Sprintf("%s is running on %s", t.Name, t.Cell()), []Suggestion{logs}
}

package app

import (
	"fmt"
	"slices"
	"time"
)

// MaxProblems is the maximum number of Problems accepted per cell report, and per kind on a node.
const MaxProblems = 50

// A Problem is background work that keeps failing, such as renewing a certificate or making a planned backup. The
// problem clears automatically when the work succeeds.
type Problem struct {
	What  string    `json:"what"`           // such as "can't back up the volume db/data/0"; identifies the problem, with Cell and Apps
	Error string    `json:"error"`          // why the last attempt failed, without secrets
	Since time.Time `json:"since"`          // when the current series of failures began, as far as is known
	Cell  string    `json:"cell,omitempty"` // the cell where the work fails; empty for the brain
	Apps  []string  `json:"apps,omitempty"` // the unique names of the affected apps or schedule

	// Project is the project whose users can see the problem. If empty, only users who aren't limited to projects can.
	Project string `json:"project,omitempty"`

	Rule AlertRule `json:"rule,omitempty"` // the rule of the resulting alert; empty: background-work

	Command string `json:"command,omitempty"` // the arguments of an ltc command that helps, if any
	Advice  string `json:"advice"`            // an explanation of Command, or other steps to take
}

// Is reports whether p and other are the same problem, possibly at different times.
func (p Problem) Is(other Problem) bool {
	return p.What == other.What && p.Cell == other.Cell && slices.Equal(p.Apps, other.Apps)
}

// String describes the failing work, with the cell and the error.
func (p Problem) String() string {
	if p.Cell != "" {
		return fmt.Sprintf("cell %s %s: %s", p.Cell, p.What, p.Error)
	}
	return p.What + ": " + p.Error
}

// Event returns the event that announces p, for the same users who can see p.
func (p Problem) Event() Event {
	e := Event{Kind: EventBrainWarning, Cell: p.Cell, Index: NoIndex, Message: p.String()}
	switch {
	case p.Project != "" && len(p.Apps) > 0:
		e.Kind = EventAppWarning
		e.App = p.Apps[0]
	case p.Cell != "":
		e.Kind = EventCellWarning
	}
	return e
}

// Failure returns a Problem if the last task of s failed, or the last two runs did nothing.
func (s Schedule) Failure() (p Problem, failing bool) {
	p = Problem{What: "can't run the schedule " + s.Name, Apps: []string{s.Name}, Project: ProjectOf(s.Name), Rule: AlertTask}
	idle := 0
	for _, r := range slices.Backward(s.History) {
		if r.Task != "" && !r.Failed && (r.State != Pending || r.Reason == "") {
			if r.State == Completed {
				break
			}
			continue // it may still succeed
		}

		p.Since = r.At
		if p.Error == "" || (r.Failed && !failing) {
			p.Error, p.Command, p.Advice = r.failure(s.Name)
		}
		idle++
		failing = failing || r.Failed
	}

	return p, failing || idle > 1 || (idle > 0 && s.NextAt.IsZero() && s.History[len(s.History)-1].Task == "")
}

// failure says why a run hasn't succeeded, and which command tells more.
func (r ScheduleRun) failure(schedule string) (why, command, advice string) {
	switch {
	case r.Task == "":
		return "its last run was skipped: " + r.Note, "schedules " + schedule, "lists its last runs"
	case r.Failed:
		return fmt.Sprintf("%s failed: %s", r.Task, r.Reason), "explain " + r.Task, "shows what happened to the task"
	}
	return fmt.Sprintf("%s hasn't started: %s", r.Task, r.Reason), "explain " + r.Task, "shows what the task is waiting for"
}

// Failure returns a Problem if v's last planned backup failed.
func (v VolumeStatus) Failure() (p Problem, failing bool) {
	if v.Backups == nil || v.Backups.Error == "" {
		return p, false
	}
	return Problem{
		What:    fmt.Sprintf("can't back up the volume %s", v.VolumeKey),
		Error:   v.Backups.Error,
		Since:   v.Backups.FailingSince,
		Apps:    v.Apps,
		Project: ProjectOf(v.Owner()),
		Rule:    AlertBackup,
		Command: fmt.Sprintf("volume backup %s", v.VolumeKey),
		Advice:  "tries again now",
	}, true
}

// Failure returns a Problem if d has been unable to send lines for a minute.
func (d LogDrainStatus) Failure(now time.Time) (p Problem, failing bool) {
	p = Problem{
		What:    "can't forward logs with the drain " + d.Name,
		Error:   d.Problem,
		Since:   d.WaitsFrom,
		Apps:    d.Apps,
		Command: "log-drains",
		Advice:  "shows its receiver, and how long lines have been waiting",
	}
	if !d.AllProjects {
		p.Project = ProjectOf(d.Name)
	}
	return p, d.Problem != "" && now.Sub(d.WaitsFrom) >= time.Minute
}

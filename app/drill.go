package app

import "time"

// DrillSettings say when and how the newest backup of a project is tried in a fork.
type DrillSettings struct {
	Cron string `json:"cron,omitempty"` // as in Schedule, in UTC; empty: only on request

	// Check runs in the fork once its apps are healthy, and must exit with 0. Nil: healthy apps are enough. Viewers don't get it.
	Check *AppCommand `json:"check,omitempty"`
}

// A Drill has the settings and the last results of a project's restore drills.
type Drill struct {
	Project string `json:"project"` // whose backups are restored
	DrillSettings

	// ProjectOwned means that an editor has scheduled the drill, so it has the rights of the project's editors, and they can change it.
	ProjectOwned bool `json:"project_owned,omitempty"`

	NextAt  time.Time `json:"next_at,omitzero"`  // when the next drill is due
	Paused  bool      `json:"paused,omitempty"`  // it has a schedule, but no plan backs up the project
	Running bool      `json:"running,omitempty"` // a drill has begun, or waits for those of other projects

	PassedAt time.Time `json:"passed_at,omitzero"` // when a restore last worked
	BackupAt time.Time `json:"backup_at,omitzero"` // when the backup of that drill was made
	Took     Duration  `json:"took,omitempty"`     // how long that drill took

	// MomentAt is the random moment that the same drill has restored by point-in-time recovery. It's zero if no database had one to try.
	MomentAt      time.Time `json:"moment_at,omitzero"`
	MomentOffsite bool      `json:"moment_offsite,omitempty"` // the archives for that came from the backup location

	Error        string    `json:"error,omitempty"`        // at which step the last drill failed; never quotes data or output
	FailingSince time.Time `json:"failing_since,omitzero"` // when the current series of failures began
	Fork         string    `json:"fork,omitempty"`         // the fork of the failed drill, until it expires
}

// A DrillProgress is a line in the response to a request that runs a drill.
type DrillProgress struct {
	Step   string `json:"step,omitempty"`   // what the brain is doing
	Passed *Drill `json:"passed,omitempty"` // in the last line
}

// DescribeMoment returns a phrase that follows the backup of the last drill that has passed, with the time in a zone, or "".
func (d Drill) DescribeMoment(zone *time.Location) string {
	if d.MomentAt.IsZero() {
		return ""
	}

	text := ", and a point-in-time recovery to " + d.MomentAt.In(zone).Format(MomentLayout)
	if d.MomentOffsite {
		text += " from the backup location"
	}
	return text
}

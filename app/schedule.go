package app

import (
	"cmp"
	"time"
)

// Limits and defaults for Schedule.
const (
	DefaultKeepTasks   = 5 // finished tasks
	MaxKeepTasks       = 100
	MaxScheduleHistory = 20 // entries
)

// A ConcurrencyPolicy says how a schedule behaves when the previous task is still running.
type ConcurrencyPolicy string

// Concurrency policies.
const (
	AllowConcurrent   ConcurrencyPolicy = "allow"   // run both
	ForbidConcurrent  ConcurrencyPolicy = "forbid"  // skip this run
	ReplaceConcurrent ConcurrencyPolicy = "replace" // cancel the previous task first
)

// A Schedule creates tasks at regular times, like cron. Runs that were
// missed while the brain was down are made up for by at most one task.
type Schedule struct {
	Name        string            `json:"name"`
	Cron        string            `json:"cron"`                  // five fields, or six starting with seconds, or @daily, @every 2h, …
	TimeZone    string            `json:"zone,omitempty"`        // time zone of Cron, such as Europe/Berlin; empty: UTC
	Concurrency ConcurrencyPolicy `json:"concurrency,omitempty"` // empty: AllowConcurrent
	KeepTasks   int               `json:"keep,omitempty"`        // finished tasks to keep; 0: DefaultKeepTasks
	Task        Task              `json:"task"`                  // the template for the tasks, which are named NAME-1, NAME-2, …

	// Fields below are set by the brain.

	Job string `json:"job,omitempty"` // the app that declares the schedule as a Compose job, if any; the schedule follows that app

	CreatedAt time.Time     `json:"created_at"`
	LastAt    time.Time     `json:"last_at,omitzero"`  // latest scheduled time that was handled
	NextAt    time.Time     `json:"next_at,omitzero"`  // zero: never
	Runs      uint64        `json:"runs"`              // number of tasks created; the latest is NAME-Runs
	History   []ScheduleRun `json:"history,omitempty"` // recent runs

	// NewerImage means that the image's tag has moved in the cluster's registry. The schedule's tasks still run the
	// former image.
	NewerImage bool `json:"newer_image,omitempty"`
}

// A ScheduleRun is the outcome of a scheduled run.
type ScheduleRun struct {
	At     time.Time `json:"at"`               // scheduled time, or when a user started the run
	Task   string    `json:"task,omitempty"`   // the name of the created task, if any
	Missed int       `json:"missed,omitempty"` // scheduled times before At that were missed while the brain was down
	Note   string    `json:"note,omitempty"`   // why no task was created, who started it, or how the previous task was handled
	State  State     `json:"state,omitempty"`  // the task's state; empty if the task was deleted before finishing
	Failed bool      `json:"failed,omitempty"`
	Reason string    `json:"reason,omitempty"` // why the task failed
}

// WithDefaults returns the user's part of s with defaults for all unset
// fields.
func (s Schedule) WithDefaults() Schedule {
	return Schedule{
		Name:        s.Name,
		Cron:        s.Cron,
		TimeZone:    s.TimeZone,
		Concurrency: cmp.Or(s.Concurrency, AllowConcurrent),
		KeepTasks:   cmp.Or(s.KeepTasks, DefaultKeepTasks),
		Task:        s.taskTemplate(),
	}
}

// taskTemplate returns the task with defaults and the schedule's name.
func (s Schedule) taskTemplate() Task {
	t := s.Task
	t.Name = s.Name
	t.App.Name = s.Name
	return t.WithDefaults()
}

package app

import (
	"cmp"
	"time"
)

// Limits and defaults for Task.
const (
	MaxResultBytes = 20 << 10 // size of a result file
	MaxTaskRetries = 20
	MaxTaskTimeout = 30 * 24 * time.Hour
	MinTaskTTL     = time.Second
	MaxTaskTTL     = 10 * 365 * 24 * time.Hour
	DefaultTaskTTL = 24 * time.Hour
)

// States of a task, in addition to Claimed and Running. Instances can also be Completed.
const (
	Pending   State = "PENDING"   // waiting for a cell or for the next attempt
	Completed State = "COMPLETED" // finished, successfully or not
)

// A Task is a container that runs once to completion, together with the outcome.
//
// An attempt is never started twice, even if the result of the first start is unknown. A failed task gets another
// attempt only if Retries allows.
type Task struct {
	Name string `json:"name"` // unique among apps and tasks
	App  App    `json:"spec"` // the workload; has the task's name, a single instance, no checks and no routes
	TaskOptions

	// Fields below are set by the brain.

	Schedule  string          `json:"schedule,omitempty"` // the schedule that created the task; empty if a user did
	State     State           `json:"state"`
	Failed    bool            `json:"failed,omitempty"`    // Completed with a nonzero exit code, or without an exit code
	Cancelled bool            `json:"cancelled,omitempty"` // a user has canceled the task
	Reason    string          `json:"reason,omitempty"`    // why the task failed, or is waiting
	ExitCode  *int            `json:"exit_code,omitempty"` // of the latest attempt; nil: the process did not exit by itself
	Result    string          `json:"result,omitempty"`    // content of the result file
	Attempts  []Attempt       `json:"attempts,omitempty"`  // oldest first
	CreatedAt time.Time       `json:"created_at"`
	StartedAt time.Time       `json:"started_at,omitzero"` // of the latest attempt
	EndedAt   time.Time       `json:"ended_at,omitzero"`   // when the task became Completed
	RetryAt   time.Time       `json:"retry_at,omitzero"`   // when the next attempt may start; zero: as soon as a cell is available
	Callback  *CallbackStatus `json:"callback,omitempty"`  // delivery of the webhook; nil: not requested, or not due yet

	// Instance is the latest attempt as reported by the cell, and is never stored.
	Instance *Instance `json:"run,omitempty"`
}

// TaskOptions are the settings that a task has in addition to an App.
type TaskOptions struct {
	// As is the unique name of an app in the same project, whose image, variables, secrets, services, files and network the
	// task gets. A schedule looks them up at each run. The spec then needs a command and has no image, and a memory or
	// disk limit of 0 stands for the app's limit.
	As string `json:"as,omitempty"`

	// LeaveData has the paths or names of the volumes that belong to the instances of As, and that the task may run without.
	// A new task or schedule is refused unless it lists all such volumes.
	LeaveData []string `json:"leave_data,omitempty"`

	Timeout     Duration `json:"timeout,omitzero"`                    // per attempt; 0: no limit
	Retries     int      `json:"retries,omitempty"`                   // additional attempts after a failure
	ResultFile  string   `json:"result_file,omitempty"`               // absolute path in the container, read when the process has exited
	CallbackURL string   `json:"callback_url,omitempty" secret:"url"` // webhook: receives the Completed task by POST
	TTL         Duration `json:"ttl,omitzero"`                        // how long to keep the finished task; 0: DefaultTaskTTL
	Build       *Build   `json:"build,omitempty"`                     // the task builds an image; only the builds API may set this

	Replace ReplacePolicy `json:"replace,omitempty"` // how to handle a finished task with the same name

	// Restricted is set by the brain unless an admin created the task. The callback, and the pulls of a build, then
	// follow the project's rules for outgoing connections.
	Restricted bool `json:"restricted,omitempty"`

	Owner Owner `json:"owner,omitzero"` // set by the brain; the callback ends when this user loses the necessary rights
}

// For returns t with the owner and restrictions of a task created by who.
func (t Task) For(who Principal) Task {
	t.Owner = who.Owner()
	t.Restricted = !who.IsAdmin()
	return t
}

// A ReplacePolicy says how to handle a finished task when a new task with the same name is created.
type ReplacePolicy string

// Replace policies.
const (
	ReplaceNever    ReplacePolicy = ""         // creating the new task fails, unless the old task has failed
	ReplaceFinished ReplacePolicy = "finished" // the finished task is deleted first
	ReplaceChanged  ReplacePolicy = "changed"  // replace a finished task, but return an equal, successful task instead
)

// An Attempt is a single run of a task on a cell.
type Attempt struct {
	ID         string    `json:"id"` // globally unique, like Placement.ID
	Cell       string    `json:"cell"`
	At         time.Time `json:"at"` // when the attempt was placed
	StartedAt  time.Time `json:"started_at,omitzero"`
	EndedAt    time.Time `json:"ended_at,omitzero"`
	Failed     bool      `json:"failed,omitempty"`
	Reason     string    `json:"reason,omitempty"`
	ExitCode   *int      `json:"exit_code,omitempty"`
	GUID       string    `json:"guid,omitempty"`      // of the container
	LastLogSeq uint64    `json:"log_lines,omitempty"` // Seq of the last log line; 0 if unknown or the log is empty
}

// CallbackStatus is the delivery status of a task's webhook.
type CallbackStatus struct {
	Attempts  int       `json:"tries"`             // delivery attempts so far
	Delivered bool      `json:"done,omitempty"`    // the receiver accepted the webhook
	GaveUp    bool      `json:"gave_up,omitempty"` // failed for good, without further retries
	Reason    string    `json:"reason,omitempty"`  // why the latest attempt failed
	NextAt    time.Time `json:"next_at,omitzero"`  // time of the next attempt
}

// Finished reports whether no further delivery attempts will be made.
func (c *CallbackStatus) Finished() bool { return c == nil || c.Delivered || c.GaveUp }

// AttemptStatus is the additional state of an Instance that is an attempt of
// a task.
type AttemptStatus struct {
	StartedAt  time.Time `json:"started_at,omitzero"`
	EndedAt    time.Time `json:"ended_at,omitzero"` // set when State is Completed
	Failed     bool      `json:"failed,omitempty"`  // Instance.Reason says why
	ExitCode   *int      `json:"exit_code,omitempty"`
	Result     string    `json:"result,omitempty"`    // content of the task's result file
	LastLogSeq uint64    `json:"log_lines,omitempty"` // Seq of the attempt's last log line
}

// TaskAssignment is the additional part of an Assignment that is an attempt
// of a task.
type TaskAssignment struct {
	TaskOptions
	AlreadyStarted bool `json:"started,omitempty"` // the attempt must not be started again, even if unknown to the cell
}

// CurrentAttempt returns the attempt that is in progress, or nil.
func (t Task) CurrentAttempt() *Attempt {
	if last := t.LastAttempt(); last != nil && last.EndedAt.IsZero() {
		return last
	}
	return nil
}

// LastAttempt returns the latest attempt, or nil.
func (t Task) LastAttempt() *Attempt {
	if len(t.Attempts) == 0 {
		return nil
	}
	return &t.Attempts[len(t.Attempts)-1]
}

// Cell returns the cell of the latest attempt, or "".
func (t Task) Cell() string {
	if last := t.LastAttempt(); last != nil {
		return last.Cell
	}
	return ""
}

// ExpiresAt returns when a Completed task is deleted.
func (t Task) ExpiresAt() time.Time {
	return t.EndedAt.Add(time.Duration(cmp.Or(t.TTL, Duration(DefaultTaskTTL))))
}

// WithDefaults returns the user's part of t with defaults for all unset
// fields. Fields set by the brain are dropped.
func (t Task) WithDefaults() Task {
	t = Task{Name: t.Name, App: t.App, TaskOptions: t.TaskOptions}
	t.TTL = cmp.Or(t.TTL, Duration(DefaultTaskTTL))
	t.App.Check.Type = cmp.Or(t.App.Check.Type, CheckNone)
	a := t.App.WithDefaults()
	a.Name = cmp.Or(t.Name, a.Name)
	t.Name = a.Name
	a.Instances = cmp.Or(a.Instances, 1)
	a.NoRoutes = len(a.Routes) == 0 // otherwise Validate rejects the routes
	a.AppStatus = AppStatus{}
	t.App = a
	return t
}

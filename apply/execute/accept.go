package execute

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/plan"
)

// This file is the leader's side of a job that a command has sent. The job is untrusted. It can only make requests with its user's
// rights, so the checks here only bound the work that it causes.

// maxSteps limits the apps of a job that the leader carries out.
const maxSteps = 2000

// MaxDependencies limits the dependencies of all apps in a job or a release. They cause work while the scheduler is locked.
const MaxDependencies = 5000

// A sentJob is a Job with the settings of its command.
type sentJob struct {
	Job
	Steps sentSteps

	Timeout time.Duration
	NoWait  bool
	Program string
	Brief   bool
}

// sentSteps is a list that is counted before it's decoded, because each step takes several kilobytes.
type sentSteps []sentStep

// UnmarshalJSON implements json.Unmarshaler.
func (steps *sentSteps) UnmarshalJSON(text []byte) error {
	var encoded []json.RawMessage
	if err := json.Unmarshal(text, &encoded); err != nil {
		return err
	}
	if len(encoded) > maxSteps {
		return app.Invalid("a plan can have at most %d apps: deploy them in several sets", maxSteps)
	}

	*steps = make(sentSteps, len(encoded))
	for i, step := range encoded {
		if err := decodeStrictly(step, &(*steps)[i]); err != nil {
			return err
		}
	}
	return nil
}

func decodeStrictly(text []byte, v any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	return decoder.Decode(v)
}

func (c *convergence) sentJob() sentJob {
	sent := sentJob{Job: c.job, Timeout: c.Timeout, NoWait: c.NoWait, Program: c.Program, Brief: c.Brief}
	for _, s := range c.job.Steps {
		sent.Steps = append(sent.Steps, sentStep(s))
	}
	return sent
}

// An AcceptedJob is the job of a command, on the leader. It can be carried out once.
type AcceptedJob struct {
	sent sentJob
	key  string
	c    *convergence // set by CarryOut
	last outcome      // likewise
}

// Accept decodes and checks a plan. The error is an ErrInvalid, also if the plan is from a version with other fields. The caller has
// limited the size of its lists.
func Accept(p app.ReleasePlan) (*AcceptedJob, error) {
	j := &AcceptedJob{key: p.Key}
	err := decodeStrictly(p.Plan, &j.sent)
	if errors.Is(err, app.ErrInvalid) {
		return nil, err
	}
	if err != nil {
		return nil, api.Errorf(api.ErrMalformed, "the plan can't be read (%v): use the ltc of the brain's version", err)
	}

	for _, s := range j.sent.Steps {
		s.Stored = app.App{}
		j.sent.Job.Steps = append(j.sent.Job.Steps, plan.Step(s))
	}
	j.sent.Steps = nil
	return j, j.sent.Job.validate()
}

// validate returns an ErrInvalid if j would cause unbounded work, or if its services could wait for each other forever.
func (j *Job) validate() error {
	positions := map[string]int{}
	for i, s := range j.Steps {
		if _, isRepeated := positions[s.App]; isRepeated {
			return app.Invalid("the plan has two steps for %.100q", s.App)
		}
		positions[s.App] = i
	}

	dependencies := 0
	for i, s := range j.Steps {
		dependencies += len(s.DependsOn)
		if max(s.Want.Instances, s.Have.App.Instances) > app.MaxInstances {
			return app.Invalid("%.100q can have at most %d instances", s.App, app.MaxInstances)
		}
		for _, d := range s.DependsOn {
			if position, isPlanned := positions[d.App]; isPlanned && position >= i {
				return app.Invalid("the step of %.100q must come after its dependency %.100q", s.App, d.App)
			}
		}
	}
	if dependencies > MaxDependencies {
		return app.Invalid("the apps of a plan can have at most %d dependencies: deploy them in several sets", MaxDependencies)
	}
	return nil
}

// Projects returns the sorted projects of the apps that j concerns.
func (j *AcceptedJob) Projects() (projects []string) {
	for _, s := range j.sent.Job.Steps {
		projects = append(projects, app.ProjectOf(s.App))
	}
	return apply.SortedSet(projects)
}

// CarryOut makes the changes through log.Brain. It passes its progress to log.Progress and to send, never concurrently. ctx ends for
// Ctrl-C, and cancelled when the releases have been cancelled. commit is called when only the removal of apps is left, which no undo could
// take back.
func (j *AcceptedJob) CarryOut(ctx, cancelled context.Context, log *apply.Env, send func(any), commit func() error) app.ReleaseProgress {
	logged := newPlayer(ctx, New(log))
	defer logged.close()

	var order sync.Mutex
	events := &recorder{emit: func(ev event) {
		order.Lock()
		defer order.Unlock()
		logged.play(ev)
		send(ev)
	}}

	sent := j.sent
	e := &apply.Env{
		Brain:      log.Brain,
		Progress:   events,
		Timeout:    sent.Timeout,
		NoWait:     sent.NoWait,
		Program:    sent.Program,
		Brief:      sent.Brief,
		Unattended: true, // nothing goes on after Ctrl-C
	}
	j.c = newConvergence(New(e), sent.Job)
	j.c.release = &release{Env: e, steps: sent.Job.Steps, reservation: apply.ReservationUntil(cancelled)}
	j.c.commit = commit
	if sent.Attached {
		j.c.onOrdered = events.ordered
	}

	crash := apply.Guard(func() error {
		j.last = j.c.carryOut(app.WithReleaseKey(ctx, j.key))
		return nil
	})
	if crash != nil {
		j.last = outcome{progress: app.ReportedFailed, err: crash}
	}
	return j.last.progress
}

// Report returns the last report for the release of a project, after CarryOut.
func (j *AcceptedJob) Report(project string) app.ReleaseReport {
	return j.c.release.lastReport(project, j.last.progress, j.last.err)
}

// RestoreRestartPolicies does what a command in the foreground does at its end, for one that has left during CarryOut.
func (j *AcceptedJob) RestoreRestartPolicies(ctx context.Context) error {
	if !j.sent.Attached {
		return nil
	}
	return apply.Guard(func() error { return j.c.restoreRestartPolicies(ctx) })
}

// InfoEvent returns a value of the progress that makes the command print a line.
func InfoEvent(text string) any { return event{Kind: eventInfo, Text: text} }

// LastEvent returns the value that ends the progress of CarryOut. refusal is why a release hasn't accepted a success, or nil. offset is
// where the job's own lines end in the output of its release.
func (j *AcceptedJob) LastEvent(refusal error, offset int64) any {
	err := j.last.err
	progress := j.last.progress
	if err == nil && refusal != nil {
		err = apply.Fail(apply.Failed, refusal)
		progress = app.ReportedFailed
	}

	last := sentOutcome{Ran: j.last.ran, Progress: progress, Failure: newSentError(err), Offset: offset}
	for _, s := range j.c.job.Steps {
		last.Steps = append(last.Steps, stepResult{Stored: s.Stored, Failure: newSentError(s.Err)})
	}
	return event{Kind: eventOutcome, Outcome: &last}
}

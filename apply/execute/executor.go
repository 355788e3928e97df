// Package execute carries out plans as releases, and starts services in the order of their dependencies. Start at [Executor.Run] and
// [Executor.Up]. The command uploads the plan's files and rehearses it. What remains is a [Job], which the leader carries out
// while the command watches.
package execute

import (
	"context"
	"time"

	"lattice/apply"
	"lattice/apply/plan"
)

// An Executor carries out plans, and holds no state between calls.
type Executor struct {
	*apply.Env
	Steps StepReporter

	// BeforePrune, if not nil, is called when all other steps of Run have succeeded, and apps are about to be removed.
	BeforePrune func() error

	Rehearsals Rehearsals // nil: the Executor itself
}

// A StepReporter is told about the steps of a plan.
type StepReporter interface {
	StepBegins(s plan.Step)                     // an app is about to be created or updated
	StepEnded(ctx context.Context, s plan.Step) // the brain has accepted a step, and all waiting is over; see plan.Step.Err
}

// New returns an Executor that reports its steps to e.Progress, if that is a StepReporter.
func New(e *apply.Env) *Executor {
	if steps, ok := e.Progress.(StepReporter); ok {
		return &Executor{Env: e, Steps: steps}
	}
	return &Executor{Env: e, Steps: unreported{}}
}

// withTimeout returns a copy of e whose waits have another limit.
func (e Executor) withTimeout(limit time.Duration) *Executor {
	e.Env = new(*e.Env)
	e.Timeout = limit
	return &e
}

// unreported is a StepReporter that ignores everything.
type unreported struct{}

func (unreported) StepBegins(plan.Step) {}

func (unreported) StepEnded(context.Context, plan.Step) {}

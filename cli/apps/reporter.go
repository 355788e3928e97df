package apps

import (
	"cmp"
	"context"
	"fmt"

	"lattice/api/client"
	"lattice/app/human"
	"lattice/apply"
	"lattice/apply/execute"
	"lattice/apply/plan"
	"lattice/cli/cmdutil"
)

// newEngine returns a deploy engine that prints its progress, and asks no questions.
func newEngine(st *cmdutil.Streams, b *client.Client, wait cmdutil.WaitFlags) *apply.Env {
	e := st.Engine(b)
	e.Progress = reporter{Progress: cmdutil.Progress{Streams: st}, brain: b}
	e.Timeout = wait.Timeout
	e.NoWait = wait.NoWait
	e.Brief = st.Err.TTY
	return e
}

// A reporter prints all that a deploy engine does.
type reporter struct {
	cmdutil.Progress
	brain   *client.Client
	encoded bool // standard output is reserved for JSON or YAML
}

var _ execute.StepReporter = reporter{}

func (r reporter) Success(name, format string, args ...any) {
	if !r.encoded {
		r.Streams.Success(name, format, args...)
	}
}

func (r reporter) Watch(newApp bool) apply.Watcher {
	p := newProgress(r.InfoOutput(), r.Program)
	p.newApp = newApp
	return p
}

func (r reporter) StepBegins(s plan.Step) {
	if s.Action == plan.Create {
		r.Info("Creating %s: %s of %s", s.App, human.Instances(s.Want.Instances), s.Want.Image)
		noteOwnVolumes(r.Streams, s.Want)
		return
	}
	r.Info("Updating %s:", s.App)
	changesTable(s.Changes).Write(r.InfoOutput())
}

// StepEnded prints the result of a step, and the URLs of a changed app that is running.
func (r reporter) StepEnded(ctx context.Context, s plan.Step) {
	done := map[plan.Action]string{plan.Create: "created", plan.Update: "updated"}[s.Action]
	if s.Action == plan.Update && s.NewRevision() {
		done += fmt.Sprintf(": revision %d", s.Stored.Revision)
	}
	if s.Err == nil {
		r.Success(s.App, "%s %s.", s.App, cmp.Or(done, "unchanged"))
	}

	changed := s.Action == plan.Create || s.Action == plan.Update
	if !changed || s.Err != nil {
		return
	}

	now, err := r.brain.App(ctx, s.App)
	if err != nil {
		r.Warn("the addresses of %s are unknown: %v", s.App, err)
		return
	}
	for _, url := range now.URLs {
		r.Info("%s is at %s", s.App, url)
	}
}

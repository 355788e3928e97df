package deploys

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync/atomic"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/execute"
)

// A child may not create or remove forks. The Runner does that for it, and lets it change the one fork of its rehearsal.

// Paths at the child's socket.
const (
	openRehearsalPath  = "/deploy/rehearsal/open" // the response is an execute.Rehearsal
	closeRehearsalPath = "/deploy/rehearsal/close"
)

// A rehearsalHost serves those paths for one deploy.
type rehearsalHost struct {
	runner *Runner
	deploy app.Release
	out    io.Writer
	fork   atomic.Pointer[string] // while the rehearsal is open
}

// admit returns the principal of the deploy with access to its rehearsal.
func (h *rehearsalHost) admit(who app.Principal, err error) (app.Principal, error) {
	if name := h.fork.Load(); err == nil && name != nil && h.runner.project(*name).QuotaOwner() == h.deploy.Project {
		who.Projects = append(slices.Clip(who.Projects), *name)
	}
	return who, err
}

func (h *rehearsalHost) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	opened, err := h.openOrClose(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}

	if opened.Fork != "" {
		h.fork.Store(&opened.Fork)
	}
	_, _ = w.Write(encode(opened)) // the child notices an error
}

// openOrClose closes the rehearsal that is open, or else opens one if r asks for that.
func (h *rehearsalHost) openOrClose(r *http.Request) (opened execute.Rehearsal, err error) {
	who, err := h.runner.user(h.deploy.User, h.deploy.UserID)
	if err != nil {
		return opened, err
	}

	err = h.runner.cfg.WithEngine(h.runner.term, who, func(e *apply.Env) (err error) {
		e.Progress = &progress{out: h.out}
		if name := h.fork.Swap(nil); name != nil {
			return execute.New(e).CloseRehearsal(r.Context(), *name)
		}
		if r.URL.Path == openRehearsalPath {
			opened, err = execute.New(e).OpenRehearsal(r.Context(), h.deploy.Project, h.deploy.Number)
		}
		return err
	})
	return opened, err
}

// childRehearsals is the execute.Rehearsals of a child.
type childRehearsals struct{ child *child }

func (c childRehearsals) OpenRehearsal(ctx context.Context, _ string, _ int) (r execute.Rehearsal, err error) {
	response, err := c.child.ask(ctx, openRehearsalPath, nil)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(response, &r); err != nil {
		return r, fmt.Errorf("read the brain's response: %w", err)
	}
	return r, nil
}

func (c childRehearsals) CloseRehearsal(ctx context.Context, _ string) error {
	_, err := c.child.ask(ctx, closeRehearsalPath, nil)
	return err
}

// turnsFor returns the turns that a deploy waits for. Those in the fork of a rehearsal have their own, because the deploys that hold
// all others may be waiting for them.
func (r *Runner) turnsFor(d app.Release) *turns {
	if f := r.project(d.Project).Fork; f != nil && f.Purpose == app.ForkRehearsal {
		return &r.rehearsalTurns
	}
	return &r.turns
}

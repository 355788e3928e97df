package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
	"lattice/internal/backoff"
)

// A visit is a request for the files of a kept container that has no process.
type visit struct {
	use  func(guid string)
	done chan error // has room for the result
}

// VisitFiles calls use with a container that has the files and volumes of a stopped Compose service, but only runs
// lattice-helper. id is its placement. The service doesn't start until use has returned. ctx only limits the wait for a
// moment when it has no process.
func (a *Agent) VisitFiles(ctx context.Context, id string, use func(guid string)) error {
	a.mu.Lock()
	in := a.instances[id]
	a.mu.Unlock()
	if in == nil {
		return fmt.Errorf("the container was removed: %w", app.ErrNotFound)
	}
	if _, err := in.sendWhen(ctx, (*lifecycle.State).AcceptsVisit, lifecycle.Visited{}); err != nil {
		return errors.New("the container has been started in the meantime, or another copy is under way: try again")
	}

	v := visit{use, make(chan error, 1)}
	in.visits <- v
	return <-v.done
}

// serveVisit is lifecycle.JobVisit.
func (in *instance) serveVisit(ctx context.Context, state *lifecycle.State) (err error) {
	v := <-in.visits
	defer func() { v.done <- err }()
	defer in.agent.volumeClaims.endUse(in.id)

	a := state.Assignment.App
	rt := in.agent.cfg.Runtime
	img, p, err := in.prepareFiles(ctx, a)
	if err != nil {
		return err
	}

	p.guid = app.NewGUID()
	p.index = state.Assignment.Index
	p.attachment = cells.Attachment{GUID: p.guid, App: a.Name}
	a.Command = []string{cells.HelperPath, "idle"}
	a.Args = nil
	a.Devices = nil
	a.NoNetwork = true
	a.Init = nil
	a.TTY = false
	a.StdinOpen = false
	a.Origin.Attached = false

	s, err := buildSpec(a, img, p)
	if err != nil {
		return err
	}

	s.Kept = in.id
	if err := rt.Start(ctx, s); err != nil {
		return err
	}

	v.use(p.guid)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), runtimeTimeout)
	defer cancel()
	return rt.Remove(ctx, p.guid)
}

// removeUnownedKept deletes kept files that have lost their record, and that the brain doesn't ask for either. The caller must
// hold a.mu, and have added the instances that the brain asks for.
func (a *Agent) removeUnownedKept(ctx context.Context) {
	for _, id := range a.foundKept {
		if a.instances[id] == nil && a.damaged[id] == "" {
			a.cfg.Log.Warn("removing the files of a container that has no record", "id", id)
			a.running.Go(func() { a.removeKept(ctx, id) })
		}
	}
	a.foundKept = nil
}

// removeKept deletes the files of a kept container. It retries until ctx is done.
func (a *Agent) removeKept(ctx context.Context, id string) {
	for wait := (backoff.Backoff{First: time.Second, Longest: time.Minute}); ctx.Err() == nil; wait.Sleep(ctx) {
		err := a.cfg.Runtime.RemoveKept(ctx, id)
		if err == nil {
			return
		}
		a.cfg.Log.Error("can't remove the files of a container, will retry", "id", id, "err", err)
	}
}

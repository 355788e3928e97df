package agent

import (
	"context"
	"errors"
	"fmt"

	"lattice/app"
	"lattice/cells"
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
	v := visit{use, make(chan error, 1)}
	select {
	case in.visits <- v:
		return <-v.done
	case <-ctx.Done():
		return errors.New("the container has been started in the meantime, or another copy is under way: try again")
	}
}

// serveVisit is called instead of a start.
func (in *instance) serveVisit(ctx context.Context, v visit) error {
	a, rt := in.assignment().App, in.agent.cfg.Runtime
	defer func() {
		in.agent.volumeClaims.endUse(in.status.ID)
		if in.snapshot().State == app.Completed { // one that waits for its restart keeps them
			in.agent.releaseVolumes(in.status.ID)
		}
	}()
	img, p, err := in.prepareFiles(ctx, a)
	if err != nil {
		return err
	}
	p.guid, p.index = app.NewGUID(), in.rec.Assignment.Index
	p.lease = cells.Attachment{GUID: p.guid, App: a.Name}
	a.Command, a.Args, a.Devices = []string{cells.HelperPath, "idle"}, nil, nil
	a.NoNetwork, a.Init, a.TTY, a.StdinOpen, a.Origin.Attached = true, nil, false, false, false
	s, err := buildSpec(a, img, p)
	if err != nil {
		return err
	}
	s.Kept = in.status.ID
	if err := rt.Start(ctx, s); err != nil {
		return err
	}
	v.use(p.guid)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()
	return rt.Remove(ctx, p.guid)
}

package deploys

import (
	"cmp"
	"context"
	"slices"

	"lattice/app"
	"lattice/operations"
)

// This file makes releases operations, which wait for each other and for all other work in their project.

// specOf describes the operation that makes a release. print may be nil.
func (r *Runner) specOf(d app.Release, print func(string)) operations.Spec {
	o := d.Operation()
	return operations.Spec{
		ID:         o.ID,
		Kind:       o.Kind,
		Projects:   o.Projects,
		Subject:    o.Subject,
		Unrecorded: true,
		Print:      print,
		Cancel: func(who app.Principal) error {
			if _, _, isLive := r.find(d.ID); !isLive { // it has changed nothing yet
				return nil
			}
			return r.Cancel(who, d.ID)
		},
	}
}

// newLive returns a release whose operation has begun, but has no claim yet. The caller must launch it, or end its operation.
func (r *Runner) newLive(rec record) (*runningRelease, error) {
	l := &runningRelease{rec: rec}
	spec := r.specOf(rec.Release, func(line string) { l.printf("%s", line) })
	spec.IsPlanned = rec.Trigger.IsLocal() || rec.Trigger == app.TriggerEdit // one that can wait has a reservation

	owner := app.Principal{ID: rec.UserID, Name: rec.User} // only a name: the release has its user's rights at each request
	op, err := r.cfg.Operations.Begin(app.WithPrincipal(r.term, owner), spec)
	l.op = op
	return l, err
}

// newClaimed is newLive for a release that has its claim, unless it returns an error.
func (r *Runner) newClaimed(ctx context.Context, rec record) (*runningRelease, error) {
	l, err := r.newLive(rec)
	if err != nil {
		return nil, err
	}
	if l.turn, err = l.op.Claim(ctx); err != nil {
		return nil, l.op.End(err)
	}
	return l, nil
}

// A reservation holds a project's claim for a client, from before it reads the state until its release begins.
type reservation struct {
	op      *operations.Op
	release func()
	taken   chan struct{} // closed when the release has taken over
}

// Reserve implements server.Deploys.
func (r *Runner) Reserve(ctx context.Context, req app.ReleaseReservation, print func(string), granted func(app.Operation)) error {
	who := app.PrincipalFromContext(ctx)
	d := app.Release{ID: app.ReleaseID(app.WithReleaseKey(ctx, req.Key), req.Project), Project: req.Project}
	spec := r.specOf(d, print)
	spec.Kind = cmp.Or(req.Kind, spec.Kind)
	spec.Subject = cmp.Or(req.Subject, spec.Subject)
	if spec.Kind == app.OperationRemoval {
		spec.Cancel = nil // as for the removal of a project, an editor can't cancel an admin's
	}

	op, err := r.cfg.Operations.Begin(app.WithPrincipal(r.term, who), spec)
	if err != nil {
		return err
	}

	release, err := op.Claim(ctx)
	if err != nil {
		return r.endReservation(op, err)
	}

	if spec.Kind == app.OperationDeploy {
		op.SetStep("Its command is planning, building, or waiting for an answer")
	}
	own := &reservation{op: op, release: release, taken: make(chan struct{})}
	r.mu.Lock()
	r.reservations[d.ID] = own
	r.mu.Unlock()
	granted(op.Record())

	select {
	case <-own.taken:
	case <-ctx.Done():
	case <-op.Context().Done():
	}
	if r.takeReservation(d.ID) == nil {
		return nil
	}
	return r.endReservation(op, context.Cause(op.Context()))
}

// endReservation ends the operation of a reservation that no release has taken over, and returns the error for its client.
func (r *Runner) endReservation(op *operations.Op, err error) error {
	err = op.End(err)
	if r.term.Err() != nil {
		return errStopping
	}
	return err
}

// isReserved reports whether the reservation with an ID has its claim.
func (r *Runner) isReserved(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.reservations[id] != nil
}

// takeReservation returns the reservation for a release, whose operation the caller must end, or nil.
func (r *Runner) takeReservation(id string) *reservation {
	r.mu.Lock()
	defer r.mu.Unlock()

	found := r.reservations[id]
	if found != nil {
		delete(r.reservations, id)
		close(found.taken)
	}
	return found
}

// newLocal is newClaimed for a release whose client may have a reservation.
func (r *Runner) newLocal(ctx context.Context, rec record) (*runningRelease, error) {
	reserved := r.takeReservation(rec.ID)
	if reserved == nil {
		return r.newClaimed(ctx, rec)
	}
	reserved.op.SetStep("")
	return &runningRelease{rec: rec, op: reserved.op, turn: reserved.release}, nil
}

// cancelReservations cancels the reservations of a project.
func (r *Runner) cancelReservations(project string) {
	for _, o := range r.cfg.Operations.List() {
		changesApps := o.Kind == app.OperationDeploy || o.Kind == app.OperationEdit
		if changesApps && slices.Contains(o.Projects, project) && o.Release == 0 && !o.Ended() {
			_ = r.cfg.Operations.Cancel(app.ProjectPrincipal(project), o.ID) // it may have just ended
		}
	}
}

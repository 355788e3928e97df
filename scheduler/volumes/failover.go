package volumes

import (
	"context"
	"strings"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
)

// PlanFailover returns the failover that FailOver would carry out now. The error is app.ErrConflict if the volume's
// cell is up, or there is no copy.
func (vc *Controller) PlanFailover(id, cell string) (app.VolumeFailover, error) {
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()
	_, f, err := vc.state.planFailover(id, cell)
	return f, err
}

func (s *State) planFailover(id, cell string) (g placement.VolumeGroup, f app.VolumeFailover, err error) {
	if g, err = s.groupOf(id); err != nil {
		return g, f, err
	}
	if f, err = g.PlanFailover(cell); err != nil {
		err = app.Conflict("volume %s can't fail over: %v", s.records[id].VolumeKey, err)
	}
	return g, f, err
}

// fenceTimeout is how long FailOver waits for cells. It's longer than the lease of a cell whose Lattice is restarting.
const fenceTimeout = 3 * time.Minute

// FailOver promotes a copy of a volume's whole group to primary, after the loss of the group's cell. FailOver waits
// until the old cell's leases have ended, and returns a description of the failover. After an error, or if ctx ends,
// the volumes don't move.
func (vc *Controller) FailOver(ctx context.Context, id string, r app.VolumeFailoverRequest) (app.VolumeFailover, error) {
	ctx, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()

	vc.cfg.Mu.Lock()
	already := vc.state.failovers[id]
	v := vc.state.records[id]
	vc.state.failovers[id] = true
	vc.cfg.Mu.Unlock()
	if already {
		return app.VolumeFailover{}, app.Conflict("volume %s is already failing over", v.VolumeKey)
	}
	defer func() {
		vc.cfg.Mu.Lock()
		defer vc.cfg.Mu.Unlock()
		delete(vc.state.failovers, id)
		vc.state.cluster.RequestPlan() // which drops the fence, if it's still there
	}()

	for {
		changed := vc.cfg.Changed()
		f, waitsFor, err := vc.stepFailover(ctx, id, r)
		if err != nil || len(waitsFor) == 0 {
			return f, err
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return f, app.WithRemedies(
				app.Conflict("volume %s stays on cell %s: %s didn't confirm that all writes to it have stopped",
					v.VolumeKey, f.From, strings.Join(waitsFor, " and ")),
				app.NewRemedy("may say why", "doctor"))
		}
	}
}

// stepFailover takes the next step of FailOver, and returns the cells that it waits for.
func (vc *Controller) stepFailover(ctx context.Context, id string, r app.VolumeFailoverRequest) (app.VolumeFailover, []string, error) {
	vc.cfg.WriteMu.Lock()
	defer vc.cfg.WriteMu.Unlock()

	vc.cfg.Mu.Lock()
	g, f, err := vc.state.planFailover(id, r.Cell)
	if err == nil && f.CurrentAt.Before(r.CurrentAt.Add(-2*time.Second)) { // the skew of clocks is only measured roughly
		err = app.Conflict("the copy that you agreed to is no longer available, and the others are older: try again")
	}
	if err != nil {
		vc.cfg.Mu.Unlock()
		return f, nil, err
	}

	waitsFor := g.Unfenced(f.To, false)
	completed := &f
	next, done := g.FailOver(f, false)
	if !done {
		completed = nil
	}

	step := vc.state.newStep(g, next, completed)
	vc.cfg.Mu.Unlock()
	for i := range step.Events {
		step.Events[i].Actor = app.ActorFromContext(ctx)
	}
	return f, waitsFor, vc.cfg.Writer.WriteSteps([]Step{step})
}

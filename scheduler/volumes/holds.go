package volumes

import (
	"context"
	"fmt"

	"lattice/app"
	"lattice/app/wire"
)

// Hold keeps instances from using a volume until release is called. Running instances are stopped, as in a drain, and
// wait. why describes the operation, such as "is being moved". Holds aren't stored: when the brain restarts, the
// instances go on. The error is app.ErrConflict if the volume is held already, or used by a task.
func (vc *Controller) Hold(id, why string) (release func(), err error) {
	vc.cfg.WriteMu.Lock() // a plan that is being made may start a task with the volume
	defer vc.cfg.WriteMu.Unlock()

	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()

	v, ok := vc.state.records[id]
	if !ok || v.Removing {
		return nil, fmt.Errorf("volume %q %w", id, app.ErrNotFound)
	}
	if now := vc.state.held[id]; now != "" {
		return nil, app.Conflict("volume %s %s: try again when that's done", v.VolumeKey, now)
	}
	if task := vc.state.taskWithVolume(v); task != "" {
		return nil, app.Conflict("volume %s is in use by task %s: wait until it has ended, or cancel it", v.VolumeKey, task)
	}

	change := func(why string) {
		vc.state.held[id] = why
		if why == "" {
			delete(vc.state.held, id)
		}
		vc.state.changed = true
		vc.state.cluster.NotifyCell(v.Cell) // which suspends kept containers
		vc.state.cluster.RequestPlan()
	}

	change(why)
	return func() {
		vc.cfg.Mu.Lock()
		defer vc.cfg.Mu.Unlock()
		change("")
	}, nil
}

// Held returns the reason for each held volume. See Controller.Hold.
func (s *State) Held() map[app.VolumeKey]string {
	held := map[app.VolumeKey]string{}
	for id, why := range s.held {
		if v, ok := s.records[id]; ok {
			held[v.VolumeKey] = why
			if v.Before != (app.VolumeKey{}) {
				held[v.Before] = why
			}
		}
	}
	return held
}

// WaitFree waits until no instance uses a volume, which must be held.
func (vc *Controller) WaitFree(ctx context.Context, id string) error {
	return vc.await(ctx, func() string {
		if user := vc.state.volumeUser(vc.state.records[id]); user != "" {
			return user + " still uses the volume"
		}
		return ""
	})
}

// Suspension returns why the kept container of an assignment on a cell can't use its volumes now, or "".
func (s *State) Suspension(cell string, as wire.Assignment) string {
	for _, assigned := range as.Volumes {
		switch v, why := s.records[assigned.ID], s.held[assigned.ID]; {
		case why != "":
			return fmt.Sprintf("its volume %s %s: it starts when that's done", v.VolumeKey, why)
		case v.Cell != cell:
			return fmt.Sprintf("its volume %s is on cell %s now", v.VolumeKey, v.Cell)
		}
	}
	return ""
}

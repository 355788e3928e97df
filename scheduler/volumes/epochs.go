package volumes

import (
	"context"
	"fmt"
	"time"

	"lattice/app"
)

// A NewEpoch describes the next epoch of a volume.
type NewEpoch struct {
	Volume app.StoredVolume // the volume at the time when Base was chosen
	Cell   string           // the new primary
	Base   string           // the snapshot that the epoch begins with, which Cell must have

	// Replacement is the ID of a volume on Cell that replaces Volume, instead of a new epoch. Volume is then deleted.
	Replacement string
}

// BeginEpoch atomically stores new epochs for volumes, and emits a single event. The volumes must be held and free. The
// error is app.ErrConflict if a volume has moved, has begun another epoch or has started to fail over in the meantime,
// or if the volume's cell still has only a copy.
func (vc *Controller) BeginEpoch(ctx context.Context, all []NewEpoch, eventKind, message string) error {
	vc.cfg.WriteMu.Lock()
	defer vc.cfg.WriteMu.Unlock()

	vc.cfg.Mu.Lock()
	var step Step
	err := vc.state.AddEpochs(&step.Change, all)
	if err == nil && len(all) > 0 {
		e := vc.state.ownersEvent(eventKind, all[0].Volume, "%s", message)
		e.Cell = all[0].Cell
		e.Actor = app.ActorFromContext(ctx)
		step.Events = []app.Event{e}
	}
	vc.cfg.Mu.Unlock()
	if err != nil {
		return err
	}
	return vc.cfg.Writer.WriteSteps([]Step{step})
}

// CheckEpochs returns the error that BeginEpoch would return now, and changes nothing.
func (vc *Controller) CheckEpochs(all []NewEpoch) error {
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()
	return vc.state.AddEpochs(&app.StoreChange{}, all)
}

// AddEpochs adds to c the records that Controller.BeginEpoch would store, with the same errors. The caller holds WriteMu until c
// is written.
func (s *State) AddEpochs(c *app.StoreChange, all []NewEpoch) error {
	for _, e := range all {
		v, ok := s.records[e.Volume.ID]
		if !ok || v.Removing || v.VolumeKey != e.Volume.VolumeKey || v.Cell != e.Volume.Cell || v.Epoch != e.Volume.Epoch || v.Fence != 0 {
			return app.Conflict("volume %s was changed, moved or deleted in the meantime: try again", e.Volume.VolumeKey)
		}
		if image := s.ImageOf(v); image != nil && !image.Live { // the cell would have no live data to keep as a snapshot
			return app.WithRemedies(app.Conflict("cell %s hasn't opened volume %s yet", v.Cell, v.VolumeKey),
				app.NewRemedy("says why", "volumes"))
		}

		if e.Replacement == "" {
			s.putVolume(c, s.observedVolume(v).WithEpoch(e.Cell, e.Base, s.groupPolicy(v).Copies > 0, time.Now()))
			continue
		}
		if err := s.checkNothingStranded(v); err != nil {
			return err
		}

		next := asNewVolume(v)
		next.ID = e.Replacement
		next.Cell = e.Cell
		v.Removing = true
		c.PutVolumes = append(c.PutVolumes, next, v)
	}

	return nil
}

// checkNothingStranded returns app.ErrConflict if replacing a volume by another would delete stranded snapshots.
func (s *State) checkNothingStranded(v app.StoredVolume) error {
	if len(s.strandedSnapshots(v.ID)) == 0 {
		return nil
	}
	return app.Conflict("that would delete the stranded snapshots of volume %s: 'ltc volume snapshots %[1]s' lists them; "+
		"open those that you need as new volumes, and remove them", v.VolumeKey)
}

// asNewVolume returns v for a directory that a cell has just filled, which has no history.
func asNewVolume(v app.StoredVolume) app.StoredVolume {
	v.CreatedAt = time.Now().UTC()
	v.Provisioned = true
	v.VolumeAssignment = app.VolumeAssignment{}
	v.Handover = app.VolumeHandover{}
	return v
}

// WaitReport waits until a cell is alive, and has listed its volumes in this term.
func (vc *Controller) WaitReport(ctx context.Context, cell string) error {
	return vc.await(ctx, func() string {
		view := vc.state.view()
		if view.Cells[cell].State != app.CellAlive || view.Reports[cell].Volumes == nil {
			return "cell " + cell + " hasn't reported its volumes"
		}
		return ""
	})
}

// WaitEpoch waits until the primaries of volumes have begun their current epochs. If ctx ends first, the error gives
// the reason for the delay, and the primaries keep trying.
func (vc *Controller) WaitEpoch(ctx context.Context, ids ...string) error {
	return vc.await(ctx, func() string {
		for _, id := range ids {
			if v, ok := vc.state.records[id]; ok && !v.Removing && v.Provisioned && !vc.state.observedVolume(v).HasBegun() {
				why := fmt.Sprintf("cell %s hasn't opened volume %s yet", v.Cell, v.VolumeKey)
				if r := vc.state.reported[id][v.Cell]; r != nil && r.Problem != "" {
					why += ": " + r.Problem
				}
				return why
			}
		}
		return ""
	})
}

// EpochsFrom returns the epochs with which volumes go back to a snapshot, on their cells.
func EpochsFrom(volumes []app.StoredVolume, snapshot string) (all []NewEpoch) {
	for _, v := range volumes {
		all = append(all, NewEpoch{Volume: v, Cell: v.Cell, Base: snapshot})
	}
	return all
}

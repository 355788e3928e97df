package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
)

// A Move is a group of volumes being moved to another cell.
type Move struct {
	Images, Plain []app.StoredVolume // the volumes with and without snapshots
	Unwritable    bool               // their cell can take no snapshot until their users have stopped

	vc   *Controller
	cell string
}

// BeginMove reserves the group of a volume for a move to a cell. Until End is called, the cell gets copies of the
// group's volumes that have snapshots. Moves aren't stored: in the next term, the volumes don't move. The error is
// app.ErrConflict if the group can't move to the cell now.
func (vc *Controller) BeginMove(id, cell string) (*Move, error) {
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()

	g, err := vc.state.groupOf(id)
	if err != nil {
		return nil, err
	}

	m := &Move{vc: vc, cell: cell, Unwritable: g.IsUnwritable()}
	key := vc.state.records[id].VolumeKey
	for _, v := range g.Volumes {
		switch task := vc.state.taskWithVolume(v.StoredVolume); {
		case task != "": // Hold refuses it too, but may have stopped the users of other volumes by then
			err = fmt.Errorf("volume %s is in use by task %s: wait until it has ended, or cancel it", v.VolumeKey, task)
		case v.Provisioned && !v.IsOnPrimary() && len(v.Copies) > 0:
			err = app.WithRemedies(fmt.Errorf("volume %s is missing on cell %s", v.VolumeKey, v.Cell),
				app.NewRemedy("switches to a copy", "volume", "failover", v.VolumeKey.String()))
		case v.ImageOn(v.Cell) == nil && len(vc.state.strandedSnapshots(v.ID)) > 0:
			err = vc.state.checkNothingStranded(v.StoredVolume)
		case v.ImageOn(v.Cell) == nil:
			m.Plain = append(m.Plain, v.StoredVolume)
		case !v.HasBegun():
			err = fmt.Errorf("cell %s hasn't opened volume %s yet", v.Cell, v.VolumeKey)
		default:
			m.Images = append(m.Images, v.StoredVolume)
		}
	}

	switch from := g.Cells[g.Primary()]; {
	case from.ID == cell:
		return nil, app.Invalid("volume %s is already on cell %s", key, cell)
	case slices.ContainsFunc(g.Volumes, func(v placement.Volume) bool { return vc.state.moves[v.ID] != "" }):
		err = errors.New("it's already being moved")
	case from.State != app.CellAlive && len(vc.state.records[id].Copies) > 0:
		err = app.WithRemedies(fmt.Errorf("its cell %s doesn't answer", from.ID),
			app.NewRemedy("switches to a copy", "volume", "failover", key.String()))
	case from.DiskFault.IsBroken() && len(vc.state.records[id].Copies) > 0:
		err = app.WithRemedies(errors.New(g.WriteProblem()),
			app.NewRemedy("switches to a copy", "volume", "failover", key.String()))
	case from.DiskFault.IsBroken() && from.Report.Volumes == nil:
		err = errors.New(from.DiskFault.Text(from.ID))
	case from.State != app.CellAlive || from.Report.Volumes == nil:
		err = fmt.Errorf("its cell %s doesn't answer", from.ID)
	case err != nil || len(m.Images) == 0:
	case len(m.Plain) > 0 && g.Copies > 0:
		err = fmt.Errorf("volume %s, which is used with it, is still being converted", m.Plain[0].VolumeKey)
	case !g.Fits(cell):
		err = fmt.Errorf("cell %s doesn't have the memory or CPU for the instances that use it", cell)
	default:
		err = g.CheckTarget(cell)
	}
	if err != nil {
		return nil, app.Conflict("can't move volume %s: %v", key, err)
	}

	for _, v := range g.Volumes {
		vc.state.moves[v.ID] = cell
	}

	vc.state.cluster.RequestPlan()
	return m, nil
}

// End ends the reservation, whether the volumes have moved or not.
func (m *Move) End() {
	m.vc.cfg.Mu.Lock()
	defer m.vc.cfg.Mu.Unlock()
	for _, v := range slices.Concat(m.Images, m.Plain) {
		delete(m.vc.state.moves, v.ID)
		if m.Unwritable {
			m.vc.state.moveEndedAt[v.ID] = time.Now()
		}
	}
	m.vc.state.cluster.RequestPlan()
}

// WaitForFailure returns why the move can't succeed any more, as soon as that's certain, or nil when ctx ends. A connection to a
// lost cell takes much longer to fail, and the instances would stay stopped meanwhile.
func (m *Move) WaitForFailure(ctx context.Context) (err error) {
	v := slices.Concat(m.Images, m.Plain)[0]
	_ = m.vc.await(ctx, func() string { // if it fails, err is nil
		switch now := m.vc.state.records[v.ID]; {
		case now.Handover.LastFence > v.Handover.LastFence || now.Fence != 0:
			err = app.Conflict("volume %s wasn't moved, because it began to fail over", v.VolumeKey)
		case m.vc.state.cellUnavailable(m.cell):
			err = app.Conflict("volume %s stays on cell %s, because cell %s is lost", v.VolumeKey, v.Cell, m.cell)
		case m.vc.state.cellUnavailable(v.Cell):
			err = app.Conflict("volume %s wasn't moved, because its cell %s is lost", v.VolumeKey, v.Cell)
		default:
			return "nothing has failed"
		}

		return ""
	})
	return err
}

// WaitForAppImages waits until the target has pulled the images of the apps that use the volumes.
func (m *Move) WaitForAppImages(ctx context.Context) error {
	return m.vc.await(ctx, func() string {
		if g := m.vc.state.groups()[m.Images[0].ID]; g != nil {
			for _, u := range g.users {
				if image := u.spec.PinnedImage(); !u.spec.Origin.OneOff && !slices.Contains(m.vc.state.view().Reports[m.cell].Images, image) {
					return fmt.Sprintf("cell %s hasn't pulled the image %s", m.cell, u.spec.Image)
				}
			}
		}
		return ""
	})
}

// A Drain is a group of volumes with snapshots on a cell that is draining, or can't write them.
type Drain struct {
	ID       string // the ID of a volume in the group
	From, To string
	Err      error // why no cell can take the group
}

// Drains returns the groups that have to leave their cells, sorted by ID. Groups with a plain directory stay, and so do the
// groups of global apps. They are followed by the groups of forks, and by those that move on after a failover.
func (vc *Controller) Drains() []Drain {
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()
	return append(vc.state.volumeDrains(), vc.state.onwardMoves()...)
}

// onwardMoves returns the groups that have failed over to a cell without room for their instances, if another cell has room.
func (s *State) onwardMoves() (all []Drain) {
	for id, g := range s.groups() {
		if id != g.ids[0] || !s.isUnplaced(g) {
			continue
		}
		if to := s.observedGroup(g, s.volumeCellStates()).OnwardTarget(); to != "" {
			all = append(all, Drain{ID: id, From: s.records[id].Cell, To: to})
		}
	}
	return all
}

func (s *State) volumeDrains() (all []Drain) {
	if len(s.view().Drains) == 0 && !s.hasUnwritable() {
		return nil
	}

	cells := s.volumeCellStates()
	for _, g := range s.managedGroups() {
		d := Drain{ID: g.ids[0], From: s.records[g.ids[0]].Cell}
		mustLeave := cells[d.From].Draining || s.observedGroup(g, cells).NeedsRescue()
		if !mustLeave || cells[d.From].State != app.CellAlive ||
			slices.ContainsFunc(g.ids, func(id string) bool { return s.ImageOf(s.records[id]) == nil }) ||
			slices.ContainsFunc(g.users, func(u groupUser) bool { return u.spec.Global }) {
			continue
		}
		d.To, d.Err = s.observedGroup(g, cells).MoveTarget()
		all = append(all, d)
	}

	return append(all, s.forkDrains()...)
}

// hasUnwritable reports whether any cell can't write a volume.
func (s *State) hasUnwritable() bool {
	for _, byCell := range s.reported {
		for _, v := range byCell {
			if v.Unwritable {
				return true
			}
		}
	}
	return false
}

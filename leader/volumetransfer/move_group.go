package volumetransfer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/exec"
	"lattice/internal/backoff"
	"lattice/leader/volumechanges"
	"lattice/operations"
	"lattice/scheduler/volumes"
)

const (
	maxCatchUpRounds = 8
	smallRound       = 1 << 20         // bytes; a round like this is about as quick as any
	appImageTimeout  = 2 * time.Minute // after this time, the instances pull their images themselves, and report any errors
	epochTimeout     = time.Minute
	lockTimeout      = 30 * time.Second // after this time, a drain goes on with other volumes
)

// MoveVolume moves a volume to another cell, along with the rest of the volume's group. Their instances are stopped,
// and start there. Volumes with snapshots are copied before that, so only the last changes add to the pause; the others
// are copied during the pause.
func (vc Copier) MoveVolume(ctx context.Context, id, cell string, progress func(app.VolumeProgress)) error {
	if err := vc.checkCell(cell); err != nil {
		return err
	}

	m, err := vc.volumes.BeginMove(id, cell)
	if err != nil {
		return err
	}
	defer m.End()

	moving, cancel := context.WithCancel(ctx)
	failure := make(chan error)
	go func() {
		err := m.WaitForFailure(moving)
		cancel()
		failure <- err
	}()

	err = vc.move(moving, m, cell, progress)
	cancel()
	if why := <-failure; why != nil && err != nil && !errors.Is(err, errMayBeStored) {
		return why
	} else if err != nil {
		return err
	}

	var ids []string
	for _, v := range m.Images {
		ids = append(ids, v.ID)
	}

	ctx, stop := context.WithTimeout(ctx, epochTimeout)
	defer stop()

	if err := vc.volumes.WaitEpoch(ctx, ids...); err != nil {
		return fmt.Errorf("the data is on cell %s now, but %w", cell, err)
	}
	return nil
}

// move copies the volumes of m, and stores that they are on their new cell.
func (vc Copier) move(ctx context.Context, m *volumes.Move, cell string, progress func(app.VolumeProgress)) error {
	var next []volumes.NewEpoch
	var plainBytes int64
	for _, v := range m.Plain {
		moved := v
		moved.ID = app.NewGUID()
		moved.Cell = cell
		plainBytes += vc.measure(ctx, v)
		if err := vc.makeRoom(ctx, moved, plainBytes); err != nil { // before its instances are stopped
			return err
		}
		next = append(next, volumes.NewEpoch{Volume: v, Cell: cell, Replacement: moved.ID})
	}

	var goals []volumechanges.Goal
	for _, v := range m.Images {
		goals = append(goals, volumechanges.Goal{ID: v.ID, Cell: cell})
	}
	for _, e := range next {
		goals = append(goals, volumechanges.Goal{ID: e.Replacement, Cell: cell, IsNew: true, Original: e.Volume.ID})
	}
	volumechanges.Expect(ctx, goals...)

	if len(m.Images) > 0 && !m.Unwritable {
		if err := vc.catchUp(ctx, m, cell, progress); err != nil {
			return err
		}
	}
	return vc.handOver(ctx, m, next, cell, progress)
}

// catchUp copies the images of a move while in use, until a round is no longer much smaller than the previous round.
func (vc Copier) catchUp(ctx context.Context, m *volumes.Move, cell string, progress func(app.VolumeProgress)) error {
	operations.FromContext(ctx).SetStep("Copying while the apps run")
	var before int64
	for round := range maxCatchUpRounds {
		_, sent, err := vc.syncCopy(ctx, m.Images, sessions.VolumeSync{Cell: cell}, progress)
		if err != nil {
			return err
		}

		if round == 0 {
			pulling, cancel := context.WithTimeout(ctx, appImageTimeout)
			_ = m.WaitForAppImages(pulling) // if it's ctx that has ended, the next round fails
			cancel()
		} else if sent < smallRound || sent > before*3/4 {
			break
		}
		before = sent
	}

	return nil
}

// handOver stops the users of a move's volumes, copies the remaining data, and makes the target their cell. next has
// the plain volumes.
func (vc Copier) handOver(
	ctx context.Context, m *volumes.Move, next []volumes.NewEpoch, cell string, progress func(app.VolumeProgress),
) (err error) {
	unlock, err := vc.lockSnapshots(ctx, m.Images)
	if err != nil {
		return err
	}
	defer unlock()

	operations.FromContext(ctx).SetStep("Stopping the apps, and copying the rest")
	all := slices.Concat(m.Images, m.Plain)
	var names []string
	for _, v := range all {
		release, err := vc.volumes.Hold(v.ID, "is being moved")
		if err != nil {
			return err
		}
		defer release()
		names = append(names, v.VolumeKey.String())
	}

	for _, v := range all {
		if err := vc.volumes.WaitFree(ctx, v.ID); err != nil {
			return err
		}
	}

	for _, e := range next {
		moved := e.Volume
		moved.ID = e.Replacement
		moved.Cell = cell
		receive := func(r io.Reader) error { return vc.receive(ctx, moved, app.VolumeTransfer{}, r) }
		if err := vc.send(ctx, e.Volume, app.VolumeTransfer{}, progress, receive); err != nil {
			return err
		}
		defer func() {
			if err != nil && !errors.Is(err, errMayBeStored) {
				_ = vc.volumes.RemoveVolume(context.WithoutCancel(ctx), moved.ID) // if that fails, it's listed as a spare
			}
		}()
	}

	if len(m.Images) > 0 {
		base, _, err := vc.syncCopy(ctx, m.Images, sessions.VolumeSync{Cell: cell, Final: true}, progress)
		if err != nil {
			return err
		}
		for _, v := range m.Images {
			next = append(next, volumes.NewEpoch{Volume: v, Cell: cell, Base: base})
		}
	}

	message := fmt.Sprintf("volume %s was moved from cell %s to cell %s", names[0], all[0].Cell, cell)
	if len(names) > 1 {
		message += ", with " + strings.Join(names[1:], ", ")
	}
	if err = vc.volumes.BeginEpoch(ctx, next, app.EventVolumeMoved, message); err != nil && !errors.Is(err, app.ErrConflict) {
		return fmt.Errorf("%w: %w", errMayBeStored, err)
	}
	return err
}

// lockSnapshots holds back snapshots of images, which would be stranded on the old cell after the last round of a move.
// The error is app.ErrConflict if the images stay busy for lockTimeout, or have begun another epoch since the move began.
func (vc Copier) lockSnapshots(ctx context.Context, images []app.StoredVolume) (unlock func(), err error) {
	busy := app.Conflict("the volume wasn't moved, because a snapshot or rollback is in progress: try again when that's done")
	ctx, cancel := context.WithTimeoutCause(ctx, lockTimeout, busy)
	defer cancel()

	unlock, err = vc.snapshots.Lock(ctx, images)
	if err != nil {
		return nil, err
	}

	for _, v := range images {
		current, err := vc.volumes.Find(v.ID, app.VolumeKey{})
		if err != nil || current.Epoch != v.Epoch {
			unlock()
			return nil, app.Conflict("volume %s was changed or deleted during its move: try again", v.VolumeKey)
		}
	}
	return unlock, nil
}

// errMayBeStored is returned when a write to the store has failed, which doesn't prove that it's not there.
var errMayBeStored = errors.New("'ltc volumes' shows whether it has moved")

// syncCopy brings the copies of a group on a cell up to date, and returns the snapshot that the cell has of every
// volume.
func (vc Copier) syncCopy(
	ctx context.Context, group []app.StoredVolume, order sessions.VolumeSync, progress func(app.VolumeProgress),
) (snapshot string, sent int64, err error) {
	v := group[0]
	order.ID = v.ID
	var total int64
	for _, o := range group {
		total += vc.size(o.ID)
	}

	link, err := vc.broker.Open(ctx, ctx, sessions.Spec{
		Actor:    app.ActorFromContext(ctx),
		NoEvents: true,
		Target:   app.Instance{App: "volume " + v.VolumeKey.String(), Cell: v.Cell, Index: app.NoIndex},
		Request:  sessions.Request{Kind: sessions.KindSyncVolumes, Sync: &order},
	})
	if err != nil {
		return "", 0, err
	}
	defer link.Close()

	err = sessions.WaitEnd(controlConn{link, func(c sessions.Control) {
		if c.Synced != "" {
			snapshot = c.Synced
		}
		if c.Progress > 0 {
			sent = c.Progress
			progress(app.VolumeProgress{Done: sent, Total: total})
		}
	}})
	if err == nil && snapshot == "" {
		err = fmt.Errorf("cell %s didn't say which snapshot it has sent", v.Cell)
	}
	if err != nil {
		return "", sent, fmt.Errorf("copy volume %s to cell %s: %w", v.VolumeKey, order.Cell, err)
	}
	return snapshot, sent, nil
}

// A controlConn passes on the control messages of a session.
type controlConn struct {
	*exec.Session
	told func(sessions.Control)
}

func (c controlConn) Receive() (sessions.Channel, []byte, error) {
	ch, data, err := c.Session.Receive()
	if control := (sessions.Control{}); ch == sessions.ChanControl && json.Unmarshal(data, &control) == nil {
		c.told(control)
	}
	return ch, data, err
}

const (
	drainInterval   = 250 * time.Millisecond // the least time between two looks
	drainRetryDelay = 5 * time.Second
)

// A drainMove is a move that DrainCells has started.
type drainMove struct {
	id     string
	cancel context.CancelFunc
	done   chan struct{}
}

// DrainCells moves volumes with snapshots off draining cells, one group at a time from each, until ctx is done.
func (vc Copier) DrainCells(ctx context.Context, log *slog.Logger) error {
	var running sync.WaitGroup
	defer running.Wait()

	moves := map[string]drainMove{} // by the cell that is draining
	tried := map[string]time.Time{} // by ID
	for {
		changed := vc.sched.Changed()
		due := vc.volumes.Drains()
		for from, m := range moves {
			if !slices.ContainsFunc(due, func(d volumes.Drain) bool { return d.ID == m.id && d.From == from }) {
				m.cancel() // it has moved, or the drain was cancelled
			}
			select {
			case <-m.done:
				delete(moves, from)
			default:
			}
		}

		// A move that keeps failing must not hold up the others.
		slices.SortStableFunc(due, func(a, b volumes.Drain) int { return tried[a.ID].Compare(tried[b.ID]) })
		for _, d := range due {
			if _, busy := moves[d.From]; busy || d.Err != nil {
				continue
			}

			moving, cancel := context.WithCancel(ctx)
			m := drainMove{d.ID, cancel, make(chan struct{})}
			moves[d.From] = m
			tried[d.ID] = time.Now()

			running.Go(func() {
				defer close(m.done)
				defer cancel()
				if err := vc.MoveVolume(moving, d.ID, d.To, func(app.VolumeProgress) {}); err != nil && moving.Err() == nil {
					log.Warn("can't move a volume off its cell", "cell", d.From, "err", err)
					backoff.Sleep(moving, drainRetryDelay)
				}
			})
		}

		if len(due) == 0 && len(moves) == 0 {
			clear(tried)
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}

		if !backoff.Sleep(ctx, drainInterval) {
			return nil
		}
	}
}

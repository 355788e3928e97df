package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
)

// snapshotPauseLimit is how long instances are paused for a snapshot at most, whatever the brain and other cells do.
const snapshotPauseLimit = 10 * time.Second

// OrderSnapshots carries out a snapshot order from the brain and returns the answer. meet waits for the other cells
// that take part, and warn passes a sentence on to the user.
func (a *Agent) OrderSnapshots(
	ctx context.Context, o sessions.SnapshotOrder, meet func(context.Context) error, warn func(string),
) (answer []string, err error) {
	defer a.volumeClaims.wake.Notify()
	if o.Action == sessions.TakeSnapshot {
		if !o.Together {
			meet = nil
		}

		_, warnings := a.RunSnapshotHooks(ctx, o.Volumes)
		for _, text := range warnings {
			warn(text)
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		return nil, a.takeSnapshots(ctx, o.Volumes, o.Snapshot, meet)
	}

	for _, id := range o.Volumes {
		yes := false
		switch o.Action {
		case sessions.DeleteSnapshot:
			err = a.cfg.Volumes.DeleteSnapshot(id, o.Snapshot.Name)
		case sessions.CloneSnapshot:
			err = a.explainNoRoom(a.cfg.Volumes.Clone(ctx, id, o.Snapshot.Name, o.New.ID, o.New.Key))
		case sessions.ForkSnapshot:
			err = a.cfg.Volumes.Fork(ctx, id, o.Snapshot.Name, o.New.ID, o.New.Key)
			a.listVolumes() // the brain waits for the report
		case sessions.FindSnapshot:
			yes = a.hasSnapshot(id, o.Snapshot.Name)
		case sessions.FindChanged:
			yes, err = a.differsFrom(id, func(s app.Snapshot) bool { return s.Kind == o.Snapshot.Kind })
			yes = yes || a.hooksMayWrite(id) // the changes may only be in memory
		default:
			err = fmt.Errorf("cell %s can't %.40q snapshots: upgrade it", a.cfg.ID, o.Action)
		}
		if err != nil {
			return nil, err
		}
		if yes {
			answer = append(answer, id)
		}
	}

	return answer, nil
}

func (a *Agent) hasSnapshot(id, name string) bool {
	image, _ := a.cfg.Volumes.Image(id)
	return slices.ContainsFunc(image.Snapshots, func(s app.Snapshot) bool { return s.Name == name })
}

// differsFrom reports whether the live data of a volume may differ from all of the chosen snapshots.
func (a *Agent) differsFrom(id string, chosen func(app.Snapshot) bool) (bool, error) {
	same, err := a.cfg.Volumes.Unchanged(id)
	image, _ := a.cfg.Volumes.Image(id)
	return !slices.ContainsFunc(image.Snapshots, func(s app.Snapshot) bool { return chosen(s) && slices.Contains(same, s.Name) }), err
}

// takeSnapshots takes simultaneous snapshots of all given volumes, or of no volume on error. meet is nil unless other
// cells take part.
func (a *Agent) takeSnapshots(ctx context.Context, ids []string, s app.Snapshot, meet func(context.Context) error) error {
	taken := false
	take := func(context.Context) error {
		_, release, err := a.cfg.Volumes.Snapshot(ids, s)
		if taken = err == nil; taken {
			release()
		}
		return err
	}

	if len(ids) == 1 && meet == nil {
		return take(ctx)
	}
	for _, id := range ids { // writes out most of what the snapshots would have to wait for during the pause
		if _, err := a.cfg.Volumes.Unchanged(id); err != nil {
			return err
		}
	}

	if meet == nil {
		meet = func(context.Context) error { return nil }
	}
	if err := meet(ctx); err != nil {
		return err
	}

	err := a.WhilePaused(ctx, ids, "a snapshot", snapshotPauseLimit, func(ctx context.Context) error {
		if err := meet(ctx); err != nil {
			return err
		}
		return take(ctx)
	})
	if errors.Is(err, cells.ErrPauseTooLong) {
		err = fmt.Errorf("the instances were resumed after %s, before all snapshots were taken: try again when the disks are less busy",
			snapshotPauseLimit)
	}
	if err != nil && taken { // they may show different moments
		for _, id := range ids {
			err = errors.Join(err, a.cfg.Volumes.DeleteSnapshot(id, s.Name))
		}
	}
	return err
}

// protectData carries out Assignment.Update before the first start of an instance that has claimed its volumes.
// mayStart is false if the instance must not start on that data. In that case protectData has waited until the
// assignment changed, and the instance has to claim the volumes again.
func (in *instance) protectData(ctx context.Context) (mayStart bool, err error) {
	before := in.state()
	as := *before.Assignment
	if as.Update.Name == "" || as.Fork != "" || before.Began {
		return true, nil
	}

	missing, written, err := in.agent.compareWithUpdate(as)
	if err != nil {
		return false, err
	}

	if len(written) > 0 {
		in.agent.releaseVolumes(as.ID)
		why := fmt.Sprintf("it isn't started, because the update has changed volume %s: %s",
			strings.Join(written, ", "), app.DataChangedAdvice(as.App.Name))
		in.send(lifecycle.Noted{Reason: why, Cause: app.CauseDataChanged, NoClients: in.agent.hadNoClients(as)})
		_, err := in.await(ctx, func(s *lifecycle.State) bool { return s.Assignment != before.Assignment })
		return false, err
	}

	if len(missing) > 0 && as.Update.Take {
		// Our own copy must not pass for a write of the new version. It's undone by copying the old version's files.
		if err := in.updateFiles(ctx, func(v app.AssignedVolume) bool { return slices.Contains(missing, v.ID) }); err != nil {
			return false, err
		}

		in.agent.RunSnapshotHooks(ctx, missing) // of other instances that share the volumes, which report their own failures
		s := app.Snapshot{Name: as.Update.Name, Kind: app.SnapshotUpdate, App: as.App.Name, Revision: as.App.Revision}
		if err := in.agent.takeSnapshots(ctx, missing, s, nil); err != nil {
			return false, fmt.Errorf("take a snapshot before the update: %w", err)
		}
		in.agent.beginClientLog(as, missing)
		in.agent.volumeClaims.wake.Notify()
		in.logEvent(app.SourceCell, "took the snapshot "+s.Name)
	}
	return true, nil
}

// compareWithUpdate looks at the images that an instance can write to. missing has the IDs of the images without the
// snapshot of as.Update. With a guard, written has the names of the images that have changed since.
func (a *Agent) compareWithUpdate(as wire.Assignment) (missing, written []string, err error) {
	named := as.App.NamedVolumes()
	for _, v := range as.Volumes {
		i := slices.IndexFunc(named, func(m app.Volume) bool { return m.Source == v.Name && !m.ReadOnly })
		if _, isImage := a.cfg.Volumes.Image(v.ID); i < 0 || !isImage || slices.Contains(missing, v.ID) {
			continue
		}

		if !a.hasSnapshot(v.ID, as.Update.Name) {
			missing = append(missing, v.ID)
		} else if as.Update.Guard {
			differs, err := a.differsFrom(v.ID, func(s app.Snapshot) bool { return s.Name == as.Update.Name })
			if err != nil {
				return nil, nil, fmt.Errorf("compare volume %s with its snapshot from before the update: %w", v.Name, err)
			}
			if differs {
				written = append(written, named[i].Key(as.App.Name, as.Index).String())
			}
		}
	}

	return missing, written, nil
}

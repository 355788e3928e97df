package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
)

// Update replaces the desired state of an app. The error is app.ErrConflict if the app is no longer at a.Revision. A
// changed Spec becomes a new revision, which is rolled out according to o. All other changes take effect at once, also
// for running instances.
func (s *Scheduler) Update(ctx context.Context, a app.App, o app.RolloutOptions) (app.App, error) {
	return s.changeApp(a.Name, s.prepareUpdate(ctx, a, o), func(before, after app.App) {
		s.emitAppEvent(ctx, app.EventAppUpdated, after.Name, "changed: %s", changedFields(before, after))
		if after.Revision != before.Revision {
			s.emitRolloutStarted(ctx, after)
		}
	})
}

// prepareUpdate returns the update for changeApp that replaces the spec by a.
func (s *Scheduler) prepareUpdate(ctx context.Context, a app.App, o app.RolloutOptions) func(app.App) (app.App, app.StoreChange, error) {
	return func(now app.App) (app.App, app.StoreChange, error) {
		if a.Revision != now.Revision {
			return now, app.StoreChange{}, fmt.Errorf("app %q is at revision %d and not at %d: it was %w",
				a.Name, now.Revision, a.Revision, app.ErrChanged)
		}
		if now.HasGrants() && !a.Compose { // it would go on with copies, or with no directories at all
			return now, app.StoreChange{}, app.Invalid("%s mounts a part of its project's directory, which only a Compose service can: "+
				"change it with its Compose file and an ltc that is as new as the brain", a.Name)
		}

		a.Declared = cmp.Or(a.Declared, now.Declared)
		if a.Declared == nil && now.Compose { // from now on, changes by hand can be told from the file's settings
			a.Declared = new(now.LastDeclared())
		}

		a.AppStatus = now.AppStatus
		a, err := s.withExternalPorts(a, now)
		if err != nil {
			return now, app.StoreChange{}, err
		}

		a.SecretVersions = s.currentSecrets(&a)
		if now.MemoryMB > 0 { // otherwise fitToQuota decides
			a.MemoryMB = s.memoryLimit(&a)
		}
		if a.Global && now.Global {
			a.Instances = now.Instances
		}
		if a, err = s.claimNames(ctx, now, a); err != nil {
			return now, app.StoreChange{}, err
		}
		if a, err = withFollow(ctx, now, a); err != nil {
			return now, app.StoreChange{}, err
		}
		if a.Digest == "" && a.Image == now.Image {
			a.Digest = now.Digest
		}
		if a.Digest == now.Digest && a.ImageVolumes == nil {
			a.ImageVolumes = now.ImageVolumes
			a.ImagePlatforms = now.ImagePlatforms
			a.ImageCheck = now.ImageCheck
		}
		if err := s.volumeController.CheckKeepsData(ctx, a); err != nil {
			return now, app.StoreChange{}, err
		}

		same := a.Spec.Equal(now.Spec)
		switches := a.Rollout.SwitchesToRecreate(o)
		if o.Strategy == app.Recreate && (!same || switches) { // it would stop the old instances for nothing
			if err := a.CheckPlatform(s.Cells()); err != nil {
				return now, app.StoreChange{}, err
			}
		}

		if o.RenewVolumes {
			a, c, err := s.newRevision(now, a, o, "update")
			s.mu.Lock()
			defer s.mu.Unlock()
			c.PutVolumes = s.volumes.Detach(a.Name, anyIndex)
			return a, c, err
		}

		if same {
			if switches {
				a.Rollout = new(*a.Rollout)
				a.Rollout.Strategy = app.Recreate
			}
			if o.IgnoreDown && a.Rollout != nil {
				a.Rollout = new(*a.Rollout)
				a.Rollout.IgnoreDown = true
				a.Rollout.Down = s.downIndexes(now)
			}
			return a, app.StoreChange{}, nil
		}

		a, c, err := s.newRevision(now, a, o, "update")
		if choosesOlderTag(now, a) {
			a.Following = now.Following.AfterChange(&now, &a, true, a.Rollout.StartedAt)
		}
		return a, withCommit(ctx, c), err
	}
}

// newRevision makes a the newest revision and starts its rollout.
func (s *Scheduler) newRevision(now, a app.App, o app.RolloutOptions, cause string) (app.App, app.StoreChange, error) {
	revisions := s.revisionsOf(a.Name)
	a.Revision = revisions[0].App.Revision + 1
	if !o.RenewVolumes {
		a.ImageVolumes = a.ImageVolumesAfter(&now)
	}
	a.Rollout = s.newRollout(now, a.Revision, o)
	a.Rollout.Data = s.rolloutData(now, a, cause == "restart")
	a.RestorePoint = s.nextRestorePoint(now, a)
	a.FilesChange = nextFilesChange(now, a)
	a.Rollout.Baseline = s.newBaseline(now, a)
	a.Following = a.Following.AfterChange(&now, &a, false, a.Rollout.StartedAt)
	r := app.Revision{App: a, At: time.Now().UTC(), Cause: cause}
	r.App.Rollout = nil
	return a, app.StoreChange{
		PutRevisions:    []app.Revision{r},
		DeleteRevisions: s.unneededRevisions(revisions, maxRevisions, now.Revision, a.Rollout.From),
	}, nil
}

// withCommit records the Git commit of ctx, if any, in the new revisions of c.
func withCommit(ctx context.Context, c app.StoreChange) app.StoreChange {
	for i := range c.PutRevisions {
		c.PutRevisions[i].Commit = app.CommitFromContext(ctx)
	}
	return c
}

func (s *Scheduler) newRollout(now app.App, to uint64, o app.RolloutOptions) *app.Rollout {
	if o.Strategy == "" {
		o.Strategy = app.Rolling
	}
	from := lastGoodRevision(now)
	if from == to {
		from = now.Revision
	}
	return &app.Rollout{
		RolloutOptions: o,
		From:           from,
		To:             to,
		State:          app.RolloutRunning,
		StartedAt:      time.Now().UTC(),
		Down:           s.downIndexes(now),
	}
}

// lastGoodRevision returns the revision to go back to if a new rollout fails. During a
// rollout that is the revision before it.
func lastGoodRevision(now app.App) uint64 {
	if r := now.Rollout; r != nil && !r.Ended() && r.From != 0 {
		return r.From
	}
	return now.Revision
}

// unneededRevisions returns the revisions that are neither in use nor among the newest.
func (s *Scheduler) unneededRevisions(newestFirst []app.Revision, newest int, current, from uint64) []app.RevisionKey {
	used := map[uint64]bool{current: true, from: true}
	s.mu.Lock()
	for p := range s.placementsOf(newestFirst[0].App.Name) {
		used[p.Revision] = true
	}
	s.mu.Unlock()

	var keys []app.RevisionKey
	for i, r := range newestFirst {
		if i >= newest && !used[r.App.Revision] {
			keys = append(keys, app.RevisionKey{App: r.App.Name, Number: r.App.Revision})
		}
	}
	return keys
}

// Restart replaces the containers of an app, starting the new containers before stopping the old. An index of 0 or more
// restarts only that instance.
func (s *Scheduler) Restart(ctx context.Context, name string, index int) (app.App, error) {
	return s.changeApp(name, func(now app.App) (app.App, app.StoreChange, error) {
		if index < 0 {
			return s.newRevision(now, now, app.RolloutOptions{}, "restart")
		}

		var c app.StoreChange
		s.mu.Lock()
		for p := range s.placementsOf(name) {
			if p.Index == index {
				p.Replace = true
				c.PutPlacements = append(c.PutPlacements, p)
			}
		}
		s.mu.Unlock()
		if len(c.PutPlacements) == 0 {
			return now, c, fmt.Errorf("instance %d of app %q %w: no instance with that index is placed", index, name, app.ErrNotFound)
		}
		return now, c, nil
	}, func(_, after app.App) {
		if index >= 0 {
			s.cfg.EmitEvent(app.Event{
				Kind:    app.EventInstanceRestarted,
				App:     name,
				Index:   index,
				Actor:   app.ActorFromContext(ctx),
				Message: "its container is replaced",
			})
			return
		}
		s.emitAppEvent(ctx, app.EventAppUpdated, name, "the containers of all instances are replaced")
		s.emitRolloutStarted(ctx, after)
	})
}

// Promote continues the rollout of a canary with all other instances.
func (s *Scheduler) Promote(ctx context.Context, name string) (app.App, error) {
	return s.changeApp(name, func(now app.App) (app.App, app.StoreChange, error) {
		if r := now.Rollout; r == nil || r.Strategy != app.Canary || r.Ended() {
			return now, app.StoreChange{}, app.Invalid("app %q has no canary to promote", name)
		}
		r := *now.Rollout
		r.Strategy = app.Rolling
		r.State = app.RolloutRunning
		now.Rollout = &r
		return now, app.StoreChange{}, nil
	}, func(_, after app.App) {
		s.emitAppEvent(ctx, app.EventRolloutPromoted, name, "the canary was promoted: updating all instances to revision %d", after.Revision)
	})
}

// applyRolloutChange returns an app with the new state of its rollout. If the rollout has
// failed, the app is back at the revision before, unless its data has moved between a directory and a volume since.
func (s *Scheduler) applyRolloutChange(t placement.RolloutChange) app.App {
	a, _ := s.findApp(t.App)
	r := *a.Rollout
	r.State = t.State
	r.Reason = t.Reason
	if r.Ended() {
		r.EndedAt = time.Now().UTC()
	}

	if t.State == app.RolloutFailed {
		s.mu.Lock()
		r.Data = s.dataAfterFailure(a)
		switch before, ok := s.specs[app.RevisionKey{App: a.Name, Number: r.From}]; {
		case !ok:
		case !slices.Equal(before.Volumes, a.Volumes) && s.volumes.CheckConversions(before) != nil:
			r.Reason += fmt.Sprintf("; revision %d isn't started again, because the data has moved since", r.From)
			r.Data = a.Rollout.Data
		default:
			a = wentBack(a, *before)
			a.Instances = r.InstancesAfterFailure(a.Instances)
		}
		s.mu.Unlock()
	}

	a.Rollout = &r
	return a
}

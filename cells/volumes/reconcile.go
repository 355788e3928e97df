package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/volumes/btrfs"
	"lattice/internal/backoff"
	"lattice/internal/ratelimit"
	"lattice/internal/safefs"
)

// checkInterval is the default of Volumes.Interval.
const checkInterval = 5 * time.Second

// A goal is the part of an app.DesiredVolume that this package carries out.
type goal struct {
	id        string
	key       app.VolumeKey
	epoch     uint64
	base      string
	primary   bool // this cell is
	elsewhere bool // another cell is the primary
	image     bool
	limitMB   int  // -1: unchanged
	discard   bool // only here so that a change starts a pass at once
}

// goals returns the goals of each group, sorted by ID. An image that the brain hasn't mentioned has the goal to stay as it is.
func (v *Volumes) goals() map[string][]goal {
	v.mu.Lock()
	defer v.mu.Unlock()

	groups := map[string][]goal{}
	unlisted := maps.Clone(v.images)
	for _, d := range v.desired {
		group := cmp.Or(d.Group, d.ID)
		groups[group] = append(groups[group], goal{
			id:        d.ID,
			key:       d.VolumeKey,
			epoch:     d.Epoch,
			base:      d.Base,
			primary:   d.Primary == v.Cell,
			elsewhere: v.isElsewhere(d),
			image:     d.Policy != app.VolumePolicy{},
			limitMB:   d.Policy.SizeMB,
			discard:   d.Discard,
		})
		delete(unlisted, d.ID)
	}

	for id, im := range unlisted {
		groups["unlisted "+id] = []goal{{id: id, key: im.rec.Key, epoch: im.rec.Epoch, primary: im.rec.Live, image: true, limitMB: -1}}
	}
	return groups
}

func idsOf(goals []goal) (ids []string) {
	for _, g := range goals {
		ids = append(ids, g.id)
	}
	return ids
}

// Run reconciles the volumes with the state from SetDesired, and keeps their images working, until ctx is done. Each
// group has a goroutine, so that a long conversion delays no other group's failover.
func (v *Volumes) Run(ctx context.Context, stop cells.StopUsers, log *slog.Logger) {
	type worker struct {
		goals  []goal
		cancel context.CancelFunc
	}
	workers := map[string]worker{}
	interval := cmp.Or(v.Interval, checkInterval)
	var running sync.WaitGroup
	defer running.Wait()

	running.Go(func() { v.watchDisk(ctx) })
	running.Go(func() { v.expireOldForms(ctx, log) })
	for ctx.Err() == nil {
		changed := v.Changed()
		groups := v.goals()
		for group, w := range workers {
			if !slices.Equal(w.goals, groups[group]) {
				w.cancel()
				delete(workers, group)
			}
		}

		for group, goals := range groups {
			if _, ok := workers[group]; !ok {
				work, cancel := context.WithCancel(ctx)
				workers[group] = worker{goals, cancel}
				running.Go(func() {
					p := &pass{v: v, goals: goals, stop: stop, log: log}
					for p.run(work); backoff.Sleep(work, interval); p.run(work) {
					}
				})
			}
		}

		var retry <-chan time.Time
		if _, saved := v.Desired(); !saved {
			retry = time.After(interval)
		}

		select {
		case <-ctx.Done():
		case <-changed:
		case <-retry:
			v.saving.Lock()
			all, _ := v.Desired()
			if err := v.saveDesired(all); err != nil {
				log.Error("can't save the desired state of volumes", "err", err)
			}
			v.saving.Unlock()
		}
	}
}

// Reconcile makes a single pass of Run's loop, and returns the problems that remain. stop may be nil if there are no
// containers.
func (v *Volumes) Reconcile(ctx context.Context, stop cells.StopUsers) error {
	var errs []error
	for _, goals := range v.goals() {
		p := &pass{v: v, goals: goals, stop: stop, log: slog.New(slog.DiscardHandler)}
		p.run(ctx)
		errs = slices.AppendSeq(errs, maps.Values(p.problems))
	}
	return errors.Join(errs...)
}

// A pass brings the volumes of a group closer to their goals, and is run repeatedly.
type pass struct {
	v     *Volumes
	goals []goal
	stop  cells.StopUsers
	log   *slog.Logger

	problems map[string]error // of the current run, by ID; the first problem counts

	// After conversions have failed:
	convertErrs     map[string]error
	convertFailures int
	convertAt       time.Time
}

func (p *pass) fail(err error, goals ...goal) {
	for _, g := range goals {
		if err != nil && p.problems[g.id] == nil {
			p.problems[g.id] = err
		}
	}
}

// report publishes a volume's problem. A nil problem clears the report.
func (p *pass) report(g goal, problem error) {
	text := ""
	if problem != nil {
		text = strings.ReplaceAll(problem.Error(), "\n", "; ")
	}

	p.v.mu.Lock()
	same := p.v.problems[g.id] == text
	p.v.mu.Unlock()
	if same {
		return
	}

	p.v.update(func() {
		p.v.problems[g.id] = text
		if text == "" {
			delete(p.v.problems, g.id)
		}
	})

	if text != "" {
		p.log.Warn("a volume has a problem", "volume", g.key.String(), "problem", text)
	}
}

// whileStopped calls f while no container uses the volumes.
func (p *pass) whileStopped(ctx context.Context, goals []goal, force bool, f func() error) error {
	if p.stop != nil {
		resume, err := p.stop(ctx, idsOf(goals), force)
		if err != nil {
			return err
		}
		defer resume()
	}
	return f()
}

func (p *pass) run(ctx context.Context) {
	p.problems = map[string]error{}
	done, err := acquireAll(ctx, &p.v.working, idsOf(p.goals)) // from a canceled pass, which may still be ending
	if err != nil {
		return
	}
	defer done()

	p.stopFormerUsers(ctx)
	for _, g := range p.goals {
		p.fail(p.recover(ctx, g), g)
	}

	p.beginEpochs(ctx)
	for _, g := range p.goals {
		p.fail(p.v.tend(g), g)
	}

	p.convert(ctx)
	for _, g := range p.goals {
		if ctx.Err() == nil {
			p.report(g, p.problems[g.id])
		}
	}
}

// stopFormerUsers stops the containers that use volumes of another cell, whatever else may fail. Ready keeps them from starting.
func (p *pass) stopFormerUsers(ctx context.Context) {
	if gone := slices.DeleteFunc(slices.Clone(p.goals), func(g goal) bool { return !g.elsewhere }); len(gone) > 0 {
		p.fail(p.whileStopped(ctx, gone, true, func() error { return nil }), gone...)
	}
}

// beginEpochs carries out the new epochs of the group, for all volumes or not at all.
func (p *pass) beginEpochs(ctx context.Context) {
	var due, replaced []goal
	for _, g := range p.goals {
		have, ok := p.v.Image(g.id)
		if !ok || have.Epoch >= g.epoch {
			continue
		}
		due = append(due, g)
		if have.Live && !g.keepsData() {
			replaced = append(replaced, g)
		}
	}

	for _, g := range due {
		have, _ := p.v.Image(g.id)
		hasBase := slices.ContainsFunc(have.Snapshots, func(s app.Snapshot) bool { return s.Name == g.base })
		if g.primary && !hasBase && !(have.Live && g.keepsData()) {
			p.fail(fmt.Errorf("cell %s doesn't have the snapshot %q of volume %s to continue from: roll back to one that it has",
				p.v.Cell, g.base, g.key), due...)
			return
		}
	}

	begin := func() error { return p.v.beginEpochs(due) }
	if len(replaced) > 0 {
		p.fail(p.whileStopped(ctx, replaced, true, begin), due...)
	} else if len(due) > 0 {
		p.fail(begin(), due...)
	}
}

// keepsData reports whether the epoch continues with the live data that this cell has.
func (g goal) keepsData() bool { return g.primary && g.base == "" }

// beginEpochs is called while no container uses live data that is replaced. After an error or a crash, it can be called again.
func (v *Volumes) beginEpochs(goals []goal) error {
	defer v.lock(idsOf(goals)...)()
	// The live data of the whole group is kept under the same name if any of that data exists nowhere else.
	ending := map[app.SnapshotKind][]*image{}
	unique := map[app.SnapshotKind]bool{}
	var steps []func() error

	for _, g := range goals {
		im, err := v.writable(g.id)
		if err != nil {
			return err
		}

		if im.rec.Live && !g.keepsData() {
			same, err := im.unchanged()
			if err != nil {
				return err
			}

			kind := app.SnapshotStranded
			if g.primary && g.epoch == im.rec.Epoch+1 { // after a gap, the volume has failed over and back
				kind = app.SnapshotReplaced
			}
			ending[kind] = append(ending[kind], im)
			unique[kind] = unique[kind] || !slices.ContainsFunc(same, g.outlasts)
		}
		steps = append(steps, func() error { return v.beginEpoch(im, g) })
	}

	for kind, images := range ending {
		if unique[kind] {
			_, release, err := v.snapshot(images, app.Snapshot{Kind: kind})
			if err != nil {
				return err
			}
			release()
		}
	}
	return v.inOrder(steps...)
}

// outlasts reports whether the content of a snapshot is safe in the new epoch: either the epoch continues from there,
// or only a user can delete the snapshot.
func (g goal) outlasts(s storedSnapshot) bool {
	return s.Name == g.base || s.Kind == app.SnapshotStranded || (g.primary && s.Kind.IsPermanent())
}

// beginEpoch drops the live data of a locked image, which must be in a snapshot, and on the primary replaces it by the base.
func (v *Volumes) beginEpoch(im *image, g goal) error {
	set := func(epoch uint64, live bool) func() error {
		return func() error {
			rec := im.rec
			rec.Epoch = epoch
			rec.Live = live
			return v.save(im, rec)
		}
	}

	v.setTrouble(im, trouble{})
	sweep := func() error { return v.sweep(im) }
	switch base := im.rec.snapshotIndex(g.base); {
	case !g.primary:
		return v.inOrder(set(g.epoch, false), sweep)
	case g.keepsData() && im.rec.Live:
		return v.inOrder(set(g.epoch, true))
	case base < 0:
		return fmt.Errorf("snapshot %q of volume %s is %w", g.base, g.key, app.ErrNotFound)
	default:
		im.limitMB = -1 // it belongs to a subvolume
		return v.inOrder(
			set(im.rec.Epoch, false), sweep,
			func() error { return btrfs.Snapshot(im.dir.snapshot(im.rec.Snapshots[base]), im.dir.live(), false) },
			func() error { return safefs.SyncFS(im.dir.live()) },
			func() error {
				rec := im.withWritten(im.rec)
				rec.Epoch = g.epoch
				rec.Live = true
				return v.save(im, rec)
			},
		)
	}
}

// tend does the maintenance of an image that is possible while containers are running.
func (v *Volumes) tend(g goal) error {
	defer v.lock(g.id)()
	if shared, unlock := v.lockSharedImage(g.id); shared != nil {
		defer unlock()
		return v.tendFork(shared, g)
	}

	im, err := v.image(g.id)
	if im == nil {
		return err
	}

	if d, _ := v.DesiredFor(g.id); d.Discard && g.elsewhere && !im.rec.Live && im.rec.Epoch == d.Epoch {
		if err := v.strandUnsent(im, d); err != nil {
			return err
		}
		if !im.rec.hasStranded() && !im.isPinned("") {
			return v.removeImage(im)
		}
	}

	if im, err = v.writable(g.id); err != nil {
		return err
	}

	v.keepReserve(userReserve)
	if d, _ := v.DesiredFor(g.id); im.rec.Live && d.Policy.Copies > 0 {
		v.keepReserve(moveReserve)
	}
	v.endTrouble(im)

	if !im.swept {
		err = v.sweep(im)
	}
	err = errors.Join(err, v.trim(im), btrfs.Grow(im.dir.file(), im.dir.mount(), v.imageSize()), v.liftForkLimits(im))
	if isRetired(im.id) {
		return err
	}

	err = errors.Join(err, v.rename(im, g.key), v.limit(im, g.limitMB))
	switch {
	case err != nil, im.rec.Epoch != g.epoch:
		return err
	case im.rec.Live && g.elsewhere:
		return errors.New("this cell has writable data of the same epoch as the volume's own cell; it's kept, but not used")
	case !im.rec.Live && g.primary:
		return fmt.Errorf("cell %s only has a copy of it: roll back to one of its snapshots", v.Cell)
	}
	return checkUsage(im.dir.live(), im.rec.Key, im.limitMB)
}

// strandUnsent strands the permanent snapshots of a locked copy that the primary may never have got, such as a snapshot
// that was taken just before a failover. A copy with a snapshot of the current epoch has done that in the first round:
// anything that the primary lacks since then was deleted by a user.
func (v *Volumes) strandUnsent(im *image, d app.DesiredVolume) error {
	if slices.ContainsFunc(im.rec.Snapshots, func(s storedSnapshot) bool { return s.Epoch == d.Epoch }) {
		return nil
	}

	for _, s := range im.rec.Snapshots {
		if s.Kind.IsPermanent() && !slices.Contains(d.Inherited, s.Name) {
			s.Kind = app.SnapshotStranded
			if err := v.save(im, im.rec.with(s)); err != nil {
				return err
			}
		}
	}
	return nil
}

// acquireAll takes the slots of all keys, in an order that can't deadlock.
func acquireAll(ctx context.Context, slots *ratelimit.Slots[string], keys []string) (release func(), err error) {
	var releases []func()
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		release, err := slots.Acquire(ctx, key)
		if err != nil {
			callAll(releases)
			return nil, err
		}
		releases = append(releases, release)
	}
	return func() { callAll(releases) }, nil
}

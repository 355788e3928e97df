package volumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/human"
	"lattice/cells"
	"lattice/cells/volumes/btrfs"
	"lattice/internal/backoff"
	"lattice/internal/du"
	"lattice/internal/mirror"
	"lattice/internal/safefs"
)

// A volume's data from before a conversion is kept for a day, as ID.old-TIME or ID.old-TIME.image.
const (
	oldInfix      = ".old-"
	oldTimeFormat = "20060102t150405.000z"
	oldFormAge    = 24 * time.Hour
)

// maxComparedBytes is the size up to which a conversion compares every byte. It does so while the volume's users are stopped.
const maxComparedBytes = 128 << 20

// A copier copies a volume's directory, with the files that Lattice keeps beside it.
type copier struct {
	*mirror.Mirror
	from, to *safefs.Dir
	bytes    int64 // of the source, when it was opened
}

// newCopier returns an error if the disk has no room for the copy.
func (v *Volumes) newCopier(ctx context.Context, from, to string) (c *copier, err error) {
	c = &copier{}
	if c.bytes, err = du.Bytes(ctx, from); err != nil {
		return nil, err
	}
	if err := v.Disk.Need(ctx, v.dir, c.bytes+c.bytes/20); err != nil {
		return nil, fmt.Errorf("cell %s needs room for a second copy of its %s: %w", v.Cell, human.Size(c.bytes), err)
	}
	if c.from, err = safefs.Open(from); err != nil {
		return nil, err
	}
	if c.to, err = safefs.Open(to); err != nil {
		return nil, errors.Join(err, c.from.Close())
	}

	c.Mirror = mirror.New(c.from, c.to)
	c.Room = func(ctx context.Context, bytes int64) error { return v.Disk.Need(ctx, v.dir, bytes) }
	return c, nil
}

func (c *copier) close() {
	c.from.Close()
	c.to.Close()
}

// finish completes and checks the copy of a source that no longer changes.
func (c *copier) finish(ctx context.Context) error {
	depth := mirror.Metadata
	if c.bytes <= maxComparedBytes {
		depth = mirror.Content
	}
	if err := c.Finish(ctx); err != nil {
		return err
	}
	if err := mirror.Compare(ctx, c.from, c.to, depth); err != nil {
		return err
	}
	return copyBeside(ctx, c.from.Path("."), c.to.Path("."))
}

// copyBeside copies the files that Lattice keeps beside a volume's directory.
func copyBeside(ctx context.Context, from, to string) error {
	files, err := cells.ReadVolumeFiles(from)
	if err != nil {
		return errors.Join(err, removeBeside(to))
	}
	files.Conflicts, err = cells.VolumeConflicts(from)
	if err := errors.Join(err, removeBeside(to)); err != nil {
		return err
	}
	if files.Digest != "" {
		if err := cells.WriteVolumeFiles(to, files); err != nil {
			return err
		}
	}

	staged, err := safefs.Open(cells.VolumeContent(from))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer staged.Close()

	dir, err := safefs.Make(cells.VolumeContent(to), 0o700)
	if err != nil {
		return err
	}
	defer dir.Close()
	return mirror.New(staged, dir).Finish(ctx)
}

// A conversion turns a plain directory into an image, or the reverse. Until its last step the volume itself is only read.
type conversion struct {
	goal
	target target
	*copier
}

// convert converts the volumes of the group that have the wrong form, with one stop of their users.
func (p *pass) convert(ctx context.Context) {
	if time.Now().Before(p.convertAt) {
		for _, g := range p.goals {
			p.fail(p.convertErrs[g.id], g)
		}
		return
	}

	p.convertErrs = map[string]error{}
	fail := func(g goal, err error) {
		form := map[bool]string{true: "an image", false: "a plain directory"}[g.image]
		p.convertErrs[g.id] = fmt.Errorf("it can't be converted to %s: %w", form, err)
		p.fail(p.convertErrs[g.id], g)
	}

	var all []*conversion
	for _, g := range p.goals {
		c, err := p.beginConversion(ctx, g)
		if err != nil {
			fail(g, err)
		} else if c != nil {
			all = append(all, c)
			defer func() { c.close(); p.fail(p.v.discard(c.target), g) }()
		}
	}

	stopped := len(all) > 0 && p.completeConversions(ctx, all, fail)
	p.convertFailures++
	switch {
	case len(p.convertErrs) == 0:
		p.convertFailures = 0
	case stopped: // another attempt would stop the app again
		p.convertAt = time.Now().Add(time.Hour)
	case len(all) > 0:
		p.convertAt = time.Now().Add(backoff.Delay(p.convertFailures, time.Minute, time.Hour))
	default:
		p.convertAt = time.Now().Add(backoff.Delay(p.convertFailures, time.Second, 30*time.Second))
	}
}

// beginConversion returns nil if the volume needs no conversion, or has other problems to solve first.
func (p *pass) beginConversion(ctx context.Context, g goal) (*conversion, error) {
	v := p.v
	have, isImage := v.Image(g.id)
	if !g.primary || g.image == isImage || v.SharesImage(g.id) || (isImage && (!have.Live || have.Epoch != g.epoch)) {
		return nil, nil
	}

	from, err := v.Dir(g.id)
	if errors.Is(err, app.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(have.Snapshots, func(s app.Snapshot) bool { return s.Kind == app.SnapshotStranded }) {
		return nil, errStranded
	}

	c := &conversion{goal: g}
	if c.target, err = v.newTarget(ctx, g.id, g.image); err != nil {
		return nil, err
	}
	if c.copier, err = v.newCopier(ctx, from, c.target.data); err != nil {
		return nil, errors.Join(err, v.discard(c.target))
	}
	return c, nil
}

var errStranded = errors.New("it has stranded snapshots, which exist nowhere else: open them as new volumes if you need them, " +
	"and remove them")

// completeConversions copies the volumes while in use, waits for a moment when their users can be stopped, and
// switches. stopped reports whether the users were stopped.
func (p *pass) completeConversions(ctx context.Context, all []*conversion, fail func(goal, error)) (stopped bool) {
	began := time.Now()
	for wait := (backoff.Backoff{First: 500 * time.Millisecond, Longest: 30 * time.Second}); ; wait.Sleep(ctx) {
		var goals []goal
		var busy error
		all = slices.DeleteFunc(all, func(c *conversion) bool {
			if err := c.catchUpAndSync(ctx); err != nil {
				fail(c.goal, err)
				return true
			}
			if im := p.v.lookup(c.id); im != nil && im.isPinned("") {
				busy = errors.New("one of its snapshots is being read")
			}
			goals = append(goals, c.goal)
			return false
		})
		if busy == nil && len(all) > 0 {
			busy = p.whileStopped(ctx, goals, false, func() error {
				for _, c := range all {
					if err := p.v.switchForm(ctx, c); err != nil {
						fail(c.goal, err)
					} else {
						p.log.Info("converted a volume", "volume", c.key.String(), "image", c.image)
					}
				}
				return nil
			})
		}
		if busy == nil {
			return len(all) > 0
		}

		for _, g := range goals {
			if time.Since(began) > time.Minute {
				p.report(g, fmt.Errorf("its conversion is waiting, because %w", busy))
			}
		}
	}
}

// catchUpAndSync copies what has changed, and writes it to the disk, which shortens the pause.
func (c *conversion) catchUpAndSync(ctx context.Context) error {
	if err := c.CatchUp(ctx); err != nil {
		return err
	}
	return errors.Join(ctx.Err(), safefs.SyncFS(c.target.data))
}

// switchForm is the last step of a conversion, while no container uses the volume. The volume changes form at the
// moment when the plain directory is renamed.
func (v *Volumes) switchForm(ctx context.Context, c *conversion) error {
	if err := c.finish(ctx); err != nil {
		return err
	}
	if err := safefs.SyncFS(c.target.data); err != nil {
		return err
	}
	defer v.lock(c.id)()

	im, err := v.image(c.id)
	if err != nil {
		return err
	}

	key, isPlain, err := v.findPlain(c.id)
	switch d, _ := v.DesiredFor(c.id); {
	case err != nil:
		return err
	case d.Epoch != c.epoch:
		return errors.New("it was rolled back or moved in the meantime")
	case c.image && isPlain && im == nil:
		err = v.inOrder(
			func() error {
				return v.publish(c.id, c.target.image, record{Key: key, Epoch: c.epoch, Live: true, Switching: true})
			},
			func() error { return v.move(filepath.Join(v.dir, app.VolumeDir(c.id, key)), v.oldForm(c.id)) },
		)
	case !c.image && !isPlain && im != nil:
		rec := im.rec
		rec.Switching = true
		if rec.hasStranded() {
			return errStranded
		}
		err = v.inOrder(
			func() error { return v.save(im, rec) },
			func() error { return v.removeNote(c.id, rec.Key) },
			func() error { return v.move(c.target.data, filepath.Join(v.dir, app.VolumeDir(c.id, rec.Key))) },
		)
	default:
		return errors.New("it was deleted or replaced in the meantime")
	}

	_, unsettled := v.image(c.id)
	return errors.Join(err, unsettled)
}

// move renames a plain volume at a moment when List isn't looking.
func (v *Volumes) move(from, to string) error {
	v.naming.Lock()
	defer v.naming.Unlock()
	return os.Rename(from, to)
}

// settle ends record.Switching of a locked image, also after an error or a crash.
func (v *Volumes) settle(im *image) error {
	_, isPlain, err := v.findPlain(im.id)
	if err != nil {
		return err
	}
	if isPlain {
		return v.inOrder(v.sync, func() error { return v.retire(im, v.oldForm(im.id)+imageSuffix) })
	}

	rec := im.rec
	rec.Switching = false
	return v.inOrder(
		v.sync,
		func() error { return v.save(im, rec) },
		func() error { return v.writeNote(im) },
		func() error { return removeBeside(filepath.Join(v.dir, app.VolumeDir(im.id, rec.Key))) },
	)
}

// retire renames the directory of a locked image, which it unmounts unless it has forks.
func (v *Volumes) retire(im *image, to string) (err error) {
	hasForks := len(im.rec.Forks) > 0
	if hasForks {
		defer v.lock(imageName(to))()
	} else {
		err = btrfs.Unmount(im.dir.mount())
	}
	if err := errors.Join(err, v.removeNote(im.id, im.rec.Key)); err != nil {
		return err
	}

	v.naming.Lock()
	defer v.naming.Unlock()

	if err := os.Rename(string(im.dir), to); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	var wasLast bool
	v.update(func() {
		delete(v.images, im.id)
		if hasForks {
			v.images[imageName(to)] = im.retired(to)
		}
		wasLast = len(v.images) == 0
	})
	if wasLast {
		_ = os.Remove(filepath.Join(v.dir, userReserve)) // there may be none
		_ = os.Remove(filepath.Join(v.dir, moveReserve))
	}
	return v.sync()
}

// removeImage deletes a locked image, except for the forks in it.
func (v *Volumes) removeImage(im *image) error {
	if len(im.rec.Forks) > 0 {
		old := v.oldForm(im.id) + imageSuffix
		return v.inOrder(func() error { return v.retire(im, old) }, func() error { return v.removeOldForm(old) })
	}

	trash := filepath.Join(v.dir, trashPrefix+app.NewGUID())
	if err := v.retire(im, trash); err != nil {
		return err
	}
	return removeTree(trash)
}

func (v *Volumes) oldForm(id string) string {
	return filepath.Join(v.dir, id+oldInfix+strings.ReplaceAll(time.Now().UTC().Format(oldTimeFormat), ".", "-"))
}

// removeOldForms deletes the former forms of volumes for which due returns true.
func (v *Volumes) removeOldForms(due func(id string, converted time.Time) bool) error {
	entries, err := v.entries()
	for _, e := range entries {
		id, when, _ := strings.Cut(strings.TrimSuffix(e.Name(), imageSuffix), oldInfix)
		at, notOld := time.Parse(oldTimeFormat, strings.ReplaceAll(when, "-", "."))
		if notOld == nil && app.IsVolumeID(id) && due(id, at) {
			err = errors.Join(err, v.removeOldForm(filepath.Join(v.dir, e.Name())))
		}
	}
	return err
}

// expireOldForms deletes former forms after a day, until ctx is done. One stays while the volume's image has failed or is damaged.
func (v *Volumes) expireOldForms(ctx context.Context, log *slog.Logger) {
	for backoff.Sleep(ctx, 10*time.Minute) {
		if err := v.removeOldForms(v.isExpired); err != nil {
			log.Error("can't delete what a volume was before its conversion", "err", err)
		}
	}
}

func (v *Volumes) isExpired(id string, converted time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	im := v.images[id]
	return time.Since(converted) > oldFormAge && (im == nil || (im.damaged == nil && !im.failed))
}

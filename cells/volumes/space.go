package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/app/human"
	"lattice/cells"
	"lattice/cells/volumes/btrfs"
	"lattice/internal/diskspace"
	"lattice/internal/safefs"
)

// limit sets the size limit of a locked, mounted image: 0 for no limit, -1 for no change.
func (v *Volumes) limit(im *image, mb int) error {
	subvolume := im.dir.live()
	if !im.rec.Live { // a copy has to take whatever its primary has
		subvolume = im.dir.mount()
		mb = 0
	}
	if mb < 0 || mb == im.limitMB {
		return nil
	}
	var err error
	if mb == 0 && slices.ContainsFunc(im.rec.Forks, func(f storedFork) bool { return v.forkLimitMB(f) > 0 }) {
		err = btrfs.ClearLimit(subvolume)
	} else {
		clear(im.forkLimits)
		err = btrfs.SetLimit(subvolume, int64(mb)<<20)
	}
	if err != nil {
		return fmt.Errorf("set the size limit of volume %s: %w", im.rec.Key, err)
	}

	im.limitMB = mb
	return nil
}

// checkUsage returns an error if a volume in a locked, mounted image has reached its limit.
func checkUsage(subvolume string, k app.VolumeKey, limitMB int) error {
	if limitMB <= 0 {
		return nil
	}

	limit := int64(limitMB) << 20
	used, err := btrfs.Usage(subvolume)
	if err == nil && used >= limit-min(limit/10, 4<<20) { // writes fail a little earlier, because they reserve room for metadata
		return fmt.Errorf("it has reached its size limit of %s: delete files, or raise the limit with 'ltc volume set %s --size %dM'",
			human.Size(limit), k, 2*limitMB)
	}
	return err
}

// When the disk under an image is full, btrfs turns read-only, with everything that was synced intact. Mounting the
// image again, and even deleting files there, takes a little room. So a cell with images holds some back in files.
const (
	userReserve = ".reserve"      // until a user may need the room
	moveReserve = ".reserve-move" // for the last snapshot of a move; separate, because a restarted app uses up the other one
)

// reserveSize is in bytes. diskIsFull needs half of it to exceed what ext4 reports as free although not even root can use it: 2 % of
// the disk, up to 16 MiB.
func reserveSize(disk diskspace.Space) int64 { return min(48<<20, disk.Total/16) }

// isRoomy reports whether a disk has clearly more room than both reserves take.
func isRoomy(disk diskspace.Space) bool { return disk.FreeForRoot >= 4*reserveSize(disk) }

// keepReserve creates a reserve if there is plenty of room. Images work without it, so errors are ignored.
func (v *Volumes) keepReserve(name string) {
	file := filepath.Join(v.dir, name)
	disk := diskspace.Measure(v.dir)
	if info, err := os.Stat(file); (err == nil && info.Size() > 0) || disk.Total == 0 || disk.Free < 4*reserveSize(disk) {
		return
	}
	if f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE, 0o600); err == nil {
		_ = unix.Fallocate(int(f.Fd()), 0, 0, reserveSize(disk))
		f.Close()
	}
}

// releaseReserve gives up userReserve if the disk is full.
func (v *Volumes) releaseReserve() {
	if v.diskIsFull() {
		_ = os.Remove(filepath.Join(v.dir, userReserve)) // it may be gone already
	}
}

// diskIsFull counts the blocks that are reserved for root, because loop devices write as root and fill these blocks,
// too.
func (v *Volumes) diskIsFull() bool {
	disk := diskspace.Measure(v.dir)
	return disk.Total > 0 && disk.FreeForRoot < reserveSize(disk)/2
}

// Unwritten is described in cells.VolumeImages.
func (v *Volumes) Unwritten() int64 { return btrfs.Buffered(v.dir) }

// trim gives a disk that is almost full the room back that a locked, writable image no longer needs. The kernel takes minutes to do
// that, and never does for what was freed, or written in vain, before the image was last mounted.
func (v *Volumes) trim(im *image) error {
	slack := func() int64 {
		inside := diskspace.Measure(im.dir.mount())
		return max(0, im.dir.bytes()-(inside.Total-inside.Free))
	}

	now := slack()
	im.slack = min(im.slack, now)
	if now < im.slack+8<<20 || diskspace.Measure(v.dir).Room() > 0 {
		return nil
	}

	err := btrfs.Trim(im.dir.mount())
	im.slack = slack()
	return err
}

// failure returns why a failed image can't be written to.
func (v *Volumes) failure() error {
	if v.diskIsFull() {
		return fmt.Errorf("%w on cell %s, so the volume can't be written to; it recovers by itself when you free up space there",
			diskspace.ErrFull, v.Cell)
	}
	return fmt.Errorf("%w, and is being mounted again; if that doesn't help, 'dmesg' on cell %s says why", cells.ErrImageFailed, v.Cell)
}

// checkSynced is given the result of syncing a locked image. Writes can be lost on a full disk although btrfs stays
// writable, if the metadata still fits. That counts as a failure too, so that the problem is reported, and neither
// snapshots nor copies get the gaps meanwhile.
func (v *Volumes) checkSynced(im *image, err error) error {
	if err == nil {
		return nil
	}

	v.noteFailedWrite(im)
	if !v.diskIsFull() {
		return err
	}
	v.update(func() { im.failed = true })
	return v.failure()
}

// recover mounts a failed image again as soon as there is room. Until then its users may go on reading.
func (p *pass) recover(ctx context.Context, g goal) error {
	v := p.v
	unlock := v.lock(g.id)
	im, err := v.image(g.id)
	if im != nil {
		if !v.diskIsFull() || im.hadRoomAt.IsZero() {
			im.hadRoomAt = time.Now()
		}
		// Syncing any earlier could fail the image over a shortage that would have passed.
		if _, err = v.writable(g.id); err == nil && time.Since(im.hadRoomAt) > btrfs.CommitInterval {
			err = v.checkSynced(im, safefs.SyncFS(im.dir.mount()))
		}
		if err == nil {
			v.noteLateWrites(im)
		}
	}

	failed := im != nil && im.failed
	var forks []goal
	if failed {
		for _, f := range im.rec.Forks {
			forks = append(forks, goal{id: f.ID})
		}
	}
	unlock()

	if len(forks) > 0 { // at once, because a move also has to mount the image again; Ready keeps them from starting
		err = errors.Join(err, p.whileStopped(ctx, forks, true, func() error { return nil }))
	}
	if !failed || v.diskIsFull() {
		return err
	}

	return p.whileStopped(ctx, []goal{g}, true, func() error {
		defer v.lock(g.id)()
		if v.lookup(g.id) != im {
			return nil // it has been deleted
		}

		if !im.failed {
			return nil // a move has mounted it
		}
		if err := v.remount(im); err != nil {
			return err
		}

		p.log.Info("mounted a failed volume again", "volume", g.key.String())
		return v.trim(im) // before its users need the room
	})
}

// remount makes a locked, failed image writable. No container may use it.
func (v *Volumes) remount(im *image) error {
	err := v.inOrder(
		func() error { return btrfs.Unmount(im.dir.mount()) },
		func() error { return btrfs.AwaitDetached(im.dir.file()) },
		func() error {
			err := btrfs.Mount(im.dir.file(), im.dir.mount())
			if err != nil {
				v.markUnwritable(im)
			}
			if err != nil && !im.ruined && !im.rec.Live && !v.diskIsFull() {
				v.update(func() { im.ruined = true })
			}
			return err
		},
	)
	if err != nil {
		return errors.Join(v.failure(), err)
	}

	im.swept = false
	im.limitMB = -1
	clear(im.forkLimits)
	v.update(func() { im.failed, im.ruined = false, false })
	return nil
}

// trouble is what a primary reports about failed writes to an image. See app.ReportedVolume for the fields.
type trouble struct {
	unwritable    bool
	writesEndedAt time.Time
}

// setTrouble changes the trouble of a locked image. Copies have none.
func (v *Volumes) setTrouble(im *image, t trouble) {
	if im.rec.Live && t != im.trouble {
		v.update(func() { im.trouble = t })
	}
}

func (v *Volumes) markUnwritable(im *image) {
	v.setTrouble(im, trouble{true, im.trouble.writesEndedAt})
}

// noteFailedWrite has the disk tested, and marks a locked image if the disk is full.
func (v *Volumes) noteFailedWrite(im *image) {
	v.writeFailed.Store(true)
	if v.diskIsFull() || v.DiskFault().Kind == app.DiskOutOfSpace {
		v.markUnwritable(im)
	}
	if v.diskIsFull() && im.trouble.unwritable && !im.trouble.writesEndedAt.IsZero() {
		v.update(func() { im.failed = true }) // a container that started in vain would make the copies look old
	}
}

// noteWritesEnded records that no container can write to a locked image before the next Open.
func (v *Volumes) noteWritesEnded(im *image) {
	v.setTrouble(im, trouble{im.trouble.unwritable, cmp.Or(im.trouble.writesEndedAt, time.Now().UTC())})
}

// endTrouble takes the mark off a locked, writable image once its disk has room again.
func (v *Volumes) endTrouble(im *image) {
	if im.trouble.unwritable && v.DiskFault().Kind == "" && isRoomy(diskspace.Measure(v.dir)) {
		v.setTrouble(im, trouble{})
	}
}

// PrepareMove is described in cells.VolumeImages.
func (v *Volumes) PrepareMove(ids []string) (err error) {
	defer v.lock(ids...)()
	var images []*image
	for _, id := range ids {
		if im := v.lookup(id); im != nil {
			images = append(images, im)
		}
	}
	if !slices.ContainsFunc(images, func(im *image) bool { return im.trouble.unwritable }) {
		return nil
	}

	if os.Remove(filepath.Join(v.dir, moveReserve)) == nil {
		err = v.sync() // until then, the blocks can't be used again
	}
	for _, im := range images {
		v.noteWritesEnded(im)
		if im.failed {
			err = errors.Join(err, v.remount(im))
		}
	}
	return err
}

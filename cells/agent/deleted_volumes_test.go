package agent_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"lattice/app"
	"lattice/internal/diskspace"
	"lattice/test/needs"
)

var expendable = app.ExpendableVolume{ID: volumeID, Key: app.VolumeKey{App: "db-0123abcd", Name: "data"}, Project: app.DefaultProject}

func TestDeletedVolumeIsOnlyRenamedWithoutUsers(t *testing.T) {
	scenario(t, func(c *cell) {
		p := c.run("db", withVolume)
		c.brain.change(func() { c.brain.desired.Expendable = []app.ExpendableVolume{expendable} })
		time.Sleep(time.Minute)
		c.want("it still has its name", c.brain.lastReport().Volumes[0].App == "db")

		p.remove()
		c.await("it has its new name", func() bool { return c.brain.lastReport().Volumes[0].VolumeKey == expendable.Key })
	})
}

// onSmallDisk runs a scenario on a disk of 8 MiB at dir, with a volume that no app uses.
func onSmallDisk(t *testing.T, test func(c *cell, dir string)) {
	needs.Root(t)
	scenario(t, func(c *cell) {
		dir := c.TempDir()
		c.must(syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=8m"))
		defer func() {
			c.stop()
			c.must(syscall.Unmount(dir, syscall.MNT_DETACH))
		}()
		c.cfg.Dir = filepath.Join(dir, "instances")
		c.cfg.Disk = diskspace.NewKeeper(100)
		c.restart()

		c.run("db", withVolume).remove()
		test(c, dir)
	})
}

func TestDeletedVolumeGivesWayBeforeAFastWriterFillsTheDisk(t *testing.T) {
	onSmallDisk(t, func(c *cell, dir string) {
		c.brain.change(func() { c.brain.desired.Expendable = []app.ExpendableVolume{expendable} })
		remainsAfterWriting := func(kb int) bool {
			time.Sleep(time.Minute)
			c.must(os.WriteFile(filepath.Join(dir, app.NewGUID()), make([]byte, kb<<10), 0o600))
			time.Sleep(time.Minute)
			return len(c.brain.lastReport().Volumes) == 1
		}

		c.want("it stays while the same would fit again", remainsAfterWriting(3000) && remainsAfterWriting(2000))
		c.want("it goes when that wouldn't", !remainsAfterWriting(2000))
		c.want("the reserve hasn't been reached", diskspace.Measure(dir).Room() > 0)
	})
}

func TestDeletedVolumeGivesWayOnAFullDisk(t *testing.T) {
	onSmallDisk(t, func(c *cell, dir string) {
		c.must(os.WriteFile(filepath.Join(dir, "filler"), make([]byte, diskspace.Measure(dir).Room()), 0o600))
		remainsAfter := func(ask func()) bool {
			time.Sleep(time.Minute)
			ask()
			time.Sleep(time.Minute)
			return len(c.brain.lastReport().Volumes) == 1
		}
		need := func() { _ = c.cfg.Disk.Need(c.Context(), dir, 1<<20) }

		c.want("a volume that isn't deleted stays", remainsAfter(need))
		c.brain.change(func() { c.brain.desired.Expendable = []app.ExpendableVolume{expendable} })
		c.want("it stays for a mere wish", remainsAfter(func() { c.cfg.Disk.Want(c.Context(), dir, 1<<20) }))
		c.want("it goes when the room is needed", !remainsAfter(need))
	})
}

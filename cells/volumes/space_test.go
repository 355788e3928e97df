package volumes_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells/volumes"
	"lattice/internal/diskspace"
	"lattice/internal/diskspace/disktest"
)

// fill appends up to so many MiB to a file, and returns the size that it could sync.
func fill(path string, mb int) (size int64, err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return 0, err
	}
	defer f.Close()

	for range mb {
		if _, err := f.Write(make([]byte, 1<<20)); err != nil {
			return size, err
		}
		if err := f.Sync(); err != nil {
			return size, err
		}
		size += 1 << 20
	}
	return size, nil
}

func TestSizeLimitHoldsInEveryEpochAndGrowsInUse(t *testing.T) {
	t.Parallel()
	c := newCell(t, "a")
	limited := func(mb int, epoch uint64, base string) []app.DesiredVolume {
		d := wish(dataID, "a", epoch, base)
		d.Policy.SizeMB = mb
		return []app.DesiredVolume{d, wish(logsID, "a", 0, "")}
	}

	expectFull := func(least, most int64) {
		t.Helper()
		if n, err := fill(c.path(dataID, "big"), 40); !errors.Is(err, syscall.EDQUOT) || n < least<<20 || n > most<<20 {
			t.Fatalf("it took %d MiB more, want %d to %d: %v", n>>20, least, most, err)
		}
	}

	c.follow(limited(16, 0, "")...)
	expectFull(12, 16)
	c.write(logsID, "unharmed")
	full := c.snapshot(app.SnapshotManual, dataID)
	if err := c.Reconcile(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "size limit") {
		t.Errorf("a full volume's problem is %v", err)
	}
	if all, err := c.List(); err != nil || all[0].Unwritable || all[1].Unwritable {
		t.Errorf("a size limit makes the cell give up a volume: %+v (%v)", all, err)
	}

	c.follow(limited(32, 0, "")...)
	expectFull(12, 20)
	c.must(os.Remove(c.path(dataID, "big")))
	c.eventually("it has room again", func() bool { _, _ = c.Unchanged(dataID); return c.Reconcile(t.Context(), nil) == nil })
	c.write(dataID, "again")

	c.follow(limited(32, 1, full.Name)...)
	expectFull(12, 20) // what it has inherited counts
	c.follow(limited(0, 1, full.Name)...)
	_, err := fill(c.path(dataID, "big"), 8)
	c.must(err)
}

func TestWritesToAPartlyFailingDiskAreReported(t *testing.T) {
	t.Parallel()
	c := newCell(t, "a")
	c.follow(wish(dataID, "a", 0, ""))
	c.commit(dataID, "before")
	file := c.path(dataID, "f")

	// The directory turns read-only, but the image that is mounted below it doesn't.
	c.must(unix.Mount(c.dir, c.dir, "", unix.MS_BIND|unix.MS_REC, ""))
	defer func() {
		c.must(errors.Join(unix.Mount("", c.dir, "", unix.MS_PRIVATE|unix.MS_REC, ""), unix.Unmount(c.dir, unix.MNT_DETACH)))
	}()
	c.must(unix.Mount("", c.dir, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""))

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	c.Interval = 50 * time.Millisecond
	running.Go(func() { c.Run(ctx, nil, slog.New(slog.DiscardHandler)) })

	c.eventually("the disk is failing", func() bool { return c.DiskFault().Kind == app.DiskFailing })
	if f := c.DiskFault(); !f.LastWrite().Equal(f.Since) {
		t.Errorf("an idle volume counts as written: %+v", f)
	}

	began := time.Now()
	c.eventually("the write is reported", func() bool {
		c.must(os.WriteFile(file, []byte("after"), 0o644))
		return c.DiskFault().LastWrite().After(began)
	})
}

func TestVolumeRecoversFromAFullDisk(t *testing.T) {
	t.Parallel()
	c := openCell(t, "a", 200)
	c.follow(wish(dataID, "a", 0, ""), wish(logsID, "a", 0, ""))
	c.commit(dataID, "synced")
	c.commit(logsID, "idle")
	c.must(c.Reconcile(t.Context(), nil))
	free := disktest.Fill(t, filepath.Dir(c.dir), 4<<20)
	container, err := os.Open(c.path(dataID, ".")) // keeps the file system alive, as a container's mount does
	c.must(err)
	defer container.Close()

	big := c.path(dataID, "big")
	synced, err := fill(big, 100)
	if err == nil {
		t.Fatal("the disk didn't fill up")
	}

	stops := 0
	stop := func(context.Context, []string, bool) (func(), error) {
		stops++
		container.Close()
		return func() {}, nil
	}

	c.eventually("the image has failed", func() bool {
		_, _ = fill(big, 1)
		_, _ = c.Unchanged(dataID)
		return errors.Is(c.Reconcile(t.Context(), stop), diskspace.ErrFull)
	})

	if stops > 0 {
		t.Error("its users were stopped although there is no room")
	}

	free()
	c.must(c.Reconcile(t.Context(), stop))
	c.must(c.Ready(dataID, 0))
	c.expect(dataID, "synced")
	c.expect(logsID, "idle")
	if info, err := os.Stat(big); err != nil || info.Size() < synced || stops != 1 {
		t.Errorf("after %d stops, the file of %d synced bytes is %v (%v)", stops, synced, info, err)
	}

	c.commit(dataID, "writable")
	c.snapshot(app.SnapshotManual, dataID, logsID)
}

func TestVolumeThatHasFilledTheDiskCanBeEmptied(t *testing.T) {
	t.Parallel()
	c := openCell(t, "a", 100)
	c.follow(wish(dataID, "a", 0, ""))
	big := c.path(dataID, "big")
	c.must(c.Reconcile(t.Context(), nil))

	c.eventually("the image has failed", func() bool {
		_, _ = fill(big, 100)
		_, _ = c.Unchanged(dataID)
		return errors.Is(c.Reconcile(t.Context(), nil), diskspace.ErrFull)
	})

	c.eventually("a container may start", func() bool { _ = c.Reconcile(t.Context(), nil); return c.Ready(dataID, 0) == nil })
	c.must(os.Remove(big))
	c.commit(dataID, "writable")
	c.snapshot(app.SnapshotManual, dataID)
	c.must(volumes.UnmountImages(c.dir)) // the kernel forgets what it had yet to give back
	c.restart()
	c.eventually("the disk has room again", func() bool {
		_ = c.Reconcile(t.Context(), nil)
		return diskspace.Measure(c.dir).Room() > 0
	})
}

func TestCopyThatCannotBeMountedIsMadeAgain(t *testing.T) {
	t.Parallel()
	a, b := newCell(t, "a"), newCell(t, "b")
	a.follow(wish(dataID, "a", 0, ""))
	b.follow(wish(dataID, "a", 0, ""))
	a.write(dataID, "one")
	s := a.snapshot(app.SnapshotManual, dataID)
	b.must(a.sendTo(b, dataID, s, ""))

	for _, damage := range []func(string) error{os.Remove, func(file string) error { return os.Truncate(file, 4096) }} {
		b.must(errors.Join(volumes.UnmountImages(b.dir), damage(b.glob(dataID + ".image/volume.btrfs")[0])))
		b.restart()
		err := b.Reconcile(t.Context(), nil)
		if image, _ := b.Image(dataID); err == nil || len(image.Snapshots) > 0 {
			t.Fatalf("the ruined copy offers %v, and its problem is %v", image.Snapshots, err)
		}

		b.must(a.sendTo(b, dataID, s, ""))
		b.must(b.Reconcile(t.Context(), nil))
		if got := b.saved(dataID, app.SnapshotManual); len(got) != 1 || got[0] != "one" {
			t.Errorf("the new copy has %q", got)
		}
	}
}

func TestUnpackingToAnImageStopsAtTheReserve(t *testing.T) {
	t.Parallel()
	from, to := newCell(t, "a"), openCell(t, "b", 100)
	from.follow(asPlain(wish(dataID, "a", 0, "")))
	from.must(os.WriteFile(from.path(dataID, "big"), bytes.Repeat([]byte("x"), 1<<20), 0o600))
	unpack := func() error {
		var archive bytes.Buffer
		from.must(from.Pack(dataID, app.WholeVolume, &archive, func(int64) {}))
		return to.Unpack(t.Context(), app.VolumeTransfer{ID: dataID, Key: keyOf(dataID), AsImage: true}, &archive)
	}

	from.must(os.WriteFile(from.path(dataID, "bigger"), bytes.Repeat([]byte("x"), 110<<20), 0o600))
	if err := unpack(); !errors.Is(err, diskspace.ErrFull) {
		t.Fatalf("got %v for more than the disk holds", err)
	}

	from.must(os.Remove(from.path(dataID, "bigger")))
	to.eventually("the room is back", func() bool { return unpack() == nil })
	if _, isImage := to.Image(dataID); !isImage {
		t.Error("the volume is a plain directory")
	}
}

func TestWritesToAnImageCountBeforeTheyReachTheDisk(t *testing.T) {
	t.Parallel()
	c, other := newCell(t, "a"), newCell(t, "b")
	c.follow(wish(dataID, "a", 0, ""))

	// The kernel may write the data out at any time, so it can take another try.
	c.eventually("the data counts", func() bool {
		c.must(os.WriteFile(c.path(dataID, app.NewGUID()), make([]byte, 1<<20), 0o600))
		return c.Unwritten() >= 1<<20
	})
	if n := other.Unwritten(); n != 0 {
		t.Errorf("another cell has %d unwritten bytes", n)
	}

	c.snapshot(app.SnapshotManual, dataID)
	c.eventually("it has reached the disk", func() bool { return c.Unwritten() == 0 })
}

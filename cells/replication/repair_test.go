package replication

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/test/tier"
)

func TestStreamThatDoesNotApplyIsSentInFull(t *testing.T) {
	tier.Integration(t)
	a, b, _ := newCluster(t, "a b", one).start()
	a.write(one, "large", large)
	a.write(one, "file", 100)
	head := b.awaitSame()
	b.tamper(one, head, func(dir string) error { return os.Remove(filepath.Join(dir, "file")) })
	var lost atomic.Bool
	b.interfere(func(r io.Reader) io.Reader {
		lost.CompareAndSwap(false, len(b.names(one, app.SnapshotTransient)) == 0)
		return r
	})

	must(t, os.Chmod(filepath.Join(a.live(one), "file"), 0o600))
	b.awaitSame()
	if lost.Load() {
		t.Error("the old copy was deleted before the new one was there")
	}
}

func TestDamagedCopyRepairsItself(t *testing.T) {
	tier.Integration(t)
	c := newCluster(t, "a b", one)
	c.cells["a"].compareAfter = 100 * time.Millisecond
	a, b, _ := c.start()
	a.write(one, "file", 10<<10)
	kept := a.snapshot(app.SnapshotManual, one)
	head := b.awaitSame()
	b.awaitNames(one, app.SnapshotManual, kept)

	for _, name := range []string{head, kept} {
		a.stop()
		b.stop() // and with it the last repair
		b.start()

		b.tamper(one, name, func(dir string) error { // only the content tells
			path := filepath.Join(dir, "file")
			info, err := os.Stat(path)
			if err != nil {
				return err
			}
			return errors.Join(os.WriteFile(path, make([]byte, info.Size()), 0), os.Chtimes(path, info.ModTime(), info.ModTime()))
		})

		if b.holds(one, name, a.live(one)) == nil {
			t.Fatal("the copy isn't damaged")
		}

		a.start()
		eventually(t, func() error { return b.holds(one, name, a.live(one)) })
		a.awaitProblem("b", "")
	}
}

func TestCopyOnABadDiskRepairsItself(t *testing.T) {
	tier.Integration(t)
	c := newCluster(t, "a b", one)
	c.cells["a"].compareAfter = 100 * time.Millisecond
	a, b, _ := c.start()
	a.write(one, "file", 64<<10)
	content, err := os.ReadFile(filepath.Join(a.live(one), "file"))
	must(t, err)

	head := b.awaitSame()
	for _, damage := range []func(dir string){
		func(string) {
			overwrite(t, filepath.Join(b.volumesDir(), one+".image", "volume.btrfs"), content[8192:8256])
		},
		func(dir string) { run(t, "btrfs", "subvolume", "delete", filepath.Dir(dir)) },
	} {
		a.stop()
		b.stop() // and with it the last repair
		b.start()
		dir, release, err := b.Pin(one, head)
		must(t, err)
		damage(dir)
		release()
		if _, err := b.r.checksum(t.Context(), one, head); err == nil {
			t.Fatal("the copy isn't damaged")
		}

		a.start()
		eventually(t, func() error { return b.holds(one, head, a.live(one)) })
		b.awaitCurrent()
	}
}

// overwrite replaces some bytes by zeros, wherever they are in a sparse file.
func overwrite(t *testing.T, path string, old []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR|os.O_SYNC, 0)
	must(t, err)
	defer f.Close()

	block := make([]byte, blockBytes)
	for at, err := f.Seek(0, unix.SEEK_DATA); err == nil; at, err = f.Seek(at+blockBytes, unix.SEEK_DATA) {
		if _, err := f.ReadAt(block, at); err == nil && bytes.HasPrefix(block, old) {
			_, err = f.WriteAt(make([]byte, len(old)), at)
			must(t, err)
		}
	}
}

// A false alarm would send the whole volume again and again.
func TestChecksumsOfTrueCopiesAreEqual(t *testing.T) {
	tier.Integration(t)
	a, b, _ := newCluster(t, "a b", one).start()
	a.write(one, "file", 100<<10)
	b.awaitCurrent()
	run(t, "sh", "-ec", `cd "$0"; mkdir -p d/e; ln file d/link; ln -s nowhere symlink; mkfifo fifo; mknod null c 1 3; chown 7:8 d
		truncate -s 1T sparse; echo x | dd of=sparse bs=1 seek=5000000001 conv=notrunc status=none; fallocate -l 1M allocated
		fallocate -p -o 8192 -l 16384 file; cp --reflink file clone; chmod 4755 clone; btrfs subvolume create nested`, a.live(one))
	must(t, unix.Setxattr(filepath.Join(a.live(one), "d"), "user.note", []byte("x"), 0))
	head := b.awaitCurrent()

	sum := func(n *cell) string {
		t.Helper()
		s, err := n.r.checksum(t.Context(), one, head)
		must(t, err)
		return s
	}

	seen := []string{sum(a)}
	if got := sum(b); got != seen[0] {
		t.Fatalf("got %s on the copy, want %s", got, seen[0])
	}

	for i, change := range []func(dir string) error{
		func(dir string) error { return unix.Setxattr(dir+"/d", "user.note", []byte("y"), 0) },
		func(dir string) error { return os.Lchown(dir+"/symlink", 1, 1) },
		func(dir string) error { return os.Chmod(dir+"/fifo", 0) },
		func(dir string) error { return os.Remove(dir + "/d/e") },
	} {
		b.tamper(one, head, change)
		if seen = append(seen, sum(b)); seen[i] == seen[i+1] {
			t.Errorf("change %d isn't noticed", i)
		}
	}
}

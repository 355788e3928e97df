package replication

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/internal/diskspace"
)

const large = 2 << 20 // bytes that don't compress, and so show whether a stream was a full one

func TestCopyFollowsItsVolume(t *testing.T) {
	a, b, _ := newCluster(t, "a b", one).start()
	a.write(one, "large", large)
	first := a.snapshot(app.SnapshotManual, one)
	b.awaitSame()
	b.awaitNames(one, app.SnapshotManual, first)

	b.received.Store(0)
	a.write(one, "small", 100)
	second := a.snapshot(app.SnapshotScheduled, one)
	a.snapshot(app.SnapshotTransient, one)                              // as a backup that crashed leaves it
	eventually(t, func() error { return a.DeleteSnapshot(one, first) }) // a stream may be using it
	head := b.awaitSame()
	b.awaitNames(one, app.SnapshotScheduled, second)
	b.awaitNames(one, app.SnapshotManual)
	must(t, b.holds(one, second, a.live(one)))
	a.awaitNames(one, app.SnapshotTransient, head)
	b.awaitNames(one, app.SnapshotTransient, head)
	if got := b.received.Swap(0); got > large/10 {
		t.Errorf("a small change took %d bytes", got)
	}

	for _, n := range []*cell{a, b} {
		n.stop()
		n.start()
	}
	b.awaitCurrent()
	if got := b.awaitSame(); got != head || b.received.Load() > 0 || a.pauses.Load() > 0 {
		t.Errorf("an idle volume went from %s to %s after restarts, with %d bytes and %d pauses", head, got, b.received.Load(), a.pauses.Load())
	}
}

func TestFlushWorksAfterRun(t *testing.T) {
	a, b, _ := newCluster(t, "a b", one).start()
	b.awaitCurrent()
	a.stop()
	a.write(one, "last words", 100)
	must(t, a.r.Flush(t.Context()))
	heads := b.names(one, app.SnapshotTransient)
	must(t, b.holds(one, heads[len(heads)-1], a.live(one)))
}

func TestIdleVolumesWriteNothing(t *testing.T) {
	a, b, _ := newCluster(t, "a b", one).start()
	a.write(one, "file", 100)
	b.awaitSame()
	written := func() (all []time.Time) {
		for _, n := range []*cell{a, b} {
			files, _ := filepath.Glob(filepath.Join(n.volumesDir(), "*", "*.*"))
			for _, name := range files {
				if info, err := os.Stat(name); err == nil {
					all = append(all, info.ModTime())
				}
			}
		}
		return all
	}
	eventually(t, func() error { // btrfs finishes deletions in the background
		before := written()
		for range 4 {
			b.awaitCurrent()
		}
		if after := written(); len(before) < 2 || !slices.Equal(before, after) {
			return fmt.Errorf("the files were written at %v, and then at %v", before, after)
		}
		return nil
	})
}

func TestCutStreamsLeaveAWholeSet(t *testing.T) {
	a, b, _ := newCluster(t, "a b", one, two).start()
	a.write(one, "large", large)
	a.write(two, "large", large)
	b.awaitSame()

	b.interfere(cutAfter(100 << 10))
	a.write(two, "medium", 300<<10) // never arrives
	a.awaitProblem("b", "the cable is cut")
	head := slices.Max(b.names(two, app.SnapshotTransient))
	for range 5 {
		before := slices.Max(b.names(one, app.SnapshotTransient))
		a.write(one, "small", 100)
		eventually(t, func() error {
			if slices.Max(b.names(one, app.SnapshotTransient)) == before {
				return errors.New("the first volume's stream doesn't arrive")
			}
			return nil
		})
	}
	eventually(t, func() error {
		if ours, theirs := a.names(one, app.SnapshotTransient), b.names(one, app.SnapshotTransient); len(ours) > 3 || len(theirs) > 3 {
			return fmt.Errorf("snapshots pile up: %v, and on the copy %v", ours, theirs)
		}
		return nil
	})
	if !slices.Contains(b.names(one, app.SnapshotTransient), head) || !slices.Contains(b.names(two, app.SnapshotTransient), head) {
		t.Fatalf("the set %s is broken up: %v, %v", head, b.names(one, app.SnapshotTransient), b.names(two, app.SnapshotTransient))
	}

	b.interfere(nil)
	b.received.Store(0)
	head = b.awaitSame()
	if got := b.received.Load(); got > large {
		t.Errorf("cut streams were followed by a full one: %d bytes", got)
	}
	for _, n := range []*cell{a, b} {
		n.awaitNames(one, app.SnapshotTransient, head)
		n.awaitNames(two, app.SnapshotTransient, head)
	}
	a.awaitProblem("b", "")
	if a.pauses.Load() == 0 {
		t.Error("the users of two volumes were never paused")
	}
}

// cutAfter cuts the streams that are longer than n bytes.
func cutAfter(n int64) func(io.Reader) io.Reader {
	return func(r io.Reader) io.Reader {
		return io.MultiReader(io.LimitReader(r, n), readerFunc(func(p []byte) (int, error) {
			if n, err := r.Read(p); n == 0 {
				return 0, err
			}
			return 0, errors.New("the cable is cut")
		}))
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestStreamThatDoesNotApplyIsSentInFull(t *testing.T) {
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

func TestSlowCopyHoldsUpNoOther(t *testing.T) {
	a, b, c := newCluster(t, "a b c", one).start()
	a.write(one, "large", large)
	b.awaitSame()
	c.awaitSame()
	stalled, goOn := io.Pipe()
	defer goOn.Close()
	c.interfere(func(r io.Reader) io.Reader { return io.MultiReader(io.LimitReader(r, 300), stalled, r) })
	for range 4 {
		a.write(one, "small", 1000)
		b.awaitSame()
	}
	eventually(t, func() error {
		if got := a.names(one, app.SnapshotTransient); len(got) > 4 {
			return fmt.Errorf("snapshots pile up: %v", got)
		}
		return nil
	})
	c.received.Store(0)
	goOn.Close()
	if c.awaitSame(); c.received.Load() > large/10 {
		t.Errorf("catching up took %d bytes", c.received.Load())
	}
}

func TestFailoverAndBack(t *testing.T) {
	cluster := newCluster(t, "a b c", one)
	a, b, c := cluster.start()
	a.write(one, "large", large)
	c.awaitSame()
	base := b.awaitSame()

	cluster.decide(func(v *app.DesiredVolume) { v.Fence = 7 }, b, c)
	a.write(one, "late", 100)
	manual := a.snapshot(app.SnapshotManual, one)
	a.awaitProblem("b", "failing over")
	cluster.decide(func(v *app.DesiredVolume) {
		v.Primary, v.VolumeAssignment = "b", app.VolumeAssignment{Epoch: 1, Base: base, Copies: []string{"a", "c"}}
	}, b, c)
	a.awaitProblem("c", "belongs to cell b")
	c.received.Store(0)
	b.write(one, "new", 100)
	c.awaitSame()

	a.hear()
	head := a.awaitSame()
	a.awaitNames(one, app.SnapshotTransient, head)
	stranded := a.names(one, app.SnapshotStranded)
	if !slices.Contains(stranded, manual) {
		t.Fatalf("the snapshot %s, which only the former primary had, isn't among %v", manual, stranded)
	}
	dir, release, err := a.Pin(one, stranded[len(stranded)-1])
	must(t, err)
	_, err = os.Stat(filepath.Join(dir, "late"))
	release()
	must(t, err)
	if got := a.received.Load() + c.received.Load(); got > large/10 {
		t.Errorf("following the new primary took %d bytes", got)
	}

	b.write(one, "last", 100)
	kept := b.snapshot(app.SnapshotManual, one)
	base, err = b.r.Sync(t.Context(), sessions.VolumeSync{ID: one, Cell: "a", Final: true}, func(int64) {})
	must(t, err)
	must(t, a.holds(one, base, b.live(one)))
	must(t, a.holds(one, kept, b.live(one)))
	b.write(one, "after", 100)
	a.awaitSame()
	a.awaitCurrent()
	cluster.decide(func(v *app.DesiredVolume) {
		v.Primary, v.VolumeAssignment = "a", app.VolumeAssignment{Epoch: 2, Base: base, Copies: []string{"b", "c"}}
	}, a, b, c)
	b.awaitSame()
	c.awaitSame()
	c.awaitNames(one, app.SnapshotManual, kept)
}

func TestNewerCopyIsKeptAfterAFailover(t *testing.T) {
	cluster := newCluster(t, "a b c", one, two)
	a, b, c := cluster.start()
	base := b.awaitSame()
	b.stop()
	a.write(one, "late", 100)
	newer := c.awaitSame()
	a.stop()
	cluster.decide(func(v *app.DesiredVolume) {
		v.Primary, v.VolumeAssignment = "b", app.VolumeAssignment{Epoch: 1, Base: base, Copies: []string{"c"}}
	}, c)
	b.start()
	c.awaitSame()
	for _, id := range []string{one, two} {
		c.awaitNames(id, app.SnapshotStranded, newer)
		must(t, c.holds(id, newer, a.live(id)))
	}
}

func TestCopyFollowsARollback(t *testing.T) {
	cluster := newCluster(t, "a b", one)
	a, b, _ := cluster.start()
	a.write(one, "large", large)
	before := a.snapshot(app.SnapshotManual, one)
	b.awaitNames(one, app.SnapshotManual, before)
	must(t, os.Remove(filepath.Join(a.live(one), "large")))
	b.awaitSame()
	b.received.Store(0)
	cluster.decide(func(v *app.DesiredVolume) { v.Epoch, v.Base = 1, before }, b, a)
	head := b.awaitSame()
	b.awaitNames(one, app.SnapshotReplaced, a.names(one, app.SnapshotReplaced)[0])
	b.awaitNames(one, app.SnapshotTransient, head)
	if stranded := b.names(one, app.SnapshotStranded); len(stranded) > 0 || b.received.Load() > large/10 {
		t.Errorf("it took %d bytes, and stranded %v", b.received.Load(), stranded)
	}
}

func TestPrimaryThatWentBackDeletesNothing(t *testing.T) {
	a, b, _ := newCluster(t, "a b", one).start()
	a.write(one, "only here", 100)
	head := b.awaitSame()
	a.stop()
	must(t, a.Remove(one))
	a.start()
	_, err := a.Open(one, a.c.desired[0].VolumeKey, false)
	must(t, err)
	b.awaitSame()
	b.awaitNames(one, app.SnapshotStranded, head)
}

func TestConfirmedCopiesSurvivePowerCuts(t *testing.T) {
	c := newCluster(t, "a b", one)
	c.cells["a"].ownDisk("1G")
	c.cells["b"].ownDisk("1G")
	a, b, _ := c.start()
	a.write(one, "large", large)
	for i := range 2 {
		a.write(one, fmt.Sprint("file", i), 200<<10)
		head := b.awaitCurrent()
		a.stop()
		b.cutPower()
		b.start()
		must(t, b.holds(one, head, a.live(one)))
		if b.report(one).Image.CurrentAt.IsZero() {
			t.Error("the copy counts as incomplete after a restart")
		}
		a.start()
	}

	for _, victim := range []*cell{b, a} {
		b.interfere(cutAfter(300 << 10))
		a.write(one, "medium", 600<<10)
		a.awaitProblem("b", "the cable is cut")
		victim.cutPower()
		b.interfere(nil)
		b.received.Store(0)
		victim.start()
		if b.awaitSame(); b.received.Load() > large {
			t.Errorf("after a power cut of %s, the copy needed %d bytes", victim.id, b.received.Load())
		}
		a.awaitProblem("b", "")
		if got := b.names(one, app.SnapshotStranded); len(got) > 0 {
			t.Errorf("a power cut of %s stranded %v", victim.id, got)
		}
	}
}

func TestCopyWaitsForRoom(t *testing.T) {
	c := newCluster(t, "a b", one)
	c.cells["b"].ownDisk("1G")
	a, b, _ := c.start()
	a.write(one, "file", 100)
	head := b.awaitSame()
	filler := filepath.Join(b.dir, "filler")
	run(t, "fallocate", "-l", fmt.Sprint(diskspace.Measure(b.dir).Room()+8<<20), filler)
	a.write(one, "large", large)
	a.awaitProblem("b", diskspace.ErrFull.Error())
	b.awaitNames(one, app.SnapshotTransient, head)
	must(t, os.Remove(filler))
	b.awaitSame()
	a.awaitProblem("b", "")
}

func TestOnlyThePrimaryIsHeard(t *testing.T) {
	cluster := newCluster(t, "a b c", one)
	cluster.decide(func(v *app.DesiredVolume) { v.Copies = []string{"b"} })
	a, b, c := cluster.start()
	head := b.awaitCurrent()
	a.stop()
	empty := func(epoch uint64, t ticket) offer {
		return offer{Ticket: t, Volumes: []offeredVolume{{ID: one, Epoch: epoch}}}
	}
	for _, tt := range []struct {
		from, to *cell
		path     string
		message  any
		want     string
	}{
		{c, b, offerPath, empty(0, c.r.ticket()), "belongs to cell a"},
		{c, b, streamPath, streamHeader{ID: one}, "belongs to cell a"},
		{c, b, checksumPath, snapshotRef{ID: one, Name: head}, "belongs to cell a"},
		{a, c, offerPath, empty(0, a.r.ticket()), "hasn't told it"},
		{a, b, offerPath, empty(1, a.r.ticket()), "hasn't told it"},
		{a, b, offerPath, empty(0, ticket{a.r.process, 1}), "outdated"},
		{a, b, offerPath, offer{Ticket: a.r.ticket(), Head: "other", Volumes: empty(0, ticket{}).Volumes}, "is missing"},
	} {
		err := tt.from.r.call(t.Context(), tt.to.id, tt.path, tt.message, nil, new(any))
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s to %s: %+v: got %v, want %q", tt.from.id, tt.to.id, tt.message, err, tt.want)
		}
	}
	b.awaitNames(one, app.SnapshotTransient, head)
}

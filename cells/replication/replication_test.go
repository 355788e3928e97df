package replication

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/internal/diskspace"
	"lattice/test/tier"
)

const large = 2 << 20 // bytes that don't compress, and so show whether a stream was a full one

func TestCopyFollowsItsVolume(t *testing.T) {
	tier.Integration(t)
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
	tier.Integration(t)
	a, b, _ := newCluster(t, "a b", one).start()
	b.awaitCurrent()
	a.stop()
	a.write(one, "last words", 100)
	must(t, a.r.Flush(t.Context()))
	heads := b.names(one, app.SnapshotTransient)
	must(t, b.holds(one, heads[len(heads)-1], a.live(one)))
}

func TestIdleVolumesWriteNothing(t *testing.T) {
	tier.Integration(t)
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
	tier.Integration(t)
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

func TestSlowCopyHoldsUpNoOther(t *testing.T) {
	tier.Integration(t)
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
	c.awaitSame()
	if c.received.Load() > large/10 {
		t.Errorf("catching up took %d bytes", c.received.Load())
	}
}

func TestFailoverAndBack(t *testing.T) {
	tier.Integration(t)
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
		v.Primary = "b"
		v.VolumeAssignment = app.VolumeAssignment{Epoch: 1, Base: base, Copies: []string{"a", "c"}}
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
		v.Primary = "a"
		v.VolumeAssignment = app.VolumeAssignment{Epoch: 2, Base: base, Copies: []string{"b", "c"}}
	}, a, b, c)

	b.awaitSame()
	c.awaitSame()
	c.awaitNames(one, app.SnapshotManual, kept)
}

func TestNewerCopyIsKeptAfterAFailover(t *testing.T) {
	tier.Integration(t)
	cluster := newCluster(t, "a b c", one, two)
	a, b, c := cluster.start()
	base := b.awaitSame()
	b.stop()
	a.write(one, "late", 100)
	newer := c.awaitSame()
	a.stop()
	cluster.decide(func(v *app.DesiredVolume) {
		v.Primary = "b"
		v.VolumeAssignment = app.VolumeAssignment{Epoch: 1, Base: base, Copies: []string{"c"}}
	}, c)

	b.start()
	c.awaitSame()
	for _, id := range []string{one, two} {
		c.awaitNames(id, app.SnapshotStranded, newer)
		must(t, c.holds(id, newer, a.live(id)))
	}
}

func TestCopyFollowsARollback(t *testing.T) {
	tier.Integration(t)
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
	tier.Integration(t)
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
	tier.Integration(t)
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
		b.awaitSame()
		if b.received.Load() > large {
			t.Errorf("after a power cut of %s, the copy needed %d bytes", victim.id, b.received.Load())
		}

		a.awaitProblem("b", "")
		if got := b.names(one, app.SnapshotStranded); len(got) > 0 {
			t.Errorf("a power cut of %s stranded %v", victim.id, got)
		}
	}
}

func TestCopyWaitsForRoom(t *testing.T) {
	tier.Integration(t)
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
	tier.Integration(t)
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

package volumes_test

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"lattice/app"
	"lattice/internal/diskspace/disktest"
)

const forkID = "volume-fork"

// forkData gives the cell a parent, and a fork with other content. It returns the snapshot between them.
func (c *cell) forkData(parent app.DesiredVolume) app.Snapshot {
	c.t.Helper()
	c.follow(parent)
	c.write(dataID, "parent")
	s := c.snapshot(app.SnapshotFork, dataID)
	c.must(c.Fork(c.t.Context(), dataID, s.Name, forkID, keyOf(forkID)))
	c.expect(forkID, "parent")
	c.commit(forkID, "fork")
	c.expect(dataID, "parent")
	return s
}

func discarded(base string) app.DesiredVolume {
	d := wish(dataID, "b", 1, base)
	d.Discard = true
	return d
}

func TestForkOutlastsItsParent(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(c *cell, base string){
		"its snapshot is deleted": func(c *cell, base string) { c.must(c.DeleteSnapshot(dataID, base)) },
		"rolled back":             func(c *cell, base string) { c.follow(wish(dataID, "a", 1, base)) },
		"failed over":             func(c *cell, base string) { c.follow(wish(dataID, "b", 1, base)) },
		"moved away":              func(c *cell, base string) { c.follow(discarded(base)) },
		"removed":                 func(c *cell, _ string) { c.must(c.Remove(dataID)) },
		"converted and back": func(c *cell, _ string) {
			c.follow(asPlain(wish(dataID, "a", 0, "")))
			c.follow(wish(dataID, "a", 0, ""))
			c.must(c.ExpireOldForms(48 * time.Hour))
			c.expect(dataID, "parent")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCell(t, "a")
			change(c, c.forkData(wish(dataID, "a", 0, "")).Name)
			c.expect(forkID, "fork")
			c.restart()
			c.must(c.Reconcile(t.Context(), nil))
			if stranded := c.saved(dataID, app.SnapshotStranded); len(stranded) > 0 {
				t.Errorf("stranded: %q", stranded)
			}

			c.must(c.Remove(dataID))
			c.expect(forkID, "fork")
			all, err := c.List()
			if left := append(c.glob("*/mnt/live"), c.glob("*/mnt/snapshots/*")...); len(all) != 1 || len(left) > 0 {
				t.Errorf("without the parent, the cell has %+v (%v) and %q", all, err, left)
			}

			c.must(c.Remove(forkID))
			if left := c.glob("*volume*"); len(left) > 0 {
				t.Errorf("without the fork, the cell has %q", left)
			}
		})
	}
}

func TestForkSurvivesAPowerCutWhileItsImageRetires(t *testing.T) {
	t.Parallel()
	c := openCell(t, "a", 1000)
	atEveryStep(c, func(string) {
		c.must(errors.Join(c.Remove(forkID), c.Remove(dataID), c.SetDesired(nil)))
		base := c.forkData(wish(dataID, "a", 0, ""))
		c.must(c.SetDesired([]app.DesiredVolume{discarded(base.Name)}))
	}, func(string) {
		c.must(c.Reconcile(t.Context(), nil))
		c.must(c.ExpireOldForms(48 * time.Hour))
		c.expect(forkID, "fork")
	})
}

func TestUnrecordedForkIsSwept(t *testing.T) {
	t.Parallel()
	c := newCell(t, "a")
	c.forkData(wish(dataID, "a", 0, ""))
	c.command("btrfs", "subvolume", "snapshot", c.glob("*/mnt/live")[0], c.glob("*/mnt/forks")[0]+"/volume-unfinished")

	c.restart()
	c.must(c.Reconcile(t.Context(), nil))
	c.expect(forkID, "fork")
	if all := c.glob("*/mnt/forks/*"); len(all) != 1 {
		t.Errorf("the image has %q", all)
	}
}

func TestForkHasItsOwnSizeLimit(t *testing.T) {
	t.Parallel()
	c := newCell(t, "a")
	parent, fork := wish(dataID, "a", 0, ""), wish(forkID, "a", 0, "")
	parent.Policy.SizeMB = 16
	fork.Policy = app.VolumePolicy{SizeMB: 16}
	fork.Group = forkID
	expect := func(id string, mb int, want error) {
		t.Helper()
		if n, err := fill(c.path(id, "big"), mb); !errors.Is(err, want) {
			t.Fatalf("%s took %d of %d MiB: %v, want %v", id, n>>20, mb, err, want)
		}
	}

	c.forkData(parent)
	c.follow(parent, fork)
	expect(forkID, 10, nil)
	expect(dataID, 10, nil)

	parent.Policy.SizeMB = 0
	c.follow(parent, fork)
	expect(dataID, 10, nil)
	expect(forkID, 10, syscall.EDQUOT)
	if err := c.Reconcile(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "size limit") {
		t.Errorf("the full fork's problem is %v", err)
	}

	c.follow(parent)
	expect(forkID, 4, nil)
}

func TestForksLetGoOfAFailedImage(t *testing.T) {
	t.Parallel()
	c := openCell(t, "a", 300)
	c.forkData(wish(dataID, "a", 0, ""))
	big := c.path(forkID, "big")
	free := disktest.Fill(t, c.dir, 0)
	_, _ = fill(big, 300)
	_, _ = c.Unchanged(dataID) // notices the failure, unless the kernel has

	var stopped []string
	stop := func(_ context.Context, ids []string, _ bool) (func(), error) {
		stopped = append(stopped, ids...)
		return func() {}, nil
	}
	c.eventually("the image has failed", func() bool { return c.Reconcile(t.Context(), stop) != nil })
	if !slices.Equal(stopped, []string{forkID}) || c.Ready(forkID, 0) == nil {
		t.Errorf("the users of %q were stopped, and the fork waits for %v", stopped, c.Ready(forkID, 0))
	}

	free()
	c.eventually("the image has recovered", func() bool { return c.Reconcile(t.Context(), stop) == nil })
	c.must(c.Ready(forkID, 0))
	c.expect(forkID, "fork")
}

func TestRoomOfAForkCountsWhatIsNotOnTheDiskYet(t *testing.T) {
	t.Parallel()
	c := newCell(t, "a")
	c.forkData(wish(dataID, "a", 0, ""))

	data := make([]byte, 16<<20)
	rand.Read(data)
	before := c.Spaces(forkID)[1].Free
	c.must(os.WriteFile(c.path(forkID, "unsynced"), data, 0o600))
	if taken := before - c.Spaces(forkID)[1].Free; taken < 8<<20 {
		t.Errorf("16 MiB have taken %d bytes", taken)
	}
}

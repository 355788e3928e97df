package volumes_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"lattice/app"
)

// atEveryStep runs prepare, a pass that loses power before its nth step, and check, for every n up to a pass that ends.
func atEveryStep(c *cell, prepare func(content string), check func(content string)) {
	for n, cut := 1, true; cut; n++ {
		content := fmt.Sprint("before step ", n)
		steps := 0
		prepare(content)

		c.BeforeStep(func() {
			steps++
			if steps == n {
				c.cutPower()
			}
		})

		_ = c.Reconcile(c.t.Context(), nil)
		if cut = steps >= n; !cut {
			c.cutPower()
		}
		c.boot()
		check(content)
	}
}

func TestConversionSurvivesAPowerCutAtEveryStep(t *testing.T) {
	t.Parallel()
	image := wish(dataID, "a", 0, "")
	for name, forms := range map[string][2]app.DesiredVolume{"to an image": {asPlain(image), image}, "back": {image, asPlain(image)}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := openCell(t, "a", 1000)
			atEveryStep(c, func(content string) {
				c.must(c.Remove(dataID))
				c.follow(forms[0])
				c.commit(dataID, content)
				c.must(c.SetDesired(forms[1:]))
			}, func(content string) {
				if all, err := c.List(); len(all) != 1 {
					t.Fatalf("%s: the list has %+v (%v)", content, all, err)
				}

				c.expect(dataID, content)
				c.write(dataID, "after the boot") // containers start before the conversion is taken up again
				c.must(c.Reconcile(t.Context(), nil))
				c.expect(dataID, "after the boot")
				if _, isImage := c.Image(dataID); isImage != forms[1].Policy.Snapshots || len(c.glob(".new-*"))+len(c.glob(".receive-*")) > 0 {
					t.Fatalf("%s: it has %v", content, c.glob("*"))
				}
			})
		})
	}
}

func TestNewEpochSurvivesAPowerCutAtEveryStep(t *testing.T) {
	t.Parallel()
	for primary, kind := range map[string]app.SnapshotKind{"a": app.SnapshotReplaced, "b": app.SnapshotStranded} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			c := openCell(t, "a", 1000)
			c.follow(wish(dataID, "a", 0, ""))
			c.write(dataID, "base")
			base := c.snapshot(app.SnapshotTransient, dataID)
			epoch := uint64(0)
			var want []string

			atEveryStep(c, func(content string) {
				c.follow(wish(dataID, "a", epoch+1, base.Name))
				c.commit(dataID, content) // it's only in the log of btrfs
				want = append(want, content)
				epoch = epoch + 2
				c.must(c.SetDesired([]app.DesiredVolume{wish(dataID, primary, epoch, base.Name)}))
			}, func(content string) {
				if image, _ := c.Image(dataID); image.Epoch < epoch && c.Ready(dataID, 0) == nil {
					t.Fatalf("%s: containers may use the old epoch", content)
				}

				c.must(c.Reconcile(t.Context(), nil))
				if got := c.saved(dataID, kind); !slices.Equal(got, want) {
					t.Fatalf("it has kept %q, want %q", got, want)
				}
				if all := c.glob("*.image/mnt/snapshots/*"); len(all) != len(want)+1 {
					t.Fatalf("%s: there are leftovers in %v", content, all)
				}
				if primary == "a" {
					c.expect(dataID, "base")
				}
			})
		})
	}
}

func TestReceivedSnapshotSurvivesAPowerCut(t *testing.T) {
	t.Parallel()
	a, b := newCell(t, "a"), openCell(t, "b", 300)
	a.follow(wish(dataID, "a", 0, ""))
	b.follow(wish(dataID, "a", 0, ""))

	var parent string
	for _, content := range []string{"one", "two"} {
		a.write(dataID, content)
		s := a.snapshot(app.SnapshotTransient, dataID)
		a.must(a.sendTo(b, dataID, s, parent))
		parent = s.Name
		b.cutPower()
		b.boot()
	}

	if got := b.saved(dataID, app.SnapshotTransient); !slices.Equal(got, []string{"one", "two"}) {
		t.Errorf("the copy has %q", got)
	}
}

// After a power cut, btrfs replays what was fsynced from its log. If that didn't count as a change, a failover would drop it.
func TestEveryKindOfSyncedChangeCountsAfterAPowerCut(t *testing.T) {
	t.Parallel()
	c := openCell(t, "a", 300)
	c.follow(wish(dataID, "a", 0, ""))

	for name, change := range map[string]func(f, dir *os.File) error{
		"overwrite": func(f, _ *os.File) error {
			_, err := f.WriteAt([]byte("y"), 5000)
			return errors.Join(err, unix.Fdatasync(int(f.Fd())))
		},
		"chmod": func(f, _ *os.File) error { return errors.Join(f.Chmod(0o400), f.Sync()) },
		"xattr": func(f, _ *os.File) error {
			return errors.Join(unix.Fsetxattr(int(f.Fd()), "user.a", []byte("b"), 0), f.Sync())
		},
		"unlink":    func(f, dir *os.File) error { return errors.Join(f.Close(), os.Remove(f.Name()), dir.Sync()) },
		"rename":    func(f, dir *os.File) error { return errors.Join(os.Rename(f.Name(), f.Name()+"2"), dir.Sync()) },
		"directory": func(_, dir *os.File) error { return errors.Join(dir.Chmod(0o700), dir.Sync()) },
	} {
		c.must(os.WriteFile(c.path(dataID, name), make([]byte, 16<<10), 0o644))
		before := c.snapshot(app.SnapshotTransient, dataID)
		c.cutPower()
		c.boot()
		if same, err := c.Unchanged(dataID); !slices.Contains(same, before.Name) {
			t.Errorf("before %s: an idle volume counts as changed (%v)", name, err)
		}

		f, err1 := os.OpenFile(c.path(dataID, name), os.O_RDWR, 0)
		dir, err2 := os.Open(c.path(dataID, "."))
		err := errors.Join(err1, err2, change(f, dir))
		f.Close()
		dir.Close()
		c.must(err)
		c.cutPower()
		c.boot()
		if name == "chmod" { // it must not matter whether a snapshot is taken first
			c.snapshot(app.SnapshotTransient, dataID)
		}
		if same, err := c.Unchanged(dataID); slices.Contains(same, before.Name) || err != nil {
			t.Errorf("%s: the volume counts as unchanged (%v)", name, err)
		}
	}

	if content, err := os.ReadFile(c.path(dataID, "overwrite")); err != nil || content[5000] != 'y' {
		t.Errorf("the overwritten byte is lost (%v)", err)
	}
}

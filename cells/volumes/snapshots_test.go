package volumes_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/volumes"
)

func TestSnapshotsKeepTheirContentUntilTheyAreDeleted(t *testing.T) {
	t.Parallel()
	c := newCell(t, "a")
	c.follow(wish(dataID, "a", 0, ""), wish(logsID, "a", 0, ""))
	c.write(dataID, "one")
	c.write(logsID, "log")
	first := c.snapshot(app.SnapshotManual, dataID, logsID)
	c.expect(dataID, "one") // reading is no change
	if same, err := c.Unchanged(dataID); !slices.Equal(same, []string{first.Name}) {
		t.Errorf("an idle volume equals %v (%v)", same, err)
	}

	c.write(dataID, "two")
	if same, err := c.Unchanged(dataID); len(same) > 0 || err != nil {
		t.Errorf("after a buffered write it equals %v (%v)", same, err)
	}

	c.snapshot(app.SnapshotManual, dataID)
	_, release, err := c.Snapshot([]string{dataID}, first)
	c.must(err)
	release()

	for _, kind := range []app.SnapshotKind{app.SnapshotManual, app.SnapshotTransient} {
		s := c.snapshot(kind, logsID)
		dir, release, err := c.Pin(logsID, s.Name)
		c.must(err)
		if err := c.DeleteSnapshot(logsID, s.Name); errors.Is(err, app.ErrConflict) != (kind == app.SnapshotTransient) {
			t.Errorf("deleting a pinned %s snapshot: %v", kind, err)
		}
		_, err = os.Stat(dir) // its reader can finish
		c.must(err)
		release()
	}

	c.must(volumes.UnmountImages(c.dir))
	c.restart()
	if got := append(c.saved(dataID, app.SnapshotManual), c.saved(logsID, app.SnapshotManual)...); strings.Join(got, " ") != "one two log" {
		t.Errorf("the snapshots have %q", got)
	}

	c.must(c.Clone(t.Context(), dataID, first.Name, "volume-clone", keyOf("volume-clone")))
	c.must(c.DeleteSnapshot(dataID, first.Name))
	c.expect("volume-clone", "one")
	if left := c.glob(dataID + ".image/mnt/snapshots/*"); len(left) != 1 {
		t.Errorf("the image still has %v", left)
	}
	if err := c.Clone(t.Context(), logsID, first.Name, dataID, keyOf(dataID)); !errors.Is(err, app.ErrConflict) {
		t.Errorf("cloning over a volume: %v", err)
	}

	for _, id := range []string{dataID, logsID, "volume-clone"} {
		c.must(c.Remove(id))
	}

	c.follow()
	if left := c.glob("*"); len(left) > 0 {
		t.Errorf("after deleting all volumes there is still %v", left)
	}
}

func TestRollbackKeepsWhatItReplaces(t *testing.T) {
	t.Parallel()
	c := newCell(t, "a")
	both := func(epoch uint64, base string) []app.DesiredVolume {
		return []app.DesiredVolume{wish(dataID, "a", epoch, base), wish(logsID, "a", epoch, base)}
	}
	c.follow(both(0, "")...)
	c.write(dataID, "old")
	c.write(logsID, "log")
	base := c.snapshot(app.SnapshotScheduled, dataID, logsID)
	c.write(dataID, "new")
	partial := c.snapshot(app.SnapshotScheduled, dataID) // has the same content, but retention would delete it

	c.must(c.SetDesired(both(1, partial.Name)))
	if err := c.Reconcile(t.Context(), nil); err == nil || c.Ready(dataID, 0) == nil {
		t.Fatalf("half of a group was rolled back: %v", err)
	}

	c.must(c.SetDesired(both(1, base.Name)))
	if err := c.DeleteSnapshot(dataID, base.Name); !errors.Is(err, app.ErrConflict) {
		t.Errorf("deleting the base of the next epoch: %v", err)
	}

	c.must(c.Reconcile(t.Context(), nil))
	c.expect(dataID, "old")
	if c.Ready(dataID, 1) != nil || c.Ready(dataID, 2) == nil {
		t.Errorf("in epoch 1: %v, %v", c.Ready(dataID, 1), c.Ready(dataID, 2))
	}

	c.follow(both(2, base.Name)...) // replaces nothing
	if got := append(c.saved(dataID, app.SnapshotReplaced), c.saved(logsID, app.SnapshotReplaced)...); strings.Join(got, " ") != "new log" {
		t.Errorf("what was replaced: %q", got)
	}

	c.write(dataID, "newer")
	c.restart()
	c.follow(asPlain(wish(dataID, "b", 1, base.Name))) // from a brain with an old store
	c.expect(dataID, "newer")
	if all, saved := c.Desired(); len(all) != 2 || all[0].Epoch != 2 || all[1].Epoch != 2 || !saved {
		t.Errorf("desired: %+v, %v", all, saved)
	}
}

func TestFormerPrimaryKeepsItsNewerDataAndBecomesACopy(t *testing.T) {
	t.Parallel()
	a, b := newCell(t, "a"), newCell(t, "b")
	a.follow(wish(dataID, "a", 0, ""))
	b.follow(wish(dataID, "a", 0, ""))
	a.write(dataID, "copied")
	a.must(cells.WriteVolumeFiles(a.path(dataID, "."), cells.VolumeFiles{Digest: "digest"}))
	base := a.snapshot(app.SnapshotTransient, dataID)
	a.must(a.sendTo(b, dataID, base, ""))
	if _, err := b.Open(dataID, keyOf(dataID), false); err == nil {
		t.Error("a copy was opened for a container")
	}
	a.write(dataID, "only on a")
	a.snapshot(app.SnapshotTransient, dataID) // which b never gets

	failover := wish(dataID, "b", 1, base.Name)
	b.follow(failover)
	b.expect(dataID, "copied")
	if files, err := cells.ReadVolumeFiles(b.path(dataID, ".")); files.Digest != "digest" {
		t.Errorf("the record of copied files is %+v (%v)", files, err)
	}

	b.write(dataID, "on b")
	next := b.snapshot(app.SnapshotManual, dataID)
	a.must(a.SetDesired([]app.DesiredVolume{failover}))
	if err := b.sendTo(a, dataID, next, base.Name); !errors.Is(err, app.ErrConflict) || a.Ready(dataID, 0) == nil {
		t.Fatalf("a cell with live data of an old epoch: %v, %v", err, a.Ready(dataID, 0))
	}

	a.follow(failover)
	b.must(b.sendTo(a, dataID, next, base.Name))
	failover.Discard = true
	a.follow(failover)
	if got := a.saved(dataID, app.SnapshotStranded); !slices.Equal(got, []string{"only on a"}) {
		t.Fatalf("stranded: %q", got)
	}

	back := wish(dataID, "a", 2, next.Name)
	a.follow(back)
	a.expect(dataID, "on b")
	a.must(a.SetDesired([]app.DesiredVolume{asPlain(back)}))
	if err := a.Reconcile(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "stranded") {
		t.Errorf("converting a volume with a stranded snapshot: %v", err)
	}
	back.Discard = true
	back.Inherited = []string{next.Name}
	b.follow(back) // it was a move, so b has nothing that a lacks
	if all, err := b.List(); len(all) > 0 || err != nil {
		t.Errorf("b still has %+v (%v)", all, err)
	}
}

func TestDiscardedCopyKeepsSnapshotsThatWereNeverSent(t *testing.T) {
	t.Parallel()
	a := newCell(t, "a")
	a.follow(wish(dataID, "a", 0, ""), wish(logsID, "a", 0, ""))
	a.write(logsID, "log")
	a.write(dataID, "sent")
	sent := a.snapshot(app.SnapshotManual, dataID)
	a.write(dataID, "only on a")
	unsent := a.snapshot(app.SnapshotManual, dataID)
	a.write(dataID, "copied")
	base := a.snapshot(app.SnapshotTransient, dataID, logsID)

	data := wish(dataID, "b", 1, base.Name)
	logs := wish(logsID, "b", 1, base.Name)
	data.Discard = true
	logs.Discard = true
	data.Inherited = []string{sent.Name}
	a.follow(data, logs)
	if got := a.saved(dataID, app.SnapshotStranded); !slices.Equal(got, []string{"only on a"}) {
		t.Fatalf("stranded: %q", got)
	}
	a.must(a.DeleteSnapshot(dataID, unsent.Name))
	a.follow(data, logs)
	if all, err := a.List(); len(all) > 0 || err != nil {
		t.Errorf("a still has %+v (%v)", all, err)
	}
}

func TestPrimaryThatMissedAnEpochStrandsItsData(t *testing.T) {
	t.Parallel()
	a := newCell(t, "a")
	a.follow(wish(dataID, "a", 0, ""))
	a.write(dataID, "copied")
	base := a.snapshot(app.SnapshotTransient, dataID)
	a.write(dataID, "only on a")

	back := wish(dataID, "a", 2, base.Name) // in epoch 1, it was on another cell
	back.Witnesses = []string{"b", "c"}
	a.must(a.SetDesired([]app.DesiredVolume{back}))
	if !a.IsSuperseded(dataID) {
		t.Error("the new epoch's lease would cover the containers of the old one")
	}
	a.follow(back)
	a.expect(dataID, "copied")
	if got := a.saved(dataID, app.SnapshotStranded); !slices.Equal(got, []string{"only on a"}) || a.IsSuperseded(dataID) {
		t.Errorf("stranded: %q; still superseded: %v", got, a.IsSuperseded(dataID))
	}
}

// whenRead calls f when it's read, and is empty.
type whenRead func()

func (f whenRead) Read([]byte) (int, error) { f(); return 0, io.EOF }

func TestOnlyCompleteStreamsOfTheCurrentPrimaryAreKept(t *testing.T) {
	t.Parallel()
	a, b := newCell(t, "a"), newCell(t, "b")
	d := wish(dataID, "a", 4, "")
	a.follow(d)
	b.follow(d)
	a.write(dataID, "content")
	s := a.snapshot(app.SnapshotManual, dataID)
	stream := a.stream(dataID, s.Name, "")

	receive := func(from string, epoch uint64, name string, r io.Reader) error {
		s := s
		s.Name = name
		return b.Receive(t.Context(), dataID, from, epoch, s, r)
	}

	const header, commandHeader = 17, 10
	for at := header; at < len(stream); at += commandHeader + int(binary.LittleEndian.Uint32(stream[at:])) {
		if receive("a", 4, s.Name, bytes.NewReader(stream[:at])) == nil {
			t.Fatalf("the first %d of %d bytes were accepted", at, len(stream))
		}
	}

	fenced := d
	fenced.Fence = 1
	fence := whenRead(func() { _ = b.SetDesired([]app.DesiredVolume{fenced}) })
	for why, err := range map[string]error{
		"nothing":          receive("a", 4, s.Name, bytes.NewReader(nil)),
		"another cell":     receive("c", 4, s.Name, bytes.NewReader(stream)),
		"an old epoch":     receive("a", 3, s.Name, bytes.NewReader(stream)),
		"another name":     receive("a", 4, "other", bytes.NewReader(stream)),
		"a path as a name": receive("a", 4, "../../live", bytes.NewReader(stream)),
		"a late fence":     receive("a", 4, s.Name, io.MultiReader(bytes.NewReader(stream), fence)),
	} {
		if err == nil {
			t.Errorf("%s was accepted", why)
		}
	}

	if image, _ := b.Image(dataID); len(image.Snapshots) > 0 || len(b.glob("*.image/mnt/snapshots/*")) > 0 {
		t.Fatalf("refused streams have left %+v, %v", image, b.glob("*.image/mnt/snapshots/*"))
	}

	b.follow(d)
	for range 2 { // the second one repairs the first
		b.must(receive("a", 4, s.Name, bytes.NewReader(stream)))
	}

	b.follow(fenced)
	if err := b.DeleteSnapshot(dataID, s.Name); !errors.Is(err, app.ErrConflict) {
		t.Errorf("deleting during a fence: %v", err)
	}
	if got := b.saved(dataID, app.SnapshotManual); !slices.Equal(got, []string{"content"}) {
		t.Errorf("the copy has %q", got)
	}
}

func TestImageWithADamagedRecordIsLeftAlone(t *testing.T) {
	testImageIsLeftAlone(t, "", "record.json is damaged")
}

func TestImageWithANewerRecordIsLeftAlone(t *testing.T) {
	testImageIsLeftAlone(t, `{"format": 2, "key": {"app": "db", "name": "data"}}`, "record.json was written by a newer version")
}

func testImageIsLeftAlone(t *testing.T, record, problem string) {
	t.Parallel()
	c := newCell(t, "a")
	c.follow(wish(dataID, "a", 0, ""))
	c.write(dataID, "precious")
	c.snapshot(app.SnapshotManual, dataID)
	if info, err := os.Lstat(filepath.Join(c.dir, app.VolumeDir(dataID, keyOf(dataID)))); err != nil || info.IsDir() {
		t.Errorf("an older version could start with an empty volume: %v", err)
	}

	file := c.glob("*.image/record.json")[0]
	if written, _ := os.ReadFile(file); !strings.Contains(string(written), `"format":1`) {
		t.Errorf("the record has no marker: %s", written)
	}

	c.must(os.WriteFile(file, []byte(record), 0o600))
	c.restart()
	d := wish(dataID, "b", 1, "other")
	d.Discard = true
	c.must(c.SetDesired([]app.DesiredVolume{d}))
	_ = c.Reconcile(t.Context(), nil)
	_, err := c.Open(dataID, keyOf(dataID), false)
	all, _ := c.List()
	if err == nil || len(all) != 1 || !strings.Contains(all[0].Problem, problem) {
		t.Errorf("opening it: %v; the list has %+v", err, all)
	}
	if now, _ := os.ReadFile(file); string(now) != record {
		t.Errorf("the record is now %s", now)
	}
	if got := append(c.glob("*.image/mnt/live/data/f"), c.glob("*.image/mnt/snapshots/*/*/data/f")...); len(got) != 2 {
		t.Errorf("only %v are left", got)
	}
}

package volumes_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/cells"
)

func TestConversionTakesTheLastWritesAndKeepsTheOldFormForADay(t *testing.T) {
	t.Parallel()
	c := newCell(t, "a")
	c.write(dataID, "before")
	c.write(logsID, "before")
	c.must(cells.WriteVolumeFiles(c.path(dataID, "."), cells.VolumeFiles{Digest: "digest", Conflicts: []string{"f"}}))

	for _, toImage := range []bool{true, false} {
		all := []app.DesiredVolume{wish(dataID, "a", 0, ""), wish(logsID, "a", 0, "")}
		last := "to an image"
		if !toImage {
			all = []app.DesiredVolume{asPlain(all[0]), asPlain(all[1])}
			last = "and back"
		}

		c.must(c.SetDesired(all))
		stops := 0
		c.must(c.Reconcile(t.Context(), func(_ context.Context, ids []string, force bool) (func(), error) {
			stops++
			if stops == 1 || force {
				return nil, errors.New("a task is using it")
			}
			for _, id := range ids {
				c.write(id, last) // as the app ends
			}
			return func() {}, nil
		}))

		c.expect(dataID, last)
		c.expect(logsID, last)
		list, err := c.List()
		if stops != 2 || len(list) != 2 || (list[0].Image != nil) != toImage || len(list[0].Conflicts) != 1 {
			t.Fatalf("%s: after %d stops the list has %+v (%v)", last, stops, list, err)
		}

		var archive bytes.Buffer
		c.must(c.Pack(dataID, app.WholeVolume, &archive, func(int64) {}))
		c.must(c.Unpack(t.Context(), app.VolumeTransfer{ID: "volume-copy", Key: keyOf("volume-copy")}, &archive))
		c.expect("volume-copy", last)
		c.must(c.Remove("volume-copy"))
	}

	c.must(c.ExpireOldForms(23 * time.Hour))
	if old := c.glob("*.old-*"); len(old) != 4 {
		t.Errorf("before a day is over, it has %v", old)
	}

	c.must(c.Remove(logsID))
	if left := c.glob("*" + logsID + "*"); len(left) > 0 {
		t.Errorf("a deleted volume has left %v", left)
	}

	c.must(c.ExpireOldForms(25 * time.Hour))
	if old := c.glob("*.old-*"); len(old) > 0 {
		t.Errorf("after a day, it has %v", old)
	}
	c.expect(dataID, "and back")
}

func TestConversionWithoutRoomChangesNothing(t *testing.T) {
	t.Parallel()
	c := openCell(t, "a", 100)
	c.must(os.WriteFile(c.path(dataID, "big"), bytes.Repeat([]byte("x"), 50<<20), 0o644))
	c.write(dataID, "content")
	c.must(c.SetDesired([]app.DesiredVolume{wish(dataID, "a", 0, "")}))
	c.Interval = 10 * time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	running.Go(func() { c.Run(ctx, nil, slog.New(slog.DiscardHandler)) })
	c.eventually("it says why", func() bool {
		all, _ := c.List()
		return len(all) == 1 && all[0].Image == nil && strings.Contains(all[0].Problem, "needs room for a second copy")
	})

	c.must(os.Remove(c.path(dataID, "big")))
	c.eventually("it's converted", func() bool {
		all, _ := c.List()
		return len(all) == 1 && all[0].Image != nil && all[0].Problem == ""
	})
	c.expect(dataID, "content")
}

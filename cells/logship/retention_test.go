package logship

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/internal/diskspace/disktest"
)

func TestRetention(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	// log returns the log of an instance of web that ended some hours ago.
	log := func(guid string, index, hours, mib int, delivered bool) endedLog {
		return endedLog{ID{"web", index, guid}, now.Add(-time.Duration(hours) * time.Hour), int64(mib) << 20, delivered}
	}
	keep := Retention{Age: 24 * time.Hour, PerInstance: 2, Bytes: 100 << 20}

	cases := []struct {
		name string
		logs []endedLog
		want string
	}{
		{"nothing", nil, "remove [] empty []"},
		{"recent and few", []endedLog{log("a", 0, 1, 10, true), log("b", 0, 2, 10, true)}, "remove [] empty []"},
		{"too many of one instance",
			[]endedLog{log("a", 0, 3, 1, true), log("b", 0, 1, 1, true), log("c", 0, 2, 1, true), log("d", 1, 4, 1, true)}, "remove [a] empty []"},
		{"events are counted separately",
			[]endedLog{log("a", 0, 3, 1, true), log("b", 0, 1, 1, true), log("p.1", 0, 2, 1, true)}, "remove [] empty []"},
		{"too old", []endedLog{log("a", 0, 25, 1, true), log("b", 0, 23, 1, true)}, "remove [a] empty []"},
		{"too old, not delivered", []endedLog{log("a", 0, 25, 1, false)}, "remove [] empty []"},
		{"too many, not delivered",
			[]endedLog{log("a", 0, 1, 1, false), log("b", 0, 2, 1, false), log("c", 0, 3, 1, false)}, "remove [] empty []"},
		{"never delivered", []endedLog{log("a", 0, 24*8, 1, false)}, "remove [a] empty []"},
		{"not enough space", []endedLog{log("a", 0, 3, 60, true), log("b", 1, 2, 60, true), log("c", 2, 1, 30, true)}, "remove [a] empty []"},
		{"not enough space, not delivered", []endedLog{log("a", 0, 3, 60, false), log("b", 1, 2, 60, false)}, "remove [] empty [a]"},
		{"not enough space, already truncated", []endedLog{log("a", 0, 3, 0, false), log("b", 1, 2, 100, false)}, "remove [] empty []"},
	}
	for _, c := range cases {
		remove, empty := keep.selectLogs(c.logs, now)
		if got := fmt.Sprint("remove ", guids(remove), " empty ", guids(empty)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func guids(logs []endedLog) []string {
	s := make([]string, 0, len(logs))
	for _, e := range logs {
		s = append(s, e.GUID)
	}
	return s
}

// A memory is a Sink that stores all lines. A nil memory rejects them.
type memory map[string][]app.LogLine

func (m memory) LogCursors(_ context.Context, guids []string) (map[string]uint64, error) {
	if m == nil {
		return nil, app.ErrUnavailable
	}

	has := map[string]uint64{}
	for _, g := range guids {
		if n := len(m[g]); n > 0 {
			has[g] = m[g][n-1].Seq
		}
	}
	return has, nil
}

func (m memory) SendLogs(_ context.Context, lines []app.LogLine) error {
	for _, l := range lines {
		m[l.GUID] = append(m[l.GUID], l)
	}
	return nil
}

// write creates a log with some lines of the given age. The Writer is closed
// unless stayOpen is set.
func write(t *testing.T, root, guid string, lines int, age time.Duration, stayOpen bool) {
	t.Helper()
	dir := filepath.Join(root, guid)
	w, err := Open(dir, ID{"web", 0, guid}, 0)
	if err != nil {
		t.Fatal(err)
	}

	for range lines {
		if err := w.Append(time.Now(), app.Stdout, app.SourceApp, strings.Repeat("x", 100)); err != nil {
			t.Fatal(err)
		}
	}

	if stayOpen {
		t.Cleanup(func() { w.Close() })
	} else if err := w.Close(); err != nil {
		t.Fatal(err)
	}

	at := time.Now().Add(-age)
	names, _ := filepath.Glob(filepath.Join(dir, "*"))
	for _, name := range append(names, dir) {
		if err := os.Chtimes(name, at, at); err != nil {
			t.Fatal(err)
		}
	}
}

// pruneOnce delivers what it can, prunes, and delivers again.
func pruneOnce(t *testing.T, s *Shipper) {
	t.Helper()
	if s.Log == nil {
		s.Log = slog.New(slog.DiscardHandler)
	}

	w, err := newDirWatcher(s.Root, s.Watch, s.Log)
	if err != nil {
		t.Fatal(err)
	}
	defer w.fs.Close()

	sh := newShipperState(s, w)
	deliver := func() {
		now := time.Now()
		sh.housekeep(now)
		for range 5 { // deliveries are verified a second later
			if _, err := sh.shipBatch(t.Context(), now); err != nil {
				return
			}
			now = now.Add(2 * verifyInterval)
		}
	}

	deliver()
	sh.nextPrune, sh.nextScan = time.Time{}, time.Time{} // both are due now
	deliver()
}

func folders(t *testing.T, root string) []string {
	t.Helper()
	entries, err := os.ReadDir(root)
	if err != nil {
		t.Fatal(err)
	}

	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func TestOldLogsAreRemoved(t *testing.T) {
	root := t.TempDir()
	write(t, root, "live", 3, 48*time.Hour, false)
	write(t, root, "open", 3, 48*time.Hour, true)
	write(t, root, "old", 3, 48*time.Hour, false)
	write(t, root, "old.12345678", 3, 48*time.Hour, false)
	write(t, root, "live.12345678", 3, 48*time.Hour, false)
	write(t, root, "young", 3, time.Hour, false)

	for name, age := range map[string]time.Duration{"junk": time.Hour, "oldjunk": 48 * time.Hour} {
		if err := os.Mkdir(filepath.Join(root, name), 0o700); err != nil {
			t.Fatal(err)
		}
		at := time.Now().Add(-age)
		if err := os.Chtimes(filepath.Join(root, name), at, at); err != nil {
			t.Fatal(err)
		}
	}

	live := map[string]bool{"live": true}
	m := memory{}
	pruneOnce(t, &Shipper{Root: root, Sink: m, Live: func() map[string]bool { return live }})

	want := []string{"junk", "live", "live.12345678", "open", "young"}
	if got := folders(t, root); !slices.Equal(got, want) {
		t.Errorf("remaining: %v, want %v", got, want)
	}
	if got := slices.Sorted(maps.Keys(m)); len(got) != 6 {
		t.Errorf("delivered: %v, want all 6", got)
	}
}

func TestNothingIsRemovedWhileLiveLogsAreUnknown(t *testing.T) {
	root := t.TempDir()
	write(t, root, "old", 3, 48*time.Hour, false)
	pruneOnce(t, &Shipper{Root: root, Sink: memory{}, Live: func() map[string]bool { return nil }})
	if got := folders(t, root); len(got) != 1 {
		t.Errorf("remaining: %v, want the old log", got)
	}
}

func TestTruncatedLogsLeaveADropNotice(t *testing.T) {
	root := t.TempDir()
	write(t, root, "old", 100, 2*time.Hour, false)
	write(t, root, "new", 100, time.Hour, false)
	none := func() map[string]bool { return map[string]bool{} }
	keep := Retention{Age: 24 * time.Hour, PerInstance: 3, Bytes: 20_000}
	for range 2 { // the second time there is nothing left to truncate
		pruneOnce(t, &Shipper{Root: root, Sink: memory(nil), Live: none, Retention: keep})
	}

	m := memory{}
	pruneOnce(t, &Shipper{Root: root, Sink: m, Live: none, Retention: keep})
	if len(m["new"]) != 100 {
		t.Errorf("%d lines of the newer log delivered, want 100", len(m["new"]))
	}

	want := "100 lines dropped: the logs of ended instances outgrew what the cell keeps until it can deliver them"
	if got := m["old"]; len(got) != 1 || !got[0].IsDropNotice() || got[0].Seq != 100 || got[0].Text != want {
		t.Errorf("older log: got %+v, want %q", got, want)
	}
}

func TestOnlyDeliveredSegmentsAreTrimmed(t *testing.T) {
	dir := t.TempDir()
	for first := uint64(1); first < 100; first += 10 {
		if os.WriteFile(segmentPath(dir, first), nil, 0o600) != nil || os.Truncate(segmentPath(dir, first), deliveredBytes/2) != nil {
			t.Fatal("can't create a segment")
		}
	}

	for _, c := range []struct{ delivered, first uint64 }{{0, 1}, {29, 1}, {30, 11}, {100, 71}} {
		err := trimDelivered(dir, c.delivered)
		if segs, _ := segments(dir); err != nil || segs[0].first != c.first {
			t.Errorf("delivered up to %d: the log begins at %d, want %d; %v", c.delivered, segs[0].first, c.first, err)
		}
	}
}

// While the shipper waits for the disk, no app's lines are delivered; while a writer does, its app's output is blocked.
func TestNobodyWaitsForDeletedSegmentsToBeFreed(t *testing.T) {
	root := t.TempDir()
	unfreed := disktest.StallFreeing(t, root)
	list := func() []string {
		paths, _ := filepath.Glob(filepath.Join(root, "*", "*"))
		return paths
	}

	check := func(what string, do func()) {
		before := list()
		do()
		after, waiting := list(), unfreed()
		gone := slices.DeleteFunc(before, func(path string) bool { return slices.Contains(after, path) })
		if len(gone) == 0 || slices.ContainsFunc(gone, func(path string) bool { return !slices.Contains(waiting, path) }) {
			t.Errorf("%s: deleted %v, and left %v to the background", what, gone, waiting)
		}
	}

	dir := filepath.Join(root, "flood")
	w, err := Open(dir, ID{"web", 0, "flood"}, 2*deliveredBytes)
	if err != nil {
		t.Fatal(err)
	}

	flood := func(bytes int) {
		for range bytes >> 14 {
			if err := w.Append(time.Now(), app.Stdout, app.SourceApp, strings.Repeat("x", 1<<14)); err != nil {
				t.Fatal(err)
			}
		}
	}

	flood(2 * deliveredBytes)
	check("the log is full", func() { flood(2 * maxSegmentBytes) })
	w.Close()
	check("lines are delivered", func() { pruneOnce(t, &Shipper{Root: root, Sink: memory{"flood": {{Seq: w.seq}}}}) })
	check("the log is truncated", func() { _, _ = truncateAfter(dir, 0, "no room") })
	check("the log is removed", func() { _ = removeLog(dir) })
}

package database

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

const epoch = 1_800_000_000

func second(n int) time.Time { return time.Unix(epoch+int64(n), 0).UTC() }

// The files of these tests count positions in MiB, so a segment has 16. Each has 1 MiB unless it's a span.
func testFile(segment, at, endMiB int, suffix string) ArchiveFile {
	f, ok := ParseArchiveFile(fmt.Sprintf("abc-00000001%08X%08X-%d-%X%s", segment/256, segment%256, epoch+at, endMiB<<20, suffix))
	if !ok {
		panic("the test has an invalid name")
	}
	if f.Kind != SpanFile {
		f.Bytes = 1 << 20
	}
	return f
}

func wal(segment, at int) ArchiveFile { return testFile(segment, at, (segment+1)*16, ".wal.zst") }

func partial(endMiB, at int) ArchiveFile { return testFile(endMiB/16, at, endMiB, ".wal.gz") }

func base(segment, at, endMiB int) ArchiveFile { return testFile(segment, at, endMiB, ".base.zst") }

func span(tenure string, from, until, endMiB int) ArchiveFile {
	return testFile(endMiB/16, until, endMiB, fmt.Sprintf("-%d-%s.span", epoch+from, tenure))
}

func inOtherCluster(f ArchiveFile) ArchiveFile {
	other, _ := ParseArchiveFile("d" + f.Name)
	return other
}

func inSeconds(all app.TimeRanges) string {
	var texts []string
	for _, r := range all {
		texts = append(texts, fmt.Sprint(r.From.Unix()-epoch, "-", r.Until.Unix()-epoch))
	}
	return strings.Join(texts, " ")
}

func TestWindows(t *testing.T) {
	first := base(1, 10, 33)
	for name, c := range map[string]struct {
		files Archive
		want  string
	}{
		"complete":              {Archive{first, wal(1, 9), wal(2, 50), partial(50, 90), span("a", 0, 100, 50)}, "10-100"},
		"at a segment's end":    {Archive{first, wal(1, 9), wal(2, 50), span("a", 0, 100, 48)}, "10-100"},
		"without a base backup": {Archive{wal(1, 9), wal(2, 50), span("a", 0, 100, 48)}, ""},
		"before the base's WAL": {Archive{first, wal(1, 9), span("a", 0, 100, 32)}, ""},
		"without its start":     {Archive{first, wal(2, 50), span("a", 0, 100, 48)}, ""},
		"without the tail":      {Archive{first, wal(1, 9), wal(2, 50), span("a", 0, 100, 50)}, "10-38"},
		"with a gap":            {Archive{first, wal(1, 9), wal(2, 50), wal(4, 80), span("a", 0, 100, 80)}, "10-38"},
		"with half a segment":   {Archive{first, wal(1, 9), partial(40, 50), wal(3, 80), span("a", 0, 100, 64)}, "10-38"},
		"with an older tail":    {Archive{first, wal(1, 9), partial(40, 30), wal(2, 50), wal(3, 80), span("a", 0, 100, 64)}, "10-100"},
		"with a base after a gap": {
			Archive{first, wal(1, 9), wal(2, 50), base(4, 85, 81), wal(4, 80), partial(82, 90), span("a", 0, 100, 82)}, "10-38 85-100",
		},
		"after a failover": {Archive{first, wal(1, 9), partial(40, 90), span("a", 0, 30, 35), span("b", 70, 100, 40)}, "10-30 70-100"},
		"with another cluster's WAL": {
			Archive{first, wal(1, 9), partial(40, 50), span("a", 0, 60, 40), inOtherCluster(wal(2, 90)), inOtherCluster(span("a", 70, 100, 48))},
			"10-60",
		},
	} {
		if got := inSeconds(c.files.Windows()); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestFilesFor(t *testing.T) {
	all := Archive{
		base(1, 10, 33), wal(1, 9), wal(2, 50), wal(3, 51), wal(4, 60), base(5, 70, 97), wal(5, 69), partial(98, 75), partial(99, 90),
		span("a", 0, 100, 99),
	}
	for at, want := range map[int]Archive{
		9:   nil,
		10:  {base(1, 10, 33), wal(1, 9), wal(2, 50)},
		38:  {base(1, 10, 33), wal(1, 9), wal(2, 50), wal(3, 51)},
		69:  {base(1, 10, 33), wal(1, 9), wal(2, 50), wal(3, 51), wal(4, 60), wal(5, 69), partial(99, 90)},
		100: {base(5, 70, 97), wal(5, 69), partial(99, 90)},
		101: nil,
	} {
		if got := all.FilesFor(second(at)); !slices.Equal(got, want) {
			t.Errorf("at %d: got %v, want %v", at, got.Names(), want.Names())
		}
		if got := all.PartFor(second(at)).FilesFor(second(at)); !slices.Equal(got, want) {
			t.Errorf("at %d: its part has %v, want %v", at, got.Names(), want.Names())
		}
	}
}

func TestPlan(t *testing.T) {
	const day, week = 86400, 7 * 86400
	const mib = 1 << 20
	older := Archive{base(1, 10, 33), wal(1, 9), wal(2, 50)}
	newer := Archive{base(3, 70, 65), wal(3, 69), partial(66, 90)}
	both := slices.Concat(older, newer)

	for name, c := range map[string]struct {
		files                Archive
		now, head            int // seconds and MiB
		freeMiB, maxMiB      int64
		baseFrom             uint64
		problem              string
		remove               Archive
		isDue, shrunk, isGap bool
	}{
		"new":                  {files: Archive{partial(20, 5)}, head: 20, remove: Archive{partial(20, 5)}, isDue: true},
		"during its base":      {files: Archive{wal(0, 1), partial(20, 5)}, head: 20, baseFrom: 18 * mib, remove: Archive{wal(0, 1)}},
		"within the window":    {files: both, now: day, head: 66},
		"with an older tail":   {files: append(Archive{partial(65, 80)}, both...), head: 66, remove: Archive{partial(65, 80)}},
		"needs the older base": {files: both, now: week + 69, head: 66},
		"past the older base":  {files: both, now: week + 71, head: 66, remove: older},
		"idle for a year":      {files: newer, now: 365 * day, head: 66},
		"over its bound":       {files: both, head: 66, maxMiB: 4, remove: older, shrunk: true},
		"one base is too much": {files: newer, head: 66, maxMiB: 2},
		"the disk fills":       {files: both, head: 66, freeMiB: 4, remove: older, shrunk: true},
		"the disk is full":     {files: newer, head: 66, freeMiB: 1, problem: "full", remove: newer, shrunk: true},
		"the slot was lost": {
			files: append(Archive{partial(99, 95)}, newer...), head: 99, remove: Archive{partial(99, 95)}, isDue: true, isGap: true,
		},
	} {
		now := cmp.Or(c.now, 100)
		inv := Inventory{Head: uint64(c.head) * mib, FreeBytes: cmp.Or(c.freeMiB, 1<<20) * mib, Problem: c.problem, series: "abc-00000001"}
		inv.Files = append(slices.Clone(c.files), span("a", 0, now, c.head))
		u := inv.Plan(second(now), c.maxMiB*mib, c.baseFrom)
		if !slices.Equal(u.Remove, c.remove) || (u.BaseBytes > 0) != c.isDue || u.HasShrunk != c.shrunk || u.HasGap != c.isGap {
			t.Errorf("%s: removes %v, has %d bytes for a base backup, shrunk %t, gap %t", name, u.Remove.Names(), u.BaseBytes, u.HasShrunk, u.HasGap)
		}
	}
}

// TestArchiveOverWeeks runs rounds as the leader does, with random amounts of WAL and of free space.
func TestArchiveOverWeeks(t *testing.T) {
	for seed := range uint64(3) {
		random := rand.New(rand.NewPCG(seed, 0))
		var files Archive
		head, bases := 20, 0
		lastShrunk := second(0)
		for now := 3600; now < 21*86400; now += 3600 {
			next := head + random.IntN(3)*random.IntN(40)
			for segment := head / 16; segment < next/16; segment++ {
				files = append(files, wal(segment, now-5))
			}
			if head = next; head%16 != 0 {
				files = append(files.Without(Archive{partial(head, now)}), partial(head, now))
			}
			files = append(files, span("a", 0, now, head))

			inv := Inventory{Files: files, Head: uint64(head) << 20, FreeBytes: 1 << 40, series: "abc-00000001"}
			if random.IntN(300) == 0 {
				inv.FreeBytes = random.Int64N(100 << 20)
			}
			u := inv.Plan(second(now), 0, 0)
			since := second(now).Add(-app.RecoveryWindow)
			kept := files.Without(u.Remove)
			if was, is := inSeconds(files.Windows().Since(since)), inSeconds(kept.Windows().Since(since)); was != is && !u.HasShrunk {
				t.Fatalf("seed %d: the window %s has become %s without a word", seed, was, is)
			}
			if room := (inv.FreeBytes + files.Bytes()) / 2; kept.Bytes() > room || u.HasGap {
				t.Fatalf("seed %d: %d bytes are kept of %d, and the gap is %t", seed, kept.Bytes(), room, u.HasGap)
			}

			if u.HasShrunk {
				lastShrunk = second(now)
			}
			if isSettled := since.After(lastShrunk.Add(2 * time.Hour)); isSettled && !kept.Windows().Contains(since) {
				t.Fatalf("seed %d: at %d, the window is only %s", seed, now, inSeconds(kept.Windows()))
			}

			files = kept
			if u.BaseBytes > 0 {
				bases++
				files = append(files, base(head/16, now+1, head/16*16+17))
				files = append(files, wal(head/16, now))
				head = head/16*16 + 17
			}
		}
		if oldest := files.Only(BaseFile)[0]; bases > 20 || oldest.at.Before(second(6*86400)) {
			t.Errorf("seed %d: %d base backups were taken, and the oldest is from %v", seed, bases, oldest.at)
		}
	}
}

// FuzzParseInventory checks that nothing that a container prints can panic the leader, or become a path or an option.
func FuzzParseInventory(f *testing.F) {
	f.Add("server abc-00000001 51380224 7000000 900000\nproblem no room\nfile 12 " + base(1, 10, 33).Name + "\nfile 9 " + wal(1, 9).Name +
		"\nfile 9 " + wal(2, 11).Name + "\nfile 0 " + span("a", 0, 100, 48).Name + "\nfile -1 ../x\n")
	f.Fuzz(func(t *testing.T, text string) {
		inv := parseInventory(text)
		u := inv.Plan(second(100), 0, 0)
		for _, name := range slices.Concat(u.Remove, inv.Files.FilesFor(second(50))).Names() {
			if strings.ContainsAny(name, "/ \n'\"\\") || strings.HasPrefix(name, "-") || !strings.Contains(text, name) {
				t.Errorf("it would use the file %q", name)
			}
		}
		if u.BaseBytes < 0 || u.MaxBytes < 0 {
			t.Errorf("got %+v", u)
		}
	})
}

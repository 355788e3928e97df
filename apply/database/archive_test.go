package database

import (
	"fmt"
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
		"with a span from before a gap": {
			Archive{first, wal(1, 9), partial(40, 20), span("a", 0, 70, 40), partial(82, 90), span("a", 0, 100, 82)}, "10-70",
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

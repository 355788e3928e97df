package logs_test

import (
	"encoding/hex"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/internal/diskspace/disktest"
	"lattice/logs"
	"lattice/logs/logstest"
)

// line is the line with the given Seq of the instance web/0.
func line(guid string, seq uint64) app.LogLine {
	return app.LogLine{App: "web", GUID: guid, Seq: seq, At: time.Unix(int64(seq), 0).UTC(),
		Stream: app.Stdout, Source: app.SourceApp, Text: fmt.Sprint(guid, seq)}
}

func lines(guid string, from, to uint64) (ls []app.LogLine) {
	for seq := from; seq <= to; seq++ {
		ls = append(ls, line(guid, seq))
	}
	return ls
}

func texts(ls []app.LogLine) string {
	var b []string
	for _, l := range ls {
		b = append(b, l.Text)
	}
	return strings.Join(b, ",")
}

func TestAppend(t *testing.T) {
	loss := line("a", 9)
	loss.Stream = app.Platform
	loss.Source = app.SourceLog
	loss.Text = "lost"

	cases := []struct {
		name    string
		batches [][]app.LogLine
		want    string
	}{
		{"in order", [][]app.LogLine{lines("a", 1, 3)}, "a1,a2,a3"},
		{"twice", [][]app.LogLine{lines("a", 1, 3), lines("a", 1, 3)}, "a1,a2,a3"},
		{"overlapping", [][]app.LogLine{lines("a", 1, 3), lines("a", 2, 5)}, "a1,a2,a3,a4,a5"},
		{"two instances", [][]app.LogLine{{line("a", 1), line("b", 1), line("a", 2), line("b", 2)}}, "a1,b1,a2,b2"},
		{"gap", [][]app.LogLine{lines("a", 1, 1), lines("a", 5, 6)}, "a1,3 lines missing: the cell could not deliver them,a5,a6"},
		{"gap that is told of", [][]app.LogLine{lines("a", 1, 1), {loss}, lines("a", 10, 10)}, "a1,lost,a10"},
		{"begins with a loss", [][]app.LogLine{{loss}, lines("a", 10, 10)}, "lost,a10"},
		{"begins in the middle", [][]app.LogLine{lines("a", 5, 6)}, ""},
		{"begins in the middle, then starts over", [][]app.LogLine{lines("a", 5, 6), lines("a", 1, 6)}, "a1,a2,a3,a4,a5,a6"},
	}
	for _, c := range cases {
		h := logstest.Open(t)
		for _, b := range c.batches {
			h.Append(b)
		}
		if got := texts(logstest.All(t, h, "web")); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

// Long lines arrive in pieces, maybe with pieces of the other stream or of other
// instances between them.
func TestLongLinesAreWhole(t *testing.T) {
	piece := func(guid string, seq uint64, s app.Stream, text string, more bool) app.LogLine {
		l := line(guid, seq)
		l.Stream = s
		l.Text = text
		l.Partial = more
		return l
	}

	h := logstest.Open(t)
	h.Append([]app.LogLine{
		piece("a", 1, app.Stdout, "one ", true), piece("a", 2, app.Stderr, "err ", true), piece("b", 1, app.Stdout, "other", false),
	})
	h.Append([]app.LogLine{
		piece("a", 3, app.Stdout, "two ", true), piece("a", 4, app.Stderr, "or", false), piece("a", 5, app.Stdout, "three", false),
	})
	h.Append([]app.LogLine{piece("a", 6, app.Stdout, "next", false)})
	if got, want := texts(logstest.All(t, h, "web")), "other,err or,one two three,next"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// What isn't output of an app, such as requests that the access log leaves out, isn't lost output.
func TestLost(t *testing.T) {
	h := logstest.Open(t)
	for _, guid := range []string{"a", "rtr.x.1"} {
		h.Append([]app.LogLine{{App: "web", GUID: guid, Seq: 9, Stream: app.Platform, Source: app.SourceLog}})
	}
	if got := h.Stats().Lost; got != 1 {
		t.Errorf("got %d, want 1", got)
	}
}

func TestCursors(t *testing.T) {
	h := logstest.Open(t)
	h.Append(lines("a", 1, 7))
	h.Append(lines("b", 3, 4))
	if got := h.Cursors([]string{"a", "b", "c"}); got["a"] != 7 || got["b"] != 0 || got["c"] != 0 {
		t.Errorf("got %v, want a at 7 only", got)
	}

	h.Forget("web")
	h.Append(lines("a", 1, 8))
	if got := texts(logstest.All(t, h, "web")); got != "a8" {
		t.Errorf("after Forget, got %s, want only what is new", got)
	}
}

func add(t *testing.T, s *logs.Store, ls ...app.LogLine) {
	t.Helper()
	if err := s.Append(ls); err != nil {
		t.Fatal(err)
	}
}

// noise returns lines of 1 KB that compress badly. The GUID is the app's name.
func noise(name string, from, to uint64) []app.LogLine {
	ls := lines(name, from, to)
	for i := range ls {
		text := make([]byte, 500)
		rand.NewChaCha8([32]byte{byte(ls[i].Seq), byte(ls[i].Seq >> 8)}).Read(text)
		ls[i].App = name
		ls[i].Text = hex.EncodeToString(text)
	}
	return ls
}

// accountedFor checks that each line up to last is there once and in order, or
// is counted by a notice. It returns how many the notices count.
func accountedFor(t *testing.T, ls []app.LogLine, last uint64) (missing uint64) {
	t.Helper()
	var seq uint64
	for _, l := range ls {
		if l.GUID == "" {
			seq, missing = seq+l.Seq, missing+l.Seq
		} else {
			seq++
			if l.Seq != seq {
				t.Fatalf("got line %d, want %d", l.Seq, seq)
			}
		}
	}
	if seq != last {
		t.Fatalf("the lines end at %d, want %d", seq, last)
	}
	return missing
}

func files(dir, pattern string) []string {
	paths, _ := filepath.Glob(filepath.Join(dir, pattern))
	return paths
}

func size(paths ...string) (n int64) {
	for _, p := range paths {
		if info, err := os.Stat(p); err == nil {
			n += info.Size()
		}
	}
	return n
}

// After a power failure, any of the newest files may be short. The cell doesn't
// notice at once, and then continues from the cursor.
func TestCrashesLoseAndDoubleNothing(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	dir := t.TempDir()
	all := noise("web", 1, 1500)
	var s *logs.Store

	for sent := 0; sent < len(all); {
		if paths := files(dir, []string{"*/*.seg", "*/*.head"}[r.IntN(2)]); len(paths) > 0 && r.IntN(3) > 0 {
			if err := os.Truncate(paths[len(paths)-1], max(0, size(paths[len(paths)-1])-r.Int64N(9000))); err != nil {
				t.Fatal(err)
			}
		}

		s = logstest.OpenDir(t, dir, logs.Retention{})
		add(t, s, all[sent])
		sent = int(s.Cursors([]string{"web"})["web"])
		for range 5 {
			to := min(len(all), sent+r.IntN(60))
			add(t, s, all[max(0, sent-3):to]...)
			sent = to
		}
	}

	if got := logstest.All(t, s, "web"); accountedFor(t, got, 1500) > 0 || texts(got) != texts(all) {
		t.Error("the lines differ")
	}
}

func TestRestartWithinALongLine(t *testing.T) {
	dir := t.TempDir()
	all := lines("a", 1, 4)
	all[1].Partial = true
	all[2].Stream = app.Stderr
	add(t, logstest.OpenDir(t, dir, logs.Retention{}), all[:3]...)
	s := logstest.OpenDir(t, dir, logs.Retention{})
	add(t, s, all[s.Cursors([]string{"a"})["a"]:]...)
	if got, want := texts(logstest.All(t, s, "web")), "a1,a3,a2a4"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFailedWriteCanBeRepeated(t *testing.T) {
	dir := t.TempDir()
	s := logstest.OpenDir(t, dir, logs.Retention{})
	obstacle := filepath.Join(dir, "web.log")
	if err := os.WriteFile(obstacle, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if s.Append(lines("a", 1, 2)) == nil || s.Stats().Err == nil {
		t.Error("got no error")
	}

	os.Remove(obstacle)
	add(t, s, lines("a", 1, 3)...)
	if got := texts(logstest.All(t, s, "web")); got != "a1,a2,a3" || s.Stats().Err != nil {
		t.Errorf("got %s, %v", got, s.Stats().Err)
	}
}

func TestSearchSaysThatWritesFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s := logstest.OpenDir(t, dir, logs.Retention{})
		add(t, s, noise("quiet", 1, 1)...)
		before := time.Now()
		if err := os.WriteFile(filepath.Join(dir, "web.log"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if s.Append(lines("a", 1, 2)) == nil {
			t.Fatal("got no error")
		}

		hasNotice := func(filter app.LogFilter) (found bool) {
			q := app.LogQuery{LogFilter: filter, Apps: func(name string) bool { return name == "quiet" }, Position: s.Last()}
			err := s.Search(t.Context(), q, -1, func(got []app.LogLine) error {
				last := got[len(got)-1]
				found = last.IsBacklogNotice() && last.App == "quiet"
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			return found
		}
		if !hasNotice(app.LogFilter{}) || !hasNotice(app.LogFilter{Grep: "nothing has this", Sources: []string{app.SourceRouter}}) {
			t.Error("a search up to now has no notice")
		}
		if hasNotice(app.LogFilter{Until: before}) {
			t.Error("a search of the past has the notice")
		}

		time.Sleep(time.Hour)
		if hasNotice(app.LogFilter{}) {
			t.Error("the notice stays although nobody tries to write")
		}
	})
}

func TestDamageIsReported(t *testing.T) {
	for name, offset := range map[string]int64{"header": 30, "payload": 100_000} {
		dir := t.TempDir()
		keep := logs.Retention{AppBytes: 2 << 20}
		add(t, logstest.OpenDir(t, dir, keep), noise("web", 1, 800)...)
		path := files(dir, "*/*.seg")[1]
		data, _ := os.ReadFile(path)
		data[offset]++
		os.WriteFile(path, data, 0o600)

		got := logstest.All(t, logstest.OpenDir(t, dir, keep), "web")
		if n := accountedFor(t, got, 800); n == 0 || n > 300 || !strings.Contains(texts(got), "damaged") {
			t.Errorf("%s: %d lines are reported missing, want one block's lines", name, n)
		}
	}
}

func TestNamesStayInTheFolder(t *testing.T) {
	dir := t.TempDir()
	names := []string{"..", "../x", "", "a%2Fb"}
	for _, name := range names {
		add(t, logstest.OpenDir(t, dir, logs.Retention{}), noise(name, 1, 1)...)
		if !logstest.OpenDir(t, dir, logs.Retention{}).Has(name) {
			t.Errorf("%q is not in the store", name)
		}
	}
}

func TestSizeLimits(t *testing.T) {
	for flag, keep := range map[string]logs.Retention{"--log-app-mb": {AppBytes: 1 << 20}, "--log-total-mb": {TotalBytes: 1 << 20}} {
		dir := t.TempDir()
		s := logstest.OpenDir(t, dir, keep)
		add(t, s, noise("quiet", 1, 1)...)
		add(t, s, noise("loud", 1, 2500)...)
		s = logstest.OpenDir(t, dir, keep)
		got := logstest.All(t, s, "loud")
		if n := accountedFor(t, got, 2500); n == 0 || !strings.Contains(got[0].Text, flag) || !s.Has("quiet") {
			t.Errorf("%s: the log begins with %.100q; the quiet app has lines: %v", flag, got[0].Text, s.Has("quiet"))
		}
		if n := size(files(dir, "loud.log/0*")...); n > 1<<20 || n < 1<<19 {
			t.Errorf("%s: %d lines of 1 KB take %d bytes", flag, len(got), n)
		}
		if tail, _ := s.Tail(t.Context(), "loud", 5); len(tail) != 5 {
			t.Errorf("%s: got %d lines for the last 5", flag, len(tail))
		}
	}
}

// Creating a file may have to wait for the disk, and all apps with it.
func TestLargeBatchesNeedNoHead(t *testing.T) {
	dir := t.TempDir()
	s, err := logs.Open(dir, logs.Retention{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}

	for last, n := uint64(0), uint64(150); n < 1200; last, n = last+n, n+37 {
		add(t, s, noise("flood", last+1, last+n)...)
		if heads := files(dir, "*/*.head"); len(heads) > 0 {
			t.Fatalf("a batch of %d KB has left %v", n, heads)
		}
	}
}

// While one app's lines wait for the disk, those of all others do.
func TestAppendDoesNotWaitForDeletedFilesToBeFreed(t *testing.T) {
	dir := t.TempDir()
	unfreed := disktest.StallFreeing(t, dir)
	s := logstest.OpenDir(t, dir, logs.Retention{AppBytes: 1 << 20})
	for seq := uint64(1); seq < 2500; seq += 100 {
		add(t, s, noise("loud", seq, seq+99)...)
	}

	for _, kind := range []string{".seg", ".head", "state.json"} {
		if !strings.Contains(fmt.Sprint(unfreed()), kind) {
			t.Errorf("no %s was left to the background: %v", kind, unfreed())
		}
	}
}

func TestLogsStopGrowingOnAFullDisk(t *testing.T) {
	dir := disktest.New(t, 100)
	s := logstest.OpenDir(t, dir, logs.Retention{AppBytes: 16 << 20})
	disktest.Fill(t, dir, 7<<20)
	add(t, s, noise("loud", 1, 15_000)...)

	got := logstest.All(t, s, "loud")
	if n := accountedFor(t, got, 15_000); n == 0 || !strings.Contains(got[0].Text, "disk is nearly full") || len(got) < 1000 {
		t.Errorf("the log has %d lines, and begins with %.100q", len(got), got[0].Text)
	}
	if n := size(files(dir, "loud.log/0*")...); n > 3<<20 {
		t.Errorf("the log takes %d bytes", n)
	}
}

func TestLinesAreCompressed(t *testing.T) {
	dir := t.TempDir()
	ls := lines("a", 1, 2000)
	for i := range ls {
		ls[i].Text += strings.Repeat("GET /index.html 200 ", 25)
	}
	add(t, logstest.OpenDir(t, dir, logs.Retention{}), ls...)
	if n := size(files(dir, "*/*")...); n > 250_000 {
		t.Errorf("1 MB of lines take %d bytes", n)
	}
}

func TestOldLinesAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		keep := logs.Retention{Age: 10 * time.Hour}
		s := logstest.OpenDir(t, dir, keep)
		go s.Run(t.Context())
		add(t, s, noise("gone", 1, 1)...)
		add(t, s, line("quiet", 1))

		for hour := range uint64(30) {
			add(t, s, line("a", hour+1))
			s.Cursors([]string{"quiet"})
			time.Sleep(time.Hour)
		}

		time.Sleep(90 * time.Second)
		s = logstest.OpenDir(t, dir, keep)
		add(t, s, line("quiet", 1)) // is still known

		want := "22 earlier lines were deleted: they were older than the brain's --log-retention," + texts(lines("a", 22, 30))
		if got := texts(logstest.All(t, s, "web")); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if left := files(dir, "gone*"); len(left) > 0 {
			t.Errorf("%v is left", left)
		}
	})
}

// A log drain gets the lines of a task that is deleted as soon as it has ended.
func TestForgottenLinesWaitForFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s := logstest.OpenDir(t, dir, logs.Retention{})
		go s.Run(t.Context())
		got := make(chan string)
		go s.Follow(t.Context(), logstest.Of("web"), func(ls []app.LogLine) error { got <- texts(ls); return nil })
		add(t, s, line("a", 1))
		synctest.Wait()
		add(t, s, line("a", 2))
		s.Forget("web")
		if s.Has("web") || logstest.OpenDir(t, dir, logs.Retention{}).Has("web") {
			t.Error("the lines can still be found")
		}

		time.Sleep(time.Hour)
		if all := <-got + <-got; all != "a1a2" {
			t.Errorf("got %s", all)
		}

		time.Sleep(time.Hour)
		if left := files(dir, "*/0*"); len(left) > 0 {
			t.Errorf("%v is left", left)
		}
	})
}

func TestManySmallLogsDontDisplaceAnotherProject(t *testing.T) {
	s := logstest.OpenDir(t, t.TempDir(), logs.Retention{TotalBytes: 1 << 20})
	add(t, s, noise("db.bank", 1, 300)...)
	for i := range 40 {
		add(t, s, noise(fmt.Sprint("web", i, ".shop"), 1, 50)...)
	}
	if got := logstest.All(t, s, "db.bank"); len(got) != 300 || s.Stats().Bytes > 1<<20 {
		t.Errorf("got %d of the other project's 300 lines, and %d bytes in all", len(got), s.Stats().Bytes)
	}
}

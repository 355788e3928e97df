package logs_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/logs"
	"lattice/logs/logstest"
)

func everyApp(string) bool { return true }

func search(t *testing.T, s *logs.Store, f app.LogFilter, n int) (all []app.LogLine) {
	t.Helper()
	q := app.LogQuery{LogFilter: f, Apps: everyApp, Position: s.Last()}
	if err := s.Search(t.Context(), q, n, func(ls []app.LogLine) error { all = append(all, ls...); return nil }); err != nil {
		t.Fatal(err)
	}
	return all
}

// The lines of three containers of two apps arrive out of step. Any search finds
// what going through all lines finds.
func TestSearchEqualsPlainFiltering(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	s := logstest.Open(t)
	var all []app.LogLine
	var unsent [3][]app.LogLine

	for i := range 5000 {
		g := r.IntN(3)
		l := app.LogLine{App: fmt.Sprint("app", g%2), Index: g, GUID: fmt.Sprint(g),
			Seq: uint64(len(unsent[g]) + 1), At: time.Unix(int64(i+1), 0).UTC(),
			Stream: []app.Stream{app.Stdout, app.Stderr}[r.IntN(2)], Source: []string{"APP", "RTR"}[r.IntN(2)],
			Text: fmt.Sprintf("%X user=%d %s", r.Uint64(), r.IntN(1000), strings.Repeat(".", r.IntN(200)))}
		all = append(all, l)
		unsent[g] = append(unsent[g], l)
	}

	for left := len(all); left > 0; {
		g := r.IntN(3)
		n := min(len(unsent[g]), r.IntN(100*(g+1)))
		add(t, s, unsent[g][:n]...)
		unsent[g] = unsent[g][n:]
		left = left - n
	}

	piece := func() string { return all[r.IntN(len(all))].Text[r.IntN(8):][:2+r.IntN(10)] }
	for range 40 {
		f := app.LogFilter{Grep: []string{"", piece(), piece() + "|" + piece(), "(?i)" + strings.ToLower(piece())}[r.IntN(4)]}
		from := 0
		to := len(all)
		n := []int{-1, 1, 100, 3000}[r.IntN(4)]

		if r.IntN(3) == 0 {
			from, to = r.IntN(2000), 2000+r.IntN(3000)
			f.Since = all[from].At
			f.Until = all[to].At
		}
		if r.IntN(4) == 0 {
			f.Indexes = []int{0, 1}
			f.Sources = []string{"rtr"}
			f.Streams = []app.Stream{app.Stderr}
		}

		re := regexp.MustCompile(f.Grep)
		want := slices.DeleteFunc(slices.Clone(all[from:to]), func(l app.LogLine) bool {
			return (f.Indexes != nil && (l.Index == 2 || l.Source != "RTR" || l.Stream != app.Stderr)) ||
				!re.MatchString(l.Text[:min(26, len(l.Text))])
		})

		if n >= 0 {
			want = want[max(0, len(want)-n):]
		}
		if got := search(t, s, f, n); !slices.EqualFunc(got, want, func(a, b app.LogLine) bool { a.ID = 0; return a == b }) {
			t.Fatalf("%+v, last %d: got %d lines that differ from the %d wanted", f, n, len(got), len(want))
		}
	}
}

// The shortcuts of a search never hide a line that the expression matches.
func FuzzGrep(f *testing.F) {
	for _, c := range [][2]string{
		{"(?i)kelvins", "\u212aELVIN\u017f"}, {"(?i)größe", "GRÖẞE"},
		{"abc(def)?ghi", "abcghi"}, {"one|t.o|", "x"}, {"(ab){0,2}cde$", "cde"},
		{`a\x{fffd}b`, "a\xffb"}, {"^end$", "end"}, {"a\nb", "a\nb"}, {"error", "ERROR"}, {"(?i)@az\\[", "@AZ["},
	} {
		f.Add(c[0], c[1])
	}

	f.Fuzz(func(t *testing.T, expr, text string) {
		re, err := regexp.Compile(expr)
		if err != nil {
			return
		}

		s := logstest.Open(t)
		ls := lines("a", 1, 2)
		ls[0].Text, ls[1].Text = strings.Repeat(" ", 128<<10), text // enough to be compressed
		add(t, s, ls...)
		if got := search(t, s, app.LogFilter{Grep: expr, Since: ls[1].At}, -1); (len(got) == 1) != re.MatchString(text) {
			t.Errorf("%q in %q: got %d lines", expr, text, len(got))
		}
	})
}

// A block that can't have the text isn't read, so its damage goes unnoticed.
func TestSearchSkipsBlocks(t *testing.T) {
	dir := t.TempDir()
	s := logstest.OpenDir(t, dir, logs.Retention{})
	add(t, s, noise("web", 1, 200)...)
	path := files(dir, "*/*.seg")[0]
	os.Truncate(path, size(path)-1)
	a := search(t, s, app.LogFilter{Grep: "(?i)out of memory|deadlock"}, -1)
	b := search(t, s, app.LogFilter{}, -1)
	if len(a) != 0 || len(b) != 1 {
		t.Errorf("got %q with a text and %q without", texts(a), texts(b))
	}
}

func TestWhere(t *testing.T) {
	s := logstest.Open(t)
	ls := lines("a", 1, 4)
	for i, text := range []string{`{"level":"error","http":{"status":502},"path":"\/a\u003cb"}`,
		` {"level": "info", "http.status": "200", "ok": true, "user": null}`,
		`level=error`, `{"msg":"level error"}`} {
		ls[i].Text = text
	}

	add(t, s, ls...)
	for condition, want := range map[string]string{
		"level=error": "1", "level=err": "", "level!=error": "2", "http.status>=200": "12", "http.status>200": "1", "http.status<502": "2",
		"http.status<=502": "12", "http.status=502": "1", "ok=true": "2", "user=null": "2", "path=/a<b": "1", "level>0": "",
	} {
		w, err := app.ParseLogField(condition)
		got := ""
		for _, l := range search(t, s, app.LogFilter{Where: []app.LogField{w}}, -1) {
			got += fmt.Sprint(l.Seq)
		}
		if err != nil || got != want {
			t.Errorf("%s: got lines %q, want %q; %v", condition, got, want, err)
		}
	}
}

func TestWhereFindsRequests(t *testing.T) {
	s := logstest.Open(t)
	ls := lines("a", 1, 6)
	for i, text := range []string{
		`1.2.3.4 "GET web.lab/orders/17?page=2 HTTP/1.1" 200 512 0.0150s to 0@10.0.0.2:8080`,
		`1.2.3.4 "POST web.lab/pay HTTP/1.1" 502 - 2.5000s to -`,
		`{"client":"::1","method":"GET","host":"web.lab","target":"/orders/18","code":500,"took":0.7}`,
		`1.2.3.4 - - [02/Jan/2026:03:04:05 +0000] "GET /pay HTTP/1.1" 404 9 "-" "-"`,
		`1.2.3.4 "GET web.lab/forged HTTP/1.1" 500 512 9.0000s to -`, // this line and the next are the app's own
		`{"status":503,"duration":3}`,
	} {
		ls[i].Text = text
		if i < 4 {
			ls[i].Stream = app.Platform
			ls[i].Source = app.SourceRouter
		}
	}

	add(t, s, ls...)
	for condition, want := range map[string]string{
		"status>=500": "236", "status=404": "4", "status!=200": "2346", "path=/pay": "24", "path=/orders/17": "1", "path=/forged": "",
		"pattern=/orders/:id": "13", "duration>500ms": "23", "duration>2": "26", "duration<1s": "13", "method=POST": "2",
		"host=web.lab": "123", "client=::1": "3", "code=500": "3", "level=error": "",
	} {
		w, err := app.ParseLogField(condition)
		got := ""
		for _, l := range search(t, s, app.LogFilter{Where: []app.LogField{w}}, -1) {
			got += fmt.Sprint(l.Seq)
		}
		if err != nil || got != want {
			t.Errorf("%s: got lines %q, want %q; %v", condition, got, want, err)
		}
	}
}

func TestWrongClockKeepsTheOrder(t *testing.T) {
	s := logstest.Open(t)
	ls := lines("a", 1, 3)
	other := line("b", 1)
	ls[1].At = time.Now().Add(time.Hour)
	add(t, s, ls...)
	other.At = time.Now()
	add(t, s, other)
	if got := texts(search(t, s, app.LogFilter{}, -1)); got != "a1,a2,a3,b1" {
		t.Errorf("got %s", got)
	}
}

var errDone = errors.New("done")

func TestSlowFollowerIsToldWhatItMissed(t *testing.T) {
	s := logstest.OpenDir(t, t.TempDir(), logs.Retention{AppBytes: 1 << 20})
	add(t, s, noise("web", 1, 1)...)
	var got []app.LogLine
	calls := uint64(0)

	s.Follow(t.Context(), logstest.Of("web"), func(ls []app.LogLine) error {
		got = append(got, ls...)
		if calls < 2 { // first lines that it doesn't know of, then those it's about to read
			add(t, s, noise("web", 2000*calls+1, 2000*calls+2000)...)
		}
		calls++
		if got[len(got)-1].Seq == 4000 {
			return errDone
		}
		return nil
	})
	if accountedFor(t, got, 4000) == 0 {
		t.Error("no lines were deleted")
	}
}

// Readers begin while several apps write.
func TestFollowContinuesSearch(t *testing.T) {
	const writers, each = 3, 600
	s := logstest.Open(t)
	read := func() {
		last := map[string]uint64{}
		n := 0
		check := func(ls []app.LogLine) error {
			for _, l := range ls {
				last[l.GUID]++
				if l.Seq != last[l.GUID] {
					return fmt.Errorf("%s: got line %d, want %d", l.GUID, l.Seq, last[l.GUID])
				}
			}

			n += len(ls)
			if n == writers*each {
				return errDone
			}
			return nil
		}

		q := app.LogQuery{Apps: everyApp, Position: s.Last()}
		err := s.Search(t.Context(), q, -1, check)
		if err == nil {
			err = s.Follow(t.Context(), q, check)
		}
		if err != errDone {
			t.Error(err)
		}
	}

	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			for ls := range slices.Chunk(noise(fmt.Sprint("app", w), 1, each), 10) {
				if ls[0].Seq%200 == 1 {
					all.Go(read)
				}
				s.Append(ls)
			}
		})
	}
	all.Wait()
}

package logship_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/cells/logship"
	"lattice/cells/logship/logshiptest"
)

func TestRateLimit(t *testing.T) {
	const exceeded = "app instance exceeded log rate limit "
	dropped := func(n string) string { return n + " lines dropped: they were over the log rate limit" }
	piece := strings.Repeat("x", app.MaxLogPieceBytes)
	for name, c := range map[string]struct {
		limit  int
		writes []string // half a second apart
		want   []string
	}{
		"at the limit": {4, []string{"abcd\n", "ef\n", "gh\n"}, []string{"abcd", "ef", "gh"}},
		"a pause of one second": {4, []string{"abcd\ne\nf\n", "g\n", "hijk\nl\n"},
			[]string{"abcd", exceeded + "(4 bytes/sec)", dropped("3"), "hijk", exceeded + "(4 bytes/sec)", dropped("1")}},
		"silence isn't saved up": {2, []string{"a\n", "", "", "", "bc\nd\n"}, []string{"a", "bc", exceeded + "(2 bytes/sec)", dropped("1")}},
		"no output at all":       {0, []string{"\n", "", "", "a\n"}, []string{exceeded + "(0 bytes/sec)", dropped("2")}},
		"the end of a long line": {len(piece), []string{piece + piece + "xx", "", "end\nnext\n"},
			[]string{piece, "", exceeded + "(61440 bytes/sec)", dropped("1"), "next"}},
		"the start of a long line": {9, []string{piece + "xx", "", "end\nnext\n"}, []string{exceeded + "(9 bytes/sec)", dropped("1"), "next"}},
	} {
		dir := filepath.Join(t.TempDir(), "g")
		w, err := logship.Open(dir, testID("g"), 0)
		if err != nil {
			t.Fatal(err)
		}

		w.LimitRate(c.limit)
		out := w.LineWriter(app.Stdout, app.SourceApp)
		start := time.Now()
		for i, text := range c.writes {
			if err := out.Add(start.Add(time.Duration(i)*time.Second/2), []byte(text)); err != nil {
				t.Error(err)
			}
		}

		if err := w.Close(); err != nil {
			t.Error(err)
		}

		var got []string
		for _, l := range logshiptest.ReadAll(t, dir, 0) {
			got = append(got, l.Text)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %.70q, want %.70q", name, got, c.want)
		}
	}
}

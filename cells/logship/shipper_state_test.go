package logship

import (
	"testing"
	"time"

	"lattice/app"
)

func TestMergeByTime(t *testing.T) {
	for name, tt := range map[string]struct {
		runs [][]int64 // the times of the lines a, b, c and so on, in seconds since 1970
		want string
	}{
		"one run":            {[][]int64{{3, 1, 2}}, "abc"},
		"interleaved":        {[][]int64{{3, 6}, {1, 5}, {2, 4}}, "ceafdb"},
		"at the same time":   {[][]int64{{1, 1}, {1}}, "abc"},
		"clock was set back": {[][]int64{{5, 1, 7}, {2, 6}}, "dabec"},
		"before 1970":        {[][]int64{{-1}, {-2}}, "ba"},
	} {
		var lines []app.LogLine
		var ends []int
		for _, run := range tt.runs {
			for _, at := range run {
				lines = append(lines, app.LogLine{At: time.Unix(at, 0), Text: string(rune('a' + len(lines)))})
			}
			ends = append(ends, len(lines))
		}

		mergeByTime(lines, ends)
		got := ""
		for _, l := range lines {
			got += l.Text
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}

package procfile

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

// The results are the commands, the ignored lines, and whether the file is plain.
var examples = map[string]string{
	"":                                   "map[] [] true",
	"web: a --at :80\r\nworker:b  \r\n":  "map[web:a --at :80 worker:b] [] true",
	"web: a\nweb: b":                     "map[web:b] [] true",
	"# web: a\n\n  # note\nlow_prio-2:c": "map[low_prio-2:c] [] true",
	"web: a\n  --flag\nidle:\n-x: b":     "map[web:a] [2 3 4] true",
	"two words: a":                       "map[] [1] true",
	"\uFEFFweb: a":                       "map[web:a] [] false",
	"  worker: c":                        "map[worker:c] [] false",
	"release : b":                        "map[release:b] [] false",
}

func TestParse(t *testing.T) {
	for text, want := range examples {
		commands, ignored := Parse(text)
		if got := fmt.Sprint(commands, ignored, IsPlain(text)); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func FuzzParsedCommandsCanBeWrittenAgain(f *testing.F) {
	for text := range examples {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		commands := Commands(text)
		var written strings.Builder
		for kind, command := range commands {
			written.WriteString(kind + ": " + command + "\n")
		}

		again, ignored := Parse(written.String())
		if !maps.Equal(again, commands) || ignored != nil || !IsPlain(written.String()) {
			t.Errorf("%q has become %q, without the lines %v", commands, again, ignored)
		}
	})
}

package procfile

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"lattice/internal/usertext/texttest"
)

// The results are the commands and whether the file is plain, or else the start of the error.
var examples = map[string]string{
	"":                                   "map[] true",
	"web: a --at :80\nworker:b  \n":      "map[web:a --at :80 worker:b] true",
	"web: a\nweb: b":                     "map[web:b] true",
	"# web: a\n\n  # note\nlow_prio-2:c": "map[low_prio-2:c] true",
	"web: echo \"a #b\" # c":             `map[web:echo "a #b" # c] true`,
	"web: \"$HOME/a\" b":                 `map[web:"$HOME/a" b] true`,
	"web: [ -f a ] && b":                 "map[web:[ -f a ] && b] true",
	"web: ! a":                           "map[web:! a] true",
	"web: true":                          "map[web:true] true",
	"  worker: c":                        "map[worker:c] false",
	"web: a\n  worker: c":                "map[web:a worker:c] false",
	"release : b":                        "map[release:b] false",
	"web: a\rworker: b":                  "map[web:a worker:b] false",
	"web: a\nidle:\n// note":             "map[web:a] false",
	"web gunicorn app:app":               "map[web:gunicorn app:app] false",
	"---\nweb: 'a $PORT'":                "map[web:a $PORT] false",
	"web: rake\n  db:migrate":            "map[web:rake db:migrate] false",
	"web:\n  a\n  --flag":                "map[web:a --flag] false",
	"web: |\n  a\n  b\n":                 "map[web:a\nb] false",
	"web: &run a\nworker: *run":          "map[web:a worker:a] false",
	"web: a \\\n  --flag":                "Procfile: line 2 isn't",
	"web: a\nclock = b":                  "Procfile: line 2 isn't",
	"web:\n  command: a":                 "Procfile: line 2 isn't",
	"two words: a":                       "Procfile: line 1 isn't",
	"\nnpm start":                        "Procfile: line 2 isn't",
	"web: a\nworker: gr\xfcn":            "Procfile: line 2 has bytes",
}

func TestParse(t *testing.T) {
	for text, want := range examples {
		f, err := Parse([]byte(text))
		got := fmt.Sprint(f.Commands, f.IsPlain)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestFilesFromWindows(t *testing.T) {
	for form, data := range texttest.Forms("web: grün\nworker: b\n") {
		f, err := Parse(data)
		if Format(f.Commands) != "web: grün\nworker: b\n" || f.IsPlain != (form == "clean" || form == "CRLF") {
			t.Errorf("%s: got %v and %v", form, f, err)
		}
	}
}

func FuzzProcessesSurviveFormat(f *testing.F) {
	for text := range examples {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		first, err := Parse([]byte(text))
		written := Format(first.Commands)
		if err != nil || strings.Contains(written, "\r") { // an escape in YAML's quotes
			return
		}

		// That is how buildpacks read it.
		again, err := parseLines(written)
		isSame := func(before, after string) bool { return before == after || strings.Contains(before, "\n") }
		if err != nil || !again.IsPlain || !maps.EqualFunc(first.Commands, again.Commands, isSame) {
			t.Errorf("%q has become %v, %v", first.Commands, again, err)
		}
	})
}

func TestWhatBuildpacksGet(t *testing.T) {
	for text, want := range map[string]string{ // an empty result means the file as it is
		"web: echo \"a #b\" # c\r\nworker: b": "",
		"web: \"$HOME/a\" b":                  "",
		"web: rake\n  db:migrate":             "web: rake db:migrate|",
		"\ufeffweb: a":                        "web: a|",
		"---\nweb: 'a $PORT'\nb: >\n  c\n  d\ne: f\n  g\nh: |\n  i\n  'j'\n": `b: c d|e: f g|h: eval $'i\n\'j\''|web: a $PORT|`,
	} {
		f, err := Parse([]byte(text))
		got := ""
		if !f.IsPlain {
			got = strings.ReplaceAll(Format(f.Commands), "\n", "|")
		}
		if err != nil || got != want {
			t.Errorf("%q: got %q and %v, want %q", text, got, err, want)
		}
	}
}

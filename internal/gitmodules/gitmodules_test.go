package gitmodules

import (
	"maps"
	"os/exec"
	"path"
	"strings"
	"testing"
)

func TestParseWhatGitLists(t *testing.T) {
	const lib = "[submodule \"lib\"]\npath = lib\nurl = ../lib.git\n"
	for name, tt := range map[string]struct {
		file string
		want map[string]Submodule
	}{
		"empty":              {"", nil},
		"plain":              {lib, map[string]Submodule{"lib": {URL: "../lib.git"}}},
		"saved on Windows":   {"\ufeff" + strings.ReplaceAll(lib, "\n", "\r\n"), map[string]Submodule{"lib": {URL: "../lib.git"}}},
		"upper case":         {"[Submodule \"A\"]\nPATH = A\nURL = u", map[string]Submodule{"A": {URL: "u"}}},
		"dots in the name":   {"[submodule \"a.path.js\"]\npath = ./vendor/a b/\nurl = u", map[string]Submodule{"vendor/a b": {URL: "u"}}},
		"skipped":            {lib + "update = none", map[string]Submodule{"lib": {URL: "../lib.git", IsSkipped: true}}},
		"the last URL":       {lib + "url = later", map[string]Submodule{"lib": {URL: "later"}}},
		"the last section":   {lib + "[submodule \"new\"]\npath = lib\nurl = new", map[string]Submodule{"lib": {URL: "new"}}},
		"no URL":             {"[submodule \"lib\"]\npath = lib", map[string]Submodule{"lib": {}}},
		"another section":    {"[include]\npath = other", nil},
		"a line in the path": {"[submodule \"a\"]\npath = \"a\\nb\"\nurl = u", map[string]Submodule{"a\nb": {URL: "u"}}},
	} {
		cmd := exec.Command("git", "config", "--null", "--list", "--no-includes", "--file", "-")
		cmd.Stdin = strings.NewReader(tt.file)
		list, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := Parse(string(list)); !maps.Equal(got, tt.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("submodule.a.path\nlib/\x00submodule.a.url\n../lib\x00submodule.b.path\x00")
	f.Fuzz(func(t *testing.T, list string) {
		for name, s := range Parse(list) {
			if name != path.Clean(name) || !strings.Contains(list, s.URL) {
				t.Errorf("%q has %+v at %q", list, s, name)
			}
		}
	})
}

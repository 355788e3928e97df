package sudouser

import (
	"maps"
	"reflect"
	"testing"

	"lattice/cli/cmdutil"
)

const localURL = "https://127.0.0.1:7443"

func TestAdd(t *testing.T) {
	type targets = map[string]cmdutil.Target
	remote := cmdutil.Target{URL: "https://lab:7443", Token: "lab"}
	for _, c := range []struct {
		about         string
		before        targets
		name, project string
	}{
		{"no targets", targets{}, "default", ""},
		{"another cluster", targets{"default": remote}, "local", ""},
		{"both names are taken", targets{"default": remote, "local": remote}, "local-2", ""},
		{"the same login", targets{"mine": {URL: localURL, Token: "new", CA: "ca", Project: "shop"}}, "mine", "shop"},
		{"a deleted cluster", targets{"local": {URL: localURL, Token: "old", SudoDigest: digest("old"), Project: "shop"}}, "local", ""},
		{"logged out", targets{"default": {URL: localURL, CA: "ca", SudoDigest: digest("new"), Project: "shop"}}, "default", "shop"},
		{"logged in as somebody else", targets{"default": {URL: localURL, Token: "ann", CA: "ca", SudoDigest: digest("new")}}, "local", ""},
		{"a tunnel to another cluster", targets{"default": {URL: localURL, Token: "lab", CA: "other"}}, "local", ""},
		{"a cluster on another port", targets{"default": {URL: "https://127.0.0.1:9443", Token: "old", SudoDigest: digest("old")}}, "local", ""},
	} {
		want := maps.Clone(c.before)
		want[c.name] = cmdutil.Target{URL: localURL, Token: "new", CA: "ca", Project: c.project, SudoDigest: digest("new")}

		got := maps.Clone(c.before)
		for range 2 {
			name := add(got, cmdutil.Target{URL: localURL, Token: "new", CA: "ca"})
			if name != c.name || !reflect.DeepEqual(got, want) {
				t.Errorf("%s: got %s in %+v, want %s in %+v", c.about, name, got, c.name, want)
			}
		}
	}
}

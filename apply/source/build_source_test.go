package source

import (
	"slices"
	"strings"
	"testing"

	"github.com/moby/patternmatcher"

	"lattice/apply"
)

func TestGitPatterns(t *testing.T) {
	got, err := gitPatterns(strings.NewReader("# none\n\nnode_modules/\n/dist\nsrc/*.o\n*.log\n!keep.log\n"))
	want := []string{"**/node_modules", "dist", "src/*.o", "**/*.log", "!**/keep.log"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%q %v, want %q", got, err, want)
	}
}

func FuzzGitPatterns(f *testing.F) {
	f.Add("a/\n!b\n**/[c")
	f.Fuzz(func(t *testing.T, text string) {
		patterns, err := gitPatterns(strings.NewReader(text))
		if err != nil {
			return
		}
		if m, err := patternmatcher.New(patterns); err == nil {
			_, _ = m.MatchesOrParentMatches("a/b") // must not panic
		}
	})
}

func TestRepositoriesOfLimitedUsers(t *testing.T) {
	for _, tt := range []struct{ name, projects, want string }{
		{"web:1", "", "web:1"},
		{"web:1", "shop blog", "shop/web:1"},
		{"web.shop", "shop", "shop/web"},
		{"blog/web", "shop blog", "blog/web"},
		{"team/web", "shop", "shop/team/web"},
	} {
		if got := apply.RepoFor(tt.name, strings.Fields(tt.projects), "shop"); got != tt.want {
			t.Errorf("%s with access to %q: got %s, want %s", tt.name, tt.projects, got, tt.want)
		}
	}
}

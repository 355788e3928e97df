package source

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/needs"
)

func TestRepositoryName(t *testing.T) {
	for url, want := range map[string]string{
		"":                                       "",
		"https://example.com/team/Shop.git":      "shop",
		"https://ci:hush@example.com/team/shop/": "shop",
		"https://example.com/shop?token=hush":    "shop",
		"https://ci:hush@example.com":            "example.com",
		"git@example.com:shop.git":               "shop",
		"/srv/shop/.":                            "shop",
		"/srv/shop/.git":                         "shop",
		`C:\src\shop`:                            "shop",
	} {
		if got := repositoryName(url); got != want {
			t.Errorf("%q: got %q, want %q", url, got, want)
		}
	}
}

func TestCheckoutOf(t *testing.T) {
	needs.Programs(t, "git")
	const setUp = `export GIT_COMMITTER_DATE="1700000000 +0100"
		git init -q origin; cd origin; git config user.name Ann; git config user.email ann@example.com
		mkdir web; echo 1 >web/page; echo 1 >notes; git add .; git commit -qm Start
		git commit -q --allow-empty -m 'Add a cart' -m 'More about it.'; git rev-parse HEAD`
	const trap = `echo '* filter=trap' >.gitattributes; git config filter.trap.clean "touch $PWD/../trapped; cat"
		git config core.fsmonitor "touch $PWD/../trapped"; touch -d tomorrow notes`

	for _, tt := range []struct {
		name, script, dir   string
		isKnown, isModified bool
	}{
		{"a clean checkout", "", "origin", true, false},
		{"an edited file", "echo 2 >notes", "origin", true, true},
		{"a staged file", "echo 2 >new; git add new", "origin", true, true},
		{"an untracked file", "echo 2 >.env", "origin", true, false},
		{"an edit in another directory", "echo 2 >notes", "origin/web", true, false},
		{"a linked work tree", "git worktree add -q ../linked", "linked", true, false},
		{"a shallow clone", "git clone -q --depth 1 file://$PWD ../shallow", "shallow", true, false},
		{"a configuration that runs programs", trap, "origin", true, false},
		{"an untracked directory", "mkdir other", "origin/other", false, false},
		{"no commit", "git init -q ../new", "new", false, false},
		{"no repository", "", ".", false, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			top := t.TempDir()
			cmd := exec.Command("sh", "-ec", setUp+"\n"+tt.script)
			cmd.Dir = top
			cmd.Stderr = t.Output()
			hash, err := cmd.Output()
			if err != nil {
				t.Fatal(err)
			}

			var want app.Checkout
			if tt.isKnown {
				want = app.Checkout{Commit: strings.TrimSpace(string(hash)), Subject: "Add a cart", Modified: tt.isModified, CommitTime: 1700000000}
				want.Path = map[string]string{"origin/web": "web"}[tt.dir]
				want.Origin = map[string]string{"shallow": "origin"}[tt.dir]
			}
			if got := CheckoutOf(t.Context(), filepath.Join(top, tt.dir)); got != want || got.Validate() != nil {
				t.Errorf("got %#v, want %#v", got, want)
			}
			if _, err := os.Stat(filepath.Join(top, "trapped")); err == nil {
				t.Error("Git has run a program from the repository's configuration")
			}
		})
	}
}

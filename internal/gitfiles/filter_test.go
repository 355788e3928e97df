package gitfiles

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/internal/safefs"
	"lattice/test/needs"
	"lattice/test/tier"
)

// newHome returns an empty directory, which is the home directory of a user without any settings.
func newHome(t *testing.T) string {
	t.Helper()
	needs.Programs(t, "git")

	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "GIT_") || name == "XDG_CONFIG_HOME" {
			t.Setenv(name, "") // restores it after the test
			os.Unsetenv(name)
		}
	}
	for _, name := range strings.Fields("GIT_AUTHOR_NAME GIT_AUTHOR_EMAIL GIT_COMMITTER_NAME GIT_COMMITTER_EMAIL") {
		t.Setenv(name, "test")
	}

	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("GIT_CONFIG_NOSYSTEM", "1")
	return home
}

func run(t *testing.T, dir string, command ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q: %v: %s", command, err, &stderr)
	}
	return string(out)
}

// chosen returns the sorted files that the filter for dir lets through.
func chosen(dir string) (names []string, err error) {
	f, err := Open(&safefs.Reader{}, dir)
	if err != nil {
		return nil, err
	}

	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		isIgnored := f.Ignores(name, e.IsDir())
		if isIgnored && e.IsDir() {
			return fs.SkipDir
		}
		if !isIgnored && !e.IsDir() {
			names = append(names, name)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	return names, f.Err()
}

// chosenByGit is chosen for the real Git, which is asked again in each repository that it lists.
func chosenByGit(t *testing.T, dir string) (names []string) {
	t.Helper()
	for name := range strings.SplitSeq(run(t, dir, "git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"), "\x00") {
		info, err := os.Lstat(filepath.Join(dir, name))
		if name == "" || err != nil {
			continue
		}

		if !info.IsDir() {
			names = append(names, name)
		} else if _, err := os.Stat(filepath.Join(dir, name, ".git")); err == nil {
			for _, inner := range chosenByGit(t, filepath.Join(dir, name)) {
				names = append(names, filepath.Join(name, inner))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// start makes a repository in which the file kept.log is tracked although a pattern matches it, and goes there.
const start = `git init -q $INIT repo; cd repo; mkdir -p app/logs; echo '*.log' >.gitignore
	touch a b C app/a app/b app/logs/kept.log app/logs/new.log; git add -f app/logs/kept.log .gitignore; git commit -qm first
	echo a >~/only-a; echo b >~/only-b; printf '[core]\nexcludesFile = ~/only-b\n' >~/with-b
`

const withSubmodule = `git init -q ~/lib; (cd ~/lib; echo '*.o' >.gitignore; touch x.log kept.o; git add -f .; git commit -qm first)
	git -c protocol.file.allow=always submodule -q add ~/lib app/lib
`

func TestSetupsAgreeWithGit(t *testing.T) {
	tier.Integration(t)

	for name, c := range map[string]struct{ init, script, dir string }{
		"a subdirectory":         {dir: "repo/app"},
		"a link into it":         {script: "ln -s repo/app ~/link", dir: "link"},
		"a linked work tree":     {script: "git worktree add -q ../w; echo a >.git/info/exclude; cd ../w; touch a b x.log", dir: "w"},
		"a work tree's settings": {script: "git config extensions.worktreeConfig true; git config --worktree core.excludesFile ~/only-a"},
		"a submodule":            {script: withSubmodule + "touch app/lib/new.o app/lib/new.log; echo lib >>.gitignore"},
		"inside a submodule":     {script: withSubmodule + "touch app/lib/new.o app/lib/new.log", dir: "repo/app/lib"},
		"an empty submodule":     {script: withSubmodule + "git submodule -q deinit -f app/lib"},
		"untracked repositories": {script: "for d in in out.log app; do git init -q $d; touch $d/x.log; done"},
		"a broken .git below":    {script: "mkdir old; echo 'gitdir: gone' >old/.git; touch old/a old/x.log"},
		"a file became a folder": {script: "rm app/logs/kept.log; mkdir app/logs/kept.log; touch app/logs/kept.log/a"},
		"links are no folders":   {script: "ln -s app link; echo link/ >>.gitignore"},
		"macOS's Icon":           {script: `printf 'C\r\r\n# f\374r\n' >>.gitignore`},

		"ignored but tracked": {script: "git add app/a; printf 'app\nb\n' >>.gitignore", dir: "repo/app"},
		"SHA-256":             {init: "--object-format=sha256"},
		"index version 4":     {script: "git update-index --index-version 4 --untracked-cache; git status"},
		"intent to add":       {script: "git add -fN app/logs/new.log"},
		"a sparse index":      {script: "mkdir far; touch far/a; git add far; git commit -qm far; git sparse-checkout set --sparse-index app"},

		"the default excludes": {script: "mkdir -p ~/.config/git; cp ~/only-a ~/.config/git/ignore"},
		"no excludes":          {script: "mkdir -p ~/.config/git; cp ~/only-a ~/.config/git/ignore; git config core.excludesFile ''"},
		"relative excludes":    {script: "git config core.excludesFile ../only-a", dir: "repo/app"},
		"the repository wins":  {script: "cp ~/with-b ~/.gitconfig; git config core.excludesFile ~/only-a"},
		"Latin-1 in settings":  {script: `printf '[user]\nname = J\374rgen\n' | cat - ~/with-b >~/.gitconfig`},
		"a bare boolean":       {script: `printf '[CORE]\nignoreCase\n' >>.git/config; echo c >>.gitignore`},
		"an include":           {script: "git config --global core.excludesFile ~/only-a; git config --global include.path with-b"},
		"includeIf, below":     {script: "git config --global 'includeIf.gitdir:~/repo/.path' with-b"},
		"includeIf, anywhere":  {script: "git config --global 'includeIf.gitdir/i:REPO/.git.path' with-b"},
		"includeIf, relative":  {script: "git config --global 'includeIf.gitdir:./r*/**.path' with-b"},
		"includeIf, absolute":  {script: `git config --global "includeIf.gitdir:$HOME/.path" with-b`},
		"includeIf, no slash":  {script: "git config --global 'includeIf.gitdir:~/repo.path' with-b"},
		"includeIf, overruled": {script: "git config --global includeIf.onbranch:x.path with-b; git config core.excludesFile ~/only-a"},
	} {
		t.Run(name, func(t *testing.T) {
			home := newHome(t)
			t.Setenv("INIT", c.init)
			run(t, home, "sh", "-ec", start+c.script)

			dir := filepath.Join(home, "repo")
			if c.dir != "" {
				dir = filepath.Join(home, c.dir)
			}
			got, err := chosen(dir)
			if want := chosenByGit(t, dir); err != nil || !slices.Equal(got, want) {
				t.Errorf("got %q, %v\nwant %q", got, err, want)
			}
		})
	}
}

func TestSettingsInTheEnvironmentAgreeWithGit(t *testing.T) {
	for _, variables := range []string{
		"XDG_CONFIG_HOME=$HOME/xdg",
		"GIT_CONFIG_GLOBAL=$HOME/with-b",
		"GIT_CONFIG_SYSTEM=$HOME/with-b GIT_CONFIG_NOSYSTEM=0 GIT_CONFIG_GLOBAL=/dev/null",
		"GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=core.excludesFile GIT_CONFIG_VALUE_0=~/only-b",
	} {
		t.Run(variables, func(t *testing.T) {
			dir := filepath.Join(newHome(t), "repo")
			run(t, filepath.Dir(dir), "sh", "-ec", start+"mkdir -p ~/xdg/git; cp ~/only-b ~/xdg/git/ignore")
			for variable := range strings.FieldsSeq(os.ExpandEnv(variables)) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, value)
			}

			got, err := chosen(dir)
			if want := chosenByGit(t, dir); err != nil || !slices.Equal(got, want) || slices.Contains(got, "b") {
				t.Errorf("got %q, %v\nwant %q", got, err, want)
			}
		})
	}
}

func TestWhereGitHasNoAnswer(t *testing.T) {
	const dist = "mkdir dist; cd dist; touch .gitkeep index.html x.log a; echo a >.gitignore; cd ..; echo dist/ >>.gitignore; "
	for name, c := range map[string]struct{ script, dir, want string }{
		"no repository":         {"rm -rf .git; cp ~/with-b ~/.gitconfig", "", ".gitignore C a app/a"},
		"named on purpose":      {dist, "dist", ".gitignore .gitkeep index.html x.log"},
		"with a placeholder":    {dist + "git add -f dist/.gitkeep", "dist", ".gitignore .gitkeep index.html x.log"},
		"UTF-16":                {`printf '\377\376a\0\r\0\n\0' >app/.gitignore`, "app", ".gitignore b logs/kept.log"},
		"a link for .gitignore": {"ln -s ~/only-a app/.gitignore", "app", ".gitignore b logs/kept.log"},
	} {
		t.Run(name, func(t *testing.T) {
			home := newHome(t)
			run(t, home, "sh", "-ec", start+c.script)
			if got, err := chosen(filepath.Join(home, "repo", c.dir)); err != nil || strings.Join(got, " ") != c.want {
				t.Errorf("got %q, %v, want %s", got, err, c.want)
			}
		})
	}
}

func TestWhatCannotBeKnownIsRefused(t *testing.T) {
	for _, c := range []struct{ script, want, remedy string }{
		{"git update-index --split-index", "is split", "git config core.splitIndex false; git update-index --no-split-index"},
		{"truncate -s 100 .git/index", "index can't be read", ""},
		{"rm -rf .git; echo 'gitdir: gone' >.git", "leads to no repository", "rm .git"},
		{withSubmodule + "rm app/lib/.git", "has files but no repository", "rm -r app/lib; git submodule update --init --recursive"},
		{"truncate -s 1G app/.gitignore", "the limit is 1 MiB", ""},
		{"yes '[[:' | head -300000 | tr -d '\\n' >app/.gitignore", "line 1 is longer than", ""},
		{"mkfifo app/.gitignore", "isn't a regular file", ""},
		{`printf 'a\nb\0\n\0' >app/.gitignore`, "line 2 has a NUL byte", ""},
		{"echo '[^/]' >>.gitignore", "line 2 has a slash between brackets", ""},
		{`printf '%s\n' 'app\/a' >>.gitignore`, "line 2 has a backslash", ""},
		{"echo '[core] excludesFile = a' >~/.gitconfig", ".gitconfig:1:", ""},
		{"git config include.path config", "includes itself", ""},
		{"git config --global includeIf.onbranch:x.path with-b", "with-b sets core.excludesfile", "git config core.excludesfile a"},
	} {
		t.Run(c.want, func(t *testing.T) {
			dir := filepath.Join(newHome(t), "repo")
			run(t, filepath.Dir(dir), "sh", "-ec", start+c.script)
			if got, err := chosen(dir); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %q, %v", got, err)
			}
			if c.remedy == "" {
				return
			}

			run(t, dir, "sh", "-ec", c.remedy)
			if _, err := chosen(dir); err != nil {
				t.Errorf("after following the advice: %v", err)
			}
		})
	}
}

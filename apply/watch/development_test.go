package watch

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/apply/source"
)

func TestWhatAnEditCausesWithoutADevelopSection(t *testing.T) {
	const file = `services:
  built: {build: built, volumes: ["./built/static:/static:ro"], env_file: built.env}
  mounted: {build: mounted, volumes: ["./mounted:/app"]}
  ruled: {build: ruled, develop: {watch: [{action: sync, path: ruled, target: /app}]}}
  pulled: {image: nginx}`

	for edited, want := range map[string]string{
		"built/main.go":        "rebuild built",
		"built/new/file":       "rebuild built",
		"built/Dockerfile":     "rebuild built",
		"built/static/page":    "", // its copy is kept up to date
		"built/notes.md":       "", // .dockerignore
		"built/main.o":         "", // .gitignore
		"built/node_modules/x": "",
		"built/.main.go.swp":   "",
		"mounted/main.js":      "",
		"mounted/package.json": "rebuild mounted",
		"mounted/Dockerfile":   "rebuild mounted",
		"ruled/main.go":        "", // the user's rule has it
		"README.md":            "",
		"compose.yaml":         "deploy",
		".env":                 "deploy",
		"built.env":            "deploy",
	} {
		dir := localpath.WithoutLinks(writeFiles(t, map[string]string{
			"compose.yaml": file, ".gitignore": "*.o\n.env\n", ".git/HEAD": "", "built.env": "", "built/.dockerignore": "*.md",
			"built/Dockerfile": "FROM x", "built/main.go": "", "built/static/page": "", "mounted/Dockerfile": "FROM x", "ruled/Dockerfile": "FROM x",
		}))
		f, err := source.Load(t.Context(), source.Source{Dir: dir, Project: "shop"})
		if err != nil {
			t.Fatal(err)
		}
		rules, err := Development{Dir: dir}.impliedRules(f)
		if err != nil {
			t.Fatal(err)
		}

		edit(t, filepath.Join(dir, edited))
		var actions []string
		for r := range match(rules, []string{filepath.Join(dir, edited)}) {
			if r.redeploys {
				actions = append(actions, "deploy")
			} else if r.Rebuild {
				actions = append(actions, "rebuild "+r.service)
			}
		}
		if got := strings.Join(apply.SortedSet(actions), ", "); got != want {
			t.Errorf("%s: got %q, want %q", edited, got, want)
		}
	}
}

func TestEachEditOfADirectoryCountsOnce(t *testing.T) {
	dir := localpath.WithoutLinks(writeFiles(t, map[string]string{"index.html": ""}))
	r, err := Development{Dir: dir}.ruleForDirectory()
	if err != nil {
		t.Fatal(err)
	}

	page := filepath.Join(dir, "index.html")
	events := []string{dir, page, filepath.Join(dir, "a temporary file that is gone")}
	edit(t, page)
	if first, second := r.claimChanges(events), r.claimChanges(events); len(first) != 1 || first[0] != page || len(second) > 0 {
		t.Errorf("got %q, and then %q", first, second)
	}
}

func edit(t *testing.T, name string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte("# edited"), 0o600); err != nil {
		t.Fatal(err)
	}
}

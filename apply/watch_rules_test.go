package apply

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"lattice/app"
)

func TestChangesBeforeTheWatchBegins(t *testing.T) {
	dir := writeFiles(t, map[string]string{
		"compose.yaml": "services: {web: {image: nginx, develop: {watch: [{action: sync, path: src, target: /app, ignore: [ignored]}]}}}",
		"src/edited":   "old", "src/kept": "old", "src/moved": "old", "src/ignored": "old",
	})
	f, err := Load(t.Context(), Source{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	rules, _, err := watchRulesOf(f.source.reader, f.specs[0], app.App{})
	if err != nil {
		t.Fatal(err)
	}

	in := func(name string) string { return filepath.Join(rules[0].Path, name) }
	if err := errors.Join(os.Truncate(in("edited"), 1), os.Rename(in("moved"), in("new")), os.Remove(in("ignored"))); err != nil {
		t.Fatal(err)
	}

	want := []string{in("edited"), in("moved"), in("new")}
	if got := changedSinceStart(rules); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

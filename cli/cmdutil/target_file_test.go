package cmdutil

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
)

// The server half keeps the client's other targets when it sets its own.
func TestSaveTargetKeepsOthers(t *testing.T) {
	t.Setenv("LATTICE_CLI_HOME", t.TempDir())
	for _, name := range []string{"a", "b"} {
		if err := SaveTarget(name, Target{URL: "https://" + name}); err != nil {
			t.Fatal(err)
		}
	}

	path, err := TargetPath()
	if err != nil {
		t.Fatal(err)
	}

	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	var ts targetConfig
	if err := json.Unmarshal(data, &ts); err != nil {
		t.Fatal(err)
	}
	if ts.Current != "b" || ts.Targets["a"].URL != "https://a" || ts.Targets["b"].URL != "https://b" {
		t.Errorf("got %s", data)
	}

	left, err := filepath.Glob(filepath.Join(filepath.Dir(path), ".*"))
	if err != nil || len(left) > 0 {
		t.Errorf("left behind %v, %v", left, err)
	}
}

func TestLinkedTargetFile(t *testing.T) {
	home := t.TempDir()
	t.Setenv("LATTICE_CLI_HOME", home)
	link := filepath.Join(home, ".lattice", "config.json")
	dotfile := filepath.Join(home, "dotfile.json")
	err := errors.Join(os.Mkdir(filepath.Dir(link), 0o700), os.WriteFile(dotfile, []byte("{}"), 0o644), os.Symlink("../dotfile.json", link))
	if err != nil {
		t.Fatal(err)
	}

	expect := func(hasToken bool) {
		t.Helper()
		if _, err := os.Readlink(link); err != nil {
			t.Fatalf("the link is gone: %v", err)
		}
		data, err := os.ReadFile(dotfile)
		if err != nil || strings.Contains(string(data), "hush") != hasToken {
			t.Fatalf("the link's destination has %s, %v", data, err)
		}
	}

	if err := SaveTarget("a", Target{URL: "https://a", Token: "hush"}); err != nil {
		t.Fatal(err)
	}
	expect(true)

	if err := ForgetTargets(func(Target) bool { return true }); err != nil {
		t.Fatal(err)
	}
	expect(false)
}

// A damaged target doesn't affect the others, and isn't lost with the next change.
func TestDamagedTarget(t *testing.T) {
	home := t.TempDir()
	t.Setenv("LATTICE_CLI_HOME", home)
	path := filepath.Join(home, ".lattice", "config.json")
	text := `{"current": "lab", "targets": {"lab": {"url": "https://lab:7443"}, "old": 3}}`
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}

	ts, err := LoadTargets()
	if err != nil || len(ts.Targets) != 1 || ts.Targets["lab"].URL != "https://lab:7443" {
		t.Errorf("got %+v, %v", ts, err)
	}
	if kept, err := os.ReadFile(path + ".damaged"); string(kept) != text {
		t.Errorf("the file is not kept: %q, %v", kept, err)
	}
	if err := os.WriteFile(path, []byte(`{"current": "old", "targets": {"old": 3}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadTargets(); err == nil {
		t.Error("the current target is damaged, and there is no error")
	}
}

func TestANewerTargetFileIsNeverChanged(t *testing.T) {
	home := t.TempDir()
	t.Setenv("LATTICE_CLI_HOME", home)
	path := filepath.Join(home, ".lattice", "config.json")
	if err := SaveTarget("lab", Target{URL: "https://lab"}); err != nil {
		t.Fatal(err)
	}
	if saved, _ := os.ReadFile(path); !strings.Contains(string(saved), `"format": 1`) {
		t.Errorf("the file has no marker: %s", saved)
	}

	const newer = `{"format": 2, "targets": {"lab": ["another shape"]}}`
	if err := os.WriteFile(path, []byte(newer), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{SaveTarget("other", Target{}), ForgetTargets(func(Target) bool { return true })} {
		if !errors.Is(err, app.ErrNewerFormat) {
			t.Errorf("got %v", err)
		}
	}

	files, _ := os.ReadDir(filepath.Dir(path))
	if now, _ := os.ReadFile(path); string(now) != newer || len(files) != 1 {
		t.Errorf("the file has %s, among %v", now, files)
	}
}

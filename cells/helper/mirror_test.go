package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestMirrorLosesNothing(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	for dir, files := range map[string]map[string]string{
		from: {"same": "1", "db/changed": "new", "db/added": "2", "kind/file": "3"},
		to:   {"same": "1", "db/changed": "old", "deleted": "4", "kind": "5", ".git/HEAD": "6"},
	} {
		for name, text := range files {
			name = filepath.Join(dir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o640)); err != nil {
				t.Fatal(err)
			}
		}
	}

	run := func() error { return runMirror(from, to, "4321:4321", "") }
	if err := errors.Join(os.Symlink("same", from+"/link"), run(), run()); err != nil {
		t.Fatal(err)
	}

	aside, _ := filepath.Glob(filepath.Join(to, asidePrefix+"*"))
	if len(aside) != 1 {
		t.Fatalf("got %q, want one directory of files that were in the way", aside)
	}

	for dir, files := range map[string]map[string]string{
		to:       {"same": "1", "link": "1", "db/changed": "new", "db/added": "2", "kind/file": "3", "deleted": "", ".git/HEAD": "6"},
		aside[0]: {"same": "", "db/changed": "old", "deleted": "4", "kind": "5"},
	} {
		for name, want := range files {
			if got, _ := os.ReadFile(filepath.Join(dir, name)); string(got) != want {
				t.Errorf("%s/%s: got %q, want %q", dir, name, got, want)
			}
		}
	}
}

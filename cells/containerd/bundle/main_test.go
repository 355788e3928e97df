package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"lattice/test/needs"
)

func TestPacksOnlyWhatHasChanged(t *testing.T) {
	needs.Programs(t, "zstd")

	dir := filepath.Join(t.TempDir(), "out")
	program := filepath.Join(t.TempDir(), "program")
	packed := filepath.Join(dir, "programs.zst")
	longAgo := time.Unix(1e9, 0)

	for i, step := range []struct {
		content string
		packs   bool
	}{{"one", true}, {"one", false}, {"two", true}} {
		if err := os.WriteFile(program, []byte(step.content), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := pack(dir, []string{program}); err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(packed); err != nil || info.ModTime().Equal(longAgo) == step.packs {
			t.Errorf("step %d: got %v, %v, want it packed: %v", i, info, err, step.packs)
		}
		if got, err := exec.Command("zstd", "-dc", packed).Output(); err != nil || string(got) != step.content {
			t.Errorf("step %d: the bundle has %q, %v, want %q", i, got, err, step.content)
		}
		if err := os.Chtimes(packed, longAgo, longAgo); err != nil {
			t.Fatal(err)
		}
	}
}

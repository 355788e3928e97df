package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestCacheIsOnlyKeptIfItWasSynced(t *testing.T) {
	for _, tt := range []struct {
		name            string
		synced, damaged bool
	}{{"complete", true, false}, {"interrupted", false, false}, {"damaged", true, true}} {
		dir := t.TempDir()
		layer := filepath.Join(dir, "overlayfs", "layer")
		lock := filepath.Join(dir, "lock")
		err := errors.Join(os.WriteFile(lock, nil, 0o600), syncCache(t.Context(), dir), checkCache(t.Context(), dir),
			os.Mkdir(filepath.Dir(layer), 0o700), os.WriteFile(layer, []byte("content"), 0o600))
		if tt.synced {
			err = errors.Join(err, syncCache(t.Context(), dir))
		}
		if tt.damaged {
			err = errors.Join(err, os.Truncate(layer, 0))
		}
		if err := errors.Join(err, checkCache(t.Context(), dir)); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(layer); (err == nil) != (tt.synced && !tt.damaged) {
			t.Errorf("%s: the layer: %v", tt.name, err)
		}
		if _, err := os.Stat(lock); err != nil {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}

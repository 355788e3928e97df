package routesync

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
)

func TestKeysOfAnotherCAAreDropped(t *testing.T) {
	dir := t.TempDir()
	rs := &Sync{dir: dir, log: slog.New(slog.DiscardHandler)}
	rs.certificate.path = filepath.Join(dir, "certificate.json")
	for _, step := range []struct {
		cluster string
		stay    bool
	}{{"old", true}, {"old", true}, {"new", false}, {"new", true}} {
		paths := []string{rs.certificate.path, filepath.Join(dir, "acme")}
		for _, path := range paths {
			if err := os.WriteFile(path, nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}

		if err := rs.dropForeignKeys(step.cluster); err != nil {
			t.Fatal(err)
		}
		for _, path := range paths {
			if _, err := os.Stat(path); (err == nil) != step.stay {
				t.Errorf("%+v: %s: got %v", step, path, err)
			}
		}
	}
}

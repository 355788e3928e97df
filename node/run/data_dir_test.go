package run

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/store/migrations"
)

func TestEitherPartMakesADataDirectoryTooNew(t *testing.T) {
	for _, part := range []string{"brain", "cell"} {
		dir := filepath.Join(t.TempDir(), "data")
		err := CheckDataDir(dir)
		if _, missing := os.Stat(dir); err != nil || missing == nil {
			t.Errorf("a missing directory gives %v, and then %v", err, missing)
		}

		if err := atomicfile.WriteJSON(filepath.Join(dir, part, migrations.FormatFile), app.FormatMarker{Format: 99}); err != nil {
			t.Fatal(err)
		}
		if err := CheckDataDir(dir); !errors.Is(err, app.ErrNewerFormat) {
			t.Errorf("%s: got %v", part, err)
		}
	}
}

package run

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOldDataIsRecognized(t *testing.T) {
	const oldCell = "cell/bin/runc cell/secrets.key "
	for name, c := range map[string]struct {
		files                   string
		refused, refusedAsBrain bool
	}{
		"empty":                        {"", false, false},
		"an old brain":                 {"brain/secrets.json", true, true},
		"an old cell":                  {oldCell, true, true},
		"an interrupted migration":     {"brain/store.copy brain/images/built.json", true, true},
		"an interrupted first start":   {"cell/bin/runc", false, false},
		"an upgraded brain":            {"brain/store.copy brain/users.json.damaged", false, false},
		"an upgraded cell":             {oldCell + "cell/grants.key", false, false},
		"a brain that once was a cell": {oldCell + "brain/store.copy", false, false},
		"a cell that once was a brain": {oldCell + "cell/grants.key brain/secrets.json", false, true},
	} {
		dir := t.TempDir()
		for file := range strings.FieldsSeq(c.files) {
			path := filepath.Join(dir, file)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
				t.Fatal(err)
			}
		}

		if err := CheckDataDir(dir); (err != nil) != c.refused {
			t.Errorf("%s: CheckDataDir returns %v", name, err)
		}
		if err := CheckBrainData(dir); (err != nil) != c.refusedAsBrain {
			t.Errorf("%s: CheckBrainData returns %v", name, err)
		}
	}
}

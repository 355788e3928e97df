package migrations

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"lattice/app"
	"lattice/internal/atomicfile"
	"lattice/internal/diskspace/disktest"
)

func writeDataFile(t *testing.T, path, content string) {
	t.Helper()
	if err := atomicfile.WriteFile(path, []byte(content)); err != nil {
		t.Fatal(err)
	}
}

func formatIn(dir string) int {
	marker, _ := os.ReadFile(filepath.Join(dir, FormatFile))
	return app.FormatOf(marker)
}

func TestStepsOfADirectoryRunOnceAndResume(t *testing.T) {
	var ran []int
	failure := errors.New("killed")
	d := Directory{steps: []func(string) error{
		func(string) error { ran = append(ran, 2); return nil },
		func(string) error { ran = append(ran, 3); return failure },
	}}

	dir := filepath.Join(t.TempDir(), "cell")
	if err := d.Migrate(dir); !errors.Is(err, failure) || formatIn(dir) != 2 {
		t.Fatalf("got %v and format %d", err, formatIn(dir))
	}

	failure = nil
	if err := errors.Join(d.Migrate(dir), d.Migrate(dir)); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(ran, []int{2, 3, 3}) || formatIn(dir) != 3 {
		t.Errorf("the steps %v have run, and the format is %d", ran, formatIn(dir))
	}
}

func TestNewerDirectoriesAreRefusedUntouched(t *testing.T) {
	for _, d := range []Directory{BrainDirectory, CellDirectory} {
		dir := filepath.Join(t.TempDir(), "part")
		if err := errors.Join(d.Check(dir), d.Migrate(dir), d.Check(dir)); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(filepath.Join(dir, FormatFile)); err != nil {
			t.Errorf("a new directory has no marker: %v", err)
		}

		writeDataFile(t, filepath.Join(dir, FormatFile), `{"format":99}`)
		for _, err := range []error{d.Check(dir), d.Migrate(dir)} {
			if !errors.Is(err, app.ErrNewerFormat) {
				t.Errorf("got %v", err)
			}
		}
		if entries, _ := os.ReadDir(dir); len(entries) != 1 || formatIn(dir) != 99 {
			t.Errorf("the directory has %v, and format %d", entries, formatIn(dir))
		}
	}
}

func TestAFullDiskOnlyDelaysTheMarker(t *testing.T) {
	dir := disktest.New(t, 1)
	free := disktest.Fill(t, dir, 0)
	if err := errors.Join(BrainDirectory.Migrate(dir), CellDirectory.Migrate(dir)); err != nil {
		t.Fatal(err)
	}

	free()
	if err := CellDirectory.Migrate(dir); err != nil || formatIn(dir) != CellDirectory.format() {
		t.Errorf("got %v and format %d", err, formatIn(dir))
	}
}

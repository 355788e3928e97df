package containerd

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/safefs"
	"lattice/internal/tarball"
)

func TestCodeReplacesAForksCopyButADatabaseDoesNot(t *testing.T) {
	source, copied := t.TempDir(), t.TempDir()
	write := func(dir, name, content string) error {
		return os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644)
	}
	var stream bytes.Buffer
	volume, err := safefs.Open(copied)
	err = errors.Join(err, write(copied, "code", "old"), write(copied, "db", "\x00rows"), write(copied, "upload", "kept"),
		write(source, "code", "new"), write(source, "db", "\x00"), tarball.WriteContent(&stream, nil, source, "", nil))
	if err != nil {
		t.Fatal(err)
	}
	defer volume.Close()

	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(stream.Bytes())), nil }
	record, err := adoptText(t.Context(), open, volume, cells.VolumeFiles{})
	if err == nil {
		record, err = followSource(t.Context(), open, volume, record, app.FilesOrigin{})
	}
	if err != nil || len(record.Conflicts) != 1 {
		t.Fatalf("got %v, and the conflicts %v", err, record.Conflicts)
	}

	for name, want := range map[string]string{"code": "new", "db": "\x00rows", "upload": "kept"} {
		if got, _ := os.ReadFile(filepath.Join(copied, name)); string(got) != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}

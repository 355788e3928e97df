package database

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
)

// runOnArchive runs shell commands after the scripts of PostgreSQL's archive, without a server.
func runOnArchive(t *testing.T, volume, commands string) string {
	t.Helper()
	s := &Server{Template: &Template{Commands: "postgres.sh", DataPath: volume, Recovery: &RecoveryTemplate{Commands: "postgres-archive.sh"}}}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `eval "${LATTICE_SCRIPT%connect*}"; data=$LATTICE_VOLUME; `+commands)
	cmd.Env = append(os.Environ(), s.recoveryRequest("").Env...)

	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", commands, err, out)
	}
	return string(out)
}

func TestAnArchiveIsMarkedAndANewerOneIsLeftAlone(t *testing.T) {
	volume := t.TempDir()
	listing := runOnArchive(t, volume, `! has_newer_format && open_archive && ! has_newer_format && list_archive "$LATTICE_ARCHIVE"`)
	if _, err := readListing(listing); err != nil || listing != "file 0 format-1\n" {
		t.Errorf("a new archive has %q, which gives %v", listing, err)
	}

	if err := os.WriteFile(filepath.Join(volume, app.ArchiveDir, "format-2"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	listing = runOnArchive(t, volume, "archive_wal tenure 0 false")
	if _, err := readListing(listing); !errors.Is(err, app.ErrNewerFormat) || listing != "file 0 format-1\nfile 0 format-2\n" {
		t.Errorf("a round prints %q, which gives %v", listing, err)
	}

	source := func(_ context.Context, each func(string, int64, io.Reader) error) error {
		return each("format-2", 0, strings.NewReader(""))
	}
	if err := pack(t.Context(), source, io.Discard); !errors.Is(err, app.ErrNewerFormat) {
		t.Errorf("a restore from it: %v", err)
	}
}

package backup

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"lattice/internal/diskspace"
	"lattice/internal/diskspace/disktest"
	"lattice/node/config"
)

func TestOnlySmallBackupsUseTheReserve(t *testing.T) {
	cfg, _ := newBrainDir(t)
	small := backupOf(t, cfg)
	if err := os.WriteFile(filepath.Join(cfg.DataDir, "brain", "large"), make([]byte, 39<<20), 0o600); err != nil {
		t.Fatal(err)
	}

	to := config.Common{DataDir: disktest.New(t, 40)}
	if _, err := Restore(to, bytes.NewReader(backupOf(t, cfg)), false); !errors.Is(err, diskspace.ErrFull) {
		t.Errorf("a large restore: got %v", err)
	}

	disktest.Fill(t, to.DataDir, 1<<20)
	w := LeaveRoom(io.Discard, to.DataDir)
	_, first := w.Write(make([]byte, smallBackup))
	if _, err := w.Write([]byte{0}); first != nil || !errors.Is(err, diskspace.ErrFull) {
		t.Errorf("a growing backup: got %v, and then %v", first, err)
	}
	if _, err := Restore(to, bytes.NewReader(small), false); err != nil {
		t.Errorf("a small restore: got %v", err)
	}
}

func TestRestoreDeletesWhatAnInterruptedOneHasLeft(t *testing.T) {
	cfg, _ := newBrainDir(t)
	to := config.Common{DataDir: t.TempDir()}
	left := filepath.Join(to.DataDir, ".restore")
	if err := errors.Join(os.Mkdir(left, 0o700), os.WriteFile(filepath.Join(left, "ca.key"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}

	_, err := Restore(to, bytes.NewReader(backupOf(t, cfg)), false)
	if _, there := os.Stat(left); err != nil || there == nil {
		t.Errorf("got %v, and %v for the directory", err, there)
	}
}

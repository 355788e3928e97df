package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

// setPassphrase makes backups of volumes possible, and returns the file with their passphrase.
func (h *host) setPassphrase() string {
	h.t.Helper()
	file := filepath.Join(h.t.TempDir(), "passphrase")
	h.ltc("volumes", "backups", "passphrase", "--save-to", file)
	return file
}

// TestAWholeClusterIsRestored loses all machines, and follows docs/backups.md on new ones.
func TestAWholeClusterIsRestored(t *testing.T) {
	t.Parallel()
	l := newLab(t, "old", "new")
	place := t.TempDir()
	old, h := l.host("old"), l.host("new")
	up := old.start("up", "--volume-backups", place)
	old.waitReady(up)
	old.bring("box:1", boxImage(t))
	old.ltc("create", "db.shop", "cluster/box:1", "--no-routes", "--no-check", "-v", "data:/data", "-v", "log:/log", "--stop-grace", "1s",
		"--", "sh", "-c", "cat /data/file >>/log/starts || echo empty >>/log/starts; exec sleep 9999")
	old.ltc("exec", "db.shop", "--", "sh", "-c", "echo precious >/data/file")
	old.refuses("volumes backups passphrase", "volumes", "backup", "--cluster")
	passphrase := old.setPassphrase()
	old.ltc("volumes", "backup", "--cluster")
	up.stop()
	old.ltc("down", "--delete-data")

	l.run("sh", "-c", `! grep -r -q -F -e precious -e db.shop -f "$1" "$0"`, place, passphrase)
	unpacked := t.TempDir()
	l.run("restic", "--no-cache", "-r", filepath.Join(place, "projects/shop"), "-p", passphrase,
		"restore", "latest", "--tag", "volume=db.shop/data/0", "--target", unpacked)
	if got, err := os.ReadFile(filepath.Join(unpacked, "data/file")); string(got) != "precious\n" {
		t.Errorf("restic alone gets %q, %v", got, err)
	}

	h.ltc("restore", place, "--passphrase-file", passphrase)
	h.waitReady(h.start("up", "--volume-backups", place))
	eventually(t, time.Minute, "the app waits for its volumes", func() string {
		if v := h.volume("db.shop/data/0"); !v.IsLost() {
			return string(v.State)
		}
		return ""
	})

	h.refuses("--force", "volumes", "restore", "--lost")
	h.ltc("volumes", "restore", "--lost", "--force")
	cell := h.volume("db.shop/data/0").Cell

	eventually(t, 2*time.Minute, "it has only ever started on its data", func() string {
		if _, out, errs := h.lattice("exec", "db.shop", "--", "cat", "/log/starts"); out != "empty\nprecious\n" {
			return out + errs
		}
		return ""
	})

	if v := h.volume("db.shop/log/0"); v.Cell != cell || v.State != app.VolumeInUse || v.LastBackup.IsZero() {
		t.Errorf("got %+v", v)
	}
	if out := h.ltc("volumes", "restore", "--lost"); strings.Contains(out, "restored") {
		t.Errorf("the second time: %s", out)
	}
}

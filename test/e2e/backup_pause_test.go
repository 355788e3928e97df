package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

// countTwice writes each number to the journal first, and then to the data.
const countTwice = `trap 'exit 0' TERM; while :; do i=$((i + 1)); echo $i >>/journal/n; echo $i >>/data/n; done`

// A backup shows an app's volume and mounted directory at one moment, and gives up rather than pause the app for too long.
func TestBackupPausesBriefly(t *testing.T) {
	tier.Long(t, "data")
	t.Parallel()
	dir, backups := filepath.Join(t.TempDir(), "shop"), t.TempDir() // before the lab, so that they are removed after the app has stopped
	l := newLab(t, "brain")
	h := l.host("brain")
	h.registry()
	h.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	h.up("--volume-backups", backups)
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	compose := fmt.Sprintf(`{services: {db: {image: "10.99.0.1:5000/box:1", user: root, volumes: [data:/data, ./journal:/journal],
		command: [sh, -c, %q]}}, volumes: {data: {}}}`, strings.ReplaceAll(countTwice, "$", "$$"))
	l.run("sh", "-ec", `mkdir -p "$0/journal" && printf %s "$1" >"$0/compose.yaml"`, dir, strings.ReplaceAll(compose, "\n\t\t", " "))
	h.ltc("compose", "--project-directory", dir, "up", "-d")
	passphrase := h.setPassphrase()
	first := h.status("db.shop").Instances[0].GUID

	goesOn := func() {
		t.Helper()
		before := l.run("stat", "-c", "%s", dir+"/journal/n")
		eventually(t, time.Minute, "the app goes on", func() string {
			in := h.status("db.shop").Instances[0]
			if in.GUID != first || in.StateText() != string(app.Running) || l.run("stat", "-c", "%s", dir+"/journal/n") == before {
				return fmt.Sprintf("%+v", in)
			}
			return ""
		})
	}

	eventually(t, time.Minute, "the app writes", func() string {
		if _, err := os.Stat(filepath.Join(h.data(), h.volume("data.shop").Dir, "n")); err != nil {
			return err.Error()
		}
		return ""
	})

	h.ltc("volumes", "backup", "--project", "shop")
	last := func(tag string) int {
		out := l.run("sh", "-ec", `restic -q --no-cache -r "$0" -p "$1" dump --tag "$2" latest /data/n | tail -1`,
			filepath.Join(backups, "projects/shop"), passphrase, tag)
		n, err := strconv.Atoi(strings.TrimSpace(out))
		if err != nil {
			t.Fatalf("the backup with the tag %s ends with %q", tag, out)
		}
		return n
	}
	if data, journal := last("volume=data.shop"), last("directory="+dir+"/journal"); journal != data && journal != data+1 {
		t.Errorf("the backup of the data ends at %d, and the journal's at %d", data, journal)
	}
	goesOn()

	// A file that is always changing has to be compared during the pause.
	h.ltc("exec", "db.shop", "--", "sh", "-c", "dd if=/dev/zero bs=1M count=100 >>/data/n")
	code, _, stderr := h.lattice("volumes", "backup", "data.shop", "--max-pause", "1ms")
	if code == 0 || !strings.Contains(stderr, "--max-pause") || !strings.Contains(stderr, "--snapshots") {
		t.Errorf("a backup that needs a longer pause: exit code %d, %s", code, stderr)
	}
	goesOn()
}

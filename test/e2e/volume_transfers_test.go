package e2e

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

// writeUnderLoad writes 100 MB of random data and their checksum, and then pairs of equal files, one
// after the other, without end. It starts over after 3,000 pairs: on a busy machine, a volume that keeps growing outruns its backup.
const writeUnderLoad = `trap 'exit 0' TERM
[ -e /data/sum ] || { head -c 100000000 /dev/urandom >/data/big; sha256sum /data/big >/data/sum; }
i=$(ls /data/a | wc -l)
mkdir -p /data/a /data/b
echo ready
while :; do i=$((i % 3000 + 1)); echo $i >/data/a/$i; echo $i >/data/b/$i; sleep 0.01; done`

// checkPairs prints ok if the big file is whole, and no second file of a pair is there without the first.
const checkPairs = `sha256sum /data/big >/tmp/now; [ "$(cat /tmp/now)" = "$(cat /data/sum)" ] || { echo the big file differs; exit 1; }
for f in $(ls /data/b); do [ -e /data/a/$f ] || { echo $f is missing; exit 1; }; done; echo ok $(ls /data/a | wc -l)`

// TestVolumeTransfers backs up a volume while its app writes, restores it on another cell, and moves it while the
// brain and cells are killed: the volume is always either where it was or where it should go, and complete.
func TestVolumeTransfers(t *testing.T) {
	tier.Long(t, "data")
	t.Parallel()
	l := newLab(t, "brain", "c1", "c2")
	h := l.host("brain")
	h.registry()
	h.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	boss := h.start("brain")
	h.waitReady(boss)
	token := strings.TrimSpace(h.ltc("token"))
	procs := map[string]*proc{}
	for _, name := range []string{"c1", "c2"} {
		procs[name] = l.host(name).start("cell", "--join", h.addr, "--token", token)
		l.host(name).waitReady(procs[name])
	}

	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	create := func(name string) {
		t.Helper()
		h.ltc("create", name, "10.99.0.1:5000/box:1", "-m", "64", "--no-routes",
			"--no-monitor", "-v", "data:/data", "--", "sh", "-c", writeUnderLoad)
	}

	check := func(name string) {
		t.Helper()
		if out := h.ltc("exec", name, "--", "sh", "-c", checkPairs); !strings.HasPrefix(out, "ok ") {
			t.Errorf("the volume of %s: %s", name, out)
		}
	}

	create("db")
	eventually(t, time.Minute, "it writes", func() string {
		if out := h.ltc("logs", "db", "--no-follow"); !strings.Contains(out, "ready") {
			return out
		}
		return ""
	})
	home := h.volume("db/data/0").Cell
	other := map[string]string{"c1": "c2", "c2": "c1"}[home]

	before := h.status("db").Instances[0].GUID
	h.setPassphrase()
	h.ltc("volumes", "backup", "db")

	var backups []app.VolumeBackup
	if err := json.Unmarshal([]byte(h.ltc("volumes", "backups", "-o", "json")), &backups); err != nil || len(backups) != 1 {
		t.Fatalf("got %+v %v", backups, err)
	}
	if now := h.status("db").Instances[0]; now.GUID != before || now.State != app.Running {
		t.Errorf("the backup has disturbed the instance: %+v", now)
	}

	h.ltc("volumes", "restore", backups[0].Name, "--as", "copy/data/0", "--cell", other)
	create("copy")
	if in := h.status("copy").Instances[0]; in.Cell != other {
		t.Errorf("the copy runs on %s, want %s", in.Cell, other)
	}

	check("copy")
	h.ltc("remove", "copy")
	h.ltc("volume", "remove", "copy", "--purge", "--yes")

	// What is killed in the middle leaves the volume where it was. On a slower link, the middle lasts for seconds.
	l.run("tc", "-n", l.host(home).ns, "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", "300mbit", "burst", "256k", "latency", "400ms")
	interrupted := func(kill func()) {
		t.Helper()
		received := filepath.Join(l.host(other).data(), "cell/volumes/.receive-*/*")
		earlier, _ := filepath.Glob(received)
		isNew := func(path string) bool {
			return !slices.ContainsFunc(earlier, func(old string) bool { return filepath.Dir(old) == filepath.Dir(path) })
		}

		cmd := h.command(h.binary, "volumes", "move", "db", "--to", other)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}

		eventually(t, time.Minute, "the other cell receives the volume", func() string {
			if found, _ := filepath.Glob(received); !slices.ContainsFunc(found, isNew) {
				return "nothing yet"
			}
			return ""
		})

		kill()
		if err := cmd.Wait(); err == nil {
			t.Error("the move has succeeded before anything was killed: the volume is too small")
		}
	}

	stays := func(after string) {
		t.Helper()
		eventually(t, time.Minute, "it runs again after "+after, func() string {
			in := h.status("db").Instances[0]
			if in.State != app.Running || in.Stopping {
				return fmt.Sprintf("%+v", in)
			}
			return ""
		})

		if v := h.volume("db/data/0"); v.Cell != home {
			t.Errorf("after %s the volume is on %s, want %s", after, v.Cell, home)
		}
		check("db")
	}

	interrupted(boss.kill)
	boss = h.start("brain")
	h.waitReady(boss)
	stays("the brain was killed")

	for _, name := range []string{other, home} {
		interrupted(procs[name].kill)
		procs[name] = l.host(name).start("cell")
		l.host(name).waitReady(procs[name])
		stays("the cell " + name + " was killed")
	}

	h.ltc("volumes", "move", "db", "--to", other)
	if in := h.status("db").Instances[0]; in.Cell != other && in.Cell != "" {
		t.Errorf("it runs on %s, want %s", in.Cell, other)
	}
	home = other
	stays("the move")
	eventually(t, time.Minute, "nothing is left of the copies", func() string {
		left, _ := filepath.Glob(filepath.Join(h.dir, "c*/cell/volumes/*"))
		left = slices.DeleteFunc(left, func(path string) bool { return filepath.Base(path) == ".backups" }) // restic's cache
		if len(left) != 1 {
			return fmt.Sprint(left)
		}
		return ""
	})
}

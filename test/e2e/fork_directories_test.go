package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"lattice/test/tier"
)

// In a fork, the files of every kind of mount have the owners that the parent's containers see. These differ for a service that runs as
// the owner of the project's directory.
func TestForkOfMountedDirectories(t *testing.T) {
	tier.Long(t, "data")
	t.Parallel()
	dir := t.TempDir()
	prepare := exec.Command("sh", "-ec", `chmod 755 . ..; mkdir -p shop/data host; echo conf >shop/app.conf
		echo phrase for the backups >phrase
		touch shop/data/own shop/data/other host/root; ln shop/data/own shop/data/link
		chown -R 1000:1001 shop; chown 33:33 shop/data/other; chown 65534:65534 host`)
	prepare.Dir = dir
	if out, err := prepare.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	file := `
services:
  root:
    image: 10.99.0.1:5000/box:1
    command: sleep 1d
    init: true
    user: "0:0"
    volumes: ["./data:/m/data", "./app.conf:/m/app.conf:ro", "` + dir + `/host:/m/host", "rows:/m/rows"]
  owner:
    image: 10.99.0.1:5000/box:1
    command: sleep 1d
    init: true
    user: "1000:1001"
    volumes: ["./data:/m/data", "./app.conf:/m/app.conf:ro"]
volumes: {rows: {}}
`
	if err := os.WriteFile(filepath.Join(dir, "shop/compose.yaml"), []byte(file), 0o644); err != nil {
		t.Fatal(err)
	}

	h := newLab(t, "brain").host("brain")
	h.registry()
	h.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	h.up("--allow-path", dir+"/host")
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	h.ltc("volume", "set", "--project", "shop", "--snapshots", "on")
	h.ltc("compose", "--project-directory", dir+"/shop", "up", "-d")
	sh := func(name, script string) string { return h.ltc("exec", name, "--", "sh", "-ec", script) }
	sh("root.shop", "cd /m; for d in data host rows; do echo x >$d/new; echo x >$d/given; busybox chown 1000:70 $d/given; done")

	look := func(project string) string {
		const list = "busybox stat -c '%n %u:%g %a' /m/* /m/*/*; cat /m/app.conf"
		return sh("root."+project, list) + sh("owner."+project, list)
	}
	want := look("shop")
	if !strings.Contains(want, "/m/data/own 0:0") || !strings.Contains(want, "/m/data/own 1000:1001") {
		t.Fatalf("the services should see different owners:\n%s", want)
	}

	h.ltc("volume", "backups", "passphrase", "--passphrase-file", dir+"/phrase")
	h.refuses("use --project shop", "volume", "backup", "root.shop", "--every", "@daily")
	h.ltc("volume", "backup", "--project", "shop")
	for name, flags := range map[string][]string{"now": nil, "saved": {"--backup", "latest"}} {
		t.Log(h.ltc(append([]string{"fork", "shop", name}, flags...)...))
		if got := look(name); got != want {
			t.Errorf("the fork %s has\n%swant\n%s", name, got, want)
		}
		sh("root."+name, "cd /m; rm data/new host/new rows/new")
		sh("owner."+name, "echo x >/m/data/more")
	}
	if got := look("shop"); got != want {
		t.Errorf("the parent has changed to\n%s", got)
	}
}

// A refresh must not leave a fork's apps with their old data.
func TestForkAfterItsParentHasConvertedADirectory(t *testing.T) {
	tier.Long(t, "data")
	t.Parallel()
	h := newLab(t, "brain").host("brain")
	h.up()
	h.bring("cluster/shop/box:1", boxImage(t))
	dir := h.folder("shop", map[string]string{
		"compose.yaml": `services: {db: {image: "cluster/shop/box:1", user: root, init: true, command: sleep 1d, volumes: [./data:/data]}}`,
		"data/log":     "",
	})
	h.ltc("compose", "--project-directory", dir, "up", "-d")

	// Neither of these forks has its apps at the moment.
	h.ltc("fork", "add", "shop", "down")
	h.ltc("compose", "-p", "down", "down")
	h.ltc("fork", "add", "shop", "failed")
	h.ltc("fork", "settings", "shop", "--scrub", "db=false")
	h.refuses("scrub", "fork", "refresh", "--yes", "failed")
	h.ltc("fork", "settings", "shop", "--scrub", "db=true")

	name := "first"
	h.ltc("fork", "add", "shop", name)
	for _, mode := range []string{"volume", "mount"} {
		up := []string{"compose", "--project-directory", dir, "up", "-d", "--directories", mode}
		if mode == "mount" {
			h.exportAsAdvised(up...)
		}
		h.ltc(up...)
		h.refuses("has moved the data of ./data", "fork", "refresh", "--yes", name)
		for _, other := range []string{"down", "failed"} {
			if mode == "volume" {
				h.refuses("has moved the data of ./data", "fork", "refresh", "--yes", other)
			} else { // the data is back where they have it from
				h.ltc("fork", "refresh", "--yes", other)
			}
		}

		name = "after-" + mode
		h.ltc("fork", "add", "shop", name)
		h.ltc("exec", "db.shop", "--", "sh", "-c", "printf "+mode+" >/data/log")
		h.ltc("fork", "refresh", "--yes", name)
		if got := h.ltc("exec", "db."+name, "--", "cat", "/data/log"); got != mode {
			t.Errorf("the fork %s has %q, want %q", name, got, mode)
		}
	}
}

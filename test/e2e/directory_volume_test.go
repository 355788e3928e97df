package e2e

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

// A mounted directory becomes a volume with all that is in it, stays one, and can be exported.
func TestDirectoryBecomesAVolume(t *testing.T) {
	tier.Long(t, "compose")
	t.Parallel()
	l := newLab(t, "brain")
	h := l.host("brain")
	h.registry()
	h.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	h.up()
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	dir := filepath.Join(t.TempDir(), "shop")
	l.run("sh", "-ec", `mkdir -p "$0/data/closed" && cd "$0" && echo rows >data/closed/table && ln data/closed/table data/link
		echo 'services: {db: {image: "10.99.0.1:5000/box:1", user: root, init: true, command: sleep 1d, volumes: [./data:/data]}}' >compose.yaml
		echo old >data/old && chown -R 4321:4321 . && chown -R 999:999 data/closed && chmod 2700 data/closed && chmod 600 data/old
		echo secret >data/roots && chmod 600 data/roots`, dir)
	compose := func(args ...string) []string { return append([]string{"compose", "--project-directory", dir}, args...) }

	inside := func(script, want string) {
		t.Helper()
		if got := strings.Join(strings.Fields(h.ltc("exec", "db.shop", "--", "sh", "-ec", script)), " "); got != want {
			t.Fatalf("%s: got %q, want %q", script, got, want)
		}
	}
	h.ltc(compose("up", "-d")...)

	// A copy that fails doesn't count, even after 'down'.
	if code, _, stderr := h.lattice(compose("up", "-d", "--directories", "volume")...); code == 0 || !strings.Contains(stderr, "unchanged") {
		t.Fatalf("a directory with a file that the service can't read: exit code %d, %s", code, stderr)
	}
	h.ltc(compose("down")...)
	h.ltc(compose("up", "-d")...)
	inside("echo mounted >/data/new; rm /data/roots", "")
	l.run("test", "-e", dir+"/data/new")

	h.ltc(compose("up", "-d", "--directories", "volume")...)
	inside("cd /data; cat new; busybox stat -c '%u %a %h' closed/table old; busybox stat -c %a closed; rm old; echo more >>link",
		"mounted 999 644 2 4321 600 1 2700")
	l.run("test", "-e", dir+"/data/old")
	if a := h.status("db.shop").App; a.PlacementRules.Cell != "" || a.HasGrants() {
		t.Errorf("the service is still tied to its cell: %+v", a.Spec)
	}
	h.ltc(compose("down", "-v")...)
	h.ltc(compose("up", "-d")...)
	inside("ls /data; cat /data/closed/table", "closed link new rows more")

	h.exportAsAdvised(compose("up", "-d", "--directories", "mount")...)
	h.ltc(compose("up", "-d", "--directories", "mount")...)
	inside("ls /data; cat /data/closed/table; echo back >/data/new", "closed link new rows more")
	l.run("grep", "-q", "back", dir+"/data/new")
	inside("cd /data; busybox stat -c '%u %a %h' closed/table new; busybox stat -c %a closed", "999 644 2 0 644 1 2700")
	l.run("test", "-e", dir+"/data.old/old")

	// The task of a command that was killed must not make its unfinished volume pass for the data.
	l.run("sh", "-c", `head -c 100M /dev/urandom >"$0"; chown 4321 "$0"`, dir+"/data/large")
	conversion := h.command(h.binary, compose("up", "-d", "--directories", "volume")...)
	if err := conversion.Start(); err != nil {
		t.Fatal(err)
	}
	eventually(t, long, "the copy has begun", func() string {
		isNew := func(v app.VolumeStatus) bool { return !v.Removing }
		return either(slices.ContainsFunc(h.volumes(), isNew), "there is no volume")
	})
	conversion.Process.Kill()
	conversion.Wait()
	h.ltc(compose("up", "-d")...)
	inside("cat /data/new; wc -c </data/large", "back 104857600")
}

// A service that is started during a conversion writes to the original, so the conversion must fail.
func TestStartDuringAConversion(t *testing.T) {
	tier.Long(t, "compose")
	t.Parallel()
	h := newLab(t, "brain").host("brain")
	h.up()
	h.bring("cluster/shop/box:1", boxImage(t))
	dir := h.folder("shop", map[string]string{
		"compose.yaml": `
services:
  db: {image: "cluster/shop/box:1", user: root, init: true, command: sleep 1d, volumes: [./data:/data]}
  web: {image: "cluster/shop/box:1", user: root, init: true, command: sleep 2d, volumes: [./data:/data]}`,
		"data/log": "",
	})
	compose := func(args ...string) []string { return append([]string{"compose", "--project-directory", dir}, args...) }
	h.ltc(compose("up", "-d")...)

	written := ""
	write := func() {
		t.Helper()
		written += "x"
		if got := h.ltc("exec", "db.shop", "--", "sh", "-c", "printf x >>/data/log; cat /data/log"); got != written {
			t.Fatalf("the file has %q, want %q", got, written)
		}
	}

	start := func() {
		h.ltc(compose("start", "db")...)
		write()
	}
	startAndStop := func() {
		start()
		h.ltc(compose("stop")...)
	}
	runTask := func() {
		written += "t"
		h.ltc("run", "--as", "db.shop", "--rm", "--", "sh", "-c", "printf t >>/data/log")
	}

	const (
		beforeTheCopy = "POST /api/v1/tasks"
		afterTheCopy  = "DELETE /api/v1/tasks/"
		atTheUpdate   = "PUT /api/v1/apps/"
	)
	convert := compose("up", "-d", "--directories", "volume")
	disturb := func(moment string, meanwhile func()) {
		t.Helper()
		out, err := h.ltcHeldAt(moment, "db.shop", meanwhile, convert...)
		if err == nil || !strings.Contains(out, "has run while its data was being copied") {
			t.Fatalf("the conversion, held at %s, ended with %v, want an error that names the writer:\n%s", moment, err, out)
		}
		h.ltc(compose("up", "-d")...)
		write()
	}

	disturb(beforeTheCopy, start)
	disturb(afterTheCopy, runTask)
	disturb(atTheUpdate, startAndStop)
	h.ltc(convert...) // it removes what the last attempt has left
	write()

	// A restore sets the volume aside, and an undo brings it back.
	undoArgs := func() []string {
		t.Helper()
		kept := slices.DeleteFunc(h.volumes(), func(v app.VolumeStatus) bool { return !v.IsSetAside() })
		if len(kept) == 0 {
			t.Fatal("no volume is set aside")
		}
		newest := slices.MaxFunc(kept, func(a, b app.VolumeStatus) int { return a.Replaced.At.Compare(b.Replaced.At) })
		return []string{"volume", "restore", "--force", "--undo", newest.ID}
	}
	awaitService := func() { h.running("db.shop", 1, func(string) bool { return true }) }
	h.setPassphrase()
	h.ltc("volume", "backup", "db.shop")
	backedUp := written
	write()
	h.ltc("volume", "restore", "--force", "db.shop", "latest")
	h.ltc(undoArgs()...)
	awaitService()
	write()

	// Restored data that has replaced the copy of a failed conversion is no leftover.
	mount := compose("up", "-d", "--directories", "mount")
	h.exportAsAdvised(mount...)
	h.ltc(mount...)
	disturb(afterTheCopy, runTask)
	h.ltc(undoArgs()...)
	h.refuses("would replace the data that was restored", convert...)
	write()
	h.run("grep", "-qx", written, dir+"/data/log")

	// Only a command that names the volume deletes it.
	h.ltc("compose", "-p", "shop", "down", "--volumes")
	h.ltc(compose("up", "-d")...)
	h.refuses("'ltc volume remove data.shop'", convert...)
	h.ltc("volume", "remove", "--force", "data.shop")

	// A restore that arrives during a conversion waits for it, and then keeps the converted data.
	var said strings.Builder
	restore := h.command(h.binary, "volume", "restore", "--force", "data.shop", "latest")
	restore.Stdout = &said
	restore.Stderr = &said
	queueRestore := func() {
		if err := restore.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { restore.Process.Kill() })
		eventually(t, 20*time.Second, "the restore waits", func() string {
			if out := h.ltc("operation", "list"); !strings.Contains(out, string(app.OperationWaiting)) {
				return out
			}
			return ""
		})
	}
	if out, err := h.ltcHeldAt(afterTheCopy, "db.shop", queueRestore, convert...); err != nil {
		t.Fatalf("a conversion with a restore behind it: %v\n%s", err, out)
	}
	if err := restore.Wait(); err != nil {
		t.Fatalf("the restore after the conversion: %v\n%s", err, &said)
	}

	converted := written
	written = backedUp
	awaitService()
	write()

	h.ltc(undoArgs()...)
	written = converted
	awaitService()
	write()
}

// An uploaded directory and file are only mounted once the user has exported what the service has written.
func TestUploadedCopyIsExportedAndMounted(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	h := newLab(t, "brain").host("brain")
	h.up()
	h.bring("cluster/shop/box:1", boxImage(t))
	dir := h.folder("shop", map[string]string{
		"compose.yaml": `
services:
  db: {image: "cluster/shop/box:1", user: root, init: true, command: sleep 1d, volumes: [./data:/data, ./app.db:/app.db]}`,
		"data/log": "", "data/deleted": "", "app.db": "",
	})
	compose := func(args ...string) []string { return append([]string{"compose", "--project-directory", dir}, args...) }
	mount := compose("up", "-d", "--directories", "mount")
	inside := func(script, want string) {
		t.Helper()
		got := h.ltc("exec", "db.shop", "--", "sh", "-ec", script+"; ls /data; cat /data/log /app.db")
		if got = strings.Join(strings.Fields(got), " "); got != want {
			t.Fatalf("%s: got %q, want %q", script, got, want)
		}
	}
	h.ltc(compose("up", "-d", "--directories", "copy")...)
	inside("echo a >/data/log; echo b >/app.db; mv /data/deleted /data/job", "job log a b")

	// These change nothing.
	h.refuses("ltc volume export data.shop", mount...)
	h.refuses("stop db.shop'", "volume", "export", "data.shop", dir+"/early")
	h.refuses("already exists", "volume", "export", "data.shop", dir+"/data")
	inside("true", "job log a b")
	if got := strings.Fields(h.run("ls", dir)); len(got) != 3 {
		t.Errorf("the project's directory has %q", got)
	}

	// An export needs no service, and an import reads it.
	h.ltc(compose("down")...)
	h.ltc("volume", "import", h.write("data.tar", h.ltc("volume", "export", "data.shop", "-")), "imported.shop")
	h.ltc("volume", "export", "imported.shop", dir+"/imported")
	h.run("grep", "-qx", "a", dir+"/imported/log")

	h.ltc(compose("up", "-d")...)
	h.exportAsAdvised(mount...)
	h.ltc(mount...)
	inside("echo c >>/data/log; echo d >>/app.db", "job log a c b d")
	h.run("sh", "-ec", `cd "$0"; grep -qx c data/log; grep -qx d app.db; test -e data.old/deleted`, dir)

	h.ltc(compose("down")...)
	h.refuses("without its data", "rollback", "--project", "shop", "1")
}

// After a restore on a new machine, a plain 'up' runs a mounted and a converted directory with their data.
func TestRestoredDirectoriesRunAfterUp(t *testing.T) {
	tier.Long(t, "compose")
	t.Parallel()
	l := newLab(t, "old", "new")
	h := l.host("old")
	h.up()
	h.bring("cluster/shop/box:1", boxImage(t))
	dir := h.folder("shop", map[string]string{
		"compose.yaml": `
services:
  db: {image: "cluster/shop/box:1", user: root, init: true, command: sleep 1d, volumes: [./data:/data, ./media:/media]}`,
		"data/log": "", "media/log": "",
	})
	up := []string{"compose", "--project-directory", dir, "up", "-d"}
	h.ltc(up...)
	h.ltc(append(up, "--directories", "volume", "--keep-mounted", "./media")...)
	h.ltc("exec", "db.shop", "--", "sh", "-ec", "printf rows >/data/log; printf photos >/media/log")

	backups := filepath.Join(l.dir, "offsite")
	h.ltc("volume", "backups", "location", backups)
	passphrase := h.setPassphrase()
	h.ltc("volume", "backup", "--cluster")
	h.ltc("down", "--delete-data")
	l.run("rm", "-r", dir)

	h = l.host("new")
	h.ltc("brain", "restore", backups, "--passphrase-file", passphrase)
	for _, when := range []string{"after the restore", "after down"} {
		h.ltc(up...)
		if got := h.ltc("exec", "db.shop", "--", "cat", "/data/log", "/media/log"); got != "rowsphotos" {
			t.Fatalf("%s, the service has %q", when, got)
		}
		h.ltc("compose", "--project-directory", dir, "down")
	}
}

var exportAdvice = regexp.MustCompile(`(?m)^ +((?:ltc|mv) .*)$`)

// exportAsAdvised runs a command that must refuse to mount directories, and then the commands that it prints.
func (h *host) exportAsAdvised(args ...string) {
	h.t.Helper()
	code, _, stderr := h.lattice(args...)
	if code == 0 || !strings.Contains(stderr, "ltc volume export") {
		h.t.Fatalf("%q: exit code %d, want a refusal that names an export:\n%s", args, code, stderr)
	}
	h.t.Log(stderr)

	for _, advice := range exportAdvice.FindAllStringSubmatch(stderr, -1) {
		switch words := strings.Fields(advice[1]); {
		case words[0] != "ltc":
			h.run(words[0], words[1:]...)
		case words[2] == "remove":
			h.ltc(append(words[1:], "--yes")...)
		default:
			h.ltc(words[1:]...)
		}
	}
}

// Once a host path and a directory of the project are volumes, nothing but their removal lets the service see the originals.
func TestConversionHolds(t *testing.T) {
	tier.Long(t, "compose")
	t.Parallel()
	l := newLab(t, "brain")
	h := l.host("brain")
	h.registry()
	h.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	srv := t.TempDir()
	h.up("--allow-path", srv)
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")

	dir := filepath.Join(t.TempDir(), "shop")
	l.run("sh", "-ec", `mkdir "$0" && cd "$0" && echo "$2" >compose.yaml && echo "SRV=$1" >.env
		mkdir -m 777 "$1/db" && touch "$1/db/log" "$1/file" && chmod 666 "$1/db/log" && chown 999:0 "$1/file"`, dir, srv, `
services:
  db:
    image: 10.99.0.1:5000/box:1
    user: root
    init: true
    command: sleep 1d
    environment: {WORD: "${WORD:-none}"}
    volumes: ["./data:/data", "${SRV}/db:/db", "${SRV}/media:/media", "${SRV}/file:/file"]`)
	compose := func(args ...string) []string { return append([]string{"compose", "--project-directory", dir}, args...) }
	says := func(wantsSuccess bool, want string, args ...string) {
		t.Helper()
		if code, stdout, stderr := h.lattice(args...); (code == 0) != wantsSuccess || !strings.Contains(stdout+stderr, want) {
			t.Fatalf("%q: exit code %d, want %q in:\n%s%s", args, code, want, stdout, stderr)
		}
	}

	written := ""
	write := func(text, word string) {
		t.Helper()
		written += text
		script := "for d in data db media; do printf " + text + " >>/$d/log; cat /$d/log; done; printf $WORD"
		if got := h.ltc("exec", "db.shop", "--", "sh", "-ec", script); got != strings.Repeat(written, 3)+word {
			t.Fatalf("got %q, want %q in all three files, and %s", got, written, word)
		}
	}

	h.ltc(compose("up", "-d")...)
	says(true, srv+"/media on cell", compose("up", "-d", "--directories", "volume", "--dry-run")...)
	write("a", "none")
	says(true, "isn't a directory", compose("up", "-d", "--directories", "volume", "--keep-mounted", srv+"/media")...)
	write("b", "none")
	h.ltc("env", "set", "--project", "shop", "WORD=new")
	write("c", "new")
	h.ltc("rollback", "db.shop", "1")
	write("d", "none")
	h.ltc(compose("down", "-v")...)
	h.ltc("rollback", "--project", "shop", "1")
	write("e", "none")
	h.ltc(compose("down")...)
	h.ltc(compose("up", "-d")...)
	write("f", "new")
	says(false, "outdated files", "create", "other.shop", "10.99.0.1:5000/box:1", "-v", srv+"/db:/db")
	l.run("sh", "-ec", `test "$(cat "$0/data/log" "$1/db/log" "$1/media/log")" = aaabcdef`, dir, srv)

	h.exportAsAdvised(compose("up", "-d", "--directories", "mount")...)
	h.ltc(compose("up", "-d", "--directories", "mount")...)
	write("g", "new")
	l.run("grep", "-qx", written, srv+"/db/log")
	h.ltc(compose("down")...)
	says(false, "without its data", "rollback", "--project", "shop", "2")
}

// What services write to a file, and to a directory inside another, goes with them from mounts to copies and back.
func TestNestedDirectoriesAndFilesKeepTheirData(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	l := newLab(t, "brain")
	h := l.host("brain")
	h.registry()
	h.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	h.up()
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")

	top := t.TempDir()
	l.run("sh", "-ec", `cd "$0" && mkdir first && echo "$1" >first/compose.yaml && cp -r first second && touch first/app.db`, top, `
name: shop
x-box: &box {image: "10.99.0.1:5000/box:1", user: root, init: true, command: sleep 1d}
services:
  db: {<<: *box, volumes: [./data:/data, ./app.db:/app.db]}
  web: {<<: *box, volumes: [./data/uploads:/uploads]}`)

	in := func(checkout string, args ...string) []string {
		return append([]string{"compose", "--project-directory", filepath.Join(top, checkout)}, args...)
	}
	refused := func(want string, args []string) {
		t.Helper()
		if code, _, stderr := h.lattice(args...); code == 0 || !strings.Contains(stderr, want) {
			t.Fatalf("%q: exit code %d, want %q in:\n%s", args, code, want, stderr)
		}
	}

	written := ""
	write := func(text string) {
		t.Helper()
		written += text
		h.ltc("exec", "web.shop", "--", "sh", "-ec", "printf "+text+" >>/uploads/log")
		got := h.ltc("exec", "db.shop", "--", "sh", "-ec", "printf "+text+" >>/app.db; cat /app.db /data/uploads/log")
		if got != written+written {
			t.Fatalf("got %q, want %q in both files", got, written)
		}
	}

	h.ltc(in("first", "up", "-d")...)
	write("a")
	refused("shop stop", in("first", "up", "-d", "--directories", "copy"))
	h.ltc(in("first", "down")...)
	refused("--leave-data ./data", in("second", "up", "-d"))

	h.ltc(in("first", "up", "-d", "--directories", "copy")...)
	write("b")
	h.ltc(in("second", "up", "-d", "--yes")...)
	write("c")
	h.exportAsAdvised(in("first", "up", "-d", "--yes", "--directories", "mount")...)
	h.ltc(in("first", "up", "-d", "--yes", "--directories", "mount")...)
	write("d")
	l.run("grep", "-qx", written, filepath.Join(top, "first/app.db"))
}

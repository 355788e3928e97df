package e2e

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/s3test"
	"lattice/test/tier"
)

// setPassphrase makes backups of volumes possible, and returns the file with their passphrase.
func (h *host) setPassphrase() string {
	h.t.Helper()
	file := filepath.Join(h.t.TempDir(), "passphrase")
	h.ltc("volumes", "backups", "passphrase", "--save-to", file)
	return file
}

// serveS3 makes an S3 server available on port 9000 of h, and returns its address for the test itself.
func (h *host) serveS3() string {
	address := s3test.Start(h.t)
	ln, err := h.in.Listen(":9000")
	if err != nil {
		h.t.Fatal(err)
	}

	server := &http.Server{Handler: proxyTo("http", address)}
	h.t.Cleanup(func() { server.Close() })
	go server.Serve(ln)
	return address
}

// TestFireDrill follows docs/tutorials/fire-drill.md: three machines are lost, and one with another name and address replaces them.
func TestFireDrill(t *testing.T) {
	tier.Long(t, "data")
	t.Parallel()
	const page = "tutorials/fire-drill.md"
	l := newLab(t, "lab-1", "lab-2", "lab-3", "spare", "offsite")
	s3 := l.host("offsite").serveS3()
	work := filepath.Join(l.dir, "work")
	l.run("sh", "-ec", `mkdir -p "$0/bin" "$0/shop"; cd "$0"; ln -s "$1" bin/ltc; ln -s "$1" bin/lattice
		printf '[default]\naws_access_key_id=%s\naws_secret_access_key=%s\n' "$2" "$3" >s3-key`, work, l.binary, s3test.User, s3test.Secret)

	shell := func(where, script string) *exec.Cmd {
		cmd := l.host(cmp.Or(where, "lab-1")).command("bash", "-eo", "pipefail", "-c", script)
		cmd.Dir = work
		cmd.Env = append(cmd.Env, "PATH="+work+"/bin:"+os.Getenv("PATH"))
		return cmd
	}
	run := func(where, script string, want ...string) {
		t.Helper()
		step{where: where, run: script, want: want}.try(t, page, shell)
	}

	old := l.host("lab-1")
	try(t, page, shell, "The cluster")
	old.bring("box:1", boxImage(t))
	run("lab-1", "ltc cell token >token")
	for _, name := range []string{"lab-2", "lab-3"} {
		run(name, "lattice cell --detach --token-file token --join "+old.addr)
	}

	run("lab-1", "ltc cell drain lab-1") // so that the volume is on another machine than the directories
	old.ltc("create", "db.shop", "cluster/box:1", "--no-routes", "--no-check", "-v", "data:/data", "--stop-grace", "1s",
		"--", "sh", "-c", "cat /data/file >>/data/starts || echo empty >>/data/starts; exec sleep 9999")
	run("lab-1", "ltc cell undrain lab-1; ltc exec db.shop -- sh -c 'echo precious >/data/file'")
	try(t, page, shell, "Something to lose", "Back up")
	run("spare", "lattice brain restore s3://lab/backups --s3-endpoint http://10.99.0.5:9000 --s3-credentials s3-key "+
		"--passphrase-file passphrase; "+
		"lattice down --delete-data", "…Only the brain was restored…lab-1…")

	for _, h := range l.hosts[:3] {
		h.ltc("down", "--delete-data")
	}
	run("lab-1", "rm -r shop")
	restored := l.run("env", "AWS_ACCESS_KEY_ID="+s3test.User, "AWS_SECRET_ACCESS_KEY="+s3test.Secret, "restic", "--no-cache", "--no-lock",
		"-r", fmt.Sprintf("s3:http://%s/lab/backups/projects/shop", s3), "-p", work+"/passphrase",
		"dump", "--tag", "volume=db.shop/data/0", "latest", "/data/file")
	if strings.TrimSpace(restored) != "precious" {
		t.Errorf("restic alone gets %q", restored)
	}

	stored := s3test.Content(t, s3)
	for _, secret := range []string{"precious", "db.shop", "Welcome to the shop", strings.TrimSpace(l.run("cat", work+"/passphrase"))} {
		if strings.Contains(stored, secret) {
			t.Errorf("the backups have %q in plain text", secret)
		}
	}

	try(t, page, shell, "After the fire")
	h := l.host("spare")
	eventually(t, time.Minute, "the database has only ever started on its data", func() string {
		if _, out, errs := h.lattice("exec", "db.shop", "--", "cat", "/data/starts"); out != "empty\nprecious\n" {
			return "got " + out + errs
		}
		return ""
	})
	if v := h.volume("db.shop/data/0"); v.Cell != "spare" || v.State != app.VolumeInUse || v.LastBackup.IsZero() {
		t.Errorf("got %+v", v)
	}

	run("spare", "ltc env set --project shop GREETING=hello; ltc exec web.shop -- sh -c 'echo $GREETING'", "hello")
	try(t, page, shell, "Carry on")
	run("spare", "ltc cell token >token")
	run("lab-2", "lattice cell --detach --token-file token --join "+h.addr)
}

// TestRestoreAsAService restores a cluster on a machine that has the name of the lost one.
func TestRestoreAsAService(t *testing.T) {
	tier.Long(t, "machines")
	t.Parallel()
	m := newLab(t, "m1").host("m1").boot()
	saveImage(t, filepath.Join(m.root, "root/box.tar"), "box:1", boxImage(t))
	m.write("/root/compose.yaml", `{name: shop, volumes: {data: {}},
services: {db: {image: "cluster/box:1", user: root, init: true, command: sleep 1d, volumes: ["data:/data"]}}}`)
	m.sh(`cd /root; ./lattice install up; ltc image push box.tar; ltc compose up -d --wait
		ltc exec db.shop -- sh -c 'echo precious >/data/file'
		ltc volume backups passphrase --save-to passphrase
		ltc volume backups location /srv/backups
		ltc volume backup --cluster
		lattice uninstall --delete-data`)

	has(t, m.sh("cd /root; ./lattice brain restore /srv/backups --passphrase-file passphrase --install"), "with 1 of 1 app")
	has(t, m.sh("systemctl is-enabled lattice; ltc exec db.shop -- cat /data/file"), "enabled", "precious")
	m.sh(`cmp /root/compose.yaml /var/lib/lattice/cell/restored-files/shop/root/compose.yaml
		ltc volume backup db.shop; lattice uninstall --delete-data`)
}

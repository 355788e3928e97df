package e2e

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/node/replica/backup"
	"lattice/test/tier"
)

const secretsCompose = `
name: shop
services:
  db:
    image: 10.99.0.1:5000/box:1
    environment: {PASSWORD_FILE: /run/secrets/password}
    command: sh -c 'test -n "$$(cat $$PASSWORD_FILE)" && echo opened && exec sleep 1d'
    secrets: [password, {source: password, target: /etc/db/key, uid: "1000", mode: 0400}]
  web: {image: "10.99.0.1:5000/box:1"}
secrets: {password: {file: password.txt}}
`

// TestSecretsStaySecret looks for a secret, after it was used, wherever it could have got to.
func TestSecretsStaySecret(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	l, h, _ := cluster(t, "c1")
	h.registry()
	h.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	dir := t.TempDir()
	values := []string{"hush-" + rand.Text(), "hush-" + rand.Text()}
	if err := os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(secretsCompose), 0o600); err != nil {
		t.Fatal(err)
	}

	for i, value := range values {
		if err := os.WriteFile(filepath.Join(dir, "password.txt"), []byte(value), 0o600); err != nil {
			t.Fatal(err)
		}

		h.ltc("apply", "-f", dir)
		if got := h.ltc("exec", "db.shop", "--", "cat", "/run/secrets/password", "/etc/db/key"); got != value+value {
			t.Errorf("the container has %q, want %q twice", got, value)
		}
		if now := h.status("db.shop").App.Revision; now != uint64(i+1) {
			t.Errorf("after value %d the app is at revision %d", i, now)
		}
	}

	if out := h.ltc("exec", "db.shop", "--", "ls", "-ln", "/etc/db/key", "/run/secrets/password"); !strings.Contains(out,
		"-r--------    1 1000     0") || !strings.Contains(out, "-r--r--r--    1 0        0") {
		t.Errorf("owners and modes:\n%s", out)
	}
	if code, out, _ := h.lattice("exec", "web.shop", "--", "ls", "/run/secrets"); code == 0 {
		t.Errorf("an app without secrets has %s", out)
	}

	// All that shows or copies something, into the directory that is searched.
	passphrase := filepath.Join(h.home(), "passphrase")
	saved := filepath.Join(l.dir, "saved")
	if err := os.WriteFile(passphrase, []byte("correct horse"), 0o600); err != nil {
		t.Fatal(err)
	}

	h.ltc("backup", "--passphrase-file", passphrase, saved)
	unpackBackup(t, saved)
	h.ltc("cluster", "support-bundle", "-o", filepath.Join(l.dir, "bundle.tar.gz"))
	l.run("tar", "-C", l.dir, "-xzf", filepath.Join(l.dir, "bundle.tar.gz"))
	viewer := strings.TrimSpace(h.ltc("user", "add", "vic"))
	var shown bytes.Buffer

	for _, path := range []string{"/apps", "/apps/db.shop", "/apps/db.shop/revisions",
		"/apps/db.shop/logs?lines=-1", "/events?lines=-1", "/secrets", "/cells", "/store", "/debug-logs?lines=-1"} {
		for _, token := range []string{viewer, h.token()} {
			_, body, err := h.request("GET", "/api/v1"+path, "", token)
			if err != nil {
				t.Errorf("GET %s: %v", path, err)
			}
			shown.WriteString(body)
		}
	}

	if err := os.WriteFile(filepath.Join(l.dir, "shown"), shown.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, value := range values {
		for _, where := range l.placesOf(value) {
			t.Errorf("a secret is in %s", where)
		}
	}
	planted := filepath.Join(l.host("c1").data(), "planted")
	if err := os.WriteFile(planted, []byte("x"+values[1]), 0o600); err != nil {
		t.Fatal(err)
	}
	if found := l.placesOf(values[1]); !slices.Equal(found, []string{planted}) {
		t.Errorf("a planted secret is found in %v", found)
	}

	h.ltc("remove", "db.shop", "web.shop")
	h.ltc("secret", "remove", "password.shop")
	eventually(t, time.Minute, "the cell has deleted its copy", func() string {
		left, err := os.ReadDir(filepath.Join(l.host("c1").data(), "cell", "secrets"))
		if err != nil || len(left) > 0 {
			return errString(errors.Join(err, app.Invalid("%v", left)))
		}
		return ""
	})
}

// unpackBackup writes what an encrypted backup contains next to it.
func unpackBackup(t *testing.T, file string) {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	content, err := backup.Decrypt(f, func() (string, error) { return "correct horse", nil })
	if err != nil {
		t.Fatal(err)
	}

	z, err := gzip.NewReader(content)
	if err != nil {
		t.Fatal(err)
	}

	archive, err := io.ReadAll(z)
	if err == nil {
		err = os.WriteFile(file+".tar", archive, 0o600)
	}
	if err != nil || !bytes.Contains(archive, []byte("brain.db")) {
		t.Fatalf("the backup has %d bytes: %v", len(archive), err)
	}
}

// placesOf returns the files on disk, and the processes, that contain a secret.
func (l *lab) placesOf(secret string) (found []string) {
	forms := []string{secret, base64.StdEncoding.EncodeToString([]byte(secret)), hex.EncodeToString([]byte(secret))}
	search := func(path string) {
		content, _ := os.ReadFile(path) // the file or process may be gone
		if slices.ContainsFunc(forms, func(form string) bool { return bytes.Contains(content, []byte(form)) }) {
			found = append(found, path)
		}
	}

	for _, root := range []string{l.dir, "/run/lattice"} {
		err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			var at unix.Statfs_t
			switch {
			case errors.Is(err, fs.ErrNotExist):
				return nil
			case err != nil:
				return err
			case d.IsDir() && unix.Statfs(path, &at) == nil && at.Type == unix.TMPFS_MAGIC:
				return fs.SkipDir // not on a disk
			case d.Type().IsRegular():
				search(path)
			}

			return nil
		})
		if err != nil {
			l.t.Error(err)
		}
	}

	for _, pattern := range []string{"/proc/[0-9]*/cmdline", "/proc/[0-9]*/environ"} {
		files, err := filepath.Glob(pattern)
		if err != nil {
			l.t.Error(err)
		}
		for _, f := range files {
			search(f)
		}
	}
	return found
}

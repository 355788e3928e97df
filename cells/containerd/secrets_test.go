package containerd_test

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
	"lattice/cells"
	"lattice/test/tier"
)

func TestSecrets(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	const secret = "correct horse"
	file := func(path, mode, user string) cells.SecretFile {
		return cells.SecretFile{SecretFile: app.SecretFile{Secret: "key", Path: path, Mode: mode, User: user}, Content: []byte(secret)}
	}

	d := describe(t, cfg, r, "secrets", func(s *cells.Spec) {
		s.Env = append(s.Env, "KEY="+secret)
		s.User = "alice"
		s.ReadOnly = true
		s.Tmpfs = []string{"/run"}
		s.Secrets = []cells.SecretFile{
			file("/run/secrets/key", "0444", ""), file("/etc/app/key", "0400", "alice"), file("/root/key", "440", "7:8"),
		}
	}, "/run/secrets/key", "/etc/app/key", "/root/key")

	want := map[string]string{"/run/secrets/key": "0:0 -r--r--r--", "/etc/app/key": "1000:1000 -r--------", "/root/key": "7:8 -r--r-----"}
	if !maps.Equal(d.Owners, want) {
		t.Errorf("got %v, want %v", d.Owners, want)
	}

	for path, readable := range map[string]bool{"/run/secrets/key": true, "/etc/app/key": true, "/root/key": false} {
		code, out, err := r.ExecSync(t.Context(), "secrets", []string{"/bin/app", "cat", path})
		if err != nil || (code == 0) != readable || strings.Contains(out, secret) != readable {
			t.Errorf("%s: got %d %q, %v", path, code, out, err)
		}
		if code, _, _ := r.ExecSync(t.Context(), "secrets", []string{"/bin/app", "write", path, "x"}); code == 0 {
			t.Errorf("%s is writable", path)
		}
	}

	if _, out, err := r.ExecSync(t.Context(), "secrets",
		[]string{"/bin/app", "cat", "/proc/self/environ"}); !strings.Contains(out, "KEY="+secret) {
		t.Errorf("a command's environment is %q, %v; want the container's", out, err)
	}

	err := filepath.WalkDir(cfg.Root, func(path string, e fs.DirEntry, err error) error {
		var b []byte
		if err == nil && e.Type().IsRegular() {
			b, err = os.ReadFile(path)
		}
		if errors.Is(err, fs.ErrNotExist) && path != cfg.Root { // containerd deletes unused snapshots in the background
			return nil
		}

		if strings.Contains(string(b), secret) {
			t.Errorf("%s contains the secret", path)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	if err := r.Remove(t.Context(), "secrets"); err != nil {
		t.Fatal(err)
	}

	mounts, err := os.ReadFile("/proc/self/mountinfo")
	left, _ := os.ReadDir(filepath.Join(cfg.State, "secrets"))
	if err != nil || len(left) > 0 || strings.Contains(string(mounts), cfg.State+"/secrets") {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

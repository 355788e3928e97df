package backup

import (
	"archive/tar"
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/auth"
	"lattice/node/config"
	"lattice/node/replica/quorum"
	"lattice/node/replica/state"
	"lattice/node/run"
	"lattice/store"
)

// newBrainDir makes a brain's directory with one app, and returns its configuration
// and the ID of its store.
func newBrainDir(t *testing.T) (config.BrainConfig, string) {
	t.Helper()
	cfg := config.BrainConfig{Common: config.Common{DataDir: t.TempDir(), Advertise: "127.0.0.1"}, API: ":7443", Domain: "lab"}
	dir := filepath.Join(cfg.DataDir, "brain")
	s, err := store.Open(filepath.Join(dir, storeFile))
	if err != nil {
		t.Fatal(err)
	}

	_, err1 := auth.OpenCA(s)
	_, err2 := auth.OpenSecrets(s)
	saved, err3 := state.NewCopy(s)
	if err := errors.Join(err1, err2, err3, saved.Save(dir)); err != nil {
		t.Fatal(err)
	}

	a := app.App{Name: "web", AppStatus: app.AppStatus{Revision: 1}}
	if err := errors.Join(
		s.Commit(app.StoreChange{PutApps: []app.App{a}, PutRevisions: []app.Revision{{App: a}}}), s.Close(),
		os.MkdirAll(filepath.Join(dir, "events"), 0o700),
		os.WriteFile(filepath.Join(dir, "events", "1"), []byte("once upon a time\n"), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	return cfg, s.ID()
}

func backupOf(t *testing.T, cfg config.BrainConfig) []byte {
	t.Helper()
	var b bytes.Buffer
	if _, err := Write(t.Context(), cfg, "v1", true, &b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestBackupAndRestore(t *testing.T) {
	cfg, id := newBrainDir(t)
	saved := backupOf(t, cfg)
	other := config.Common{DataDir: t.TempDir()}
	done, err := Restore(other, bytes.NewReader(saved), false)
	if err != nil || done.Apps != 1 || done.Domain != "lab" || done.Version != "v1" || done.PreviousDir != "" {
		t.Fatalf("%+v %v", done, err)
	}

	for _, name := range []string{"store.key", "ca.crt", "events/1"} {
		want, err1 := os.ReadFile(filepath.Join(cfg.DataDir, "brain", name))
		got, err2 := os.ReadFile(filepath.Join(other.DataDir, "brain", name))
		if err := errors.Join(err1, err2); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s is another one: %v", name, err)
		}
	}

	err = filepath.WalkDir(other.DataDir, func(path string, d fs.DirEntry, err error) error {
		if info, _ := d.Info(); err == nil && info.Mode().Perm()&0o077 != 0 && path != other.DataDir {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
		return err
	})

	s, err2 := store.Open(filepath.Join(other.DataDir, "brain", storeFile))
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	if s.ID() == id {
		t.Error("the store has its old ID: cells would stop what is newer than the backup")
	}
}

func TestRestoreRefuses(t *testing.T) {
	cfg, id := newBrainDir(t)
	saved := backupOf(t, cfg)
	if _, err := Restore(cfg.Common, bytes.NewReader(saved), false); !errors.Is(err, app.ErrExists) {
		t.Errorf("over a brain: %v", err)
	}
	release, err := run.LockDir(cfg.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Restore(cfg.Common, bytes.NewReader(saved), true); err == nil {
		t.Error("restored under a running brain")
	}
	release()

	// Whatever is wrong with the file, what is there stays as it is.
	damaged := slices.Clone(saved)
	damaged[len(damaged)/2] ^= 0xff
	for what, b := range map[string][]byte{"empty": nil, "no backup": []byte("hello"), "cut off": saved[:len(saved)-20], "damaged": damaged} {
		if _, err := Restore(cfg.Common, bytes.NewReader(b), true); err == nil {
			t.Errorf("%s: restored", what)
		}
		left, _ := filepath.Glob(filepath.Join(cfg.DataDir, "*"))
		hidden, _ := filepath.Glob(filepath.Join(cfg.DataDir, ".restore*"))
		if len(left) != 2 || len(hidden) != 0 { // brain and lock
			t.Errorf("%s: left %v %v", what, left, hidden)
		}
	}

	s, err := store.Open(filepath.Join(cfg.DataDir, "brain", storeFile))
	if err != nil || s.ID() != id {
		t.Fatal("the brain has changed", err)
	}
	s.Close()

	done, err := Restore(cfg.Common, bytes.NewReader(saved), true)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(done.PreviousDir, storeFile)); err != nil {
		t.Error("what was there is not put aside:", err)
	}
}

// FuzzRestore gives Restore what nobody wrote: it may refuse, and must not
// touch anything outside of its directory.
func FuzzRestore(f *testing.F) {
	f.Add([]byte("\x1f\x8b"), uint64(1))
	f.Fuzz(func(t *testing.T, b []byte, seed uint64) {
		cfg, _ := newBrainDir(t)
		saved := backupOf(t, cfg)
		r := rand.New(rand.NewPCG(seed, 1))
		for range r.IntN(8) {
			saved[r.IntN(len(saved))] = byte(r.Uint32())
		}

		outside := t.TempDir()
		for _, in := range [][]byte{b, saved, append(slices.Clone(saved), b...)} {
			dir := filepath.Join(outside, "data")
			_, _ = Restore(config.Common{DataDir: dir}, bytes.NewReader(in), true)
		}

		if all, _ := os.ReadDir(outside); len(all) > 1 {
			t.Errorf("wrote %v", all)
		}
	})
}

func TestNewerBackupsAreRefused(t *testing.T) {
	for _, info := range []string{`{"format":99,"version":"7.1.0"}`, `{"format":2,"schema":99,"version":"7.1.0"}`} {
		var b bytes.Buffer
		w := tar.NewWriter(&b)
		if err := errors.Join(addFile(w, backupInfoFile, []byte(info)), addFile(w, storeFile, nil), w.Close()); err != nil {
			t.Fatal(err)
		}

		_, err := Restore(config.Common{DataDir: t.TempDir()}, &b, false)
		if err == nil || !strings.Contains(err.Error(), "restore it with version 7.1.0 or later") {
			t.Errorf("%s: got %v, want the version to use", info, err)
		}
	}
}

func TestRestoreOpensNoCluster(t *testing.T) {
	cfg, _ := newBrainDir(t)
	bindingIn := func(dataDir string) string { return filepath.Join(dataDir, "brain", quorum.BindingFile) }
	if err := os.WriteFile(bindingIn(cfg.DataDir), []byte("the backup's"), 0o600); err != nil {
		t.Fatal(err)
	}
	saved := backupOf(t, cfg)
	if err := os.WriteFile(bindingIn(cfg.DataDir), []byte("the machine's"), 0o600); err != nil {
		t.Fatal(err)
	}

	for dataDir, want := range map[string]string{cfg.DataDir: "the machine's", t.TempDir(): "the backup's"} {
		if _, err := Restore(config.Common{DataDir: dataDir}, bytes.NewReader(saved), true); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(bindingIn(dataDir)); string(got) != want {
			t.Errorf("got %q and %v, want %s binding", got, err, want)
		}
	}
}

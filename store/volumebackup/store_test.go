package volumebackup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/internal/restic"
	"lattice/test/tier"
)

const passphrase = "correct horse battery"

func idOf(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

func request(h http.Handler, line string, body []byte) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(line, " ")
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(method, path, bytes.NewReader(body)))
	return w
}

func newBackup(second int64) app.VolumeBackup {
	return app.VolumeBackup{Volume: app.VolumeKey{App: "db.shop", Name: "data"}, Project: "shop", At: time.Unix(second, 0).UTC()}.Named()
}

// upload does what a cell does.
func upload(a *Access, b app.VolumeBackup, content []byte) error {
	args := []string{"backup", "--stdin", "--tag", strings.Join(Tags(b), ",")}
	cell := restic.Repository{Handler: a, Password: a.Password}
	return a.Explain(cell.Run(a.Context(), restic.Command{Args: args, Stdin: bytes.NewReader(content)}))
}

func TestLifeOfARepository(t *testing.T) {
	tier.Long(t, "data")
	t.Parallel()
	cfg := newDirectory(t, nil)
	ctx := t.Context()
	s := open(t, cfg)
	dir := filepath.Join(cfg.Location, "projects/shop")
	content := random(300_000)
	if _, err := s.Append(ctx, "shop", 1, true); !errors.Is(err, app.ErrNoBackupPassphrase) {
		t.Errorf("without a passphrase: %v", err)
	}
	must(0, s.SetPassphrase(ctx, passphrase))(t)
	must(0, s.files().put(ctx, "projects/shop/keys/"+idOf([]byte("{}")), strings.NewReader("{}"), 2))(t) // of an init that was interrupted

	a := must(s.Append(ctx, "shop", 2, true))(t)
	must(0, errors.Join(upload(a, newBackup(1), content), upload(a, newBackup(2), random(2<<20))))(t)
	if all, locks := must(s.List(ctx))(t), must(os.ReadDir(filepath.Join(dir, lockFiles)))(t); len(all) > 0 || len(locks) != 1 {
		t.Errorf("before the commit, there are the backups %v and the locks %v", all, locks)
	}
	if saved, err := a.Commit([]app.VolumeBackup{newBackup(1), newBackup(3)}); err == nil || len(saved) > 0 {
		t.Errorf("a set that is incomplete was saved: %v", saved)
	}
	saved := must(a.Commit([]app.VolumeBackup{newBackup(1), newBackup(2)}))(t)

	// The second cell of a backup isn't held up by a check that waits for the first.
	waiting, giveUp := context.WithTimeout(ctx, time.Minute)
	checked := make(chan error)
	go func() { checked <- s.Check(waiting, "shop") }()
	time.Sleep(100 * time.Millisecond)
	must(s.Append(waiting, "shop", 1, false))(t).Close()
	if s.NeedsUpkeep("shop", time.Now().Add(checkInterval)) {
		t.Error("upkeep would wait for the backup, instead of turning to another project")
	}
	giveUp()
	<-checked
	a.Close()

	// Another cluster finds them with the passphrase, and only with that.
	other := open(t, cfg)
	if err := other.SetPassphrase(ctx, "another passphrase"); !errors.Is(err, app.ErrInvalid) || other.HasPassphrase() {
		t.Errorf("with another passphrase: %v", err)
	}
	must(0, other.SetPassphrase(ctx, passphrase))(t)
	if all := must(other.List(ctx))(t); len(all) != 2 || all[0] != saved[1] || all[1] != saved[0] {
		t.Errorf("got %+v, want %+v", all, saved)
	}

	must(0, s.Remove(ctx, saved[1], true))(t)
	left := writeFile(t, filepath.Join(dir, "index", "."+idOf(nil)+"-1"), content)
	must(0, s.Upkeep(ctx, "shop", time.Now()))(t)
	if _, err := os.Stat(left); err == nil || s.sizeOf(ctx, s.repository("shop")) > 1<<20 || s.NeedsUpkeep("shop", time.Now()) {
		t.Errorf("it wasn't pruned: %+v", s.Repositories())
	}
	alone := exec.Command("restic", "--no-cache", "-r", dir, "dump", "latest", "stdin")
	alone.Env = append(os.Environ(), "RESTIC_PASSWORD="+passphrase)
	if got := must(alone.Output())(t); !bytes.Equal(got, content) {
		t.Errorf("restic alone gets %d other bytes", len(got))
	}

	for _, e := range must(s.files().list(ctx, "projects/shop/data", true))(t) {
		file := filepath.Join(dir, dataFiles, e.name)
		if e.size > 200_000 {
			data := must(os.ReadFile(file))(t)
			data[1000]++
			writeFile(t, file, data)
		}
	}

	must(0, s.Upkeep(ctx, "shop", time.Now().Add(checkInterval)))(t)
	if r := s.Repositories(); len(r) != 1 || !strings.Contains(r[0].Error, "restic check") || !r[0].CheckedAt.IsZero() ||
		!s.MayBeDamaged("shop") {
		t.Errorf("one wrong byte goes unnoticed: %+v", r)
	}

	must(0, os.Remove(filepath.Join(dir, configFile)))(t)
	if _, err := s.Append(ctx, "shop", 1, true); err == nil || len(must(os.ReadDir(filepath.Join(dir, keyFiles)))(t)) != 2 {
		t.Errorf("a repository without its config is started again: %v", err)
	}

	// Nothing is written to a location that has lost its repositories, not even for a new project or after a check.
	must(0, errors.Join(os.RemoveAll(dir), os.Remove(filepath.Join(s.Location(), formatFile))))(t)
	for _, project := range []string{"shop", "bank"} {
		_ = s.Check(ctx, project)
		if _, err := s.Append(ctx, project, 1, true); !errors.Is(err, errMissing) || len(must(s.files().list(ctx, "", true))(t)) > 0 {
			t.Fatalf("a backup of %s into an empty location: %v", project, err)
		}
	}
	for _, err := range []error{
		s.SetPassphrase(ctx, newPassphrase), s.ChangePassphrase(ctx, newPassphrase, noProgress), s.Relocate(ctx, moveTo(newDirectory(t, nil))),
	} {
		if !errors.Is(err, errMissing) {
			t.Errorf("a change while the repository is missing: %v", err)
		}
	}

	must(0, s.StartOver(ctx))(t)
	must(s.Append(ctx, "shop", 1, true))(t).Close()
}

func TestTheStateIsOnlySavedWhole(t *testing.T) {
	tier.Long(t, "data")
	t.Parallel()
	var l line
	cfg := newS3(t, &l)
	ctx := t.Context()
	content := random(2 << 20)
	s := open(t, cfg)
	must(0, s.SetPassphrase(ctx, passphrase))(t)

	save := func(second int64, content []byte, end error) error {
		_, err := s.SaveState(ctx, app.VolumeBackup{State: true, At: time.Unix(second, 0)}.Named(), true, func(w io.Writer) error {
			_, err := w.Write(content)
			return errors.Join(err, end)
		})
		return err
	}

	l.delay.Store(int64(2 * time.Millisecond))
	must(0, save(1, content, nil))(t)
	if err := save(2, content[:100], io.ErrShortWrite); !errors.Is(err, io.ErrShortWrite) {
		t.Errorf("when writing it fails: %v", err)
	}

	s.at.Load().files = watched{s.at.Load().files.(watched).files, time.Second}
	l.left.Store(1 << 20)
	if err := save(3, random(4<<20), nil); err == nil || !strings.Contains(err.Error(), "stalled") {
		t.Errorf("when the server stalls: %v", err)
	}

	l.left.Store(1 << 60)
	early := must(OpenWithoutBrain(cfg, passphrase))(t).ReadState(ctx, "", time.Unix(0, 0), nil)
	if early == nil || !strings.Contains(early.Error(), "the oldest is from") {
		t.Errorf("a time before the first backup: %v", early)
	}
	must(0, must(OpenWithoutBrain(cfg, passphrase))(t).ReadState(ctx, "", time.Time{}, func(_ app.VolumeBackup, r io.Reader) error {
		got, err := io.ReadAll(r)
		if !bytes.Equal(got, content) {
			t.Errorf("got %d other bytes", len(got))
		}
		return err
	}))(t)
}

func TestACellCanOnlyAdd(t *testing.T) {
	s := open(t, newDirectory(t, nil))
	ctx := t.Context()
	old := []byte("old")
	fresh := []byte("new")
	a := s.newAccess(ctx, s.repository("shop"), appending)
	a.onlyKey = idOf(fresh)
	a.snapshots = map[string][]byte{}
	a.room = 1
	kinds := []string{dataFiles, indexFiles, keyFiles, lockFiles, snapshotFiles, configFile}

	file := func(kind string) (id, url string) {
		if kind == configFile {
			return "", "/config"
		}
		return idOf(old), "/" + kind + "/" + idOf(old)
	}

	for _, kind := range kinds {
		id, url := file(kind)
		must(0, s.files().put(ctx, a.file(kind, id), bytes.NewReader(old), 3))(t)
		request(a, "POST "+url, old) // to make it its own
		for _, attack := range []string{"POST " + url, "DELETE " + url, "PUT " + url, "DELETE /" + kind + "/"} {
			if w := request(a, attack, fresh); w.Code < 400 {
				t.Errorf("%s: got %d", attack, w.Code)
			}
		}
	}

	for _, attack := range []string{
		"GET /keys/" + idOf(old), "POST /keys/" + idOf(fresh), "POST /snapshots/" + idOf(fresh), "GET /../bank/config", "POST /?create=true",
	} {
		if w := request(a, attack, fresh); w.Code < 400 {
			t.Errorf("%s: got %d", attack, w.Code)
		}
	}

	if got := request(a, "GET /keys/", nil).Body.String(); got != "[]\n" {
		t.Errorf("it sees the keys %s", got)
	}
	if w := request(s.newAccess(ctx, a.repo, reading), "POST /data/"+idOf(fresh), fresh); w.Code != http.StatusForbidden {
		t.Errorf("a restore can write: %d", w.Code)
	}

	a.Close()
	for _, kind := range kinds {
		id, _ := file(kind)
		if got, err := read(t, s.files(), a.file(kind, id), 0, 0); err != nil || !bytes.Equal(got, old) {
			t.Errorf("%s: %q, %v", kind, got, err)
		}
	}
}

func FuzzRequests(f *testing.F) {
	f.Add("/data/"+idOf(nil), "bytes=1-2")
	f.Add("/keys/../config", "bytes=5-")
	a := &Access{repo: &repository{dir: "projects/shop"}}
	f.Fuzz(func(t *testing.T, path, header string) {
		if kind, id, ok := parsePath(path); ok && id != "" && !strings.HasPrefix(a.file(kind, id), "projects/shop/"+kind+"/") {
			t.Errorf("%q is %s", path, a.file(kind, id))
		}
		if offset, length, ok := parseRange(header); ok && (offset < 0 || length < 0) {
			t.Errorf("%q is %d and %d", header, offset, length)
		}
	})
}

func FuzzTags(f *testing.F) {
	f.Add("/srv/a,b %2C=c\n", "cell 1")
	f.Fuzz(func(t *testing.T, dir, cell string) {
		b := app.VolumeBackup{Directory: "/" + dir, Cell: cell, Project: "shop", Plan: "cluster", At: time.Unix(1, 5e6).UTC()}.Named()
		if got := fromTags("shop", "", strings.Split(strings.Join(Tags(b), ","), ",")); got != b {
			t.Errorf("got %+v, want %+v", got, b)
		}
		if got := fromTags("bank", "", Tags(newBackup(1))); got.Name != "" {
			t.Errorf("one project's repository has a backup of another: %+v", got)
		}
	})
}

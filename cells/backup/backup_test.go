package backup

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/cells"
	"lattice/cells/volumes"
	"lattice/internal/diskspace"
	"lattice/internal/diskspace/disktest"
	"lattice/internal/du"
	"lattice/internal/mirror"
	"lattice/internal/restic"
	"lattice/internal/safefs"
	"lattice/test/exectest"
	"lattice/test/needs"
	"lattice/test/tier"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sh(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "RESTIC_PASSWORD=password")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// A rig is a cell without containers, and the brain's end of its sessions.
type rig struct {
	*Worker
	t       *testing.T
	volumes *volumes.Volumes
	dir     string // of the volumes
	repo    string

	mu        sync.Mutex
	steps     []string // what has happened, in order
	onPause   func()   // the app's last writes
	onResume  func()
	onRequest func(*http.Request) // may be nil
}

func newRig(t *testing.T, dir string) *rig {
	needs.Root(t)

	must(t, restic.Installed())
	r := &rig{t: t, dir: filepath.Join(dir, "volumes"), repo: t.TempDir(), onPause: func() {}, onResume: func() {}}
	var err error
	r.volumes, err = volumes.Open(r.dir, t.TempDir())
	must(t, err)
	t.Cleanup(func() { must(t, volumes.UnmountImages(r.dir)) })

	r.Worker = New(Config{
		Cell: "a", Dir: filepath.Join(r.dir, ".backups"), Volumes: r.volumes, Agent: r, Log: slog.New(slog.DiscardHandler),
		OpenGranted: func(_ string, v app.Volume) (*os.File, error) { return safefs.Follow(v.Source, nil) },
	})

	// An empty repository whose key takes no time to derive from the password, which is "password".
	sh(t, r.repo, "mkdir data index keys locks snapshots; cp "+testdata(t, "config")+" .; cp "+testdata(t, "keys")+"/* keys")
	return r
}

func testdata(t *testing.T, name string) string {
	abs, err := filepath.Abs(filepath.Join("testdata", name))
	must(t, err)
	return abs
}

func (r *rig) step(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.steps) == 0 || r.steps[len(r.steps)-1] != name {
		r.steps = append(r.steps, name)
	}
}

func (r *rig) WhilePaused(ctx context.Context, volumes []string, _ string, _ time.Duration, do func(context.Context) error) error {
	if len(volumes) == 0 {
		return do(ctx)
	}
	r.onPause()
	r.step("pause")
	defer r.onResume()
	defer r.step("resume")
	return do(ctx)
}

func (r *rig) UseVolumes(context.Context, []string) (func(), error) { return func() {}, nil }

func (*rig) RunSnapshotHooks(context.Context, []string) (bool, []string) { return false, nil }

func (r *rig) WhileUnused(_ context.Context, _ []string, do func() error) error {
	r.step("stop")
	defer r.step("start")
	return do()
}

func (r *rig) VolumesChanged() {}

// ServeHTTP serves the repository in restic's default layout, so that tests can use and damage it directly.
func (r *rig) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.step("network")
	if r.onRequest != nil {
		r.onRequest(req)
	}

	kind, id := path.Split(req.URL.Path)
	file := filepath.Join(r.repo, req.URL.Path)
	if kind == "/data/" && id != "" {
		file = filepath.Join(r.repo, kind, id[:2], id)
	}

	switch {
	case id == "":
		all := []map[string]any{}
		_ = filepath.Walk(file, func(_ string, info os.FileInfo, err error) error {
			if err == nil && !info.IsDir() {
				all = append(all, map[string]any{"name": info.Name(), "size": info.Size()})
			}
			return nil
		})
		w.Header().Set("Content-Type", "application/vnd.x.restic.rest.v2")
		_ = json.NewEncoder(w).Encode(all)
	case req.Method == http.MethodPost:
		data, err := io.ReadAll(req.Body)
		if errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, data, 0o600)) != nil {
			w.WriteHeader(http.StatusInternalServerError)
		}
	case req.Method == http.MethodDelete:
		_ = os.Remove(file)
	default:
		http.ServeFile(w, req, file)
	}
}

// session returns what the cell has warned of, and its error.
func (r *rig) session(serve func(sessions.Conn) error) (warning string, err error) {
	r.steps = nil
	cell, brain := exectest.Pair()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = sessions.ServeBackupLink(r.t.Context(), brain, r, func(report sessions.BackupReport) {
			warning += report.Warning
			if report.Waiting {
				go sessions.SendBackupReport(brain, sessions.BackupReport{Proceed: true})
			}
		})
	}()

	err = serve(cell)
	must(r.t, sessions.SendEnd(cell, sessions.End{}))
	<-ended
	cell.Abort()
	if left, _ := os.ReadDir(filepath.Join(r.cfg.Dir, workDir)); len(left) > 0 {
		r.t.Errorf("temporary files are left: %v", left)
	}
	return warning, err
}

func (r *rig) backUp(o sessions.BackupOrder) (string, error) {
	o.Project = "shop"
	o.Password = "password"
	return r.session(func(c sessions.Conn) error { return r.BackUp(r.t.Context(), c, o) })
}

func (r *rig) restore(snapshot string, asImage bool) (dir string, err error) {
	to := app.VolumeTransfer{ID: app.NewGUID(), Key: app.VolumeKey{Name: "restored", Project: "shop"}}
	_, err = r.session(func(c sessions.Conn) error {
		return r.Restore(r.t.Context(), c, to, sessions.BackupOrder{Password: "password", Snapshot: snapshot, AsImage: asImage})
	})
	dir, missing := r.volumes.Dir(to.ID)
	if (err == nil) != (missing == nil) {
		r.t.Errorf("the restore returned %v, and looking for the volume %v", err, missing)
	}
	return dir, err
}

func (r *rig) volume(name string, asImage bool, script string) (s sessions.BackupSource, dir string) {
	s = sessions.BackupSource{ID: app.NewGUID(), Key: app.VolumeKey{Name: name, Project: "shop"}, Tags: []string{name}}
	must(r.t, r.volumes.Create(r.t.Context(), s.ID, s.Key, asImage, func(dir string) error { sh(r.t, dir, script); return nil }))
	dir, err := r.volumes.Dir(s.ID)
	must(r.t, err)
	return s, dir
}

// latest returns the newest snapshot with a tag, and the room that it claims to need.
func (r *rig) latest(tag string) (id string, bytes int64) {
	var all []struct {
		ID          string
		Paths, Tags []string
	}
	must(r.t, json.Unmarshal([]byte(sh(r.t, r.repo, "restic -r . --no-cache snapshots --json --tag "+tag)), &all))
	last := all[len(all)-1]
	bytes, err := strconv.ParseInt(strings.TrimPrefix(last.Tags[0], sessions.BackupBytesTag), 10, 64)
	if err != nil || last.Paths[0] != dataPath {
		r.t.Errorf("the snapshot is %+v", last)
	}
	return last.ID, bytes
}

func (r *rig) wantSteps(want string) {
	r.t.Helper()
	if got := strings.Join(r.steps, " "); got != want {
		r.t.Errorf("the steps were %q, want %q", got, want)
	}
}

func wantSame(t *testing.T, a, b string) {
	t.Helper()
	must(t, safefs.In(a, func(a *safefs.Dir) error {
		return safefs.In(b, func(b *safefs.Dir) error { return mirror.Compare(t.Context(), a, b, mirror.Content) })
	}))
}

func TestRestoreIsExactAndSparse(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for _, asImage := range []bool{false, true} {
		r := newRig(t, t.TempDir())
		s, dir := r.volume("db", asImage, `mkdir -p d/empty 'a*'; echo one > d/f; ln d/f hard; ln -s /etc/passwd abs; mkfifo pipe
			echo x > setuid; chown 12:34 setuid; chmod 6755 setuid; chown 7:8 .; chmod 750 .; echo not sparse > 'a*/1'
			f='a*/[1]'; truncate -s 100M "$f"; echo middle | dd of="$f" bs=1000 seek=30000 conv=notrunc; ln "$f" "$(printf 'd/\377')"
			chown 5:6 "$f"; chmod 2750 "$f"; touch -d 2001-02-03 d 'a*'`)
		must(t, errors.Join(unix.Setxattr(dir+"/a*/[1]", "user.a", []byte{0, 255}, 0), unix.Setxattr(dir+"/d", "user.b", []byte("b"), 0)))
		files := cells.VolumeFiles{Digest: "sha256:1", Files: map[string]string{"hard": "x"}}
		must(t, cells.WriteVolumeFiles(dir, files))
		_, err := r.backUp(sessions.BackupOrder{Sources: []sessions.BackupSource{s}})
		must(t, err)
		r.wantSteps(map[bool]string{false: "pause resume network", true: "network"}[asImage])

		id, claimed := r.latest("db")
		restored, err := r.restore(id, !asImage)
		must(t, err)
		wantSame(t, dir, restored)
		if used, err := du.Bytes(t.Context(), restored); err != nil || used > 5<<20 || claimed > 5<<20 {
			t.Errorf("the restored volume takes %d bytes, and was said to take %d: %v", used, claimed, err)
		}
		if got, err := cells.ReadVolumeFiles(restored); err != nil || !reflect.DeepEqual(got, files) {
			t.Errorf("the record of copied files is %+v: %v", got, err)
		}
	}
}

func TestSourcesShowTheMomentOfThePause(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newRig(t, t.TempDir())
	plain, plainDir := r.volume("plain", false, `echo early > n`)
	image, imageDir := r.volume("image", true, `echo early > n`)
	project := t.TempDir()
	sh(t, project, `mkdir data data/closed; echo early > data/n; echo early > n; echo other > other; chown -R 1000:1000 .
		echo secret | tee data/roots data/closed/f data/public; chown 0:0 data/closed; chmod 700 data/roots data/closed`)
	mounted := func(name string, file bool) sessions.BackupSource {
		grant := app.Grant{Dir: project, UID: 1000, GID: 1000, File: file, Proof: "x"}
		return sessions.BackupSource{Directory: app.Volume{Source: project + "/" + name, Grant: grant}, Tags: []string{name}}
	}

	write := func(text string) func() {
		return func() { sh(t, project, "echo "+text+" | tee n data/n "+plainDir+"/n "+imageDir+"/n") }
	}
	r.onPause = write("right")
	r.onResume = write("after")
	all := []sessions.BackupSource{plain, image, mounted("data", false), mounted("n", true)}
	warning, err := r.backUp(sessions.BackupOrder{Together: true, Sources: all})
	if err != nil || !strings.Contains(warning, "only root may read") {
		t.Fatalf("got %q, %v", warning, err)
	}

	r.wantSteps("pause resume network")
	for tag, want := range map[string]string{"plain": "n right", "image": "n right", "data": "n public right", "n": "n right"} {
		got := sh(t, t.TempDir(), "restic -q -r "+r.repo+" --no-cache restore latest --tag "+tag+" -t . >&2 2>&-; cd data; echo * $(cat n)")
		if !strings.HasSuffix(got, want) || strings.Contains(got, "closed") {
			t.Errorf("the backup of %s has %q, want %q", tag, got, want)
		}
	}
}

func TestNoRoomForACopy(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newRig(t, disktest.New(t, 200))
	s, _ := r.volume("db", false, `yes | head -c 110M > big`)
	for _, stop := range []bool{false, true} {
		_, err := r.backUp(sessions.BackupOrder{Sources: []sessions.BackupSource{s}, Stop: stop})
		if !errors.Is(err, diskspace.ErrFull) || !strings.Contains(err.Error(), "--stop --max-pause") {
			t.Errorf("got %v, want the remedy for a full disk", err)
		}
		r.wantSteps("")
	}

	_, err := r.backUp(sessions.BackupOrder{Sources: []sessions.BackupSource{s}, Stop: true, MaxPause: 1})
	if err == nil || !strings.Contains(err.Error(), "allow more time") {
		t.Errorf("got %v, want it to be given up", err)
	}

	r.wantSteps("stop start")
	_, err = r.backUp(sessions.BackupOrder{Sources: []sessions.BackupSource{s}, Stop: true, MaxPause: app.Duration(time.Hour)})
	must(t, err)
	r.wantSteps("stop network start")

	id, _ := r.latest("db")
	if _, err := r.restore(id, false); err == nil {
		t.Error("a second volume of that size fits")
	}

	small, _ := r.volume("small", false, `echo a > a`)
	_, err = r.backUp(sessions.BackupOrder{Sources: []sessions.BackupSource{small}, Stop: true, MaxPause: app.Duration(time.Hour)})
	must(t, err)
	r.wantSteps("stop start network")

	deep, _ := r.volume("deep", false, `n=$(printf %0255d 0); for i in $(seq 16); do mkdir up; mv 0* up 2>&- || :; mv up $n; done`)
	if _, err = r.backUp(sessions.BackupOrder{Sources: []sessions.BackupSource{deep}}); err == nil ||
		!strings.Contains(err.Error(), "handle paths") {
		t.Errorf("a path that is too long: %v", err)
	}
}

func TestNoRoomForRestic(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newRig(t, disktest.New(t, 100))
	s, _ := r.volume("db", false, `yes | head -c 97M > big`)
	_, err := r.backUp(sessions.BackupOrder{Sources: []sessions.BackupSource{s}})
	if !errors.Is(err, diskspace.ErrFull) || !strings.HasSuffix(err.Error(), "free up space on the cell") {
		t.Errorf("got %v, want no advice but to free up space", err)
	}
}

func TestRestoreMakesNoVolumeOfABadBackup(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newRig(t, t.TempDir())
	sh(t, r.repo, `echo state | restic -r . --no-cache backup --stdin --stdin-filename state`)
	if _, err := r.restore(sh(t, r.repo, "ls snapshots"), false); err == nil || !strings.Contains(err.Error(), "no directory /data") {
		t.Errorf("a snapshot that isn't a volume's: got %v", err)
	}

	s, _ := r.volume("db", false, `head -c 1M /dev/urandom > f`)
	_, err := r.backUp(sessions.BackupOrder{Sources: []sessions.BackupSource{s}})
	must(t, err)
	sh(t, r.repo, `echo damage | dd of=$(find data -size +500k) bs=1000 seek=100 conv=notrunc`)

	id, _ := r.latest("db")
	if _, err := r.restore(id, false); err == nil {
		t.Error("a damaged backup was restored")
	}
}

// A crafted snapshot can make restic follow links and write to devices. A script plays that restic.
func TestResticCanOnlyWriteToTheVolume(t *testing.T) {
	tier.Integration(t)
	r := newRig(t, t.TempDir())
	bin, outside := t.TempDir(), t.TempDir()
	must(t, os.WriteFile(bin+"/restic", []byte(`#!/bin/sh
		case "$*" in *--verify*) cd /restore/data;; *) exit 0;; esac
		mknod null c 1 3
		for f in file null `+outside+`/f /proc/1/root`+outside+`/f /usr/lattice-test /f ../../f; do
			if (echo > $f); then echo $f >> written; fi
		done`), 0o755))

	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	t.Cleanup(func() { os.Remove("/usr/lattice-test") })

	dir, err := r.restore("12345678", false)
	must(t, err)
	if got := sh(t, dir, "cat written"); got != "file" {
		t.Errorf("it could write to %q", got)
	}
}

func FuzzParseNotes(f *testing.F) {
	f.Add([]byte(`{"sparse": [{"paths": ["YS9i"], "size": 1}], "files": {"Digest": "x"}}`))
	f.Add([]byte(`{"sparse": [{"paths": ["Li4vYQ=="]}]}`))
	f.Add([]byte(`{"sparse": [{}]}`))

	f.Fuzz(func(t *testing.T, data []byte) {
		n, _ := parseNotes(data)
		for _, s := range n.Sparse {
			for _, p := range append(s.Paths[1:], s.Paths[0]) {
				if !filepath.IsLocal(string(p)) {
					t.Errorf("accepted the path %q", p)
				}
			}
		}
	})
}

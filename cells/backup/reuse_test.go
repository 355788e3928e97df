package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"os"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/internal/du"
	"lattice/internal/mirror"
	"lattice/internal/safefs"
	"lattice/test/needs"
	"lattice/test/tier"
)

// newExt4Rig returns a rig on a disk of its own, whose file system tracks writes through mmap.
func newExt4Rig(t *testing.T, size string) *rig {
	needs.Root(t)
	dir := t.TempDir()
	sh(t, dir, "mkdir mnt; truncate -s "+size+" disk; mkfs.ext4 -q -b 4096 -I 256 disk; mount -o loop disk mnt")
	t.Cleanup(func() { must(t, unix.Unmount(dir+"/mnt", unix.MNT_DETACH)) })
	return newRig(t, dir+"/mnt")
}

// settle waits until everything in dir is at rest.
func settle(t *testing.T, dir string) {
	must(t, safefs.In(dir, func(d *safefs.Dir) error {
		return d.Walk(func(e safefs.Entry) error {
			time.Sleep(time.Until(mirror.SettlesAt(e)))
			return nil
		})
	}))
}

func mapFile(t *testing.T, name string) []byte {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	must(t, err)
	defer f.Close()

	page, err := unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	t.Cleanup(func() { must(t, unix.Munmap(page)) })
	return page
}

// wantExactBackup makes a backup, which becomes the source's parent. restic alone must restore what dir had during the
// pause. The result is the bytes that the cell had set aside by then.
func (r *rig) wantExactBackup(s *sessions.BackupSource, dir string) (aside int64) {
	r.t.Helper()
	scratch := r.t.TempDir()
	defer os.RemoveAll(scratch)

	resume := r.onResume
	defer func() { r.onResume = resume }()
	r.onResume = func() {
		defer resume()
		sh(r.t, scratch, "cp -a "+dir+" want")
		aside, _ = du.Bytes(r.t.Context(), r.cfg.Dir+"/"+workDir)
	}

	sh(r.t, scratch, "ls "+r.repo+"/snapshots >before")
	_, err := r.backUp(sessions.BackupOrder{Sources: []sessions.BackupSource{*s}, Together: true})
	must(r.t, err)
	s.Parent = sh(r.t, scratch, "ls "+r.repo+"/snapshots | grep -vFf before")
	if !snapshotID().MatchString(s.Parent) {
		r.t.Fatalf("the new snapshots are %q, want one", s.Parent)
	}

	sh(r.t, scratch, "restic -r "+r.repo+" --no-cache --no-lock restore -t . "+s.Parent)
	wantSame(r.t, scratch+"/want", scratch+dataPath)
	return aside
}

func TestVolumeThatFillsMostOfItsDisk(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newExt4Rig(t, "100M")
	s, dir := r.volume("photos", false, `mkdir a; for i in 1 2 3 4 5; do yes $i | head -c 10M >a/$i; done`)
	for _, step := range []struct{ change, want string }{
		{":", "network pause resume network"},
		{"echo new >a/new", "pause resume network"},
		{"chown -R 5 a", "network pause resume network"},
	} {
		sh(t, dir, step.change)
		settle(t, dir) // otherwise the last file may be too new, and is copied
		if aside := r.wantExactBackup(&s, dir); aside > 1<<20 {
			t.Errorf("after %q, %d bytes were copied", step.change, aside)
		}
		r.wantSteps(step.want)
	}
	if _, room := r.latest("photos"); room < 50<<20 {
		t.Errorf("a restore is said to need %d bytes", room)
	}

	r.onResume = func() { sh(t, dir, "rm -r a") }
	r.wantExactBackup(&s, dir)
	sh(t, r.repo, "restic -r . --no-cache check")
}

func TestChangesThatKeepSizeAndTime(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newExt4Rig(t, "100M")
	s, dir := r.volume("db", false, `mkdir a b c; yes | head -c 17M >big
		for f in a/f b/f c/f old hot reset "$(printf '\376')" "$(printf '\377')"; do echo "$f" >"$f"; touch -d 2001-02-03 "$f"; done
		for i in 1 2 3 4 5 6; do ln c/f link$i; done`)
	old := mapFile(t, dir+"/old")
	hot := mapFile(t, dir+"/hot")
	old[0]++ // further writes to a dirty page change no time
	settle(t, dir)

	r.onPause = func() { old[0]++; hot[0]++ }
	r.wantExactBackup(&s, dir)
	sh(t, dir, `mv a x; mv b a; mv x b; mv c d; echo RESET >reset; echo x >"$(printf '\377')"; touch -d 2001-02-03 reset "$(printf '\377')"`)
	r.wantExactBackup(&s, dir)

	r.onPause = func() {}
	for range 2 {
		hot[0]++
		settle(t, dir)
		r.wantExactBackup(&s, dir)
	}
}

func TestDirectoriesAreSwappedDuringTheUpload(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newExt4Rig(t, "100M")
	s, dir := r.volume("db", false, `mkdir -p a/d b/d busy; yes | head -c 17M >busy/big
		echo a >a/d/f; echo b >b/d/f; touch -r a/d/f b/d/f`)
	settle(t, dir)

	swap := func() { sh(t, dir, "mv a x; mv b a; mv x b; mktemp -p busy") }
	before := sync.OnceFunc(swap)
	after := sync.OnceFunc(swap)
	r.onRequest = func(req *http.Request) {
		before()
		if req.Method == http.MethodPost && strings.HasPrefix(req.URL.Path, "/index/") {
			after()
		}
	}
	if aside := r.wantExactBackup(&s, dir); aside > 1<<20 {
		t.Errorf("%d bytes were copied, although their directory only got new files", aside)
	}
}

func TestLinkReplacesADirectoryDuringTheUpload(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newExt4Rig(t, "100M")
	s, dir := r.volume("db", false, `mkdir a b; yes | head -c 17M >big; echo a >a/f; echo b >b/f; touch -r a/f b/f; ln a/f hard`)
	settle(t, dir)

	before := sync.OnceFunc(func() { sh(t, dir, "mv a x; ln -s b a") })
	after := sync.OnceFunc(func() { sh(t, dir, "rm a; mv x a") })
	r.onRequest = func(req *http.Request) {
		before()
		if req.Method == http.MethodPost && strings.HasPrefix(req.URL.Path, "/index/") {
			after()
		}
	}
	r.wantExactBackup(&s, dir)
}

func TestParentIsRemovedDuringABackup(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newExt4Rig(t, "100M")
	s, dir := r.volume("db", false, `echo content >f`)
	settle(t, dir)
	r.wantExactBackup(&s, dir)

	r.onResume = func() { sh(t, r.repo, "rm -f snapshots/"+s.Parent) }
	_, err := r.backUp(sessions.BackupOrder{Sources: []sessions.BackupSource{s}})
	if err != nil { // otherwise restic had the parent in its cache
		if all := sh(t, r.repo, "ls snapshots"); all != "" {
			t.Fatalf("got %v, and the snapshots %q", err, all)
		}
		r.wantExactBackup(&s, dir)
	}
	if got := sh(t, r.repo, "restic -q -r . --no-cache dump latest /data/f"); got != "content" {
		t.Errorf("the backup has %q", got)
	}
}

func TestPlaceholdersAreNeverSaved(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newExt4Rig(t, "100M")
	s, dir := r.volume("db", false, `head -c 1M /dev/urandom >f`)
	settle(t, dir)
	r.wantExactBackup(&s, dir)

	sh(t, r.repo, `find data -size +500k -delete; restic -r . --no-cache rebuild-index`)
	_, err := r.backUp(sessions.BackupOrder{Sources: []sessions.BackupSource{s}})
	if all := sh(t, r.repo, "ls snapshots"); !errors.Is(err, errNotReused) || all != s.Parent {
		t.Fatalf("got %v, and the snapshots %q", err, all)
	}
	r.wantExactBackup(&s, dir)
}

func TestClosedFilesAreNotUploadedAhead(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newExt4Rig(t, "100M")
	_, dir := r.volume("project", false, `yes | head -c 17M >big; chown -R 1000 .; echo secret >'[roots]'; chmod 600 '[roots]'`)
	mounted := app.Volume{Source: dir, Grant: app.Grant{Dir: dir, UID: 1000, GID: 1000, Proof: "x"}}
	_, err := r.backUp(sessions.BackupOrder{Sources: []sessions.BackupSource{{Directory: mounted}}})
	must(t, err)

	r.wantSteps("network pause resume network")
	if blobs := sh(t, r.repo, "restic -r . --no-cache list blobs"); strings.Contains(blobs, sh(t, dir, "echo secret | sha256sum")[:64]) {
		t.Error("the repository has a file that only root may read")
	}
}

// A write in the middle of a snapshot can't be arranged. A directory with a dirty mapped page looks the same to restic.
func TestFilesWrittenDuringASnapshotAreReadAgain(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newExt4Rig(t, "100M")
	began := time.Now()
	order, dir := r.volume("db", false, `head -c 8 /dev/zero >f`)
	page := mapFile(t, dir+"/f")

	for range 2 {
		want := rand.Text()[:8]
		copy(page, want)
		_, err := r.session(func(conn sessions.Conn) error {
			return r.run(t.Context(), conn, sessions.BackupOrder{Password: "password"}, func(ctx context.Context, j *job) error {
				c := capture{job: j, sources: []*source{{BackupSource: order, image: true, dir: dir, takenAt: began}}}
				return c.save(ctx)
			})
		})
		must(t, err)

		order.Parent, _ = r.latest("db")
		if got := sh(t, r.repo, "restic -q -r . --no-cache dump latest /data/f"); got != want {
			t.Errorf("the backup has %q, want %q", got, want)
		}
	}
}

func FuzzIndex(f *testing.F) {
	want := index{"snapshot", map[mirror.Version]bool{{1}: true}}
	valid := want.encode("boot")
	f.Add(valid, "snapshot", "boot")
	f.Add(valid, "other", "boot")
	f.Add(valid, "snapshot", "other")
	f.Add(valid[:len(valid)-versionBytes], "snapshot", "boot")

	f.Fuzz(func(t *testing.T, data []byte, snapshot, boot string) {
		got := decodeIndex(data, snapshot, boot)
		matches := string(data) == string(valid) && snapshot == "snapshot" && boot == "boot"
		if matches != reflect.DeepEqual(got, want) || matches != (got.snapshot != "") {
			t.Errorf("got %+v", got)
		}
	})
}

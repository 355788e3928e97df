package grants

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"

	"lattice/app"
	"lattice/internal/safefs"
)

func pathRestore(dir, source string) (r app.PathRestore) {
	r.Project = "shop"
	r.Mount = app.Volume{Source: dir + source, Grant: app.Grant{Dir: dir, UID: 4321, GID: 4321, Proof: "old"}}
	r.Backup.Snapshot = strings.Repeat("a", 64)
	return r
}

func fillWithProgram(work *safefs.Dir) error {
	return errors.Join(work.WriteFile("file", strings.NewReader("backup")), os.Chmod(work.Path("file"), 0o755|fs.ModeSetuid))
}

func expectContent(t *testing.T, file, want string) {
	t.Helper()
	if got, err := os.ReadFile(file); string(got) != want {
		t.Errorf("%s has %q, %v; want %q", file, got, err, want)
	}
}

func TestRestoreIsCompleteOrAbsentAndCanBeRepeated(t *testing.T) {
	is, dir := newProject(t)
	must(t, os.RemoveAll(dir))
	r := pathRestore(dir, "/data")

	_, err := is.Restore(r, false, func(work *safefs.Dir) error { return errors.Join(fillWithProgram(work), syscall.EIO) })
	if left, _ := os.ReadDir(dir); err == nil || len(left) > 0 {
		t.Fatalf("a failed restore returns %v, and leaves %v", err, left)
	}
	for _, want := range []Outcome{Restored, RestoredEarlier} {
		if got, err := is.Restore(r, false, fillWithProgram); got != want || err != nil {
			t.Fatalf("got %v, %v; want %v", got, err, want)
		}
	}

	var project, program syscall.Stat_t
	must(t, syscall.Stat(dir, &project), syscall.Stat(dir+"/data/file", &program))
	if project.Uid != 4321 || program.Mode&0o7777 != 0o755 {
		t.Errorf("the project belongs to %d, and the program has the mode %o", project.Uid, program.Mode)
	}

	mounts, err := is.Renew(r.MountedPath)
	must(t, err)
	f, err := is.Open("shop", mounts[0])
	must(t, err, f.Close())
}

func TestRestoreOverwritesNothing(t *testing.T) {
	is, dir := newProject(t)
	must(t, os.WriteFile(dir+"/data/file", []byte("newer"), 0o644))
	r := pathRestore(dir, "/data")
	for range 2 {
		if got, err := is.Restore(r, false, fillWithProgram); got != Occupied || err != nil {
			t.Fatalf("got %v, %v", got, err)
		}
	}

	must(t, is.RestoreFile(r.Mount.Grant, app.SourceFile{Path: dir + "/data/file", Content: "source"}))
	expectContent(t, dir+"/data/file", "newer")
	expectContent(t, AsidePath(r)+"/file", "backup")
}

func TestRestoreStaysInTheProject(t *testing.T) {
	is, dir := newProject(t)
	must(t, os.Symlink(t.TempDir(), dir+"/link"))
	for _, source := range []string{"/link/data", "/../other", "-2", "/.ssh"} {
		if _, err := is.Restore(pathRestore(dir, source), false, fillWithProgram); err == nil {
			t.Errorf("%s was restored", source)
		}
	}
}

func TestRestoreRefusesAStagingDirectoryOfAnotherUser(t *testing.T) {
	_, dir := newProject(t)
	must(t, os.Chmod(dir+"/data", 0o700))
	err := safefs.In(dir, func(parent *safefs.Dir) error {
		_, err := stage(parent, "data", "new", pathRestore(dir, "/new"), fillWithProgram)
		return err
	})
	if left, _ := os.ReadDir(dir + "/data"); err == nil || len(left) > 0 {
		t.Errorf("got %v, and the user has %v", err, left)
	}
}

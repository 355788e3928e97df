package safefs_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"lattice/internal/safefs"
)

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// hostile returns a directory with files of all kinds, and the path of one beside it that has a marker.
func hostile(t *testing.T) (d *safefs.Dir, outside string) {
	t.Helper()
	top, err := filepath.EvalSymlinks(t.TempDir())
	check(t, err)
	outside = filepath.Join(top, "outside")
	d, err = safefs.Make(filepath.Join(top, "inside"), 0o700)
	check(t, err)
	t.Cleanup(func() { d.Close() })

	check(t, os.Mkdir(outside, 0o700), os.WriteFile(outside+"/marker", []byte("marker"), 0o600),
		d.Mkdir("sub", 0o700), d.WriteFile("sub/file", strings.NewReader("content")), d.Mknod("pipe", unix.S_IFIFO|0o600, 0),
		d.WriteFile("huge", strings.NewReader("x")), os.Truncate(d.Path("huge"), 1<<40))
	for name, target := range map[string]string{
		"absolute": outside, "relative": "../outside", "inner": "sub", "rooted": "/sub/file", "up": "../../sub", "loop": "loop",
	} {
		check(t, d.Symlink(target, name))
	}
	return d, outside
}

func TestReadFile(t *testing.T) {
	d, _ := hostile(t)
	for name, want := range map[string]error{
		"sub/file": nil, "inner/file": nil, "missing": fs.ErrNotExist, "huge": safefs.ErrTooLarge, "pipe/below": unix.ENOTDIR,
		"pipe": safefs.ErrNotRegular, "sub": safefs.ErrNotRegular, "rooted": safefs.ErrNotRegular,
	} {
		if got, err := d.ReadFile(name, 7); !errors.Is(err, want) || (err == nil && string(got) != "content") {
			t.Errorf("%s: got %q, %v, want %v", name, got, err, want)
		}
	}

	for _, name := range []string{"absolute/marker", "relative/marker", "../outside/marker"} {
		if got, err := d.ReadFile(name, 100); err == nil {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

// Opening a pipe would block this test, as opening a device would trigger it.
func TestSpecialFilesAreNotOpened(t *testing.T) {
	d, _ := hostile(t)
	events, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	check(t, err)
	defer unix.Close(events)

	_, err = unix.InotifyAddWatch(events, d.Path("pipe"), unix.IN_ACCESS|unix.IN_MODIFY|unix.IN_CLOSE_WRITE)
	check(t, err)
	_, err1 := d.Open("pipe")
	_, err2 := d.OpenDir("pipe")
	_, err3 := safefs.Open(d.Path("pipe"))
	_, err4 := d.Create("pipe")

	for i, err := range []error{err1, err2, err3, err4, d.Mknod("pipe/below", unix.S_IFIFO, 0)} {
		if err == nil {
			t.Errorf("call %d has succeeded", i+1)
		}
	}

	if n, _ := unix.Read(events, make([]byte, 1024)); n > 0 {
		t.Error("the pipe was used")
	}
}

func TestResolve(t *testing.T) {
	d, _ := hostile(t)
	for path, want := range map[string]string{
		"/": ".", "/sub//./file": "sub/file", "rooted": "sub/file", "/up/file": "sub/file", "/../../inner/../inner": "sub",
		"/loop": "", "/absolute/marker": "", "/relative": "", "/sub/file/below": "",
	} {
		if got, err := d.Resolve(path); (err != nil) != (want == "") || (err == nil && got != want) {
			t.Errorf("%s: got %q, %v, want %q", path, got, err, want)
		}
	}
}

func TestHandle(t *testing.T) {
	d, _ := hostile(t)
	at, err := d.File()
	check(t, err)
	defer at.Close()

	for _, c := range []struct {
		name  string
		links safefs.Links
		want  error
	}{
		{"pipe", safefs.Beneath, nil},
		{"inner/file", safefs.Beneath, nil}, {"relative", safefs.Beneath, unix.EXDEV},
		{"rooted", safefs.InRoot, nil}, {"absolute", safefs.InRoot, unix.ENOENT},
	} {
		f, err := safefs.Handle(at, c.name, c.links)
		f.Close()
		if !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestFollow(t *testing.T) {
	d, outside := hostile(t)
	f, err := safefs.Follow(d.Path("relative/marker"), func(string, fs.FileInfo) error { return nil })
	check(t, err)
	f.Close()
	if f.Name() != outside+"/marker" {
		t.Errorf("got %s", f.Name())
	}
	if _, err := safefs.Follow(d.Path("relative/marker"), func(string, fs.FileInfo) error { return unix.EPERM }); err != unix.EPERM {
		t.Errorf("a link that isn't trusted: %v", err)
	}

	check(t, d.Symlink("../inner", "sub/next"))
	_, err = safefs.Follow(d.Path("sub/next"), func(link string, _ fs.FileInfo) error {
		if link == d.Path("inner") { // sub has been looked at
			return errors.Join(d.RemoveAll("sub"), d.Rename("absolute", "sub"))
		}
		if link == d.Path("sub") {
			return unix.EPERM
		}
		return nil
	})
	if err == nil {
		t.Error("a directory was replaced by a link, and that was followed")
	}
}

func TestWalk(t *testing.T) {
	d, _ := hostile(t)
	var got []string
	check(t, d.WalkSorted(func(e safefs.Entry) error {
		got = append(got, e.Path)
		return nil
	}))

	if want := strings.Fields("absolute huge inner loop pipe relative rooted sub sub/file up"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	check(t, d.MkdirAll(strings.Repeat("d/", safefs.MaxDepth+1), 0o700))
	if err := d.Walk(func(safefs.Entry) error { return nil }); !errors.Is(err, safefs.ErrTooDeep) {
		t.Errorf("deep directories: %v", err)
	}
}

// An app replaces a directory at the worst moment: after Walk has seen it, and before it enters it.
func TestWalkWhileDirectoriesAreReplaced(t *testing.T) {
	for _, by := range []string{"absolute", "relative", "pipe", "huge"} {
		d, _ := hostile(t)
		err := d.Walk(func(e safefs.Entry) error {
			if e.Path == "sub" {
				return errors.Join(d.RemoveAll("sub"), d.Rename(by, "sub"))
			}
			if strings.HasPrefix(e.Path, "sub/") {
				t.Errorf("replaced by %s: visited %s", by, e.Path)
			}
			return nil
		})
		check(t, err)
	}
}

func TestMoveReplacesNothing(t *testing.T) {
	d, _ := hostile(t)
	sub, err := d.OpenDir("sub")
	check(t, err, d.WriteFile("file", strings.NewReader("new")))
	defer sub.Close()

	if err := d.Move("file", sub); !errors.Is(err, fs.ErrExist) {
		t.Errorf("got %v, want that it exists", err)
	}

	check(t, d.Move("absolute", sub))
	if target, err := sub.LinkTarget("absolute"); target == "" {
		t.Errorf("the link wasn't moved: %v", err)
	}
}

package tarball_test

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/internal/safefs"
	"lattice/internal/tarball"
	"lattice/test/needs"
)

// describeTree lists everything that an exact copy keeps.
func describeTree(t *testing.T, dir string) string {
	t.Helper()
	var out strings.Builder
	inodes := map[uint64]string{}
	err := filepath.WalkDir(dir, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		info, err := d.Info()
		if err != nil {
			return err
		}

		st := info.Sys().(*syscall.Stat_t)
		rel, _ := filepath.Rel(dir, p)
		fmt.Fprintf(&out, "%s %v %d:%d", rel, info.Mode(), st.Uid, st.Gid)

		switch {
		case info.Mode()&fs.ModeSymlink != 0:
			target, _ := os.Readlink(p)
			fmt.Fprintf(&out, " → %s\n", target)
			return nil
		case info.Mode().IsRegular():
			data, err := os.ReadFile(p)
			if err != nil {
				return err
			}
			if inodes[st.Ino] == "" {
				inodes[st.Ino] = rel
			}
			fmt.Fprintf(&out, " %d bytes %x, is %s", len(data), data[:min(8, len(data))], inodes[st.Ino])
		}

		value := make([]byte, 100)
		n, _ := unix.Lgetxattr(p, "user.note", value)
		fmt.Fprintf(&out, " %s %q\n", info.ModTime().Format(time.RFC3339Nano), value[:max(n, 0)])
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestExactCopy(t *testing.T) {
	needs.Root(t)

	dir := t.TempDir()
	src := filepath.Join(dir, "src")
	dest := filepath.Join(dir, "dest")
	write(t, filepath.Join(src, "sub/file"), "hello", 0o640)
	write(t, filepath.Join(src, "tool"), "x", 0o755)
	write(t, filepath.Join(src, "empty"), "", 0o600)

	holes, err := os.Create(filepath.Join(src, "holes"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err = holes.WriteAt([]byte("end"), 100<<20); err != nil {
		t.Fatal(err)
	}

	holes.Close()
	for _, err := range []error{
		os.Chown(filepath.Join(src, "tool"), 999, 1879048192), os.Chmod(filepath.Join(src, "tool"), 0o755|fs.ModeSetuid),
		os.Link(filepath.Join(src, "tool"), filepath.Join(src, "sub/again")), os.Symlink("../nowhere", filepath.Join(src, "link")),
		os.Chown(filepath.Join(src, "sub"), 999, 999), os.Chmod(src, 0o750), unix.Mkfifo(filepath.Join(src, "pipe"), 0o620),
		os.Chtimes(filepath.Join(src, "pipe"), time.Unix(7, 0), time.Unix(7, 0)),
		os.Chtimes(filepath.Join(src, "sub/file"), time.Unix(1, 123456789), time.Unix(1, 123456789)),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}

	attributes := unix.Lsetxattr(filepath.Join(src, "sub/file"), "user.note", []byte("a\x00b"), 0) == nil
	if !attributes {
		t.Log("this file system has no extended attributes")
	}

	var b bytes.Buffer
	if err := safefs.In(src, func(d *safefs.Dir) error { return tarball.WriteExact(&b, d) }); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(dest, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := tarball.Extract(&b, dest, tarball.Options{KeepOwners: true, Exact: true, Skipped: failOnSkip(t)}); err != nil {
		t.Fatal(err)
	}

	want := describeTree(t, src)
	if got := describeTree(t, dest); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}

	var st unix.Stat_t
	if err := unix.Stat(filepath.Join(dest, "holes"), &st); err != nil || st.Blocks > 1000 {
		t.Errorf("the file with a hole takes %d blocks, %v", st.Blocks, err)
	}
}

func TestPipeInPlaceOfDirectoryDoesNotBlock(t *testing.T) {
	pipes := stream(t, tar.Header{Name: "p", Typeflag: tar.TypeFifo}, tar.Header{Name: "p/q", Typeflag: tar.TypeFifo})
	if err := tarball.Extract(pipes, t.TempDir(), tarball.Options{Exact: true}); err == nil {
		t.Error("no error")
	}
}

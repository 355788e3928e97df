package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"lattice/app"
	"lattice/cells/logship/logshiptest"
	"lattice/internal/diskspace/disktest"
)

// A container has the pipes of a logger.
type container struct {
	*logger
	stdout, stderr *os.File
	dir            string
}

// create opens a logger, and keeps copies of its pipes like runc.
func create(t *testing.T, dir string) *container {
	t.Helper()
	l, err := openLogger(filepath.Base(dir), "lattice://"+dir+"?app=web&index=1")
	if err != nil {
		t.Fatal(err)
	}

	dup := func(p pipe) *os.File {
		fd, err := syscall.Dup(int(p.w.Fd()))
		if err != nil {
			t.Fatal(err)
		}
		f := os.NewFile(uintptr(fd), "output")
		t.Cleanup(func() { f.Close() })
		return f
	}
	return &container{l, dup(l.stdout), dup(l.stderr), dir}
}

func start(t *testing.T, dir string) *container {
	t.Helper()
	c := create(t, dir)
	c.start()
	return c
}

// end closes the container's side, and then the logger.
func (c *container) end(t *testing.T) {
	t.Helper()
	if err := errors.Join(c.stdout.Close(), c.stderr.Close(), c.close()); err != nil {
		t.Error(err)
	}
}

func TestBothStreamsAreLogged(t *testing.T) {
	c := start(t, filepath.Join(t.TempDir(), "g"))
	io.WriteString(c.stdout, "to stdout\n")
	io.WriteString(c.stderr, "to stderr\r\nno newline at the end")
	c.end(t)

	got := map[string]bool{}
	for _, l := range logshiptest.ReadAll(t, c.dir, 0) {
		got[fmt.Sprint(l.App, " ", l.Index, " ", l.GUID, " ", l.Stream, " ", l.Source, " ", l.Text)] = true
	}

	want := []string{"web 1 g out APP to stdout", "web 1 g err APP to stderr", "web 1 g err APP no newline at the end"}
	for _, w := range want {
		if !got[w] {
			t.Errorf("no line %q in %v", w, got)
		}
	}

	if len(got) != len(want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBurst(t *testing.T) {
	c := start(t, filepath.Join(t.TempDir(), "g"))
	const n = 10_000
	for i := range n {
		if _, err := fmt.Fprintf(c.stdout, "line %d\n", i+1); err != nil {
			t.Fatal(err)
		}
	}

	c.end(t)
	lines := logshiptest.ReadAll(t, c.dir, 0)
	if len(lines) != n {
		t.Fatalf("%d lines logged, want %d", len(lines), n)
	}

	for i, l := range lines {
		if l.Seq != uint64(i+1) || l.Text != fmt.Sprintf("line %d", i+1) {
			t.Fatalf("line %d is %d %q", i+1, l.Seq, l.Text)
		}
	}
}

// If runc can't create the container, it writes why to the container's stderr.
func TestOutputIsDiscardedWithoutStart(t *testing.T) {
	c := create(t, filepath.Join(t.TempDir(), "g"))
	io.WriteString(c.stderr, "runc create failed: no\n")
	c.end(t)
	if got := logshiptest.ReadAll(t, c.dir, 0); len(got) > 0 {
		t.Errorf("logged %v", got)
	}
}

func TestOpenLoggerRefuses(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "g")
	defer start(t, dir).end(t)

	for name, uri := range map[string]string{
		"no log":          "",
		"another scheme":  "binary://" + t.TempDir() + "/g?app=web&index=1",
		"no index":        "lattice://" + t.TempDir() + "/g?app=web",
		"wrong directory": "lattice://" + t.TempDir() + "/other?app=web&index=1",
		"not a directory": "lattice:///dev/null/g?app=web&index=1",
		"already open":    "lattice://" + dir + "?app=web&index=1",
	} {
		if _, err := openLogger("g", uri); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// A full disk never blocks the app, and the log says what is missing even if
// the app writes nothing more.
func TestFullDiskDoesNotBlockTheApp(t *testing.T) {
	disk := disktest.New(t, 5)
	c := start(t, filepath.Join(disk, "g"))
	hog := filepath.Join(disk, "hog")
	if err := os.WriteFile(hog, make([]byte, 4<<20), 0o600); err != nil {
		t.Fatal(err)
	}

	const n = 100_000
	written := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < n && err == nil; i += 100 {
			_, err = io.WriteString(c.stdout, strings.Repeat("all work and no play\n", 100))
		}
		written <- err
	}()

	select {
	case err := <-written:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("the app is blocked")
	}

	eventually(t, "the logger reads everything", func() bool { return unread(t, c.stdout) == 0 })
	if err := os.Remove(hog); err != nil {
		t.Fatal(err)
	}

	eventually(t, "the log has a drop notice", func() bool {
		lines := logshiptest.ReadAll(t, c.dir, 0)
		return slices.ContainsFunc(lines, app.LogLine.IsDropNotice) && lines[len(lines)-1].Seq == n
	})
	c.end(t)
}

func eventually(t *testing.T, what string, is func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !is(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("did not happen: ", what)
		}
	}
}

// unread returns the number of bytes in a pipe.
func unread(t *testing.T, f *os.File) (n int32) {
	t.Helper()
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), syscall.TIOCINQ, uintptr(unsafe.Pointer(&n))); errno != 0 {
		t.Fatal(errno)
	}
	return n
}

package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/internal/safefs"
	"lattice/test/needs"
)

func TestMain(m *testing.M) {
	settleTime = 20 * time.Millisecond // two ticks of the slowest kernel clock
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type pair struct {
	*Mirror
	src, dst string
}

func newPair(t *testing.T) pair {
	needs.Root(t)
	return openPair(t, t.TempDir(), t.TempDir())
}

func openPair(t *testing.T, src, dst string) pair {
	from, err1 := safefs.Open(src)
	to, err2 := safefs.Open(dst)
	must(t, errors.Join(err1, err2))
	t.Cleanup(func() { from.Close(); to.Close() })
	return pair{New(from, to), src, dst}
}

func sh(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// settle copies what is there, once it is old enough to be skipped later.
func (p pair) settle(t *testing.T) {
	t.Helper()
	time.Sleep(2 * settleTime)
	must(t, p.CatchUp(t.Context()))
}

// finish ends the copy, and lets other programs judge it, too.
func (p pair) finish(t *testing.T) {
	t.Helper()
	must(t, p.Finish(t.Context()))
	must(t, Compare(t.Context(), p.from, p.to, Content))
	const list = `find . -printf '%p %y %m %U %G %T@ %l\n' -type f -printf '%p %s %n\n' | sort
		find . -type f -size -20M -exec cksum {} + | sort`
	if want, got := sh(t, p.src, list), sh(t, p.dst, list); got != want {
		t.Fatalf("the copy has\n%s\nwant\n%s", got, want)
	}
}

const everyKind = `mkdir -p d/e empty; echo one > d/f; ln d/f hard; ln -s /etc/passwd abs; ln -s ../../.. d/up
	mkfifo pipe; mknod null c 1 3
	echo x > setuid; chown 12:34 setuid; chmod 6755 setuid; chown -h 5:6 abs; chmod 1777 d/e; chown 7:8 .; chmod 750 .
	touch -h -d 2001-02-03 abs d; : > nothing; echo 1 > same1; echo 1 > same2; touch -r same1 same2`

func TestCopiesEveryKindOfFile(t *testing.T) {
	p := newPair(t)
	sh(t, p.src, everyKind)
	capability := "\x01\x00\x00\x02\x00\x04" + strings.Repeat("\x00", 14)
	must(t, unix.Setxattr(p.src+"/setuid", "security.capability", []byte(capability), 0))
	must(t, unix.Setxattr(p.src+"/d", "user.note", nil, 0))
	must(t, unix.Mknod(p.src+"/socket", unix.S_IFSOCK|0o660, 0))
	sh(t, p.dst, `mkdir -p hard/sub extra; ln -s /etc d; echo old > setuid; ln setuid nothing`)
	p.finish(t)
	if _, err := unix.Getxattr(p.dst+"/setuid", "security.capability", nil); err != nil {
		t.Errorf("the capability is lost: %v", err)
	}
}

func TestCompareAndFinishNoticeEveryChange(t *testing.T) {
	for _, change := range []string{
		`cp -p d/f t; echo two > d/f; touch -r t d/f; rm t`, `chmod 700 d/e`, `chown 1 pipe`, `touch d/f`, `rm nothing`, `: > new`,
		`cp -p hard t; mv t hard`, `ln -f same1 same2`, `ln -sfn /etc/shadow abs; chown -h 5:6 abs; touch -h -d 2001-02-03 abs`,
		`rm -r d; echo file > d`, `rm hard; echo other > hard`, `mv d moved`,
	} {
		p := newPair(t)
		sh(t, p.src, everyKind)
		p.settle(t)
		sh(t, p.src, change+"; touch -r "+p.dst+" .")
		if err := Compare(t.Context(), p.from, p.to, Content); !errors.Is(err, ErrDiffers) {
			t.Errorf("after %s, Compare returned %v", change, err)
		}
		p.finish(t)
	}
}

func TestFinishSeesWritesToMappedPages(t *testing.T) {
	memory, err := os.MkdirTemp("/dev/shm", "mirror")
	must(t, err)
	defer os.RemoveAll(memory)

	for _, p := range []pair{newPair(t), openPair(t, memory, t.TempDir())} {
		must(t, os.WriteFile(p.src+"/db", make([]byte, 8192), 0o600))
		f, err := os.OpenFile(p.src+"/db", os.O_RDWR, 0)
		must(t, err)
		defer f.Close()

		mapped, err := unix.Mmap(int(f.Fd()), 0, 8192, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		must(t, err)
		defer unix.Munmap(mapped)

		mapped[0] = 1
		p.settle(t)
		mapped[0] = 2 // the page was dirty, so the kernel wouldn't notice
		p.finish(t)
	}
}

func TestFinishReadsOnlyWhatChangedAndSkipsHoles(t *testing.T) {
	p := newPair(t)
	sh(t, p.src, `head -c 4M /dev/urandom > cold; truncate -s 1T sparse; echo a | dd of=sparse bs=1G seek=500 conv=notrunc`)
	if f, err := p.from.Open("cold"); err != nil || !watchWrites(f) || f.Close() != nil {
		t.Skip("the temporary directory's file system doesn't tell what has changed")
	}

	p.settle(t)
	sh(t, p.src, `echo b | dd of=sparse bs=1G seek=900 conv=notrunc; fallocate -p -o 500G -l 1M sparse`)
	var read int64
	p.Progress = func(n int64) { read = n }
	p.finish(t)
	if read > 1<<20 {
		t.Errorf("read %d bytes for a change of two blocks", read)
	}
	if info, err := os.Stat(p.dst + "/sparse"); err != nil || stat(info).Blocks > 2048 {
		t.Errorf("the holes were filled: %v, %v", info, err)
	}
}

func TestGoesOnAfterAnErrorInTheMiddleOfAFile(t *testing.T) {
	p := newPair(t)
	memory, err := os.MkdirTemp("/dev/shm", "mirror") // so that it can't be a reflink
	must(t, err)
	defer os.RemoveAll(memory)

	p = openPair(t, p.src, memory)
	must(t, os.WriteFile(p.src+"/big", bytes.Repeat([]byte{1}, 12<<20), 0o600))
	time.Sleep(2 * settleTime)
	full := errors.New("full")
	asked := 0

	p.Room = func(context.Context, int64) error {
		asked++
		if asked == 2 {
			return full
		}
		return nil
	}

	if err := p.CatchUp(t.Context()); !errors.Is(err, full) {
		t.Fatalf("got %v, want the error of Room", err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	var read int64
	p.Progress = func(n int64) { read = n; cancel() }
	if err := p.CatchUp(ctx); !errors.Is(err, context.Canceled) || read > chunkSize {
		t.Fatalf("got %v after %d bytes, want it to stop at once", err, read)
	}
	p.finish(t)
}

func TestLeavesOutADestinationInsideOfTheSource(t *testing.T) {
	src := newPair(t).src
	sh(t, src, `mkdir copy; echo a > a`)
	must(t, openPair(t, src, src+"/copy").Finish(t.Context()))
	if got := sh(t, src, `find copy`); got != "copy\ncopy/a\n" {
		t.Errorf("got %q", got)
	}
}

// A writer changes everything at random, and tries to lead the copy to a directory outside.
func TestHostileWriter(t *testing.T) {
	p := newPair(t)
	outside := t.TempDir()
	for _, name := range []string{"a", "b", "c"} {
		must(t, os.WriteFile(filepath.Join(outside, name), []byte("secret"), 0o600))
	}

	const state = `find . -printf '%p %m %U %s %C@\n' | sort`
	before := sh(t, outside, state)
	root, err := os.OpenRoot(p.src)
	must(t, err)
	defer root.Close()

	seed := rand.Uint64()
	t.Log("seed", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	for range 25 {
		done := make(chan struct{})
		go func() {
			defer close(done)
			for range 1 << r.IntN(11) {
				disturb(r, root, outside)
			}
		}()

		for running := true; running; {
			select {
			case <-done:
				running = false
			default:
			}

			if _, err := p.run(t.Context(), false); err != nil {
				<-done
				t.Fatal(err)
			}

			must(t, p.to.Walk(func(e safefs.Entry) error {
				if data, _ := e.Dir.ReadStart(e.Name(), 6); string(data) == "secret" {
					return fmt.Errorf("%s was copied from outside", e.Path)
				}
				return nil
			}))
		}

		if r.IntN(2) == 0 {
			p.settle(t)
			disturb(r, root, outside)
		}
		p.finish(t)
	}

	if after := sh(t, outside, state); after != before {
		t.Errorf("files outside have changed:\n%s\nwere\n%s", after, before)
	}
}

// disturb makes one change. Many fail, which doesn't matter.
func disturb(r *rand.Rand, root *os.Root, outside string) {
	name := func() string {
		var parts []string
		for range 1 + r.IntN(3) {
			parts = append(parts, string(rune('a'+r.IntN(3))))
		}
		return filepath.Join(parts...)
	}

	a, b := name(), name()
	switch r.IntN(13) {
	case 0, 1:
		root.MkdirAll(a, 0o755)
	case 2:
		root.RemoveAll(a)
	case 3:
		root.Rename(a, b)
	case 4:
		root.Link(a, b)
	case 5:
		root.Symlink([]string{outside, outside + "/a", "../a", "b", "."}[r.IntN(5)], a)
	case 6:
		root.Lchown(a, r.IntN(3), r.IntN(3))
	case 7:
		root.Chmod(a, os.FileMode(r.IntN(0o1000)))
	default:
		f, err := root.OpenFile(a, os.O_RDWR|os.O_CREATE, 0o644)
		if err != nil {
			return
		}
		defer f.Close()

		info, _ := f.Stat()
		switch r.IntN(6) {
		case 0:
			f.Truncate(r.Int64N(40000))
		case 1:
			unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, r.Int64N(20000), 1+r.Int64N(20000))
		case 2:
			unix.Fsetxattr(int(f.Fd()), "user.a", []byte(b), 0)
		case 3:
			unix.Fremovexattr(int(f.Fd()), "user.a")
		default:
			f.WriteAt(slices.Repeat([]byte{byte(r.Int())}, r.IntN(9000)), r.Int64N(30000))
		}
		root.Chtimes(a, info.ModTime(), info.ModTime()) // hides the change
	}
}

// Otherwise a few thousand hard links in a deep directory would take all memory.
func TestLongPathsCountTowardsTheLimit(t *testing.T) {
	p := newPair(t)
	sh(t, p.src, `n=$(printf %0200d 0); mkdir -p $n/$n/$n; cd $n/$n/$n; touch a; ln a b`)
	done, err := p.run(t.Context(), true)
	if err != nil || done.files*fileBytes < 5*fileBytes+2*400 {
		t.Errorf("they count as %d files: %v", done.files, err)
	}
}

func TestPassEndsWhileFilesAreCreatedFasterThanCopied(t *testing.T) {
	p := newPair(t)
	created := 0
	create := func(n int) {
		for range n {
			created++
			must(t, os.WriteFile(filepath.Join(p.src, fmt.Sprint(created)), nil, 0o600))
		}
	}
	const before = 1500 // more than one read of the directory returns
	create(before)

	visited := 0
	p.Skip = func(string, os.FileInfo) bool {
		visited++
		if visited <= before {
			create(2)
		}
		return true
	}
	_, err := p.run(t.Context(), false)
	must(t, err)
	if visited != before {
		t.Errorf("the pass has visited %d files, although it began with %d", visited, before)
	}
}

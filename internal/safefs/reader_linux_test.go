package safefs

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// enterProject changes to a directory with links in and around data, and returns the absolute path of that.
func enterProject(t *testing.T) string {
	top, err := RealPath(t.TempDir())
	t.Chdir(top)
	err = errors.Join(err, os.MkdirAll("data/sub", 0o700),
		os.WriteFile("key", []byte("host"), 0o600), os.WriteFile("data/sub/key", []byte("own"), 0o600),
		os.Symlink("..", "data/up"), os.Symlink(".", "data/self"), os.Symlink(top+"/data/sub", "data/absolute"), os.Symlink("data", "alias"))
	if err != nil {
		t.Fatal(err)
	}
	return top + "/data"
}

func TestReaderConfinesBeforeAndAfterReading(t *testing.T) {
	data := enterProject(t)
	for name, allowed := range map[string]bool{
		"key": true, "data/../key": true, "alias/sub/key": true, "data/absolute/key": true, os.DevNull: true,
		"data/up/key": false, "alias/up/key": false, "data/self/../key": false,
	} {
		var early, late Reader
		_, err := late.ReadFile(name, 10)
		if err = errors.Join(err, early.Confine(data)); err != nil {
			t.Fatal(err)
		}

		_, earlyErr := early.ReadFile(name, 10)
		lateErr := late.Confine(data)
		if (earlyErr == nil) != allowed || (lateErr == nil) != allowed {
			t.Errorf("%s: confined before: %v; afterwards: %v", name, earlyErr, lateErr)
		}
	}
}

func TestReaderWithstandsSwaps(t *testing.T) {
	var r Reader
	if err := r.Confine(enterProject(t)); err != nil {
		t.Fatal(err)
	}

	var done atomic.Bool
	var swapper sync.WaitGroup
	defer swapper.Wait()
	defer done.Store(true)
	swapper.Go(func() {
		for !done.Load() {
			_ = unix.Renameat2(unix.AT_FDCWD, "data/sub", unix.AT_FDCWD, "data/up", unix.RENAME_EXCHANGE)
		}
	})

	for range 2000 {
		var inDir []byte
		_ = r.In("data/sub", func(d *Dir) (err error) {
			inDir, err = d.ReadFile("key", 10)
			return err
		})
		if direct, _ := r.ReadFile("data/sub/key", 10); string(direct) == "host" || string(inDir) == "host" {
			t.Fatal("a file outside of the directory was read")
		}
	}
}

func TestVerifyNoticesChanges(t *testing.T) {
	data := enterProject(t)
	for _, ago := range []time.Duration{time.Hour, -time.Hour} {
		var r Reader
		err := errors.Join(r.Verify("data/missing/.env", time.Now().Add(-ago)), r.Confine(data))
		if changedSince := ago > 0; changedSince != (err != nil) {
			t.Errorf("read %v ago: %v", ago, err)
		}
	}
}

func TestReaderReadsPipes(t *testing.T) {
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	fmt.Fprint(in, "A=b")
	in.Close()

	if got, err := new(Reader).ReadFile(fmt.Sprint("/dev/fd/", out.Fd()), 10); string(got) != "A=b" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestReaderOpensOnlyTheUsersNamedPipes(t *testing.T) {
	data := enterProject(t)
	if err := errors.Join(unix.Mkfifo("pipe", 0o600), unix.Mkfifo("data/pipe", 0o600)); err != nil {
		t.Fatal(err)
	}
	r := Reader{Written: func() []string { return []string{data} }}

	go func() { _ = os.WriteFile("pipe", []byte("A=b"), 0o600) }()
	if got, err := r.ReadFile("pipe", 10); string(got) != "A=b" {
		t.Errorf("the user's pipe: %q, %v", got, err)
	}
	for _, name := range []string{"data/pipe", "alias/pipe", "data/up/pipe"} {
		if _, err := r.ReadFile(name, 10); !errors.Is(err, errPipe) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := openResolved(data+"/pipe", false); !errors.Is(err, errPipe) {
		t.Errorf("a pipe that was swapped in: %v", err)
	}
}

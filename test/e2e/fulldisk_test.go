package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	testlab "lattice/test/lab"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/test/tier"
)

// A disk is a small, separate file system.
type disk struct {
	t   *testing.T
	dir string
}

// newDisk makes one of so many MiB. Make it before the lab, which must be gone
// when the disk goes.
func newDisk(t *testing.T, mb int) *disk {
	t.Helper()
	temp, err := os.MkdirTemp(testlab.TempDir(), "lattice-disk-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(temp); err != nil {
			t.Error(err)
		}
	})

	d := &disk{t, filepath.Join(temp, "mnt")}
	file := filepath.Join(temp, "image")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, int64(mb)<<20), os.Mkdir(d.dir, 0o700)); err != nil {
		t.Fatal(err)
	}

	for _, args := range [][]string{{"mkfs.ext4", "-q", "-m", "0", file}, {"mount", "-o", "loop", file, d.dir}} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", d.dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v\n%s", err, out)
		}
	})
	return d
}

// hold makes d the disk of the host's data directory.
func (d *disk) hold(h *host) {
	d.t.Helper()
	if err := errors.Join(os.Remove(h.data()), os.Symlink(d.dir, h.data())); err != nil {
		d.t.Fatal(err)
	}
}

func (d *disk) ballast() string { return filepath.Join(d.dir, "ballast") }

// fill leaves no room, not even for a short file. Call it again to take what has been freed since.
func (d *disk) fill() {
	d.t.Helper()
	f, err := os.OpenFile(d.ballast(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		d.t.Fatal(err)
	}
	defer f.Close()

	for _, size := range []int{1 << 20, 4 << 10, 1} {
		if err := unix.Syncfs(int(f.Fd())); err != nil { // ext4 frees the blocks of deleted files only then
			d.t.Fatal(err)
		}
		for b := make([]byte, size); err == nil; {
			_, err = f.Write(b)
		}
		if !errors.Is(err, syscall.ENOSPC) {
			d.t.Fatalf("fill the disk: %v", err)
		}
		err = nil
	}

	if err := f.Sync(); err != nil {
		d.t.Fatal(err)
	}
}

// free makes room again.
func (d *disk) free() {
	d.t.Helper()
	if err := os.Remove(d.ballast()); err != nil {
		d.t.Fatal(err)
	}
}

// cpu returns how much CPU time a process has used.
func (p *proc) cpu(t *testing.T) time.Duration {
	t.Helper()
	used, err := testlab.CPUTime(p.cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	return used
}

// TestFullDiskAtACell fills the disk of the only cell: what runs must go on, what
// can't be started must say why, and all must be well when there is room again.
func TestFullDiskAtACell(t *testing.T) {
	tier.Long(t, "faults")
	t.Parallel()
	d := newDisk(t, 256)
	l := newLab(t, "brain", "c1")
	brain, c1 := l.host("brain"), l.host("c1")
	d.hold(c1)
	brain.waitReady(brain.start("brain"))
	cell := c1.start("cell", "--join", brain.addr, "--token", strings.TrimSpace(brain.ltc("token")), "--disk-mb", "10000")
	c1.waitReady(cell)
	brain.ltc("create", "hello", "lattice/hello", "-i", "2")
	before := guids(brain.status("hello"))

	d.fill()
	brain.ltc("scale", "hello", "3", "--no-wait")
	full := func(index int) func() string {
		return func() string {
			st := brain.status("hello")
			for _, in := range st.Instances {
				if in.Index == index && in.State == app.Crashed && strings.Contains(in.Reason, "the disk of cell c1 is full: free up some space") {
					return ""
				}
			}
			return fmt.Sprintf("%+v", st.Instances)
		}
	}

	eventually(t, long, "the third says that the disk is full", full(2))
	second := brain.status("hello").Instances[1]
	brain.at(second, "/exit")

	// What its container had may be just enough for the next one.
	eventually(t, long, "the second is restarted in the room that it left, or can't be", func() string {
		if in := brain.status("hello").Instances[1]; in.State == app.Running && in.Crashes > 0 {
			return ""
		}
		return full(1)()
	})

	if got := brain.indices("hello", 6); !slices.Contains(got, "0") {
		t.Errorf("on a full disk, answers came from %v", got)
	}

	used := cell.cpu(t)
	<-time.After(3 * time.Second) // of observation
	if used = cell.cpu(t) - used; used > 1500*time.Millisecond {
		t.Errorf("on a full disk the cell used %v of CPU in 3 s", used)
	}

	t.Logf("on a full disk the cell used %v of CPU in 3 s", used)
	if crashes := brain.status("hello").Instances[2].Crashes; crashes > 8 {
		t.Errorf("the third was tried %d times", crashes)
	}
	if cell.count("can't update the private network") > 0 {
		t.Error("on a full disk, the private network isn't kept up to date")
	}

	// A restart finds what runs, though it can't write, not even a file that is out of date.
	resumeBrain := brain.procs[0].stall() // or it would replace the instances if the restart took a few seconds
	defer resumeBrain()
	cell.kill()
	joined, err := os.OpenFile(filepath.Join(d.dir, "cell", "join.json"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}

	_, _ = joined.WriteString("\n") // fails in the rare case that the file's last block is full
	joined.Close()
	d.fill()
	cell = c1.start("cell")
	c1.waitLog(cell, long, "using cached routes")
	resumeBrain()
	c1.waitReady(cell)

	eventually(t, long, "the first is still known", func() string {
		st := brain.status("hello")
		if in := st.Instances[0]; in.GUID == before[0] && in.State == app.Running {
			return ""
		}
		return fmt.Sprintf("%+v", st.Instances)
	})

	d.free()
	eventually(t, time.Minute, "all run", func() string {
		if st := brain.status("hello"); count(st, app.Running) != 3 {
			return fmt.Sprintf("%+v", st.Instances)
		}
		return ""
	})
	if after := guids(brain.status("hello")); after[0] != before[0] {
		t.Errorf("the first was restarted: %s, then %s", before[0], after[0])
	}
	brain.ltc("remove", "hello")
}

// TestFullDiskAtTheBrain fills the brain's disk: what it can't write it must
// refuse, and change nothing.
func TestFullDiskAtTheBrain(t *testing.T) {
	tier.Long(t, "faults")
	t.Parallel()
	d := newDisk(t, 64)
	l := newLab(t, "brain", "c1")
	brain, c1 := l.host("brain"), l.host("c1")
	d.hold(brain)
	p := brain.start("brain")
	brain.waitReady(p)
	c1.waitReady(c1.start("cell", "--join", brain.addr, "--token", strings.TrimSpace(brain.ltc("token"))))
	brain.ltc("create", "hello", "lattice/hello", "-i", "2")
	before := guids(brain.status("hello"))

	d.fill()
	refused := 0
	big := `{"name":"%s%d","image":"lattice/hello","instances":0,"env":{"A":"` + strings.Repeat("x", 100_000) + `"}}`
	var kept []string

	for i := range 100 { // the file may have room for some
		code, body := brain.api("POST", "/api/v1/apps", fmt.Sprintf(big, "new", i), true)
		switch {
		case code == 201 && refused == 0:
			kept = append(kept, fmt.Sprint("new", i))
		case code == 507 && strings.Contains(body, "disk of the brain is full"):
			refused++
		default:
			t.Fatalf("create: %d %s", code, body)
		}
	}
	if refused == 0 {
		t.Fatal("nothing was refused")
	}

	t.Logf("on a full disk %d of 100 apps of 100 KB were refused", refused)
	if code, _, errs := brain.lattice("create", "other", "lattice/hello", "-e", "A="+strings.Repeat("x", 100_000)); code == 0 ||
		!strings.Contains(errs, "disk of the brain is full") {
		t.Errorf("ltc create: exit code %d\n%s", code, errs)
	}
	if code, _, errs := brain.lattice("push", "../../node/cell/bundle/hello.tar", "full:1"); code == 0 ||
		!strings.Contains(errs, "on the brain, there is not enough disk space") {
		t.Errorf("ltc image push: exit code %d\n%s", code, errs)
	}

	out := brain.ltc("list")
	if strings.Contains(out, "other") || strings.Contains(out, "new99") {
		t.Errorf("what was refused is there:\n%s", out)
	}
	if got := brain.indices("hello", 6); len(got) != 2 {
		t.Errorf("on a full disk, answers came from %v", got)
	}

	// What was acknowledged is there after a crash, and nothing else. The restart needs no room.
	p.kill()
	d.fill()
	p = brain.start("brain")
	brain.waitReady(p)
	d.free()
	names := map[string]bool{}

	var all []app.Status
	if err := json.Unmarshal([]byte(brain.ltc("list", "-o", "json")), &all); err != nil {
		t.Fatal(err)
	}

	for _, st := range all {
		names[st.App.Name] = true
	}

	want := map[string]bool{"hello": true}
	for _, name := range kept {
		want[name] = true
	}

	if !maps.Equal(names, want) {
		t.Errorf("after a crash on a full disk there are %v, want %v", names, want)
	}

	brain.ltc("create", "other", "lattice/hello")
	if after := guids(brain.status("hello")); !maps.Equal(after, before) {
		t.Errorf("containers before: %v, after: %v", before, after)
	}
	brain.ltc(append([]string{"remove", "hello", "other"}, kept...)...)
}

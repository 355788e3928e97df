package volumes_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells/volumes"
	"lattice/internal/diskspace/disktest"
	"lattice/test/needs"
)

const dataID, logsID = "volume-data", "volume-logs"

func keyOf(id string) app.VolumeKey { return app.VolumeKey{App: "db", Name: id} }

// wish returns a volume with snapshots that is on a cell.
func wish(id, primary string, epoch uint64, base string) app.DesiredVolume {
	return app.DesiredVolume{
		ID: id, VolumeKey: keyOf(id), Primary: primary, Group: "db", Policy: app.VolumePolicy{Snapshots: true},
		VolumeAssignment: app.VolumeAssignment{Epoch: epoch, Base: base},
	}
}

func asPlain(d app.DesiredVolume) app.DesiredVolume {
	d.Policy = app.VolumePolicy{}
	return d
}

// A cell is a Volumes with real images, whose helpers fail the test on errors.
type cell struct {
	*volumes.Volumes
	t         *testing.T
	name, dir string
	disk      string // the image of its own disk, if it has one
}

func (c *cell) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func newCell(t *testing.T, name string) *cell { return openCell(t, name, 0) }

// openCell returns a cell, with diskMB > 0 on an ext4 disk of its own, which can fill up and lose power. Like most, it reserves
// more for root than the cell holds back.
func openCell(t *testing.T, name string, diskMB int64) *cell {
	t.Helper()
	needs.Btrfs(t)

	c := &cell{t: t, name: name, dir: filepath.Join(t.TempDir(), "disk", "volumes")}
	if diskMB > 0 {
		c.disk = filepath.Join(t.TempDir(), "disk.ext4")
		c.must(errors.Join(os.WriteFile(c.disk, nil, 0o600), os.Truncate(c.disk, diskMB<<20), os.Mkdir(filepath.Dir(c.dir), 0o700)))
		c.command("mkfs.ext4", "-q", "-m20", "-b4096", "-E", "lazy_journal_init=1", c.disk)
		c.command("mount", "-o", "loop,noinit_itable", c.disk, filepath.Dir(c.dir))
		t.Cleanup(func() { _ = unix.Unmount(filepath.Dir(c.dir), unix.MNT_DETACH) })
	}
	t.Cleanup(func() {
		if err := volumes.UnmountImages(c.dir); err != nil {
			t.Error(err)
		}
	})
	c.restart()
	return c
}

func (c *cell) command(args ...string) {
	c.t.Helper()
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		c.t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

// restart is a new process.
func (c *cell) restart() {
	c.t.Helper()
	v, err := volumes.Open(c.dir, c.t.TempDir())
	c.must(err)
	c.Volumes = v
	v.Cell = c.name
}

// cutPower drops everything that hasn't reached the cell's disk, and fails all further writes.
func (c *cell) cutPower() {
	c.must(disktest.Kill(filepath.Dir(c.dir)))
}

// boot follows cutPower.
func (c *cell) boot() {
	c.t.Helper()
	root := filepath.Dir(c.dir)
	c.command("sh", "-c", `findmnt -rno TARGET -R "$0" | tail -n +2 | xargs -r umount -c`, root)
	c.eventually("the disk is unmounted", func() bool { return unix.Unmount(root, 0) == nil })
	disktest.Detach(c.t, c.disk, root)
	c.command("mount", "-o", "loop,noinit_itable", c.disk, root)
	c.restart()
}

func (c *cell) eventually(what string, done func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Fatalf("timed out until %s", what)
		}
	}
}

func (c *cell) follow(all ...app.DesiredVolume) {
	c.t.Helper()
	c.must(c.SetDesired(all))
	c.must(c.Reconcile(c.t.Context(), nil))
}

// path returns the path of a file in a volume, which it creates if necessary.
func (c *cell) path(id, name string) string {
	c.t.Helper()
	dir, err := c.Open(id, keyOf(id), false)
	c.must(err)
	return filepath.Join(dir, name)
}

// write writes a volume's file "f" in place, without syncing it.
func (c *cell) write(id, content string) {
	c.t.Helper()
	c.must(os.WriteFile(c.path(id, "f"), []byte(content), 0o644))
}

// commit is write with fsync.
func (c *cell) commit(id, content string) {
	c.t.Helper()
	c.write(id, content)
	for _, name := range []string{"f", "."} {
		f, err := os.Open(c.path(id, name))
		c.must(err)
		c.must(errors.Join(f.Sync(), f.Close()))
	}
}

func (c *cell) expect(id, want string) {
	c.t.Helper()
	if got, err := os.ReadFile(c.path(id, "f")); string(got) != want {
		c.t.Fatalf("%s on %s has %q (%v), want %q", id, c.name, got, err, want)
	}
}

func (c *cell) snapshot(kind app.SnapshotKind, ids ...string) app.Snapshot {
	c.t.Helper()
	s, release, err := c.Snapshot(ids, app.Snapshot{Kind: kind})
	c.must(err)
	release()
	return s
}

// saved returns the file "f" in each snapshot of a kind, oldest first.
func (c *cell) saved(id string, kind app.SnapshotKind) (contents []string) {
	c.t.Helper()
	image, _ := c.Image(id)
	for _, s := range image.Snapshots {
		if s.Kind == kind {
			dir, release, err := c.Pin(id, s.Name)
			c.must(err)
			content, err := os.ReadFile(filepath.Join(dir, "f"))
			c.must(err)
			release()
			contents = append(contents, string(content))
		}
	}

	return contents
}

func (c *cell) stream(id, name, parent string) []byte {
	c.t.Helper()
	var stream bytes.Buffer
	c.must(c.Send(c.t.Context(), id, name, parent, &stream))
	return stream.Bytes()
}

func (c *cell) sendTo(to *cell, id string, s app.Snapshot, parent string) error {
	c.t.Helper()
	image, _ := c.Image(id)
	return to.Receive(context.Background(), id, c.name, image.Epoch, s, bytes.NewReader(c.stream(id, s.Name, parent)))
}

func (c *cell) glob(pattern string) []string {
	all, err := filepath.Glob(filepath.Join(c.dir, pattern))
	c.must(err)
	return all
}

package replication

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells/volumes"
	"lattice/internal/diskspace/disktest"
	"lattice/internal/mirror"
	"lattice/internal/safefs"
	"lattice/test/needs"
)

const (
	one = "volume-one"
	two = "volume-two"
)

// A cluster is cells with real images, which talk HTTP. The test is their brain.
type cluster struct {
	t       *testing.T
	cells   map[string]*cell
	desired []app.DesiredVolume
}

type cell struct {
	t            *testing.T
	c            *cluster
	id, dir      string
	disk         string // the file with its ext4; empty: it's on the test's disk
	compareAfter time.Duration
	server       *httptest.Server

	*volumes.Volumes
	r    *Replicator
	stop func()

	mux       atomic.Pointer[http.ServeMux] // nil: it's down
	receiving sync.RWMutex                  // read-locked by requests
	onStream  atomic.Pointer[func(io.Reader) io.Reader]
	received  atomic.Int64 // bytes of streams
	pauses    atomic.Int64
}

// newCluster returns cells that are stopped. The first is the primary of the volumes, and the others have copies.
func newCluster(t *testing.T, cells string, ids ...string) *cluster {
	t.Helper()
	needs.Btrfs(t)

	t.Parallel()
	c := &cluster{t: t, cells: map[string]*cell{}}
	names := strings.Fields(cells)
	for _, id := range names {
		n := &cell{t: t, c: c, id: id, dir: t.TempDir(), compareAfter: time.Hour, stop: func() {}}
		n.server = httptest.NewServer(n)
		c.cells[id] = n
	}

	for _, id := range ids {
		c.desired = append(c.desired, app.DesiredVolume{
			ID: id, VolumeKey: app.VolumeKey{Project: "shop", Name: id}, Primary: names[0], Group: "group",
			VolumeAssignment: app.VolumeAssignment{Copies: names[1:]}, Policy: app.VolumePolicy{Snapshots: true, Copies: len(names) - 1},
		})
	}
	t.Cleanup(func() {
		for _, n := range c.cells {
			n.stop()
		}
		for _, n := range c.cells {
			n.server.Close()
			n.unmount()
		}
	})
	return c
}

// start starts all cells, and returns the first three.
func (c *cluster) start() (a, b, third *cell) {
	c.t.Helper()
	for _, n := range c.cells {
		n.start()
	}
	for _, v := range c.desired {
		_, err := c.cells[v.Primary].Open(v.ID, v.VolumeKey, false)
		must(c.t, err)
	}
	return c.cells["a"], c.cells["b"], c.cells["c"]
}

// decide changes all volumes, and tells some cells.
func (c *cluster) decide(change func(*app.DesiredVolume), told ...*cell) {
	c.t.Helper()
	c.desired = slices.Clone(c.desired)
	for i := range c.desired {
		change(&c.desired[i])
	}
	for _, n := range told {
		n.hear()
	}
}

func (n *cell) hear() {
	n.t.Helper()
	must(n.t, n.SetDesired(n.c.desired))
	must(n.t, n.Reconcile(n.t.Context(), nil))
}

func (n *cell) volumesDir() string { return filepath.Join(n.dir, "volumes") }

func (n *cell) start() {
	n.t.Helper()
	var err error
	n.Volumes, err = volumes.Open(n.volumesDir(), filepath.Join(n.dir, "state"))
	must(n.t, err)
	n.Cell = n.id
	n.hear()
	mux := routes{http.NewServeMux()}
	r := New(Config{
		Cell: n.id, Volumes: n.Volumes, Users: n, Peers: n, Server: mux, Dir: n.dir, Interval: 200 * time.Millisecond,
		CompareAfter: n.compareAfter, Log: slog.New(slog.NewTextHandler(n.t.Output(), nil)).With("at", n.id),
	})
	n.r = r
	n.mux.Store(mux.ServeMux)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = r.Run(ctx) })

	n.stop = func() {
		cancel()
		n.mux.Store(nil)
		n.server.CloseClientConnections()
		running.Wait()
		n.receiving.Lock()
		defer n.receiving.Unlock()
	}
}

// ownDisk puts the cell on an ext4 of its own.
func (n *cell) ownDisk(size string) {
	n.t.Helper()
	if n.disk == "" {
		n.disk = filepath.Join(n.t.TempDir(), "disk")
		n.t.Cleanup(func() { n.stop(); n.unmount() }) // before the directory is removed
		run(n.t, "mkfs.ext4", "-q", "-m0", n.disk, size)
	}
	run(n.t, "mount", "-o", "loop", n.disk, n.dir)
}

func (n *cell) unmount() {
	if err := volumes.UnmountImages(n.volumesDir()); err != nil && !errors.Is(err, unix.EIO) { // after a power cut
		n.t.Error(err)
	}

	if n.disk != "" {
		eventually(n.t, func() error { // loop devices let go a little later
			if err := unix.Unmount(n.dir, 0); !errors.Is(err, unix.EINVAL) {
				return err
			}
			return nil
		})
	}
}

// cutPower loses all that isn't on the cell's disk. Ending a process would leave it in the cache.
func (n *cell) cutPower() {
	n.t.Helper()
	const ext4Shutdown, noLogFlush = 0x8004587d, 2
	f, err := os.Open(n.dir)
	must(n.t, err)
	must(n.t, errors.Join(unix.IoctlSetPointerInt(int(f.Fd()), ext4Shutdown, noLogFlush), f.Close()))
	n.stop()
	n.unmount()
	disktest.Detach(n.t, n.disk, n.dir)
	n.ownDisk("")
}

type routes struct{ *http.ServeMux }

func (m routes) Handle(pattern string, h func(http.ResponseWriter, *http.Request, string)) {
	m.HandleFunc(pattern, func(w http.ResponseWriter, req *http.Request) { h(w, req, req.Header.Get("From")) })
}

func (n *cell) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	n.receiving.RLock()
	defer n.receiving.RUnlock()
	mux := n.mux.Load()
	if mux == nil {
		panic(http.ErrAbortHandler)
	}
	mux.ServeHTTP(w, req)
}

func (n *cell) Do(ctx context.Context, id, method, path string, body io.Reader) (*http.Response, error) {
	to := n.c.cells[id]
	if path == streamPath {
		if f := to.onStream.Load(); f != nil {
			body = (*f)(body)
		}
		body = io.TeeReader(body, countingWriter{io.Discard, &to.received})
	}

	req, err := http.NewRequestWithContext(ctx, method, to.server.URL+path, body)
	if err != nil {
		return nil, err
	}

	req.Header.Set("From", n.id)
	resp, err := to.server.Client().Do(req)
	if err == nil && resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return nil, errors.New(string(text))
	}
	return resp, err
}

// interfere passes the streams to the cell through f, until it's called with nil.
func (n *cell) interfere(f func(io.Reader) io.Reader) {
	if f == nil {
		n.onStream.Store(nil)
	} else {
		n.onStream.Store(&f)
	}
}

func (n *cell) WhilePaused(ctx context.Context, _ []string, _ string, _ time.Duration, f func(context.Context) error) error {
	n.pauses.Add(1)
	return f(ctx)
}

func (n *cell) WhileUnused(_ context.Context, _ []string, f func() error) error { return f() }

func (n *cell) live(id string) string {
	n.t.Helper()
	dir, err := n.Dir(id)
	must(n.t, err)
	return dir
}

// write replaces a file with random bytes, in one step.
func (n *cell) write(id, name string, size int) {
	n.t.Helper()
	data := make([]byte, size)
	path := filepath.Join(n.live(id), name)
	rand.Read(data)
	must(n.t, cmp.Or(os.WriteFile(path+".new", data, 0o644), os.Rename(path+".new", path)))
}

func (n *cell) snapshot(kind app.SnapshotKind, ids ...string) string {
	n.t.Helper()
	s, release, err := n.Snapshot(ids, app.Snapshot{Kind: kind})
	must(n.t, err)
	release()
	return s.Name
}

func (n *cell) names(id string, kind app.SnapshotKind) []string {
	image, _ := n.Image(id)
	return namesOf(slices.DeleteFunc(slices.Clone(image.Snapshots), func(s app.Snapshot) bool { return s.Kind != kind }))
}

func (n *cell) report(id string) app.ReportedVolume {
	image, _ := n.Image(id)
	all := []app.ReportedVolume{{ID: id, Image: &image}}
	n.r.Describe(all)
	return all[0]
}

// holds returns an error unless a snapshot on the cell is the same as a directory.
func (n *cell) holds(id, name, want string) error {
	got, release, err := n.Pin(id, name)
	if err != nil {
		return err
	}
	defer release()
	return safefs.In(got, func(a *safefs.Dir) error {
		return safefs.In(want, func(b *safefs.Dir) error { return mirror.Compare(n.t.Context(), a, b, mirror.Content) })
	})
}

// awaitCurrent waits until the cell says that its copies have all that was written so far, and returns their head.
func (n *cell) awaitCurrent() (head string) {
	n.t.Helper()
	now := time.Now()
	for _, v := range n.c.desired {
		eventually(n.t, func() error {
			if at := n.report(v.ID).Image.CurrentAt; !at.After(now) {
				return fmt.Errorf("the copy on %s is from %v: %v", n.id, at, n.c.cells[v.Primary].report(v.ID).CopyProblems)
			}
			return nil
		})
		image, _ := n.Image(v.ID)
		head = newestHead(image.Snapshots, v.Epoch).Name
	}

	return head
}

// awaitSame is awaitCurrent, and also checks that it's true.
func (n *cell) awaitSame() (head string) {
	n.t.Helper()
	head = n.awaitCurrent()
	for _, v := range n.c.desired {
		must(n.t, n.holds(v.ID, head, n.c.cells[v.Primary].live(v.ID)))
	}
	return head
}

func (n *cell) awaitNames(id string, kind app.SnapshotKind, want ...string) {
	n.t.Helper()
	eventually(n.t, func() error {
		if got := n.names(id, kind); !slices.Equal(got, want) {
			return fmt.Errorf("%s snapshots on %s: got %v, want %v", kind, n.id, got, want)
		}
		return nil
	})
}

func (n *cell) awaitProblem(cell, want string) {
	n.t.Helper()
	eventually(n.t, func() error {
		if got := n.report(one).CopyProblems[cell]; !strings.Contains(got, want) || (got == "") != (want == "") {
			return fmt.Errorf("got the problem %q, want %q", got, want)
		}
		return nil
	})
}

// tamper changes a snapshot behind the back of btrfs.
func (n *cell) tamper(id, name string, change func(dir string) error) {
	n.t.Helper()
	const setFlags, readOnly = 0x4008941a, 2
	dir, release, err := n.Pin(id, name)
	must(n.t, err)
	defer release()

	f, err := os.Open(filepath.Dir(dir))
	must(n.t, err)
	defer f.Close()

	set := func(flags uint64) error {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), setFlags, uintptr(unsafe.Pointer(&flags))); errno != 0 {
			return errno
		}
		return nil
	}
	must(n.t, errors.Join(set(0), change(dir), unix.Syncfs(int(f.Fd())), set(readOnly)))
}

func eventually(t *testing.T, check func() error) {
	t.Helper()
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		if err := check(); err == nil {
			return
		} else if time.Since(start) > 90*time.Second {
			t.Fatal(err)
		}
	}
}

func run(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", name, err, out)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/diskspace"
	"lattice/internal/diskspace/disktest"
	"lattice/test/tier"
)

// watch measures the disk all the time. least returns the percentage that was free at the worst moment since
// its last call.
func (d *disk) watch() (least func() float64) {
	var mu sync.Mutex
	var watching sync.WaitGroup
	low := 100.0
	watching.Go(func() {
		for d.t.Context().Err() == nil {
			s := diskspace.Measure(d.dir)
			mu.Lock()
			low = min(low, 100*float64(s.Free)/float64(s.Total))
			mu.Unlock()
			time.Sleep(5 * time.Millisecond)
		}
	})
	d.t.Cleanup(watching.Wait)

	return func() float64 {
		mu.Lock()
		defer mu.Unlock()
		was := low
		low = 100
		return was
	}
}

// refuses runs a command that must fail and say something.
func (h *host) refuses(want string, args ...string) {
	h.t.Helper()
	code, _, errs := h.lattice(args...)
	if code == 0 || !strings.Contains(errs, want) {
		h.t.Errorf("ltc %s: got exit code %d, want a failure with %q:\n%s", strings.Join(args, " "), code, want, errs)
	}
	h.t.Logf("ltc %s: %s", strings.Join(args, " "), tail([]byte(errs), 400))
}

// TestSmallDiskWithBuilds builds and deploys eight versions of 25 MB on a disk of 1.1 GB, while another app writes.
func TestSmallDiskWithBuilds(t *testing.T) {
	tier.Long(t, "faults")
	t.Parallel()
	d := newDisk(t, 1100)
	h := newLab(t, "one").host("one")
	d.hold(h)
	h.waitReady(h.start("up"))
	h.bring("box:1", boxImage(t))
	h.ltc("create", "db", "cluster/box:1", "--no-routes", "--no-check", "-v", "data:/data", "--", "sh", "-c",
		"head -c 150000000 /dev/zero >/data/old || exit; while head -c 2000000 /dev/zero >/data/new; do sleep 0.2; done")
	source := func(step string) string {
		return h.folder("src", map[string]string{"Dockerfile": "FROM cluster/box:1\nUSER 0\nRUN " + step + "\nCMD [\"sleep\", \"9999\"]\n"})
	}
	least := d.watch()

	for i := range 8 {
		h.ltc("build", "web", source(fmt.Sprintf("echo %d && head -c 25000000 /dev/urandom >/assets", i)))
		if i == 0 {
			h.ltc("create", "web", "cluster/web", "--no-routes", "--no-check")
		} else {
			h.ltc("update", "web", "--pull")
		}
	}

	if low := least(); low < 5 {
		t.Errorf("the builds have left only %.1f %% of the disk", low)
	} else {
		t.Logf("the builds have left at least %.1f %% of the disk", low)
	}

	cache := filepath.Join(h.data(), "cell/containerd/builds")
	if left, _ := os.ReadDir(cache); len(left) < 2 {
		t.Errorf("the build cache has only %v", left)
	}

	cacheIsEmpty := func() string {
		if left, err := os.ReadDir(cache); err != nil || len(left) > 1 {
			return fmt.Sprint(left, err)
		}
		return ""
	}
	h.ltc("images", "prune", "--build-cache")
	eventually(t, 30*time.Second, "the build cache is empty", cacheIsEmpty)

	h.refuses("no cell has room for the build: it needs 8192 MiB of disk", "build", "web", source("true"), "-d", "8G")
	h.refuses("it was stopped because on cell one, there is not enough disk space", "build", "web",
		source("while head -c 10000000 /dev/zero >>/assets; do sleep 0.1; done"))
	t.Logf("the build without an end has left at least %.1f %% of the disk", least())

	// Zeros take no room until they're unpacked, so this is only noticed on the way.
	h.ltc("build", "zeros", source("head -c 150000000 /dev/zero >/assets"))

	// The cell prunes in the background, and whatever it frees after the disk is filled would make room for the image.
	h.ltc("images", "prune", "--unused", "0s", "--build-cache")
	eventually(t, 30*time.Second, "the build cache is empty again", cacheIsEmpty)
	eventually(t, 30*time.Second, "the cell has only the images in use", func() string {
		if images, _ := filepath.Glob(filepath.Join(h.data(), "cell/containerd/*overlayfs/snapshots/*/fs/assets")); len(images) != 1 {
			return fmt.Sprint(images)
		}
		return ""
	})

	free := disktest.Fill(t, d.dir, 150<<20)
	least()
	h.refuses("not enough disk space", "run", "cluster/zeros", "--", "true")
	if low := least(); low < 4.5 {
		t.Errorf("unpacking has left only %.1f %% of the disk", low)
	}

	eventually(t, 30*time.Second, "what was unpacked is deleted", func() string {
		if s := diskspace.Measure(d.dir); s.Free < 140<<20 {
			return fmt.Sprintf("%+v", s)
		}
		return ""
	})
	free()

	h.ltc("rollback", "web", "1")
	if in := h.status("db").Instances[0]; in.Crashes > 0 {
		t.Errorf("a write of the other app has failed: %+v", in)
	}
}

// TestSmallDiskWithVolumes copies a volume to disks that have no room for it.
func TestSmallDiskWithVolumes(t *testing.T) {
	tier.Long(t, "faults")
	t.Parallel()
	brainDisk, cellDisk := newDisk(t, 256), newDisk(t, 256)
	l := newLab(t, "brain", "c1", "c2")
	h := l.host("brain")
	brainDisk.hold(h)
	cellDisk.hold(l.host("c2"))
	h.waitReady(h.start("brain"))
	join := func(name string) {
		l.host(name).waitReady(l.host(name).start("cell", "--join", h.addr, "--token", strings.TrimSpace(h.ltc("token"))))
	}
	join("c1")
	h.bring("box:1", boxImage(t))
	h.ltc("create", "db", "cluster/box:1", "--no-routes", "--no-check", "-v", "data:/data", "--", "sleep", "9999")
	h.ltc("exec", "db", "--", "sh", "-c", "head -c 50000000 /dev/urandom >/data/big")
	before := h.status("db").Instances[0].GUID
	join("c2")

	c, err := h.in.Client()
	if err == nil {
		_, err = c.BackUpVolume(t.Context(), h.volume("db/data/0").ID, api.VolumeBackupRequest{OrArchive: true}, func(app.VolumeProgress) {})
	}
	if err != nil {
		t.Fatal(err)
	}

	h.setPassphrase()
	backup := strings.TrimSpace(h.ltc("volumes", "backups", "-q"))
	disktest.Fill(t, brainDisk.dir, 50<<20)
	free := disktest.Fill(t, cellDisk.dir, 50<<20)
	leastOnBrain, leastOnCell := brainDisk.watch(), cellDisk.watch()
	h.refuses("on the brain, there is not enough disk space", "volumes", "backup", "db")
	h.refuses("doesn't fit on cell c2: not enough disk space: 48 MiB are needed", "volumes", "move", "db", "--to", "c2")
	restore := []string{"volumes", "restore", backup, "--as", "copy/data/0", "--cell", "c2"}
	h.refuses("doesn't fit on cell c2", restore...)

	// Two volumes that would each fit are refused before either is written.
	archive := filepath.Join(h.data(), "volume-backups", backup)
	for _, name := range []string{"one", "two"} {
		l.run("sh", "-ec", `ln "$0.tar.zst" "$0$1.tar.zst"; sed "$2" "$0.json" >"$0$1.json"`, archive, name,
			fmt.Sprintf(`s/"data"/%q/; s/"bytes": [0-9]*/"bytes": %d/`, name, diskspace.Measure(cellDisk.dir).Room()*3/4))
	}
	h.refuses("together with the others", "volumes", "restore", backup+"one", backup+"two", "--cell", "c2")

	// Old archives may not know the size of their volume.
	l.run("sed", "-i", `s/bytes": [0-9]*/bytes": 0/`, archive+".json")
	h.refuses("not enough disk space", restore...)
	if brain, cell := leastOnBrain(), leastOnCell(); min(brain, cell) < 4.5 {
		t.Errorf("only %.1f %% of the brain's disk and %.1f %% of the cell's were left", brain, cell)
	}

	for _, d := range []*disk{brainDisk, cellDisk} {
		eventually(t, time.Minute, "no parts of the copies are left", func() string {
			if s := diskspace.Measure(d.dir); s.Free < 48<<20 {
				return fmt.Sprintf("%+v", s)
			}
			return ""
		})
	}

	if in := h.status("db").Instances[0]; in.GUID != before {
		t.Errorf("the instance was replaced: %+v", in)
	}

	free()
	h.ltc(restore...)
}

package btrfs_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"lattice/cells/volumes/btrfs"
	"lattice/internal/diskspace"
	"lattice/test/needs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newImage returns an image, and a function that names directories to mount it at.
func newImage(t *testing.T) (image string, at func(name string) string) {
	needs.Btrfs(t)

	dir := t.TempDir()
	image = filepath.Join(dir, "image")
	must(t, btrfs.Format(t.Context(), image, 1<<30))
	t.Cleanup(func() { must(t, btrfs.AwaitDetached(image)) })

	return image, func(name string) string {
		t.Cleanup(func() { must(t, btrfs.Unmount(filepath.Join(dir, name))) })
		return filepath.Join(dir, name)
	}
}

func TestImageNeverGetsASecondLoopDevice(t *testing.T) {
	image, at := newImage(t)
	first := at("first")
	must(t, btrfs.Mount(image, first))
	must(t, os.WriteFile(filepath.Join(first, "unsynced"), []byte("content"), 0o600))
	container, err := os.Open(first) // like one in another mount namespace, it keeps a mount that this process can't see
	must(t, err)
	defer container.Close()
	must(t, btrfs.Unmount(first))

	var mounting sync.WaitGroup
	for _, name := range []string{"a", "b", "c"} {
		dir := at(name)
		mounting.Go(func() {
			err := btrfs.Mount(image, dir)
			if content, _ := os.ReadFile(filepath.Join(dir, "unsynced")); string(content) != "content" {
				t.Errorf("%s has %q: %v", dir, content, err)
			}
		})
	}
	mounting.Wait()
	if out, err := exec.Command("losetup", "--associated", image).Output(); strings.Count(string(out), "\n") != 1 {
		t.Errorf("its loop devices are %q (%v)", out, err)
	}

	f, err := os.Open(image)
	must(t, err)
	defer f.Close()

	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); !errors.Is(err, unix.EWOULDBLOCK) {
		t.Errorf("an attached image isn't locked: %v", err)
	}
}

func TestImageGrowsWhileItIsMounted(t *testing.T) {
	image, at := newImage(t)
	dir := at("mnt")
	must(t, btrfs.Mount(image, dir))
	for _, size := range []int64{3 << 30, 2 << 30} {
		must(t, btrfs.Grow(image, dir, size))
	}

	if got := diskspace.Measure(dir).Total; got < 5<<29 {
		t.Errorf("it has %d bytes", got)
	}

	mounts, err := os.ReadFile("/proc/self/mounts")
	must(t, err)
	_, line, _ := strings.Cut(string(mounts), " "+dir+" ")
	line, _, _ = strings.Cut(line, "\n")

	for _, option := range []string{"flushoncommit", "noatime", "nodev", "discard=async"} {
		if !strings.Contains(line, option) {
			t.Errorf("it's mounted without %s: %s", option, line)
		}
	}
}

func TestNestedSubvolumesDontPreventDeletion(t *testing.T) {
	image, at := newImage(t)
	live := filepath.Join(at("mnt"), "live")
	must(t, errors.Join(btrfs.Mount(image, filepath.Dir(live)), btrfs.Create(live), btrfs.Create(live+"/nested"),
		os.WriteFile(live+"/nested/f", nil, 0o600), btrfs.Delete(live)))
	if _, err := os.Lstat(live); err == nil {
		t.Error("it's still there")
	}
}

func TestMissingProgramNamesItsPackage(t *testing.T) {
	if _, err := os.Stat("/usr/sbin/btrfs"); err == nil {
		t.Skip("btrfs is in a directory that is always searched")
	}
	t.Setenv("PATH", t.TempDir())
	if err := btrfs.Check(); err == nil || !strings.Contains(err.Error(), "btrfs-progs") {
		t.Errorf("got %v", err)
	}
}

// Cluster tests use real images in virtual time, while other processes, such as mkfs.btrfs, briefly keep them attached.
func TestAwaitDetachedWaitsForAProcessInVirtualTime(t *testing.T) {
	image, at := newImage(t)
	dir := at("mount")
	must(t, btrfs.Mount(image, dir))

	holder := exec.Command("sleep", "0.5")
	holder.Dir = dir
	must(t, holder.Start())
	defer func() { must(t, holder.Wait()) }()
	must(t, btrfs.Unmount(dir))

	synctest.Test(t, func(t *testing.T) {
		must(t, btrfs.AwaitDetached(image))
	})
}

func TestLimitOfAnOverfullSubvolumeCanBeChanged(t *testing.T) {
	image, at := newImage(t)
	mount := at("mount")
	must(t, btrfs.Mount(image, mount))
	subvolume := filepath.Join(mount, "live")
	must(t, btrfs.Create(subvolume))
	write := func(name string) error {
		dir, err := os.Open(mount)
		must(t, err)
		defer dir.Close()
		return errors.Join(os.WriteFile(filepath.Join(subvolume, name), make([]byte, 8<<20), 0o600), unix.Syncfs(int(dir.Fd())))
	}

	must(t, btrfs.SetLimit(subvolume, 64<<20))
	must(t, write("first"))
	for name, makeRoom := range map[string]func() error{
		"raised":  func() error { return btrfs.SetLimit(subvolume, 64<<20) },
		"removed": func() error { return btrfs.ClearLimit(subvolume) },
	} {
		must(t, btrfs.SetLimit(subvolume, 1<<20))
		if err := write(name); !errors.Is(err, unix.EDQUOT) {
			t.Fatalf("a write beyond the limit: got %v", err)
		}
		must(t, makeRoom())
		must(t, write(name))
	}
	must(t, btrfs.ClearLimit(mount))
}

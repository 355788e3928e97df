package doctor

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/internal/sandbox"
)

// checkOverlay mounts an overlay in a separate mount namespace. A cell can do without overlays.
func checkOverlay(dataDir string) app.Finding {
	const fix = "load the module (modprobe overlay), and put the data directory on ext4, xfs or btrfs"
	if checkUser().State != app.FindingOK {
		return unknown("overlayfs", "can't be checked without the privilege to mount")
	}

	base := existingParent(dataDir)
	dir, err := os.MkdirTemp(base, ".lattice-doctor-")
	if err != nil {
		return unknown("overlayfs", "can't create a directory in %s to check it: %v", base, err)
	}
	defer os.RemoveAll(dir)

	if err := inMountNamespace(func() error { return mountOverlay(dir) }); err != nil {
		return warning("overlayfs", fix, "doesn't work on %s, so each container needs a full copy of its image: %v", base, err)
	}
	return ok("overlayfs", "works on %s", base)
}

// existingParent returns the closest existing directory at or above dir.
func existingParent(dir string) string {
	for dir != filepath.Dir(dir) {
		if _, err := os.Stat(dir); err == nil {
			return dir
		}
		dir = filepath.Dir(dir)
	}
	return dir
}

func mountOverlay(dir string) error {
	for _, name := range []string{"lower", "upper", "work", "merged"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			return err
		}
	}

	at := func(name string) string { return filepath.Join(dir, name) }
	options := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", at("lower"), at("upper"), at("work"))
	if err := unix.Mount("overlay", at("merged"), "overlay", 0, options); err != nil {
		return err
	}

	err := os.WriteFile(filepath.Join(at("merged"), "file"), []byte("x"), 0o600)
	return errors.Join(err, unix.Unmount(at("merged"), unix.MNT_DETACH))
}

// inMountNamespace runs f on a thread with its own mount namespace, so that its
// mounts are invisible to other processes and vanish with the thread.
func inMountNamespace(f func() error) error {
	return sandbox.OnOwnThread(func() error {
		if err := unix.Unshare(unix.CLONE_FS | unix.CLONE_NEWNS); err != nil {
			return err
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return err
		}
		return f()
	})
}

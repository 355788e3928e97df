package volumes

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
)

const (
	// mountTimeout limits one attempt to mount.
	mountTimeout = 40 * time.Second
	// If the server doesn't respond for about 30 seconds, operations fail
	// instead of hanging forever together with the cell ("soft").
	nfsOptions = "soft,timeo=100,retrans=2,retry=0,nosuid,nodev"
)

// An nfsMount is mounted once per cell and shared by all instances that use it.
type nfsMount struct {
	source   string
	readOnly bool
}

// MountDir returns the directory below a cell's state directory where NFS volumes are
// mounted.
func MountDir(state string) string { return filepath.Join(state, "nfs") }

func (v *Volumes) mountPoint(m nfsMount) string {
	hash := sha256.Sum256(fmt.Appendf(nil, "%s %v", m.source, m.readOnly))
	return filepath.Join(v.mounts, fmt.Sprintf("%x", hash[:8]))
}

// RestoreMount registers a holder of a volume that an earlier process mounted.
func (v *Volumes) RestoreMount(vol app.Volume, holder string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.addHolder(nfsMount{vol.Source, vol.ReadOnly}, holder)
}

func (v *Volumes) addHolder(m nfsMount, holder string) {
	if v.holders[m] == nil {
		v.holders[m] = map[string]bool{}
	}
	v.holders[m][holder] = true
}

// Mount mounts vol if necessary and returns the mount point. The volume stays mounted until Release has been called for
// every holder.
func (v *Volumes) Mount(ctx context.Context, vol app.Volume, holder string) (string, error) {
	host, port, dir, err := vol.NFS()
	if err != nil {
		return "", err
	}

	m := nfsMount{vol.Source, vol.ReadOnly}
	unlock, err := v.turns.Acquire(ctx, m)
	if err != nil {
		return "", err
	}
	defer unlock()

	at := v.mountPoint(m)
	if !isMount(at) {
		if err := os.MkdirAll(at, 0o700); err != nil {
			return "", fmt.Errorf("mount %s: %w", vol.Source, err)
		}

		options := nfsOptions
		if port != "" {
			options += ",port=" + port
		}
		if vol.ReadOnly {
			options += ",ro"
		}
		if strings.Contains(host, ":") {
			host = "[" + host + "]"
		}
		if err := mountNFS(ctx, host, dir, at, options); err != nil {
			return "", fmt.Errorf("mount %s: %w", vol.Source, err)
		}
	}

	v.RestoreMount(vol, holder)
	return at, nil
}

// mountNFS runs the host's mount.nfs, which negotiates the options with the
// server.
func mountNFS(ctx context.Context, host, dir, at, options string) error {
	program, err := findProgram("mount.nfs")
	if err != nil {
		return errors.New("mount.nfs is not installed on the cell: install nfs-common (Debian, Ubuntu) or nfs-utils (others)")
	}

	ctx, cancel := context.WithTimeout(ctx, mountTimeout)
	defer cancel()

	// the error of mount.nfs would be hard to understand
	if _, err := net.DefaultResolver.LookupHost(ctx, strings.Trim(host, "[]")); err != nil {
		return fmt.Errorf("the cell can't resolve the NFS server %s: %w", host, err)
	}

	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, program, host+":"+dir, at, "-o", options)
	cmd.Stdout = &out
	cmd.Stderr = &out
	cmd.WaitDelay = time.Second

	err = cmd.Run()
	if err == nil {
		return nil
	}
	return explainMountError(host, dir, strings.TrimSpace(out.String()), ctx.Err() != nil, err)
}

// explainMountError converts the output of mount.nfs into a helpful error.
func explainMountError(host, dir, output string, late bool, err error) error {
	lower := strings.ToLower(output)
	has := func(parts ...string) bool {
		for _, p := range parts {
			if strings.Contains(lower, p) {
				return true
			}
		}
		return false
	}
	switch {
	case has("unknown filesystem type", "no such device", "protocol not supported") && !kernelHasNFS():
		return errors.New("the kernel of the cell has no NFS client: it needs the nfs module")
	case late, has("timed out", "connection refused", "no route to host", "network is unreachable", "unable to receive"):
		return fmt.Errorf("NFS server %s does not respond: is it running, and does its firewall allow the cell on TCP port 2049? (%s)",
			host, firstLine(output, err))
	case has("access denied", "permission denied", "not permitted"):
		return fmt.Errorf("NFS server %s denies access to %s: does it exist, and is it exported to the cell's address? (%s)",
			host, dir, firstLine(output, err))
	case has("no such file or directory", "does not exist"):
		return fmt.Errorf("NFS server %s has no directory %s (%s)", host, dir, firstLine(output, err))
	}

	return fmt.Errorf("mount.nfs failed: %s", firstLine(output, err))
}

func firstLine(output string, err error) string {
	line, _, _ := strings.Cut(strings.TrimPrefix(output, "mount.nfs: "), "\n")
	if line == "" {
		return err.Error()
	}
	const most = 300
	return line[:min(len(line), most)]
}

func kernelHasNFS() bool {
	b, err := os.ReadFile("/proc/filesystems")
	return err == nil && bytes.Contains(b, []byte("\tnfs"))
}

func findProgram(name string) (string, error) {
	if path, err := exec.LookPath(name); err == nil {
		return path, nil
	}
	for _, dir := range []string{"/sbin", "/usr/sbin"} {
		if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
			return path, nil
		}
	}
	return "", exec.ErrNotFound
}

// Release removes the holder from all volumes, and unmounts the volumes that have no holder left.
func (v *Volumes) Release(holder string) error {
	v.mu.Lock()
	var idle []nfsMount
	for m, holders := range v.holders {
		if holders[holder] {
			delete(holders, holder)
			if len(holders) == 0 {
				idle = append(idle, m)
			}
		}
	}
	v.mu.Unlock()

	var errs []error
	for _, m := range idle {
		errs = append(errs, v.unmount(m))
	}
	return errors.Join(errs...)
}

func (v *Volumes) unmount(m nfsMount) error {
	unlock, err := v.turns.Acquire(context.Background(), m)
	if err != nil {
		return err
	}
	defer unlock()

	v.mu.Lock()
	wanted := len(v.holders[m]) > 0 // there is a new holder
	if !wanted {
		delete(v.holders, m)
	}
	v.mu.Unlock()
	if wanted {
		return nil
	}
	return lazyUnmount(v.mountPoint(m))
}

// lazyUnmount detaches the mount immediately, even if its server is gone and
// the mount is busy.
func lazyUnmount(at string) error {
	err := unix.Unmount(at, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("unmount %s: %w", at, err)
	}
	if err := os.Remove(at); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("unmount %s: %w", at, err)
	}
	return nil
}

// UnmountAll unmounts all NFS volumes below a cell's state directory. Don't delete
// that directory before this has succeeded, or you would delete the data on the
// servers.
func UnmountAll(state string) error {
	places, err := filepath.Glob(filepath.Join(MountDir(state), "*"))
	if err != nil {
		return err
	}
	errs := make([]error, 0, len(places))
	for _, at := range places {
		errs = append(errs, lazyUnmount(at))
	}
	return errors.Join(errs...)
}

// UnmountUnused unmounts the volumes without a holder: their instances ended
// while lattice was not running.
func (v *Volumes) UnmountUnused() error {
	places, err := filepath.Glob(filepath.Join(v.mounts, "*"))
	if err != nil {
		return err
	}

	v.mu.Lock()
	held := map[string]bool{}
	for m := range v.holders {
		held[v.mountPoint(m)] = true
	}
	v.mu.Unlock()

	var errs []error
	for _, at := range places {
		if !held[at] {
			errs = append(errs, lazyUnmount(at))
		}
	}
	return errors.Join(errs...)
}

// isMount reports whether something is mounted at the path. It doesn't access
// the server.
func isMount(at string) bool {
	b, err := os.ReadFile("/proc/self/mountinfo")
	return err == nil && bytes.Contains(b, []byte(" "+at+" "))
}

package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"lattice/cells"
	"lattice/internal/safefs"
)

// secretsDir is where the files with a container's secrets are mounted from.
func (r *Runtime) secretsDir(guid string) string {
	return filepath.Join(r.cfg.State, "secrets", guid)
}

// addSecrets writes the container's secrets to files in memory, and mounts them read-only. base is the host ID of the
// container's root user.
func (r *Runtime) addSecrets(ctx context.Context, spec *specs.Spec, s cells.Spec, img *image, base uint32) error {
	if len(s.Secrets) == 0 {
		return nil
	}

	dir, err := mountMemory(r.secretsDir(s.GUID))
	if err != nil {
		return fmt.Errorf("keep secrets in memory: %w", err)
	}
	defer dir.Close()

	for i, f := range s.Secrets {
		u, err := r.resolveUser(ctx, s.GUID, img, cmp.Or(f.User, "0:0"))
		if err != nil {
			return fmt.Errorf("owner of the secret %s: %w", f.Secret, err)
		}

		mode, err := strconv.ParseUint(f.Mode, 8, 32)
		if err != nil {
			return fmt.Errorf("mode of the secret %s: %w", f.Secret, err)
		}

		name := strconv.Itoa(i)
		if err := writeOwned(dir, name, f.Content, fs.FileMode(mode), hostID(base, u.Uid), hostID(base, u.Gid)); err != nil {
			return fmt.Errorf("write the secret %s: %w", f.Secret, err)
		}
		spec.Mounts = append(spec.Mounts, secretMount(dir.Path(name), f.Path))
	}

	return nil
}

func secretMount(file, at string) specs.Mount {
	return specs.Mount{Destination: at, Type: "bind", Source: file, Options: []string{"bind", "ro", "nosuid", "nodev", "noexec"}}
}

// mountMemory mounts and opens a tmpfs at dir. Swapping is disabled on kernels that support this (6.4 and later).
func mountMemory(dir string) (*safefs.Dir, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}

	err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "mode=0700,noswap")
	if errors.Is(err, unix.EINVAL) {
		err = unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "mode=0700")
	}
	if err != nil {
		return nil, err
	}
	return safefs.Open(dir)
}

// removeSecrets undoes addSecrets. It is no error if there are no secrets.
func (r *Runtime) removeSecrets(guid string) error {
	dir := r.secretsDir(guid)
	err := unix.Unmount(dir, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("remove secrets: %w", err)
	}
	return safefs.RemoveAll(dir)
}

package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"syscall"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"lattice/internal/safefs"
)

// A container's users have different IDs on the host. IDs below rangeSize map to a range that is exclusive to the app;
// see idRanges. The host has too few IDs to do the same for the higher IDs that some images use, so apps share these.
const (
	highIDs = 1 << 31           // the host's ID of rangeSize
	sameIDs = 1<<32 - rangeSize // from here on the host's IDs are the same, such as -2, which some systems call nobody
)

// idMappings returns the IDs of a container whose root is base on the host.
func idMappings(base uint32) []specs.LinuxIDMapping {
	return []specs.LinuxIDMapping{
		{ContainerID: 0, HostID: base, Size: rangeSize},
		{ContainerID: rangeSize, HostID: highIDs, Size: sameIDs - highIDs},
		{ContainerID: sameIDs, HostID: sameIDs, Size: rangeSize - 1},
	}
}

// hostID returns the host's ID of a user or group of a container whose root is base there.
func hostID(base uint32, id int) int {
	switch {
	case base == 0 || id >= highIDs:
		return id
	case id < rangeSize:
		return int(base) + id
	}
	return id - rangeSize + highIDs
}

// changeOwners changes the owners and groups of a volume's files, and records base as the volume's ID base.
// Other containers may be changing the files meanwhile.
func changeOwners(ctx context.Context, dir *safefs.Dir, base uint32, change func(id uint32) int) error {
	if err := changeAllOwners(ctx, dir, change); err != nil {
		return fmt.Errorf("change the owners of its files: %w", err)
	}
	return setVolumeBase(dir, base)
}

func changeAllOwners(ctx context.Context, dir *safefs.Dir, change func(id uint32) int) error {
	err := dir.Walk(func(e safefs.Entry) error {
		if err := changeOwner(e.Dir, e.Name(), e, change); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return ctx.Err()
	})
	if err != nil {
		return err
	}

	info, err := dir.Stat(".")
	if err != nil {
		return err
	}
	return changeOwner(dir, ".", info, change) // last: without the attribute, it says whether the work is finished
}

// changeOwner changes the owner and the group of a file, and keeps its mode.
func changeOwner(dir *safefs.Dir, name string, info fs.FileInfo, change func(id uint32) int) error {
	sys := info.Sys().(*syscall.Stat_t)
	if err := dir.Lchown(name, change(sys.Uid), change(sys.Gid)); err != nil || info.Mode()&(fs.ModeSetuid|fs.ModeSetgid) == 0 {
		return err
	}
	return dir.Chmod(name, info.Mode()) // chown has removed these bits
}

// ownersAttribute is an attribute of a volume's directory with the base of the IDs that own the files, or 0 if the
// files have the IDs that containers see. Containers can't change the attribute.
const ownersAttribute = "trusted.lattice.owners"

// volumeBase returns the base of the IDs that own the files of a volume. Volumes without the
// attribute are new, or from a version that only knew IDs below rangeSize: they use the IDs of their
// directory.
func volumeBase(dir *safefs.Dir) (uint32, error) {
	f, err := dir.File()
	if err != nil {
		return 0, err
	}
	defer f.Close()

	value := make([]byte, 10)
	if n, err := unix.Fgetxattr(int(f.Fd()), ownersAttribute, value); err == nil {
		base, err := strconv.ParseUint(string(value[:n]), 10, 32)
		return uint32(base), err
	}

	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return 0, err
	}

	base := uint32(0)
	if st.Uid >= firstID && st.Uid < highIDs {
		base = st.Uid - st.Uid%rangeSize
	}
	return base, setVolumeBase(dir, base)
}

func setVolumeBase(dir *safefs.Dir, base uint32) error {
	f, err := dir.File()
	if err != nil {
		return err
	}
	defer f.Close()

	err = unix.Fsetxattr(int(f.Fd()), ownersAttribute, []byte(strconv.FormatUint(uint64(base), 10)), 0)
	if errors.Is(err, unix.ENOTSUP) {
		return nil // volumeBase then looks at the directory each time
	}
	return os.NewSyscallError("setxattr", err)
}

// movedID returns the new owner of a file when the IDs in the volume move from one base to another. If an earlier call
// was interrupted, the owner may already have been changed.
func movedID(id, from, to uint32) int {
	switch {
	case id >= firstID && id < highIDs:
		id %= rangeSize
	case id >= highIDs && id < sameIDs && from != 0:
		id = id - highIDs + rangeSize
	}
	return hostID(to, int(id))
}

package containerd

import (
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/safefs"
)

// OpenHostPath returns a handle of a host path as a container would get it for reading, if the cell allows that.
func OpenHostPath(path string, allowed app.HostResources) (*os.File, error) {
	root := allowed.AllowedPath(path, false)
	if root == "" {
		return nil, app.Forbidden("the cell doesn't let apps use it: allow it there with --allow-path")
	}
	return openBeneath(cells.HostMount{Dir: path, Root: root, Writable: allowed.WritablePaths(), ReadOnly: true}, 0)
}

// grantedOwner returns cells.GrantedOwnerAttribute of a volume, or zeros.
func grantedOwner(m cells.Mount) (uid, gid uint32) {
	if m.NFS {
		return 0, 0
	}

	err := safefs.In(m.Dir, func(dir *safefs.Dir) error {
		f, err := dir.File()
		if err != nil {
			return err
		}
		defer f.Close()

		value := make([]byte, 32)
		n, err := unix.Fgetxattr(int(f.Fd()), cells.GrantedOwnerAttribute, value)
		if err != nil {
			return err
		}
		_, err = fmt.Sscanf(string(value[:n]), "%d:%d", &uid, &gid)
		return err
	})
	if err != nil || max(uid, gid) >= highIDs {
		return 0, 0
	}
	return uid, gid
}

// attachAsOwner mounts source at target, which it creates, so that root's files belong to a user and a group, and the reverse.
func (r *Runtime) attachAsOwner(source, target string, uid, gid, base uint32) error {
	handle, err := safefs.Follow(source, func(string, fs.FileInfo) error { return nil }) // only Lattice writes on this path
	if err != nil {
		return err
	}
	defer handle.Close()

	tree, err := r.cloneMapped(handle, swappedIDs(uid, base), swappedIDs(gid, base))
	if err != nil {
		return err
	}
	defer unix.Close(tree)
	return attachTree(tree, target)
}

// swappedIDs returns the mapping of a mount in which 0 and another ID trade places.
func swappedIDs(other, base uint32) (ids []specs.LinuxIDMapping) {
	bounds := slices.Compact(slices.Sorted(slices.Values([]uint32{0, 1, other, other + 1, rangeSize, highIDs})))
	for i, from := range bounds[:len(bounds)-1] {
		to := hostID(base, swapID(int(from), other))
		ids = append(ids, specs.LinuxIDMapping{ContainerID: from, HostID: uint32(to), Size: bounds[i+1] - from})
	}
	return ids
}

func swapID(id int, other uint32) int {
	switch id {
	case 0:
		return int(other)
	case int(other):
		return 0
	}
	return id
}

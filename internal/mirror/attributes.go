package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// copyAttributes gives a copy the attributes of the source. src and dst are nil unless the source is a file or a
// directory.
func copyAttributes(at place, info fs.FileInfo, src, dst *os.File) error {
	want := stat(info)
	old, err := at.to.Lstat(at.name)
	if err != nil {
		return err
	}

	got := stat(old)
	if got.Uid != want.Uid || got.Gid != want.Gid { // first, because it takes away setuid bits and capabilities
		if err := at.to.Lchown(at.name, int(want.Uid), int(want.Gid)); err != nil {
			return err
		}
	}
	if src != nil {
		if err := copyExtended(src, dst); err != nil {
			return fmt.Errorf("%s: %w", at.from.Path(at.name), err)
		}
	}
	if info.Mode().Type() != fs.ModeSymlink {
		if err := at.to.Chmod(at.name, info.Mode()); err != nil {
			return err
		}
	}
	return at.to.Lchtimes(at.name, unix.Timespec(want.Atim), unix.Timespec(want.Mtim))
}

func copyExtended(src, dst *os.File) error {
	want, err1 := Attributes(src)
	got, err2 := Attributes(dst)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}

	for name := range got {
		if _, ok := want[name]; !ok {
			if err := unix.Fremovexattr(int(dst.Fd()), name); err != nil {
				return fmt.Errorf("remove the attribute %q: %w", name, err)
			}
		}
	}

	for name, value := range want {
		if old, ok := got[name]; !ok || old != value {
			if err := unix.Fsetxattr(int(dst.Fd()), name, []byte(value), 0); err != nil {
				return fmt.Errorf("set the attribute %q: %w", name, err)
			}
		}
	}
	return nil
}

// Attributes returns a file's extended attributes, including ACLs, but omits attributes that are specific to a machine
// or file system.
func Attributes(f *os.File) (map[string]string, error) {
	if n, err := unix.Flistxattr(int(f.Fd()), nil); errors.Is(err, unix.ENOTSUP) || (err == nil && n == 0) {
		return nil, nil
	}

	buf := make([]byte, 64<<10) // the kernel's limit
	n, err := unix.Flistxattr(int(f.Fd()), buf)
	if err != nil {
		return nil, fmt.Errorf("list the attributes: %w", err)
	}

	all := map[string]string{}
	for name := range strings.SplitSeq(string(buf[:n]), "\x00") {
		if name == "" || name == "security.selinux" || name == "system.nfs4_acl" || strings.HasPrefix(name, "btrfs.") {
			continue
		}
		switch n, err := unix.Fgetxattr(int(f.Fd()), name, buf); {
		case err == nil:
			all[name] = string(buf[:n])
		case !errors.Is(err, unix.ENODATA):
			return nil, fmt.Errorf("read the attribute %q: %w", name, err)
		}
	}

	return all, nil
}

package tarball

import (
	"archive/tar"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"lattice/internal/safefs"
)

// xattrPrefix is the prefix of extended attributes in PAX records, as in GNU tar.
const xattrPrefix = "SCHILY.xattr."

// readAttributes returns the extended attributes of a file or directory, with its ACLs.
func readAttributes(f *os.File) (map[string]string, error) {
	names := make([]byte, 64<<10) // the kernel's limit
	n, err := unix.Flistxattr(int(f.Fd()), names)
	if errors.Is(err, unix.ENOTSUP) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read its attributes: %w", err)
	}
	if n == 0 {
		return nil, nil
	}

	var all map[string]string
	value := make([]byte, 64<<10)
	for name := range strings.SplitSeq(string(names[:n]), "\x00") {
		if name == "" || name == "security.selinux" { // every machine labels files itself
			continue
		}

		n, err := unix.Fgetxattr(int(f.Fd()), name, value)
		if err != nil {
			return nil, fmt.Errorf("read its attribute %s: %w", name, err)
		}
		if all == nil {
			all = map[string]string{}
		}
		all[xattrPrefix+name] = string(value[:n])
	}

	return all, nil
}

// writeAttributes sets the extended attributes of a file or directory.
func writeAttributes(root *safefs.Dir, name string, h *tar.Header) error {
	var f *os.File
	for key, value := range h.PAXRecords {
		attr, ok := strings.CutPrefix(key, xattrPrefix)
		if !ok {
			continue
		}

		if f == nil {
			var err error
			if f, err = openEntry(root, name, h.Typeflag == tar.TypeDir); err != nil {
				return err
			}
			defer f.Close()
		}

		if err := unix.Fsetxattr(int(f.Fd()), attr, []byte(value), 0); err != nil {
			return &os.PathError{Op: "set the attribute " + attr + " of", Path: name, Err: err}
		}
	}

	return nil
}

// makePipe creates a named pipe.
func makePipe(root *safefs.Dir, name string, mode os.FileMode) error {
	if err := root.Mknod(name, unix.S_IFIFO|0o600, 0); err != nil {
		return err
	}
	return root.Chmod(name, mode)
}

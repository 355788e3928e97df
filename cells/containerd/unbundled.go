//go:build !bundle

package containerd

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Unpack finds the programs if lattice was built without the tag "bundle": next to the lattice binary, or on PATH.
// Unpack returns a subdirectory of dir with links to the programs.
func Unpack(dir string) (bin string, err error) {
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find lattice's own binary: %w", err)
	}

	bin = filepath.Join(dir, "found")
	if err := os.MkdirAll(bin, 0o755); err != nil {
		return "", fmt.Errorf("create directory for programs: %w", err)
	}

	var missing []string
	for _, name := range []string{runcName, shimName, helperName, initName, netdName} {
		path, err := findProgram(self, name)
		if err != nil {
			missing = append(missing, name)
			continue
		}
		if err := link(path, filepath.Join(bin, name)); err != nil {
			return "", fmt.Errorf("link %s: %w", name, err)
		}
	}

	if len(missing) > 0 {
		return "", fmt.Errorf("this lattice binary was built without bundled programs, "+
			"and there is no %s next to it (%s) or on PATH: build it with make, or install them",
			strings.Join(missing, ", no "), filepath.Dir(self))
	}
	return bin, nil
}

// UnpackNetd returns the path of lattice-netd.
func UnpackNetd(string) (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find lattice's own binary: %w", err)
	}
	return findProgram(self, netdName)
}

// UnpackEtcd returns errors.ErrUnsupported: without the tag "bundle", the lattice binary itself acts as lattice-etcd.
func UnpackEtcd(string) (string, error) { return "", errors.ErrUnsupported }

// findProgram returns the path of a program next to lattice or on PATH.
func findProgram(self, name string) (string, error) {
	path := filepath.Join(filepath.Dir(self), name)
	if _, err := os.Stat(path); err != nil {
		return exec.LookPath(name)
	}
	return path, nil
}

// unpackBuilder returns an error: without the tag "bundle" there is no
// lattice-builder, since links would not work inside its container.
func (r *Runtime) unpackBuilder() error { return errNoBuilder }

// link creates or replaces the symbolic link name.
func link(path, name string) error {
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	if old, err := os.Readlink(name); err == nil && old == path {
		return nil
	}

	temp := name + ".new"
	_ = os.Remove(temp) // left over from an interrupted run
	if err := os.Symlink(path, temp); err != nil {
		return err
	}
	return os.Rename(temp, name)
}

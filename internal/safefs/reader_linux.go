package safefs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// resolveLinks returns the absolute path without links for name, and the links on the way.
func resolveLinks(name string) (resolved string, links []string, err error) {
	if !filepath.IsAbs(name) {
		dir, err := os.Getwd()
		if err != nil {
			return "", nil, err
		}
		name = dir + "/" + name
	}

	resolved, err = Resolve(name, func(path string) (string, error) {
		target, _ := os.Readlink(path) // openResolved reports what is wrong with the path
		if target != "" {
			links = append(links, path)
		}
		return target, nil
	})
	return resolved, links, err
}

// openResolved opens a result of resolveLinks. It fails if the path has a link by now, or has become a named pipe.
func openResolved(path string, isPipe bool) (*os.File, error) {
	if isPipe {
		return openWithoutLinks(path, unix.O_RDONLY)
	}

	f, err := openWithoutLinks(path, unix.O_RDONLY|unix.O_NONBLOCK)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err == nil && info.Mode()&fs.ModeNamedPipe != 0 {
		return nil, errors.Join(errPipe, f.Close())
	}
	return f, nil
}

func openWithoutLinks(path string, flags int) (*os.File, error) {
	parent, _, err := handleWithoutLinks(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer parent.Close()

	for {
		fd, err := unix.Openat(int(parent.Fd()), filepath.Base(path), flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err == nil {
			return os.NewFile(uintptr(fd), path), nil
		}
		if !errors.Is(err, unix.EINTR) {
			return nil, err
		}
	}
}

// changeTime returns the ctime of a file, which the owner can't set, or the zero time for a missing file.
func changeTime(path string) time.Time {
	var st unix.Stat_t
	if unix.Lstat(path, &st) != nil {
		return time.Time{}
	}
	return time.Unix(st.Ctim.Unix())
}

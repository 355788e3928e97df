package safefs

import (
	"io/fs"
	"path"
	"strings"
	"syscall"
)

// maxSteps limits the path elements that Resolve looks at, including the elements of link targets.
const maxSteps = 1000

// Resolve returns the absolute path without symbolic links that name resolves to. target is called with each absolute
// path on the way, and returns the link's target, or "" for other files. Errors from target are returned, as is
// syscall.ELOOP for too many links. All paths have slashes.
//
// The files may change afterwards, so the result must be opened in a way that is safe by itself.
func Resolve(name string, target func(path string) (string, error)) (string, error) {
	resolved, rest := "/", name
	for steps := 0; rest != ""; steps++ {
		if steps == maxSteps {
			return "", &fs.PathError{Op: "resolve", Path: name, Err: syscall.ELOOP}
		}

		var element string
		element, rest, _ = strings.Cut(rest, "/")
		next := path.Join(resolved, element)
		if element == "" || element == "." || element == ".." {
			resolved = next
			continue
		}

		link, err := target(next)
		switch {
		case err != nil:
			return "", err
		case link == "":
			resolved = next
			continue
		case path.IsAbs(link):
			resolved = "/"
		}
		rest = link + "/" + rest
	}

	return resolved, nil
}

// Resolve returns the name in d that a path resolves to for a process whose root directory is d.
func (d *Dir) Resolve(name string) (string, error) {
	resolved, err := Resolve(name, func(p string) (string, error) { return d.LinkTarget(p[1:]) })
	return path.Join(".", resolved), err
}

// LinkTarget returns the target of a symbolic link, or "" for any other file.
func (d *Dir) LinkTarget(name string) (string, error) {
	info, err := d.Lstat(name)
	if err != nil || info.Mode()&fs.ModeSymlink == 0 {
		return "", err
	}
	return d.Readlink(name)
}

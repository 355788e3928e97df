package source

import (
	"bytes"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/internal/safefs"
)

// A fileFilter says whether a path below a directory is uploaded, and whether anything below that path may be.
type fileFilter func(rel string, dir bool) (take, enter bool)

func includeAll(string, bool) (take, enter bool) { return true, true }

// warnOfPlaceholders warns if a file or directory that is uploaded has what Git leaves in place of content that it hasn't fetched.
// Files that can't be read are left for the upload to report.
func warnOfPlaceholders(e *apply.Env, reader *safefs.Reader, path string, include fileFilter) {
	warnOfSubmodules(e, path, include)
	if names := lfsPointers(reader, path, include); len(names) > 0 {
		e.Progress.Warn("these files hold Git LFS pointers instead of their content: %s; if the app needs them, "+
			"deploy from your machine after 'git lfs pull', or commit them without LFS", someNames(names))
	}
}

func warnOfSubmodules(e *apply.Env, path string, include fileFilter) {
	if names := emptySubmodules(path, include); len(names) > 0 {
		e.Progress.Warn("these Git submodules are empty: %s; if the app needs them, "+
			"deploy from your machine after 'git submodule update --init --recursive', or commit their files", someNames(names))
	}
}

// checkComplete returns a Failure if the build b would get what Git leaves in place of content that it hasn't fetched.
func (s *BuildContext) checkComplete(b app.Build) error {
	names := append(emptySubmodules(s.Dir, s.include), lfsPointers(s.reader, s.Dir, s.include)...)
	if len(names) == 0 {
		return nil
	}

	ignoreFile := ".dockerignore"
	if b.Builder != "" {
		ignoreFile = ".cfignore"
	}
	return &apply.Failure{
		Kind: apply.BadInput,
		Err:  fmt.Errorf("the build lacks the content of these Git submodules or LFS files: %s", someNames(names)),
		Hint: "fetch them on your machine and run 'ltc deploy' there, or list them in " + ignoreFile + " if the app doesn't need them",
	}
}

// someNames quotes the first few names, and counts the others.
func someNames(names []string) string {
	const most = 3

	var parts []string
	for _, name := range names[:min(len(names), most)] {
		parts = append(parts, fmt.Sprintf("%.200q", name))
	}
	if len(names) > most {
		parts = append(parts, fmt.Sprintf("and %d more", len(names)-most))
	}
	return strings.Join(parts, ", ")
}

// A Git LFS pointer has a version, a hash and a size, so that only files of about that length have to be read.
const (
	lfsPointerStart    = "version https://git-lfs.github.com/spec/"
	minLFSPointerBytes = 120
	maxLFSPointerBytes = 160
)

// lfsPointers returns the sorted names of the Git LFS pointers at or below path, beginning with its last element.
func lfsPointers(reader *safefs.Reader, path string, include fileFilter) (names []string) {
	check := func(rel string, info fs.FileInfo) {
		if !info.Mode().IsRegular() || info.Size() < minLFSPointerBytes || info.Size() > maxLFSPointerBytes {
			return
		}
		if content, _ := reader.ReadFile(filepath.Join(path, rel), maxLFSPointerBytes); bytes.HasPrefix(content, []byte(lfsPointerStart)) {
			names = append(names, filepath.Join(filepath.Base(path), rel))
		}
	}

	if info, err := safefs.Inspect(path); err == nil && !info.IsDir() {
		check(".", info)
		return names
	}

	_ = reader.In(path, func(d *safefs.Dir) error {
		return d.Walk(func(e safefs.Entry) error {
			take, enter := include(e.Path, e.IsDir())
			if e.IsDir() && (!enter || e.Name() == ".git") {
				return fs.SkipDir
			}
			if take {
				check(e.Path, e)
			}
			return nil
		})
	})
	slices.Sort(names)
	return names
}

// emptySubmodules returns the empty submodules that are at, above or below path, by their paths in the repository.
func emptySubmodules(path string, include fileFilter) (names []string) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil
	}

	top, declared := submodulesAround(path)
	for _, name := range declared {
		dir := filepath.Join(top, name)
		isNeeded := localpath.IsBelow(path, dir)
		if rel, err := filepath.Rel(path, dir); err == nil && filepath.IsLocal(rel) {
			isNeeded, _ = include(filepath.ToSlash(rel), true)
		}
		if !isNeeded {
			continue
		}
		if entries, err := safefs.List(dir); err == nil && len(entries) == 0 {
			names = append(names, name)
		}
	}
	return names
}

// submodulesAround returns the nearest directory at or above an absolute path that has a .gitmodules, and the paths in that file.
func submodulesAround(path string) (top string, paths []string) {
	const maxBytes = 1 << 20

	for top = path; !localpath.IsFile(filepath.Join(top, ".gitmodules")); top = filepath.Dir(top) {
		if top == filepath.Dir(top) {
			return "", nil
		}
	}

	var content []byte
	_ = safefs.In(top, func(d *safefs.Dir) (err error) {
		content, err = d.ReadFile(".gitmodules", maxBytes)
		return err
	})
	for _, match := range regexp.MustCompile(`(?m)^\s*path\s*=\s*"?([^"\r\n]*[^"\s])`).FindAllSubmatch(content, -1) {
		paths = append(paths, string(match[1]))
	}
	return top, paths
}

package manifest

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"lattice/internal/safefs"
)

// A LocalFile is a file or directory on the user's machine that a manifest causes to be read or uploaded.
type LocalFile struct {
	Path   string // absolute, or relative to the manifest's directory
	Use    string // how the file is used, such as "uploaded as the secret key"
	Target string // set by Outside: the absolute path without links, if that differs from Path
}

// A Bind is a local file or directory that a Compose service mounts.
type Bind struct {
	Dir      string // the project's directory, absolute
	Source   string // absolute; may be outside Dir, and need not exist
	Path     string // in the container
	ReadOnly bool
	InHome   string // Source as written in the file, if that begins with ~
	Config   bool   // declared as a config or a secret, not as a volume

	// OnlySource means that the copy gets no files that Git ignores, because it also has a fork's data.
	OnlySource bool `json:"-"`
}

// Name returns the source in the notation of a Compose file, such as ./data.
func (b Bind) Name() string {
	rel, err := filepath.Rel(b.Dir, b.Source)
	switch {
	case err != nil || !filepath.IsLocal(rel):
		return b.Source
	case rel == ".":
		return rel
	}
	return "./" + filepath.ToSlash(rel)
}

// LocalFiles returns the files and directories that are uploaded for s.
func (s Spec) LocalFiles() (all []LocalFile) {
	for _, f := range s.App.ConfigFiles {
		if f.Source != "" {
			all = append(all, LocalFile{Path: f.Source, Use: "uploaded as " + f.Path + " of " + s.App.Name})
		}
	}

	for _, v := range s.App.Volumes {
		if v.Folder != "" {
			all = append(all, LocalFile{Path: v.Folder, Use: "uploaded as " + v.Path + " of " + s.App.Name})
		}
	}

	if s.Build != nil {
		all = append(all, s.Build.LocalFiles(s.App.Name)...)
	}
	return all
}

// LocalFiles returns the files that are read to build an app's image and any images that the build depends on.
func (b *Build) LocalFiles(forApp string) (all []LocalFile) {
	for _, b := range b.withNeeded() {
		for _, dir := range append([]string{b.Dir}, slices.Sorted(maps.Values(b.Dirs))...) {
			all = append(all, LocalFile{Path: dir, Use: "uploaded to build " + forApp})
		}

		for _, name := range IgnoreFilesOf(WithDockerfile(b.Build, b.Dir)) {
			all = append(all, LocalFile{Path: filepath.Join(b.Dir, filepath.FromSlash(name)), Use: "read to build " + forApp})
		}
		if file := b.OutsideDockerfile(); file != "" {
			all = append(all, LocalFile{Path: file, Use: "uploaded to build " + forApp})
		}
	}

	return all
}

// Dockerfiles returns the Dockerfiles of an app's build, and of the builds that it depends on.
func (b *Build) Dockerfiles(forApp string) (all []LocalFile) {
	for _, b := range b.withNeeded() {
		name := filepath.Join(b.Dir, filepath.FromSlash(WithDockerfile(b.Build, b.Dir).DockerfilePath()))
		all = append(all, LocalFile{Path: cmp.Or(b.OutsideDockerfile(), name), Use: "uploaded to build " + forApp})
	}
	return all
}

// withNeeded returns b and all builds that it depends on.
func (b *Build) withNeeded() []*Build {
	builds := []*Build{b}
	for i := 0; i < len(builds); i++ {
		needs := builds[i].Needs
		for _, name := range slices.Sorted(maps.Keys(needs)) {
			if !slices.Contains(builds, needs[name]) {
				builds = append(builds, needs[name])
			}
		}
	}
	return builds
}

// Outside returns the files that exist and are outside dir, either by their path or because of symbolic links. Each is
// returned once for each use, with an absolute path.
//
// Directories are not searched, because links inside a directory are uploaded as links, without their targets.
func Outside(dir string, files []LocalFile) (outside []LocalFile, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}

	realDir, err := safefs.RealPath(dir)
	if err != nil {
		return nil, err
	}

	for _, f := range files {
		if !filepath.IsAbs(f.Path) {
			f.Path = filepath.Join(dir, f.Path)
		}

		// Some readers clean the path first and some don't, which differs for LINK/../NAME.
		for _, path := range []string{f.Path, filepath.Clean(f.Path)} {
			target, err := safefs.RealPath(path)
			if err != nil || isIn(realDir, target) { // what can't be resolved can't be read
				continue
			}

			found := LocalFile{Path: filepath.Clean(path), Use: f.Use}
			if target != found.Path {
				found.Target = target
			}
			if !slices.Contains(outside, found) {
				outside = append(outside, found)
			}
		}
	}

	return outside, nil
}

func isIn(dir, path string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}

// String says that f is outside the project's directory, and how f is used.
func (f LocalFile) String() string {
	text := fmt.Sprintf("%s is outside the project's directory and is %s", f.Path, f.Use)
	if f.Target != "" {
		text = fmt.Sprintf("%s resolves to %s, which is outside the project's directory and is %s", f.Path, f.Target, f.Use)
	}

	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) { // a name could erase the line from the terminal
			return '?'
		}
		return r
	}, text)
}

package source

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/apply/manifest"
	"lattice/internal/printable"
	"lattice/internal/safefs"
)

// A Compose file or an app file can name any file of the user's machine. This file keeps somebody else's project from uploading ~/.ssh.

// Consent says which files from outside a project may be uploaded. A directory stands for all that is in it. The zero value allows none.
type Consent struct {
	Allowed []string // as the user has typed them

	// Remembered returns the paths for which Ask has returned true in a project's directory. Both may be nil.
	Remembered func(dir string) []string
	Ask        func(dir, question string, paths []string) bool
}

// outsideFiles are files that a project in dir needs, and that may not be its own.
type outsideFiles struct {
	dir   string
	files []manifest.LocalFile
}

// noteOutside records which of the files that a project in dir needs are outside it. The user knows of those on the command line.
func (d *Files) noteOutside(dir string, local []manifest.LocalFile) error {
	if d.Source.Repository != "" {
		return nil
	}
	outside, err := findOutside(dir, local)
	if err != nil {
		return err
	}

	named := slices.Concat(d.Source.Paths, d.Source.ComposeFiles)
	outside.files = slices.DeleteFunc(outside.files, func(f manifest.LocalFile) bool {
		isNamed := func(name string) bool { return resolve(localpath.Abs(name, d.Source.Dir)) == realPath(f) }
		return localpath.IsFile(f.Path) && slices.ContainsFunc(named, isNamed)
	})
	d.outside = append(d.outside, outside)
	return nil
}

// findOutside returns the files that have something to upload, and are neither in dir nor in its repository.
func findOutside(dir string, local []manifest.LocalFile) (outsideFiles, error) {
	files, err := manifest.Outside(dir, local)
	if err != nil {
		return outsideFiles{}, apply.Fail(apply.BadFile, err)
	}

	dir = resolve(dir)
	top := repositoryAround(dir)
	files = slices.DeleteFunc(files, func(f manifest.LocalFile) bool {
		entries, err := safefs.List(f.Path)
		isEmpty := (err == nil && len(entries) == 0) || f.Path == os.DevNull
		isTimeZone := f.Path == "/etc/localtime" || f.Path == "/etc/timezone"
		return isEmpty || isTimeZone || localpath.IsBelow(realPath(f), top)
	})
	return outsideFiles{dir, files}, nil
}

// repositoryAround returns the top of the Git repository that has dir, or else dir. A repository for dotfiles doesn't make the home
// directory a project.
func repositoryAround(dir string) string {
	home, _ := os.UserHomeDir()
	home = localpath.WithoutLinks(home)
	for top := dir; top != filepath.Dir(top) && !localpath.IsBelow(home, top); top = filepath.Dir(top) {
		if !localpath.IsMissing(filepath.Join(top, ".git")) {
			return top
		}
	}
	return dir
}

// resolve returns a path as an absolute one without links.
func resolve(path string) string {
	full, _ := filepath.Abs(path)
	return localpath.WithoutLinks(cmp.Or(full, path))
}

func realPath(f manifest.LocalFile) string { return cmp.Or(f.Target, f.Path) }

// ConfirmUploads returns a Failure unless the user agrees to upload the files from outside the project, and the ignored ones that
// 'ltc dev' needs. A preview only names them. On a cell's machine, a directory such as ../data stays where Docker would have had it, and
// only gets a warning.
func (f *Files) ConfirmUploads(e *apply.Env, hasLocalCell, preview bool) error {
	for _, outside := range f.outside {
		outside.files = slices.DeleteFunc(slices.Clone(outside.files), func(file manifest.LocalFile) bool {
			staysHere := hasLocalCell && f.isDataDirectory(file)
			if staysHere {
				e.Progress.Warn("%s", file)
			}
			return staysHere
		})
		if err := f.Source.Consent.confirm(e, outside, isOutside, preview); err != nil {
			return err
		}
	}
	return f.confirmIgnored(e, preview)
}

// isDataDirectory reports whether a service has a directory as a volume. Hidden directories don't count, because they hold keys.
func (f *Files) isDataDirectory(file manifest.LocalFile) bool {
	if localpath.IsFile(file.Path) || strings.Contains(filepath.ToSlash(realPath(file)), "/.") {
		return false
	}
	return slices.ContainsFunc(f.Specs, func(s manifest.Spec) bool {
		return slices.ContainsFunc(s.Binds, func(b manifest.Bind) bool { return b.Source == file.Path && !b.Config })
	})
}

// ConfirmUploads is Files.ConfirmUploads for the files of builds.
func (p ComposeProject) ConfirmUploads(e *apply.Env, local []manifest.LocalFile, preview bool) error {
	outside, err := findOutside(p.Dir, local)
	if err != nil {
		return err
	}
	return p.consent.confirm(e, outside, isOutside, preview)
}

// A doubt has the words for files that need consent.
type doubt struct {
	about   func(manifest.LocalFile) string
	problem string
	ifFine  string // the condition for --allow-upload
}

var isOutside = doubt{
	about:   manifest.LocalFile.String,
	problem: "nothing was uploaded, because the project needs files from outside its directory",
	ifFine:  "if the cluster may have them",
}

func (c Consent) confirm(e *apply.Env, outside outsideFiles, why doubt, preview bool) error {
	var lines, paths []string
	for _, f := range c.withoutAllowed(outside) {
		lines = append(lines, why.about(f))
		if !isBelowAny(realPath(f), paths) {
			paths = append(paths, realPath(f))
		}
	}
	if len(paths) == 0 {
		return nil
	}

	if preview {
		for _, line := range lines {
			e.Progress.Warn("%s", line)
		}
		return nil
	}
	if c.Ask != nil && c.Ask(outside.dir, strings.Join(lines, ".\n")+".\nUpload that, now and in later deploys of this directory?", paths) {
		return nil
	}

	var options []string
	for _, path := range paths {
		options = append(options, "--allow-upload "+apply.ShellWord(printable.Line(path)))
	}
	return &apply.Failure{
		Kind:    apply.BadInput,
		Err:     errors.New(why.problem),
		Details: lines,
		Hint:    why.ifFine + ", add " + strings.Join(options, " "),
	}
}

func (c Consent) withoutAllowed(outside outsideFiles) []manifest.LocalFile {
	var allowed []string
	if c.Remembered != nil && len(outside.files) > 0 {
		allowed = slices.Clone(c.Remembered(outside.dir))
	}

	// An empty text, such as from a variable that isn't set, must not stand for the working directory.
	for _, path := range c.Allowed {
		if path != "" {
			allowed = append(allowed, resolve(path))
		}
	}
	return slices.DeleteFunc(slices.Clone(outside.files), func(f manifest.LocalFile) bool { return isBelowAny(realPath(f), allowed) })
}

func isBelowAny(path string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return localpath.IsBelow(path, dir) })
}

package compose

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/compose-spec/compose-go/v2/interpolation"
	"github.com/compose-spec/compose-go/v2/tree"

	"lattice/apply/manifest"
	"lattice/internal/safefs"
)

// loadedFiles records the files that the loader reads for include and extends. The loader doesn't report these files,
// so their paths are picked up during interpolation. Interpolation doesn't reveal which file contains a path, so each
// path is tried in the directories of all files so far. Extra files may be recorded, but no file is missed.
type loadedFiles struct {
	dirs    []string // where relative paths may start
	envDirs []string // further directories for env_file, which nested includes resolve from the current directory
	files   []manifest.LocalFile

	// variables are the env files that an include names, directly or through project_directory. The files need not
	// exist.
	variables []string

	refusal error // why the loader was kept from opening one of files
}

// watch adds hooks to casts that keep the loader from opening a file that reader refuses.
func (l *loadedFiles) watch(reader *safefs.Reader, casts map[tree.Path]interpolation.Cast) map[tree.Path]interpolation.Cast {
	for path, record := range map[tree.Path]func(string){
		"include.[]": l.include, "include.[].path": l.include, "include.[].path.[]": l.include,
		"include.[].env_file": l.envFile, "include.[].env_file.[]": l.envFile,
		"include.[].project_directory": l.projectDirectory,
		"services.*.extends.file":      l.extends, "jobs.*.extends.file": l.extends,
	} {
		casts[path] = func(text string) (any, error) {
			known := len(l.files)
			record(text)
			for _, f := range l.files[known:] {
				l.refusal = cmp.Or(l.refusal, reader.Check(f.Path))
			}
			return text, l.refusal
		}
	}

	return casts
}

func (l *loadedFiles) include(path string) {
	l.add(existing(l.dirs, path), "read as an included file")
	l.addDirectory(filepath.Dir(path))
}

func (l *loadedFiles) projectDirectory(path string) {
	l.variables = appendNew(l.variables, candidates(slices.Concat(l.dirs, l.envDirs), filepath.Join(path, ".env"))...)
	l.addDirectory(path)
}

func (l *loadedFiles) addDirectory(path string) {
	found := existing(l.dirs, path)
	l.add(existing(found, ".env"), "read for the variables of an included file")
	l.dirs = appendNew(l.dirs, found...)
	if dir, err := filepath.Abs(path); err == nil {
		l.envDirs = appendNew(l.envDirs, dir)
	}
}

func (l *loadedFiles) envFile(path string) {
	if path != os.DevNull {
		l.variables = appendNew(l.variables, candidates(slices.Concat(l.dirs, l.envDirs), path)...)
		l.add(existing(slices.Concat(l.dirs, l.envDirs), path), "read for the variables of an included file")
	}
}

func (l *loadedFiles) extends(path string) {
	l.add(existing(l.dirs, path), "read for a service that extends it")
	l.dirs = appendNew(l.dirs, existing(l.dirs, filepath.Dir(path))...)
}

func (l *loadedFiles) add(paths []string, use string) {
	for _, path := range paths {
		l.files = append(l.files, manifest.LocalFile{Path: path, Use: use})
	}
}

// verify tells reader about the files that the loader has opened by itself since start.
//
// It looks for links that have come and gone meanwhile only on the way to variables. Whoever can do that to a Compose file, or to
// the .env beside it, could as well write any path into that file.
func (l *loadedFiles) verify(reader *safefs.Reader, start time.Time) error {
	for _, f := range l.files {
		if _, err := reader.Resolve(f.Path); err != nil {
			return err
		}
	}

	for _, path := range l.variables {
		if err := reader.Verify(path, start); err != nil {
			return err
		}
	}
	return nil
}

// candidates returns the results of resolving a path against each of dirs.
func candidates(dirs []string, path string) (all []string) {
	if filepath.IsAbs(path) {
		return []string{path}
	}
	for _, dir := range dirs {
		all = appendNew(all, filepath.Join(dir, path))
	}
	return all
}

// existing returns the candidates that exist.
func existing(dirs []string, path string) []string {
	return slices.DeleteFunc(candidates(dirs, path), func(full string) bool {
		_, err := safefs.Inspect(full)
		return err != nil
	})
}

func appendNew(list []string, more ...string) []string {
	for _, s := range more {
		if !slices.Contains(list, s) {
			list = append(list, s)
		}
	}
	return list
}

// uses records a file that is needed in addition to Spec.LocalFiles.
func (p *Project) uses(path, use string) {
	if path != "" {
		p.LocalFiles = append(p.LocalFiles, manifest.LocalFile{Path: path, Use: use})
	}
}

// localFiles records the files from which the service's variables and labels are read.
func (c converter) localFiles() {
	for _, f := range c.service.EnvFiles {
		c.out.uses(f.Path, "uploaded as variables of "+c.service.Name)
	}
	for _, path := range c.service.LabelFiles {
		c.out.Included = append(c.out.Included, path)
		c.out.uses(path, "read for the labels of "+c.service.Name)
	}
}

package source

import (
	"cmp"
	"compress/gzip"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/moby/patternmatcher"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/localpath"
	"lattice/apply/manifest"
	"lattice/internal/gitfiles"
	"lattice/internal/safefs"
	"lattice/internal/tarball"
)

// A BuildContext is a directory to build, without the files that are ignored.
type BuildContext struct {
	reader   *safefs.Reader
	Dir      string
	isChosen bool // see openBuildContext
	ignore   *patternmatcher.PatternMatcher
	included []string         // files that are included regardless of ignore
	files    *gitfiles.Filter // only for buildpacks, in addition to ignore
	chosen   GitPath          // in addition to both
	contexts []*BuildContext  // see app.Build.Contexts

	transcoded string // the content of the Dockerfile, if BuildKit can't read the file as it is
}

// OpenBuildContext prepares a directory for upload. Dockerfile builds and buildpacks have
// different ignore files.
func OpenBuildContext(reader *safefs.Reader, dir string, b app.Build) (*BuildContext, error) {
	return openBuildContext(reader, dir, b, false)
}

// openBuildContext is OpenBuildContext. isChosen says that dir has only what Git has chosen already, as in a commit or an upload.
func openBuildContext(reader *safefs.Reader, dir string, b app.Build, isChosen bool) (*BuildContext, error) {
	if _, err := reader.Resolve(dir); err != nil { // before the build is created
		return nil, apply.Fail(apply.BadFile, err)
	}

	info, err := safefs.Inspect(dir)
	if err != nil {
		return nil, apply.Fail(apply.BadFile, fmt.Errorf("read the directory to build: %w", err))
	}
	if !info.IsDir() {
		return nil, apply.Fail(apply.BadFile, fmt.Errorf("%s is a file: pass the directory that contains it", dir))
	}

	s := &BuildContext{reader: reader, Dir: dir, isChosen: isChosen}
	if b.Builder != "" {
		err = s.chooseForBuildpacks()
	} else {
		err = s.chooseForDockerfile(manifest.WithDockerfile(b, dir))
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// addContext adds a directory as the next additional context.
func (s *BuildContext) addContext(dir string) error {
	more, err := OpenBuildContext(s.reader, dir, app.Build{Inline: "it needs no Dockerfile"})
	s.contexts = append(s.contexts, more)
	return err
}

// include is the filter for tarball.WriteTrees.
func (s *BuildContext) include(rel string, dir bool) (take, enter bool) {
	if rel == "." {
		return true, true
	}
	if s.files != nil && s.files.Ignores(rel, dir) {
		return false, false
	}
	for _, name := range s.included {
		if rel == name || (dir && strings.HasPrefix(name, rel+"/")) {
			return true, true
		}
	}

	if s.chosen.Omits(rel) {
		return false, false
	}

	out, err := s.ignore.MatchesOrParentMatches(rel)
	if err != nil || !out {
		return true, true // no error is possible: the patterns are valid
	}
	return false, s.ignore.Exclusions()
}

// Size returns the total size of the included files in bytes.
func (s *BuildContext) Size() (total int64, err error) {
	err = s.reader.In(s.Dir, func(d *safefs.Dir) error {
		return d.Walk(func(e safefs.Entry) error {
			take, enter := s.include(e.Path, e.IsDir())
			if take && e.Mode().IsRegular() {
				total += e.Size()
			}
			if e.IsDir() && !enter {
				return fs.SkipDir
			}
			return nil
		})
	})

	err = cmp.Or(s.filterErr(), err)
	for i := 0; i < len(s.contexts) && err == nil; i++ {
		var more int64
		more, err = s.contexts[i].Size()
		total += more
	}
	return total, err
}

// Pack returns the source as a compressed tar stream. It reports to progress how many
// bytes were read. Closing the stream early stops the packing.
func (s *BuildContext) Pack(told func(done int64), skipped func(name, why string)) io.ReadCloser {
	trees := []tarball.Tree{{Dir: s.Dir, As: ".", Wanted: s.include}}
	for i, more := range s.contexts {
		trees = append(trees, tarball.Tree{Dir: more.Dir, As: app.BuildContextPrefix + strconv.Itoa(i), Wanted: more.include})
	}

	r, w := io.Pipe()
	go func() { w.CloseWithError(s.compress(w, trees, told, skipped)) }()
	return r
}

// compress writes trees to w as a compressed tar stream.
func (s *BuildContext) compress(w io.Writer, trees []tarball.Tree, told func(done int64), skipped func(name, why string)) error {
	z, err := gzip.NewWriterLevel(w, gzip.BestSpeed)
	if err != nil {
		return err
	}
	if err := tarball.WriteTrees(&countingWriter{w: z, report: told, failure: s.filterErr}, s.reader, trees, skipped); err != nil {
		return err
	}
	return z.Close()
}

// A countingWriter reports how many bytes were written.
type countingWriter struct {
	w      io.Writer
	n      int64
	report func(int64)

	// failure says whether files are missing. The stream then breaks off, so that nobody takes it for complete.
	failure func() error
}

func (c *countingWriter) Write(p []byte) (int, error) {
	if err := c.failure(); err != nil {
		return 0, err
	}

	n, err := c.w.Write(p)
	c.n += int64(n)
	if c.report != nil {
		c.report(c.n)
	}
	return n, err
}

// Ignores reports whether the ignore file excludes a local path, and if so, whether it may include something below that path.
func (s *BuildContext) Ignores(name string) (ignored, hasExceptions bool) {
	if !localpath.IsBelow(name, s.Dir) {
		return false, false
	}
	if s.files != nil && filterIgnores(s.files, s.Dir, name) {
		return true, false
	}
	inContext, _ := filepath.Rel(s.Dir, name)
	ignored, _ = s.ignore.MatchesOrParentMatches(inContext)
	return ignored, s.ignore.Exclusions()
}

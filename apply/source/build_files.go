package source

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/manifest"
	"lattice/internal/gitfiles"
	"lattice/internal/safefs"
	"lattice/internal/usertext"
)

// chooseForBuildpacks leaves out what .cfignore lists, or without that file what Git would.
func (s *BuildContext) chooseForBuildpacks() error {
	s.ignore, _ = patternmatcher.New([]string{"**/.cfignore"}) // the pattern is valid

	content, _, err := s.readText(".cfignore")
	isMissing := errors.Is(err, fs.ErrNotExist)
	switch {
	case isMissing && !s.isChosen:
		s.files, err = gitfiles.Open(s.reader, s.Dir)
	case isMissing || err == nil:
		s.files, err = gitfiles.ForPatterns(filepath.Join(s.Dir, ".cfignore"), content)
	}
	if err != nil {
		return apply.Fail(apply.BadFile, err)
	}
	return nil
}

// filterErr returns a Failure if there was no telling whether Git ignores a file.
func (s *BuildContext) filterErr() error {
	if s.files == nil || s.files.Err() == nil {
		return s.contextsErr()
	}
	return apply.Fail(apply.BadFile, s.files.Err())
}

// contextsErr is GitPath.Err for s and its additional contexts.
func (s *BuildContext) contextsErr() error {
	err := s.chosen.Err()
	for _, more := range s.contexts {
		err = cmp.Or(err, more.chosen.Err())
	}
	return err
}

// chooseForDockerfile leaves out what the ignore file for the Dockerfile of b lists.
func (s *BuildContext) chooseForDockerfile(b app.Build) error {
	if err := s.readDockerfile(b); err != nil {
		return err
	}

	// BuildKit reads the Dockerfile even if that is ignored, and then keeps it out of the image by reading the ignore file, too.
	s.included = []string{b.DockerfilePath()}
	var patterns []string
	for _, name := range manifest.IgnoreFilesOf(b) {
		content, isTranscoded, err := s.readText(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return apply.Fail(apply.BadFile, err)
		}
		if patterns, err = ignorefile.ReadAll(bytes.NewReader(content)); err != nil {
			return apply.Fail(apply.BadFile, fmt.Errorf("read %s: %w", name, err))
		}

		if filepath.Ext(name) == ".dockerignore" && !isTranscoded {
			s.included = append(s.included, name)
		}
		break
	}

	var err error
	if s.ignore, err = patternmatcher.New(patterns); err != nil {
		return apply.Fail(apply.BadFile, fmt.Errorf("read the ignore file: %w", err))
	}
	return nil
}

// readDockerfile returns a Failure unless BuildKit can be given the Dockerfile of b.
func (s *BuildContext) readDockerfile(b app.Build) error {
	if b.Inline != "" {
		return nil
	}

	file := b.DockerfilePath()
	if _, err := safefs.Inspect(filepath.Join(s.Dir, filepath.FromSlash(file))); err != nil {
		hint := "choose another file with --file, or use buildpacks with --builder IMAGE"
		if s.isChosen {
			hint = "correct its name; or if Git ignores it, add it with 'git add --force'"
		}
		return &apply.Failure{Kind: apply.BadFile, Err: fmt.Errorf("there is no %s in %s", file, s.Dir), Hint: hint}
	}

	content, isTranscoded, err := s.readText(file)
	switch {
	case err != nil:
		return apply.Fail(apply.BadFile, err)
	case isTranscoded && (len(content) == 0 || len(content) > app.MaxInlineBytes):
		return apply.Fail(apply.BadFile, fmt.Errorf("%s is in UTF-16: save it as UTF-8", file))
	case isTranscoded:
		s.transcoded = string(content)
	}
	return nil
}

// WithReadableDockerfile returns b with the text of its Dockerfile in place of the file, if that is in UTF-16.
func (s *BuildContext) WithReadableDockerfile(b app.Build) app.Build {
	if s.transcoded != "" {
		b.Dockerfile, b.Inline = "", s.transcoded
	}
	return b
}

// readText returns a file with a slash-separated path below s.Dir as UTF-8, and whether it had to be converted.
func (s *BuildContext) readText(name string) (content []byte, isTranscoded bool, _ error) {
	name = filepath.Join(s.Dir, filepath.FromSlash(name))
	raw, err := s.reader.ReadFile(name, gitfiles.MaxFileBytes)
	if err != nil {
		return nil, false, err
	}
	content, err = usertext.Transcode(name, raw)
	return content, !bytes.Equal(content, raw), err
}

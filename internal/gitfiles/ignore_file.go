package gitfiles

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"github.com/git-pkgs/gitignore"

	"lattice/internal/lazy"
	"lattice/internal/safefs"
	"lattice/internal/usertext"
)

// MaxFileBytes limits the size of an ignore file, and of a file of Git's configuration.
const MaxFileBytes = 1 << 20

// maxPatternBytes is the length of the longest path. The library's work can grow with the square of a pattern's length.
const maxPatternBytes = 4096

// An ignoreFile is a link in a chain of files with patterns, from the one that takes precedence outwards.
type ignoreFile struct {
	patterns string
	dir      string // where they apply, as in directory.path
	outer    *ignoreFile
}

// Git gives these forms a meaning that the library doesn't. Nobody needs them, so they are refused.
var (
	slashInBrackets = lazy.Regexp(`\[.*/.*\]`)
	unusualEscape   = lazy.Regexp(`\\/[^\r ]|\\\\ +\r?$`)
)

// parseIgnoreFile checks the content of a file. Errors quote none of it, because a link or a setting may lead to any file.
func parseIgnoreFile(name string, content []byte) (*ignoreFile, error) {
	content, err := usertext.Transcode(name, content)
	if err != nil {
		return nil, err
	}
	rules := &ignoreFile{patterns: string(content)}

	for i, line := range strings.Split(strings.TrimPrefix(rules.patterns, "\ufeff"), "\n") {
		switch {
		case strings.HasPrefix(line, "#"):
		case len(line) > maxPatternBytes:
			return nil, fmt.Errorf("%s: line %d is longer than %d bytes: put each pattern on its own line", name, i+1, maxPatternBytes)
		case unusualEscape().MatchString(line):
			return nil, fmt.Errorf("%s: line %d has a backslash before a slash or a final space, which isn't supported: remove it", name, i+1)
		}
	}
	for _, invalid := range rules.compile().Errors() { // in Git, too, the others match nothing
		if slashInBrackets().MatchString(invalid.Pattern) {
			return nil, fmt.Errorf("%s: line %d has a slash between brackets, which isn't supported: remove it, or write ? for [^/]",
				name, invalid.Line)
		}
	}
	return rules, nil
}

// compile returns a matcher for the whole chain, which may be nil.
func (r *ignoreFile) compile() *gitignore.Matcher {
	if r == nil {
		return gitignore.New("") // without a directory, it reads nothing by itself
	}
	m := r.outer.compile()
	m.AddPatterns([]byte(r.patterns), r.dir)
	return m
}

// readIfExists returns the content of a regular file, or nil if there is nothing to read.
func readIfExists(reader *safefs.Reader, name string, limit int64) ([]byte, error) {
	info, err := safefs.Inspect(name)
	isMissing := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
	switch {
	case isMissing || name == os.DevNull:
		return nil, nil
	case err != nil:
		return nil, err
	case info.IsDir():
		return nil, nil
	case !info.Mode().IsRegular(): // reading a named pipe may never end
		return nil, fmt.Errorf("%s isn't a regular file: replace it with one, or remove it", name)
	}
	return reader.ReadFile(name, limit)
}

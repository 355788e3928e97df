package safefs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
)

// MaxDepth is how many levels of directories Walk descends. Each level takes two file descriptors.
const MaxDepth = 1000

// ErrTooDeep is returned by Walk for directories below MaxDepth.
var ErrTooDeep = fmt.Errorf("directories are nested more than %d levels deep", MaxDepth)

// walkBatch is how many names Walk reads at a time.
const walkBatch = 1024

// An Entry is a file that Walk has found. Use Dir and Name() to access the file.
type Entry struct {
	fs.FileInfo        // for a link, describes the link itself
	Dir         *Dir   // the parent directory; only valid during the visit
	Path        string // relative to where the walk began, with slashes
}

// Walk calls visit for everything below d, visiting parents before children. Walk doesn't descend into symbolic links,
// and leaves out files that disappear meanwhile. If visit returns fs.SkipDir, Walk doesn't enter that directory; any
// other error ends the walk. Memory use doesn't depend on the number of files.
func (d *Dir) Walk(visit func(Entry) error) error { return walker{visit, walkBatch}.walk(d, "", 0) }

// WalkSorted is like Walk, but visits the entries of each directory in lexical order, which requires holding their
// names in memory.
func (d *Dir) WalkSorted(visit func(Entry) error) error { return walker{visit, 0}.walk(d, "", 0) }

type walker struct {
	visit func(Entry) error
	batch int // 0: all names at once
}

func (w walker) walk(d *Dir, prefix string, depth int) error {
	if depth > MaxDepth {
		return ErrTooDeep
	}

	f, err := d.File()
	if err != nil {
		return ignoreGone(err)
	}
	defer f.Close()

	for {
		names, err := f.Readdirnames(w.batch)
		slices.Sort(names)
		for _, name := range names {
			if err := w.entry(d, name, path.Join(prefix, name), depth); err != nil {
				return err
			}
		}

		if err != nil || w.batch == 0 {
			return ignoreGone(err)
		}
	}
}

func (w walker) entry(d *Dir, name, rel string, depth int) error {
	info, err := d.Lstat(name)
	if err != nil {
		return ignoreGone(pathError("lstat", d.Path(name), err))
	}

	switch err := w.visit(Entry{info, d, rel}); {
	case errors.Is(err, fs.SkipDir):
		return nil
	case err != nil || !info.IsDir():
		return err
	}

	sub, err := d.OpenDir(name)
	if err != nil {
		if now, again := d.Lstat(name); again != nil || !now.IsDir() || !os.SameFile(info, now) {
			return ignoreGone(again) // it was replaced
		}
		return ignoreGone(err)
	}
	defer sub.Close()
	return w.walk(sub, rel, depth+1)
}

// ignoreGone drops the end of a directory, and the errors for a directory that was removed.
func ignoreGone(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

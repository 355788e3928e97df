// Package mirror makes an exact copy of a directory that is in use, including owners, modes, times, extended
// attributes, hard links, special files and holes. CatchUp copies while the files are changing. Then the caller stops
// the writers, and Finish copies only the files that have changed since.
//
// The source may be hostile. The destination must be ours alone, and below a directory that only root can enter,
// because the copy includes the source's devices and setuid programs. Nothing is synced: that is up to the caller. A
// Mirror isn't safe for concurrent use.
package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"
	"time"

	"lattice/internal/safefs"
)

// MaxFiles is how many files a Mirror can keep track of. Each file takes about fileBytes of memory, and counts once
// more for every fileBytes of the name, and of the path if the file has several hard links.
const (
	MaxFiles  = 5_000_000
	fileBytes = 150
)

// ErrTooManyFiles is returned for a source with more than MaxFiles files.
var ErrTooManyFiles = fmt.Errorf("it has more than %d files, or too many with long paths", MaxFiles)

const (
	maxPasses   = 5
	shortEnough = 200 * time.Millisecond // another pass isn't worth it
	roomStep    = 8 << 20                // bytes between calls of Room
	worthAWait  = 32 << 20               // bytes that Finish would have to compare
	fileCost    = 128 << 10              // bytes that can be compared in the time it takes to visit a file
)

// A Mirror copies a directory. A Mirror can be reused after any error, including a canceled context.
type Mirror struct {
	// Room, if not nil, is called every few megabytes, before writing. An error ends the pass.
	Room func(ctx context.Context, bytes int64) error
	// Progress, if not nil, is called often with the bytes of content that the current pass has read.
	Progress func(bytes int64)
	// Skip, if not nil, is called for each regular file and directory after opening. Returning true omits the entry.
	Skip func(path string, info fs.FileInfo) bool
	// Only, if not empty, is the only entry of the source that is copied. The directory's own attributes aren't.
	Only string
	// Stored, if not nil, reports whether the caller already has the content of a regular file's Version. The copy may
	// then be a placeholder, which has the size and attributes, but only a hole. The answer must not change.
	Stored func(path string, info fs.FileInfo) bool
	// Stable, if not nil, is called by Finish for each regular file whose Version identifies the content that was copied
	// or is stored.
	Stable func(Version)

	placeholders map[uint64]int64 // the blocks of the originals, by inode in the destination

	from, to *safefs.Dir
	root     node
	passes   uint32
	allowed  int64 // bytes that may be written before Room is asked again
}

// A node is the known state of a file in the destination.
type node struct {
	stamp    stamp            // of the source when it was copied
	current  bool             // the copy is right for as long as the source has that stamp
	seen     uint32           // the last pass that found it
	children map[string]*node // not nil for a directory that has been listed
}

// New returns a Mirror between two directories, which the caller keeps open. Existing files in the destination are
// compared, and then kept, changed or deleted.
func New(from, to *safefs.Dir) *Mirror {
	return &Mirror{from: from, to: to, placeholders: map[uint64]int64{}}
}

// CatchUp copies in passes while the source is in use, until another pass wouldn't leave less for Finish.
// The copy isn't consistent yet.
func (m *Mirror) CatchUp(ctx context.Context) error {
	last := time.Duration(1<<63 - 1)
	for i := range maxPasses {
		start := time.Now()
		p, err := m.run(ctx, false)
		took := time.Since(start)
		if err != nil || took < shortEnough || (i > 1 && took > last*3/4) {
			return err
		}

		last = took
		if i == 0 && p.recent > worthAWait { // what was written just before we began can be settled by the next pass
			select {
			case <-ctx.Done():
			case <-time.After(settleTime - took):
			}
		}
	}

	return nil
}

// Finish makes the copy exact, provided that nothing changes the source meanwhile. Finish reads the attributes of all
// files, but the content only of files that may have changed since CatchUp. Calling CatchUp first is optional.
func (m *Mirror) Finish(ctx context.Context) error {
	_, err := m.run(ctx, true)
	return err
}

// A pass is one walk through the source.
type pass struct {
	*Mirror
	last    bool
	began   time.Time
	target  fileID               // of the destination, which is left out if it is inside of the source
	linked  map[fileID]firstName // the first path of each file that has several
	files   int
	bytes   int64
	recent  int64 // bytes of the files that had changed too recently to be settled
	buffers *buffers
}

type firstName struct {
	path string
	node *node
}

func (m *Mirror) run(ctx context.Context, last bool) (*pass, error) {
	m.passes++
	p := &pass{Mirror: m, last: last, began: time.Now(), linked: map[fileID]firstName{}, buffers: new(buffers)}
	info, err := m.to.Lstat(".")
	if err != nil {
		return p, err
	}

	p.target = stampOf(info).fileID
	if m.Only != "" {
		if err := p.entry(ctx, place{m.from, m.to, m.Only, m.Only, 0}, &m.root); last || !errors.Is(err, errChanged) {
			return p, err
		}
		return p, nil
	}
	return p, p.dir(ctx, m.from, m.to, &m.root, "", 0)
}

// errChanged is returned when a file of the source has been deleted or replaced since it was listed, or is to be left out.
var errChanged = errors.New("the file has changed")

// sourceError returns an errChanged for what a race may have caused. Errors that last are returned by the last pass.
func (p *pass) sourceError(err error) error {
	if errors.Is(err, fs.ErrNotExist) || (err != nil && !p.last && !errors.Is(err, fs.ErrPermission)) {
		return fmt.Errorf("%w: %w", errChanged, err)
	}
	return err
}

func (p *pass) dir(ctx context.Context, from, to *safefs.Dir, n *node, rel string, depth int) error {
	if depth > safefs.MaxDepth {
		return safefs.ErrTooDeep
	}

	if n.children == nil {
		entries, err := to.ReadDir(0)
		if err != nil {
			return err
		}
		n.children = make(map[string]*node, len(entries))
		for _, e := range entries {
			n.children[e.Name()] = &node{}
		}
	}

	src, err := from.File()
	if err != nil {
		return p.sourceError(err)
	}
	defer src.Close()

	names, err := p.list(ctx, src)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := p.child(ctx, place{from, to, name, path.Join(rel, name), depth}, n); err != nil {
			return err
		}
	}

	for name, child := range n.children {
		if child.seen != p.passes {
			*child = node{}
			if err := errors.Join(context.Cause(ctx), to.RemoveAll(name)); err != nil {
				return err
			}
			delete(n.children, name)
		}
	}

	info, err := src.Stat()
	if err != nil {
		return err
	}

	dst, err := to.File()
	if err != nil {
		return err
	}
	defer dst.Close()
	return errors.Join(context.Cause(ctx), copyAttributes(place{from: from, to: to, name: "."}, info, src, dst))
}

// list returns the names in a directory of the source, and counts them against MaxFiles. The names are all read before any file is
// copied. Otherwise the listing would grow meanwhile, and an app that creates files faster than we copy them would keep a pass from ending.
func (p *pass) list(ctx context.Context, dir *os.File) (all []string, err error) {
	for ctx.Err() == nil {
		names, err := dir.Readdirnames(1024)
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err != nil {
			return nil, p.sourceError(err)
		}

		for _, name := range names {
			p.files += 1 + len(name)/fileBytes
		}
		if p.files > MaxFiles {
			return nil, ErrTooManyFiles
		}
		all = append(all, names...)
	}
	return nil, context.Cause(ctx)
}

// A place is a name in a directory of the source, and in its copy.
type place struct {
	from, to *safefs.Dir
	name     string
	rel      string // the path from the top
	depth    int
}

func (p *pass) child(ctx context.Context, at place, parent *node) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	n := parent.children[at.name]
	if n == nil {
		n = &node{}
		parent.children[at.name] = n
	}
	if n.seen == p.passes { // a directory that is changing can list a name twice
		return nil
	}

	err := p.entry(ctx, at, n)
	if errors.Is(err, errChanged) {
		return nil // the file wasn't seen, so the copy is deleted
	}

	n.seen = p.passes
	return err
}

func (p *pass) entry(ctx context.Context, at place, n *node) error {
	info, err := at.from.Lstat(at.name)
	if err != nil {
		return p.sourceError(err)
	}

	s := stampOf(info)
	if s.fileID == p.target {
		return errChanged
	}

	several := !info.IsDir() && stat(info).Nlink > 1
	if first, ok := p.linked[s.fileID]; ok && several {
		if err = p.link(ctx, at, n, first.path, info); err == nil {
			p.reportStable(at, first.node, info)
		}
		return err
	}
	if !n.current || n.stamp != s {
		if err := p.update(ctx, at, n, info); err != nil {
			return err
		}
	}
	if several {
		p.linked[s.fileID] = firstName{at.rel, n}
		p.files += len(at.rel) / fileBytes
	}
	p.reportStable(at, n, info)
	return nil
}

func (p *pass) reportStable(at place, n *node, info fs.FileInfo) {
	if p.last && p.Stable != nil && info.Mode().IsRegular() && n.current && n.stamp == stampOf(info) {
		p.Stable(VersionOf(at.rel, info))
	}
}

// link makes a name a hard link to a file that this pass has copied.
func (p *pass) link(ctx context.Context, at place, n *node, first string, info fs.FileInfo) error {
	want, err := p.to.Lstat(first)
	if err != nil {
		return err
	}

	*n = node{stamp: stampOf(info)}
	if got, err := at.to.Lstat(at.name); err != nil || !os.SameFile(got, want) {
		if err := at.to.RemoveAll(at.name); err != nil {
			return err
		}
		if err := p.to.Link(first, at.rel); err != nil {
			return err
		}
	}

	if _, ok := p.Placeholder(want); ok && !p.isStored(at.rel, info) { // it's only stored under its other names
		return p.file(ctx, at, n, true)
	}
	return nil
}

func (p *pass) update(ctx context.Context, at place, n *node, info fs.FileInfo) error {
	old, err := at.to.Lstat(at.name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	s := stampOf(info)
	// A copy with several names may only be changed in place for the file that they all stand for.
	keep := err == nil && old.Mode().Type() == info.Mode().Type() &&
		(info.IsDir() || (info.Mode().IsRegular() && (stat(old).Nlink == 1 || n.stamp.fileID == s.fileID)))
	if !keep {
		*n = node{}
		if err := p.reserve(ctx, blockSize); err != nil {
			return err
		}
		if old != nil {
			if err := at.to.RemoveAll(at.name); err != nil {
				return err
			}
		}
	}

	n.stamp = s
	n.current = false
	switch info.Mode().Type() {
	case 0:
		return p.file(ctx, at, n, keep)
	case fs.ModeDir:
		return p.subdir(ctx, at, n, keep)
	}
	return p.special(at, n, info)
}

func (p *pass) subdir(ctx context.Context, at place, n *node, exists bool) error {
	from, err := at.from.OpenDir(at.name)
	if err != nil {
		return p.sourceError(err)
	}
	defer from.Close()

	if p.Skip != nil {
		if info, err := from.Lstat("."); err != nil || p.Skip(at.rel, info) {
			return cmp.Or(p.sourceError(err), errChanged)
		}
	}
	if !exists {
		if err := at.to.Mkdir(at.name, 0o700); err != nil {
			return err
		}
	}

	to, err := at.to.OpenDir(at.name)
	if err != nil {
		return err
	}
	defer to.Close()

	err = p.dir(ctx, from, to, n, at.rel, at.depth+1)
	if errors.Is(err, errChanged) { // the content stays until the next pass, because later hard links may need these files
		return nil
	}
	return err
}

// special copies a symbolic link, a named pipe, a socket or a device.
func (p *pass) special(at place, n *node, info fs.FileInfo) error {
	var err error
	if info.Mode().Type() == fs.ModeSymlink {
		var target string
		if target, err = at.from.Readlink(at.name); err != nil {
			return p.sourceError(err)
		}
		err = at.to.Symlink(target, at.name)
	} else {
		err = at.to.Mknod(at.name, stat(info).Mode&syscall.S_IFMT|0o600, uint64(stat(info).Rdev))
	}
	if err != nil {
		n.current = false
		return err
	}

	err = copyAttributes(at, info, nil, nil)
	n.current = err == nil && n.stamp.isSettled(p.began)
	return err
}

// reserve is called before so many bytes are written.
func (p *pass) reserve(ctx context.Context, bytes int64) error {
	if p.allowed < bytes && p.Room != nil {
		if err := p.Room(ctx, roomStep); err != nil {
			return err
		}
		p.allowed = roomStep
	}
	p.allowed -= bytes
	return nil
}

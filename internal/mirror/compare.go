package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"

	"lattice/internal/safefs"
)

// ErrDiffers is returned by Compare, with the first difference.
var ErrDiffers = errors.New("the copy differs")

// Depth says how much Compare reads.
type Depth int

// Depths of a comparison.
const (
	Metadata Depth = iota // names, types, sizes, owners, modes, mtimes, extended attributes, and links of both kinds
	Content               // also every byte
)

// Compare returns an ErrDiffers unless b is an exact copy of a. Neither may change meanwhile.
func Compare(ctx context.Context, a, b *safefs.Dir, depth Depth) error {
	c := comparison{depth: depth, inA: map[fileID]string{}, inB: map[fileID]string{}, buffers: new(buffers)}
	return c.entry(ctx, place{from: a, to: b, name: ".", rel: "."})
}

type comparison struct {
	depth    Depth
	inA, inB map[fileID]string // the first path of each file that has several
	buffers  *buffers
}

func (at place) differs(what string) error { return fmt.Errorf("%w: %s %s", ErrDiffers, at.rel, what) }

func (c comparison) entry(ctx context.Context, at place) error {
	a, err1 := at.from.Lstat(at.name)
	b, err2 := at.to.Lstat(at.name)
	if errors.Is(err2, fs.ErrNotExist) {
		return at.differs("is missing")
	}
	if err := errors.Join(err1, err2, context.Cause(ctx)); err != nil {
		return err
	}

	switch x, y := stat(a), stat(b); {
	case x.Mode != y.Mode || x.Rdev != y.Rdev:
		return at.differs("has another type or mode")
	case x.Uid != y.Uid || x.Gid != y.Gid:
		return at.differs("has another owner")
	case x.Mtim != y.Mtim:
		return at.differs("has another modification time")
	case a.IsDir():
		return c.dir(ctx, at)
	case x.Size != y.Size:
		return at.differs("has another size")
	case firstPath(c.inA, a, at.rel) != firstPath(c.inB, b, at.rel):
		return at.differs("has other hard links")
	case a.Mode().IsRegular():
		return c.files(ctx, at, a.Size(), func(d *safefs.Dir) (*os.File, error) { return d.Open(at.name) })
	}

	x, err1 := at.from.LinkTarget(at.name)
	y, err2 := at.to.LinkTarget(at.name)
	if err := errors.Join(err1, err2); err != nil || x == y {
		return err
	}
	return at.differs("has another target")
}

func firstPath(seen map[fileID]string, info fs.FileInfo, rel string) string {
	id := stampOf(info).fileID
	if first, ok := seen[id]; ok {
		return first
	}
	if stat(info).Nlink > 1 {
		seen[id] = rel
	}
	return rel
}

func (c comparison) dir(ctx context.Context, at place) error {
	if at.depth > safefs.MaxDepth {
		return safefs.ErrTooDeep
	}

	a, err := at.from.OpenDir(at.name)
	if err != nil {
		return err
	}
	defer a.Close()

	b, err := at.to.OpenDir(at.name)
	if err != nil {
		return err
	}
	defer b.Close()

	inA, err1 := a.ReadDir(0)
	inB, err2 := b.ReadDir(0)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}

	for _, e := range inA {
		if err := c.entry(ctx, place{a, b, e.Name(), path.Join(at.rel, e.Name()), at.depth + 1}); err != nil {
			return err
		}
	}

	if len(inB) != len(inA) {
		return at.differs("has more files")
	}
	return c.files(ctx, place{from: a, to: b, rel: at.rel}, 0, (*safefs.Dir).File)
}

// files compares the extended attributes of two files or directories, and their content up to size.
func (c comparison) files(ctx context.Context, at place, size int64, open func(*safefs.Dir) (*os.File, error)) error {
	a, err := open(at.from)
	if err != nil {
		return err
	}
	defer a.Close()

	b, err := open(at.to)
	if err != nil {
		return err
	}
	defer b.Close()

	x, err1 := Attributes(a)
	y, err2 := Attributes(b)
	switch err := errors.Join(err1, err2); {
	case err != nil:
		return fmt.Errorf("%s: %w", at.rel, err)
	case !maps.Equal(x, y):
		return at.differs("has other extended attributes")
	case c.depth == Metadata:
		return nil
	}

	return c.buffers.eachChunk(ctx, a, b, size, func(_ int64, x, y []byte) error {
		if !bytes.Equal(x, y) {
			return at.differs("has other content")
		}
		return nil
	})
}

package logs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"time"

	"lattice/internal/diskspace"
)

// fileKind is the extension of a file with blocks.
type fileKind string

const (
	segmentFile fileKind = ".seg"
	headFile    fileKind = ".head"
)

// An appLog is the log of one app. Store.mu guards all but name and dir.
type appLog struct {
	name, dir string
	extents   []extent // oldest first; only the last can be the head
	bytes     int64
	cursors   map[string]*cursor // by GUID
	state     state
	unsaved   bool // state or cursors differ from state.json
}

// An extent says where lines are: in a block of a segment, or in all blocks of the head.
type extent struct {
	summary
	kind                      fileKind
	file                      uint64
	offset, size              int64 // a size of 0 stands for lines that were lost to damage
	filterOffset, filterBytes int64
}

func (a *appLog) path(e extent) string {
	return filepath.Join(a.dir, fmt.Sprintf("%020d%s", e.file, e.kind))
}

// lines returns how many lines the app has ever had.
func (a *appLog) lines() uint64 {
	if len(a.extents) == 0 {
		return a.state.Deleted
	}
	e := a.extents[len(a.extents)-1]
	return e.Before + e.Lines
}

// lastID returns the ID of the app's last line, or 0 if there never was a line.
func (a *appLog) lastID() uint64 {
	if len(a.extents) == 0 {
		return a.state.DeletedID
	}
	return a.extents[len(a.extents)-1].LastID
}

// after returns the extents that have lines after the given ID.
func (a *appLog) after(id uint64) []extent {
	return a.extents[sort.Search(len(a.extents), func(i int) bool { return a.extents[i].LastID > id }):]
}

// split returns the extents in segments, and the head, which may be empty.
func (a *appLog) split() (blocks []extent, head extent) {
	if n := len(a.extents) - 1; n >= 0 && a.extents[n].kind == headFile {
		return a.extents[:n], a.extents[n]
	}
	return a.extents, extent{kind: headFile}
}

func (s *Store) grow(a *appLog, bytes int64) {
	a.bytes += bytes
	s.stats.Bytes += bytes
}

// write adds the lines of b to the head, and seals the head when full.
func (s *Store) write(a *appLog, b *builder) error {
	blocks, head := a.split()
	if head.size+int64(len(b.text)+len(b.meta)) >= blockBytes {
		return s.seal(a, b)
	}

	h, data := b.encode(headFile)
	head.extend(h.summary)
	head.file = head.FirstID
	if err := writeAt(a.path(head), data, head.size); err != nil {
		return err
	}

	head.size += h.size()
	a.extents = append(blocks, head)
	s.grow(a, h.size())
	return nil
}

// seal replaces the head with a compressed block of its lines and b's lines.
func (s *Store) seal(a *appLog, b *builder) error {
	blocks, head := a.split()
	e := extent{kind: segmentFile, file: b.FirstID}
	if head.Lines > 0 {
		e.file = head.FirstID
	}
	if n := len(blocks) - 1; n >= 0 && !s.keep.endsSegment(blocks[n], time.Now()) {
		e.file = blocks[n].file
		e.offset = blocks[n].offset + blocks[n].size
	}

	if head.Lines > 0 {
		both := s.newBuilder()
		defer s.builders.Put(both)

		switch err := both.read(a.path(head), head, 0); {
		case errors.Is(err, errDamaged) || errors.Is(err, fs.ErrNotExist):
			s.log.Error("log lines are damaged on disk", "app", a.name, "err", err)
			blocks = append(slices.Clip(blocks), extent{summary: head.summary, kind: segmentFile, file: e.file, offset: e.offset})
		case err != nil:
			return err
		default:
			for _, c := range a.cursors {
				if c.LastID >= head.FirstID {
					both.checkpoints = append(both.checkpoints, c.checkpoint)
				}
			}
			both.text = append(both.text, b.text...)
			both.meta = append(both.meta, b.meta...)
			both.checkpoints = append(both.checkpoints, b.checkpoints...) // the later checkpoint counts
			both.extend(b.summary)
			b = both
		}
	}
	if b.Lines > 0 {
		h, data := b.encode(segmentFile)
		if err := writeAt(a.path(e), data, e.offset); err != nil {
			return err
		}
		blocks = append(blocks, blockExtent(h, e.file, e.offset))
		s.grow(a, h.size())
	}

	a.extents = blocks
	s.grow(a, -head.size)
	switch {
	case head.Lines == 0:
	case time.Since(arrival(head.FirstID)) < resendAge:
		s.remove(a.path(head))
	default:
		s.sealed = append(s.sealed, sealedHead{a.path(head), a.path(e)})
	}
	return nil
}

func blockExtent(h header, file uint64, offset int64) extent {
	return extent{h.summary, segmentFile, file, offset, h.size(), offset + h.filterOffset(), int64(h.filterBytes)}
}

// read adds the lines of e to b. Lines up to the ID after may be left out.
func (b *builder) read(path string, e extent, after uint64) error {
	if e.size == 0 {
		return errDamaged
	}

	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer diskspace.Close(f)

	b.buf = slices.Grow(b.buf[:0], int(e.size))[:e.size]
	if _, err := f.ReadAt(b.buf, e.offset); err == io.EOF {
		return errDamaged
	} else if err != nil {
		return err
	}
	return b.decode(b.buf, after)
}

// writeAt adds data to a file of the given size, all or nothing.
func writeAt(path string, data []byte, size int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		if err = os.MkdirAll(filepath.Dir(path), 0o700); err == nil {
			f, err = os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
		}
	}
	if err != nil {
		return err
	}

	_, err = f.WriteAt(data, size)
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, truncate(path, size))
	}
	return nil
}

// truncate shortens a file, or removes it if nothing would be left.
func truncate(path string, size int64) error {
	if size == 0 {
		return os.Remove(path)
	}
	return os.Truncate(path, size)
}

// arrival returns about when the line with an ID arrived.
func arrival(id uint64) time.Time { return time.UnixMicro(int64(id)) }

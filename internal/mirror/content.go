package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	blockSize = 4 << 10 // bytes that are compared, and written if they differ
	chunkSize = 1 << 20 // bytes that are read at a time
)

// settleTime is how old a change must be before we rely on the next change to alter the file's ctime. The kernel's
// clock ticks every few milliseconds, some file systems keep whole seconds, and a direct write sets the time before
// completing.
var settleTime = 2 * time.Second

type fileID struct{ device, inode uint64 }

// A stamp tells versions of a file apart. Unlike the mtime, the ctime can't be set by the file's owner.
type stamp struct {
	fileID
	changed int64 // ctime, in nanoseconds
	size    int64
}

func stat(info fs.FileInfo) *syscall.Stat_t { return info.Sys().(*syscall.Stat_t) }

func stampOf(info fs.FileInfo) stamp {
	st := stat(info)
	return stamp{fileID{uint64(st.Dev), st.Ino}, st.Ctim.Nano(), st.Size}
}

func (s stamp) isSettled(now time.Time) bool { return now.Sub(time.Unix(0, s.changed)) > settleTime }

// file copies a regular file.
func (p *pass) file(ctx context.Context, at place, n *node, exists bool) error {
	src, err := at.from.Open(at.name)
	if err != nil {
		return p.sourceError(err)
	}
	defer src.Close()

	now := time.Now()
	info, err := src.Stat()
	if err != nil {
		return err
	}
	if stampOf(info).fileID != n.stamp.fileID || (p.Skip != nil && p.Skip(at.rel, info)) {
		return errChanged
	}

	n.stamp = stampOf(info)
	settled := n.stamp.isSettled(now)
	if !settled {
		p.recent += max(info.Size(), fileCost)
	}
	stored := !exists && p.isStored(at.rel, info) // an existing copy may have other names, which need its content
	watched := stored || (settled && !p.last && watchWrites(src))

	if !exists {
		if err := at.to.WriteFile(at.name, bytes.NewReader(nil)); err != nil {
			return err
		}
	}

	dst, err := at.to.Edit(at.name)
	if err != nil {
		return err
	}

	err = p.fill(ctx, at, info, src, dst, stored)
	if err = errors.Join(err, dst.Close()); err != nil {
		return fmt.Errorf("copy %s: %w", at.rel, withoutPath(err))
	}

	n.current = watched
	return nil
}

// withoutPath drops the name under /proc that an open file has.
func withoutPath(err error) error {
	if inner, ok := errors.AsType[*fs.PathError](err); ok {
		return inner.Err
	}
	return err
}

// watchWrites reports whether every later write to f will alter its ctime. A write to a mapped page only does if
// the page is clean, so the file is written back first.
func watchWrites(f *os.File) bool {
	if !TracksWrites(f) {
		return false
	}

	// A long write sets the time at the start. Seeking takes the file's lock, and so waits for the write to end.
	_, _ = f.Seek(0, unix.SEEK_DATA)
	return unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT) == nil
}

// TracksWrites reports whether the file system of f is known to alter the ctime when a clean mapped page is written to.
// tmpfs, for example, doesn't.
func TracksWrites(f *os.File) bool {
	const zfs = 0x2fc12fc1
	var fs unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &fs) != nil {
		return false
	}

	switch uint32(fs.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, zfs:
		return true
	}
	return false
}

func (p *pass) content(ctx context.Context, src, dst *os.File, size int64) error {
	if err := dst.Truncate(size); err != nil || size == 0 {
		return err
	}
	if unix.IoctlFileClone(int(dst.Fd()), int(src.Fd())) == nil {
		return nil
	}

	return p.buffers.eachChunk(ctx, src, dst, size, func(offset int64, want, got []byte) error {
		p.bytes += int64(len(want))
		if p.Progress != nil {
			p.Progress(p.bytes)
		}

		differs := func(i int) bool {
			end := min(i+blockSize, len(want))
			return !bytes.Equal(want[i:end], got[i:end])
		}

		for start := 0; start < len(want); start += blockSize {
			end := start
			for end < len(want) && differs(end) {
				end = min(end+blockSize, len(want))
			}
			if end == start {
				continue
			}
			if err := p.reserve(ctx, int64(end-start)); err != nil {
				return err
			}
			if _, err := dst.WriteAt(want[start:end], offset+int64(start)); err != nil {
				return err
			}
			start = end
		}

		return nil
	})
}

type buffers struct{ a, b [chunkSize]byte }

// eachChunk calls f with the same parts of two files, up to size. It skips the parts where both have holes.
func (buf *buffers) eachChunk(ctx context.Context, a, b *os.File, size int64, f func(offset int64, a, b []byte) error) error {
	var inA, inB extent
	for offset := int64(0); offset < size; {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}

		inA.advance(a, offset, size)
		inB.advance(b, offset, size)
		first := inA
		if inB.start < first.start {
			first = inB
		}
		if offset = max(offset, first.start); offset >= size {
			break
		}

		n := min(first.end-offset, chunkSize)
		if err := errors.Join(inA.read(a, buf.a[:n], offset), inB.read(b, buf.b[:n], offset)); err != nil {
			return err
		}
		if err := f(offset, buf.a[:n], buf.b[:n]); err != nil {
			return err
		}
		offset += n
	}

	return nil
}

// An extent is a range of a file that isn't a hole.
type extent struct{ start, end int64 }

// advance makes e the first extent that ends after offset. If there is no such extent, e begins at size.
func (e *extent) advance(f *os.File, offset, size int64) {
	if e.end > offset {
		return
	}

	start, err := f.Seek(offset, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) || (err == nil && start >= size) {
		*e = extent{size, size}
		return
	}
	if err != nil { // the file system can't tell
		*e = extent{offset, size}
		return
	}

	end, err := f.Seek(start, unix.SEEK_HOLE)
	if err != nil || end <= start { // it has just been truncated
		end = start + blockSize
	}
	*e = extent{start, min(end, size)}
}

// read fills p from a file whose next extent is e. What is beyond the file's end reads as zeros.
func (e extent) read(f *os.File, p []byte, offset int64) (err error) {
	n := 0
	if e.start < offset+int64(len(p)) {
		if n, err = f.ReadAt(p, offset); errors.Is(err, io.EOF) {
			err = nil
		}
	}
	clear(p[n:])
	return err
}

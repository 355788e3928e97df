package mirror

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"
)

// A Version is a hash of a regular file's path, inode number, size and ctime. It only identifies the file's content if
// Watch has returned true for it, and only until the machine restarts: a crash can keep a write and lose its ctime.
type Version [16]byte

// VersionOf returns the version of a file whose path is relative to the top of the source.
func VersionOf(path string, info fs.FileInfo) Version {
	s := stampOf(info)
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %d %s", s.inode, s.changed, s.size, path))
	return Version(sum[:])
}

// SettlesAt returns the time after which a change to a file or directory can't get the ctime that info has.
func SettlesAt(info fs.FileInfo) time.Time {
	return time.Unix(0, stampOf(info).changed).Add(settleTime)
}

// Watch reports whether f is the file that info describes, and every later write will give it another Version, even a
// write through mmap. It waits until the file is written back.
func Watch(f *os.File, info fs.FileInfo) bool {
	if !stampOf(info).isSettled(time.Now()) {
		return false
	}
	now, err := f.Stat()
	return err == nil && stampOf(now) == stampOf(info) && watchWrites(f)
}

// Placeholder reports whether a file in the destination lacks its content because of Stored. blocks is the room that the
// original takes, in units of 512 bytes. A nil Mirror has no placeholders.
func (m *Mirror) Placeholder(info fs.FileInfo) (blocks int64, ok bool) {
	if m == nil || !info.Mode().IsRegular() {
		return 0, false
	}
	blocks, ok = m.placeholders[stat(info).Ino]
	return blocks, ok
}

func (m *Mirror) isStored(path string, info fs.FileInfo) bool {
	return m.Stored != nil && m.Stored(path, info)
}

// fill gives dst the attributes of src, and also its content unless that is stored.
func (p *pass) fill(ctx context.Context, at place, info fs.FileInfo, src, dst *os.File, stored bool) error {
	if stored {
		if err := errors.Join(dst.Truncate(info.Size()), copyAttributes(at, info, src, dst)); err != nil {
			return err
		}
	}

	made, err := dst.Stat()
	if err != nil {
		return err
	}
	if stored && made.ModTime().Equal(info.ModTime()) { // the destination may have coarser times
		p.placeholders[stat(made).Ino] = stat(info).Blocks
		return nil
	}

	if err := p.content(ctx, src, dst, info.Size()); err != nil {
		return err
	}
	delete(p.placeholders, stat(made).Ino)
	return copyAttributes(at, info, src, dst)
}

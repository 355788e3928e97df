// Package du measures the disk usage of directories that untrusted processes may be changing.
package du

import (
	"context"
	"errors"
	"io/fs"
	"syscall"

	"lattice/internal/safefs"
)

const blockBytes = 512 // unit of st_blocks

// Bytes adds up the blocks of all files below dir, in bytes; 0 if there is no dir. A file with several names counts
// partly for each. Deleted files that are still open don't count. The error is safefs.ErrTooDeep if some files are
// nested too deeply.
func Bytes(ctx context.Context, dir string) (total int64, err error) {
	err = safefs.In(dir, func(d *safefs.Dir) (err error) {
		total, err = Of(ctx, d)
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return total, err
}

// Of is Bytes for a directory that is open.
func Of(ctx context.Context, d *safefs.Dir) (total int64, err error) {
	err = d.Walk(func(e safefs.Entry) error {
		total += Share(e)
		return ctx.Err()
	})
	return total, err
}

// Share returns the bytes that a file takes on the disk, divided by the number of its names.
func Share(info fs.FileInfo) int64 {
	st := info.Sys().(*syscall.Stat_t)
	size := st.Blocks * blockBytes
	if !info.IsDir() {
		size /= max(1, int64(st.Nlink))
	}
	return size
}

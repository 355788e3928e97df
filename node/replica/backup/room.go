package backup

import (
	"context"
	"io"

	"lattice/internal/diskspace"
)

// smallBackup is the size in bytes up to which a backup may use the reserve of a disk. That is enough for a brain
// without images, so a full disk keeps nobody from saving or recovering one.
const smallBackup = 16 << 20

// CheckRoom returns a diskspace.ErrFull if a backup of the given size in bytes doesn't fit on the disk of dir.
func CheckRoom(dir string, bytes int64) error { return (&room{dir: dir}).reserve(bytes) }

// LeaveRoom wraps w for a backup that is written to dir. Writes fail with a diskspace.ErrFull when there is no more
// room.
func LeaveRoom(w io.Writer, dir string) io.Writer { return &roomWriter{w, room{dir: dir}} }

// A room counts the bytes of a backup that are written to the disk of dir.
type room struct {
	dir   string
	taken int64
}

// reserve returns a diskspace.ErrFull unless n more bytes fit.
func (r *room) reserve(n int64) error {
	r.taken += n
	if r.taken <= smallBackup {
		return nil
	}
	return (*diskspace.Keeper)(nil).Need(context.Background(), r.dir, n)
}

type roomWriter struct {
	w io.Writer
	room
}

func (w *roomWriter) Write(p []byte) (int, error) {
	if err := w.reserve(int64(len(p))); err != nil {
		return 0, err
	}
	return w.w.Write(p)
}

package logship

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"lattice/app"
	"lattice/app/logcodec"
	"lattice/internal/atomicfile"
)

// An ID identifies a log and its owner.
type ID struct {
	App   string
	Index int
	GUID  string // name of the directory; never reused
}

// Size limits of a log on disk, in bytes.
const (
	DefaultLimit = 256 << 20 // only reached while lines wait for the brain
	MinLimit     = 1 << 20

	// deliveredBytes is how much of the delivered lines a Shipper keeps, in case the brain loses data.
	deliveredBytes = 10 << 20

	// On a small disk, these percentages of it take the place of DefaultLimit, DefaultRetention.Bytes and deliveredBytes.
	limitPercent     = 10
	endedPercent     = 2
	deliveredPercent = 0.2
)

// meta is the content of a log's meta file.
type meta struct {
	ID
	limit int64 // bytes
}

const metaName = "meta"

func readMeta(dir string) (meta, error) {
	data, err := os.ReadFile(filepath.Join(dir, metaName))
	if err != nil {
		return meta{}, err
	}

	l, err := logcodec.Parse(data)
	if err != nil {
		return meta{}, fmt.Errorf("read %s of %s: %w", metaName, dir, err)
	}

	limit, err := strconv.ParseInt(strings.TrimPrefix(l.Text, "limit "), 10, 64)
	if err != nil || l.GUID != filepath.Base(dir) {
		return meta{}, app.Invalid("%s of %s: not written by a log", metaName, dir)
	}
	return meta{ID{l.App, l.Index, l.GUID}, limit}, nil
}

// removeIfUnwritten deletes the log in dir if the meta file never reached the disk and no process is writing. Without
// the meta file, the owner of the lines is unknown. The result reports whether the log is gone.
func removeIfUnwritten(dir string) bool {
	owner, err := lockDir(dir)
	if err != nil {
		return false
	}
	defer unlockDir(owner)
	data, err := os.ReadFile(filepath.Join(dir, metaName))
	return err == nil && strings.Trim(string(data), "\x00") == "" && os.RemoveAll(dir) == nil
}

// write replaces the meta file atomically.
func (m meta) write(dir string) error {
	data := logcodec.Append(nil, app.LogLine{
		App:    m.App,
		Index:  m.Index,
		GUID:   m.GUID,
		At:     time.Now(),
		Stream: app.Platform,
		Source: app.SourceLog,
		Text:   "limit " + strconv.FormatInt(m.limit, 10),
	})
	return atomicfile.WriteFileNoSync(filepath.Join(dir, metaName), data)
}

// ensure creates or updates the meta file. It fails if the directory belongs to
// another log.
func (m meta) ensure(dir string) error {
	if m.GUID != filepath.Base(dir) {
		return app.Invalid("open log: the directory of %q must have the same name, not %s", m.GUID, dir)
	}

	switch have, err := readMeta(dir); {
	case err == nil && have.ID != m.ID:
		return app.Conflict("open log %s: it belongs to %s/%d", dir, have.App, have.Index)
	case err == nil && have == m:
		return nil
	case err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, app.ErrInvalid):
		return m.write(dir) // new, with a different limit, or damaged by a crash of the machine
	default:
		return err
	}
}

// lockDir makes the caller the only owner of the log in dir until unlockDir is called or the process ends.
// lockDir doesn't wait: if the log is locked, the error is app.ErrConflict.
func lockDir(dir string) (*os.File, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}

	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			err = app.ErrConflict
		}
		return nil, fmt.Errorf("lock log %s: %w", dir, err)
	}
	return f, nil
}

// unlockDir releases and closes the result of lockDir. Closing alone would leave the log locked while a child process
// that is being started has a copy of the file.
func unlockDir(owner *os.File) error {
	err := syscall.Flock(int(owner.Fd()), syscall.LOCK_UN)
	return errors.Join(err, owner.Close())
}

package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/internal/safefs"
)

// openGranted opens a mounted directory as a container would get it.
func (c *capture) openGranted(s *source) error {
	if c.cfg.OpenGranted == nil || !s.Directory.IsGranted() {
		return errors.New("this cell hasn't granted it to the project")
	}

	handle, err := c.cfg.OpenGranted(c.order.Project, s.Directory)
	if err != nil {
		return err
	}
	defer handle.Close()

	info, err := handle.Stat()
	if err != nil {
		return err
	}
	if isClosed(info, s.Directory.Grant) {
		return errors.New("only root may read it, and its containers can't: give it to the owner of the project's directory")
	}

	if s.Directory.Grant.File {
		s.only = filepath.Base(s.Directory.Source)
		if handle, err = safefs.Follow(filepath.Dir(s.Directory.Source), func(string, fs.FileInfo) error { return unix.ELOOP }); err != nil {
			return err
		}
		defer handle.Close()
	}

	return s.openAround(handle, info)
}

// openAround sets s.live to the directory of a handle. If s.only is set, that must be the file that info describes.
func (s *source) openAround(handle *os.File, info fs.FileInfo) (err error) {
	if s.live, err = safefs.OpenHandle(handle); err != nil || s.only == "" {
		return err
	}
	if same, err := s.live.Lstat(s.only); err != nil || !os.SameFile(info, same) {
		return errors.Join(errors.New("it has just been replaced: try again"), s.live.Close())
	}
	return nil
}

// isClosed reports whether containers can't read a file or directory that is mounted with a grant. Containers can act
// as any user and group of the host, except for root and the IDs of other containers. A backup must not reveal more
// than the containers can read.
func isClosed(info fs.FileInfo, g app.Grant) bool {
	st := info.Sys().(*syscall.Stat_t)
	need := uint32(unix.S_IROTH)
	if info.IsDir() {
		need |= unix.S_IXOTH
	}
	theirs := func(id, granted uint32) bool { return id == granted || (id != 0 && id < 1<<31) }
	return !theirs(st.Uid, g.UID) && st.Mode&need != need && !(theirs(st.Gid, g.GID) && st.Mode>>3&need == need)
}

func (c *capture) warn() error {
	for _, s := range c.sources {
		if s.skipped != "" {
			return c.link.Report(sessions.BackupReport{Warning: fmt.Sprintf(
				"files in %s that only root may read were left out, such as %.200q; its containers can't read them either",
				s.Directory.Source, s.skipped)})
		}
	}
	return nil
}

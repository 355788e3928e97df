package containerd

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/moby/sys/user"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/safefs"
)

// copyFiles copies the user's files to a volume: all files to a new volume, and later the changes in their source.
// Files that the app has changed as well are kept, and remembered as conflicts.
func (r *Runtime) copyFiles(ctx context.Context, root *safefs.Dir, m cells.Mount, u *user.ExecUser) error {
	before, err := cells.ReadVolumeFiles(m.Dir)
	if err != nil {
		return err
	}

	if empty, err := root.IsEmpty(); err != nil {
		return err
	} else if empty && before.Digest == "" {
		if err := giveToUser(root, u); err != nil {
			return err
		}
	}
	return r.updateFiles(ctx, root, m, before)
}

// UpdateFiles implements cells.Runtime.
func (r *Runtime) UpdateFiles(ctx context.Context, m cells.Mount) error {
	ctx = r.context(ctx)
	defer r.lockVolume(m.Dir)()

	before, err := cells.ReadVolumeFiles(m.Dir)
	if err != nil || before.Digest == "" {
		return err
	}

	root, err := safefs.Open(m.Dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return r.updateFiles(ctx, root, m, before)
}

// lockVolume keeps the starts of other containers away from the volume in dir.
func (r *Runtime) lockVolume(dir string) (unlock func()) {
	lock, _ := r.volumeLocks.LoadOrStore(dir, &sync.Mutex{})
	lock.(*sync.Mutex).Lock()
	return lock.(*sync.Mutex).Unlock
}

// updateFiles changes a locked volume from the files in before to those of m.
func (r *Runtime) updateFiles(ctx context.Context, root *safefs.Dir, m cells.Mount, before cells.VolumeFiles) error {
	if before.Digest == m.Files {
		if !resolveConflicts(ctx, root, &before) {
			return nil
		}
		return cells.WriteVolumeFiles(m.Dir, before)
	}

	open := func() (io.ReadCloser, error) { return r.openFiles(ctx, app.QualifiedImage(app.FilesImage(m.Files))) }
	if m.Forked {
		var err error
		if before, err = adoptText(ctx, open, root, before); err != nil {
			return fmt.Errorf("compare the files in it: %w", err)
		}
	}

	after, err := followSource(ctx, open, root, before, m.FilesOrigin)
	if err != nil {
		return fmt.Errorf("copy files to it: %w", err)
	}
	if err := safefs.SyncFS(m.Dir); err != nil {
		return err
	}

	after.Digest = m.Files
	return cells.WriteVolumeFiles(m.Dir, after)
}

// resolveTimeout is how long resolveConflicts may delay a start. The app's file may be a large database.
const resolveTimeout = time.Second

// resolveConflicts forgets the conflicts that the user has resolved in the volume, and reports whether there were any.
func resolveConflicts(ctx context.Context, volume *safefs.Dir, record *cells.VolumeFiles) (resolved bool) {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()

	for name, wanted := range record.Wanted {
		if ctx.Err() == nil && stateInVolume(ctx, volume, name) == wanted {
			record.Files[name] = wanted
			delete(record.Wanted, name)
			resolved = true
		}
	}
	record.Conflicts = slices.Sorted(maps.Keys(record.Wanted))
	return resolved
}

// What to do with a file when files are copied to a volume.
type fileAction int

const (
	keepFile fileAction = iota
	copyFile
	conflictingFile
)

// mergeFile decides about a file of the user. Each argument identifies a content, or is "" if there is no file: at the
// last copy, on the user's machine now, and in the volume.
func mergeFile(base, user, volume string) fileAction {
	switch {
	case user == volume, user == base:
		return keepFile
	case volume == base && (volume == "" || (user != folderState && volume != folderState)):
		return copyFile
	}
	return conflictingFile
}

// mergeFiles copies the new and changed files in a stream of tarball.WriteContent to a volume. The result describes the
// files in the stream.
func mergeFiles(
	ctx context.Context, open func() (io.ReadCloser, error), volume *safefs.Dir, before cells.VolumeFiles,
) (cells.VolumeFiles, error) {
	base := before.Files
	after := cells.VolumeFiles{Files: map[string]string{}, Foreign: map[string]bool{}, Wanted: map[string]string{}}
	toCopy := map[string]bool{}
	err := eachFile(open, func(name string, h *tar.Header, content io.Reader) error {
		user, err := fileState(h.FileInfo().Mode(), h.Linkname, content)
		if err != nil {
			return err
		}

		after.Files[name] = user
		if before.Foreign[name] || base[name] == "" {
			after.Foreign[name] = true // unless it's copied below
		}
		if user == base[name] {
			return nil // no need to read the app's file, however large it has become
		}

		switch mergeFile(base[name], user, stateInVolume(ctx, volume, name)) {
		case copyFile:
			toCopy[name] = true
			delete(after.Foreign, name)
		case conflictingFile:
			after.Wanted[name] = user
			after.Files[name] = base[name]
		}
		return ctx.Err()
	})
	if err != nil || len(toCopy) == 0 {
		return after, errors.Join(err, volume.RemoveAll(stagingDir))
	}
	return after, errors.Join(writeFiles(open, volume, toCopy), volume.RemoveAll(stagingDir))
}

// stagingDir is the directory in a volume where new files wait until they are on the disk.
const stagingDir = ".lattice-new"

// writeFiles copies the wanted files of a stream to a volume. Each file appears atomically, because other containers
// may be using the volume, and only after a sync: a file that a power cut has left empty would pass for the app's own.
func writeFiles(open func() (io.ReadCloser, error), volume *safefs.Dir, wanted map[string]bool) error {
	if err := errors.Join(volume.RemoveAll(stagingDir), volume.Mkdir(stagingDir, 0o700)); err != nil {
		return err
	}

	var staged []string
	temp := func(i int) string { return path.Join(stagingDir, strconv.Itoa(i)) }
	err := eachFile(open, func(name string, h *tar.Header, content io.Reader) error {
		if !wanted[name] {
			return nil
		}

		next := temp(len(staged))
		if err := stageFile(volume, next, name, h, content); err != nil {
			return err
		}
		if h.FileInfo().IsDir() { // a directory has no content to sync, and passes its owner on to new files
			return volume.Rename(next, name)
		}

		staged = append(staged, name)
		return nil
	})
	if err != nil {
		return err
	}
	if err := safefs.SyncFS(volume.Path(".")); err != nil {
		return err
	}

	for i, name := range staged {
		if err := volume.Rename(temp(i), name); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// eachFile calls do for all files, links and directories below the top directory of a
// stream.
func eachFile(open func() (io.ReadCloser, error), do func(name string, h *tar.Header, content io.Reader) error) error {
	from, err := open()
	if err != nil {
		return err
	}
	defer from.Close()

	for r := tar.NewReader(from); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}

		_, name, below := strings.Cut(path.Clean(h.Name), "/")
		if !below || !fs.ValidPath(name) {
			continue
		}
		if err := do(name, h, r); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
}

const folderState = "folder"

// fileState identifies the content of a file, with the type and the executable bit.
func fileState(mode fs.FileMode, link string, content io.Reader) (string, error) {
	switch {
	case mode.IsDir():
		return folderState, nil
	case mode&fs.ModeSymlink != 0:
		return "link " + link, nil
	case !mode.IsRegular():
		return "other", nil
	}

	sum := sha256.New()
	_, err := io.Copy(sum, content)
	return fmt.Sprintf("%x %t", sum.Sum(nil), mode&0o100 != 0), err
}

// stateInVolume is fileState for a path in a volume, or "" if there is nothing. An unreadable file differs from any
// file of the user, and so is kept.
func stateInVolume(ctx context.Context, volume *safefs.Dir, name string) string {
	info, err := volume.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	if err != nil {
		return "unknown"
	}

	if info.Mode()&fs.ModeSymlink != 0 {
		link, err := volume.Readlink(name)
		if err != nil {
			return "unknown"
		}
		return "link " + link
	}

	if !info.Mode().IsRegular() {
		if info.IsDir() {
			return folderState
		}
		return "unknown"
	}

	f, err := volume.Open(name)
	if err != nil {
		return "unknown"
	}
	defer f.Close()
	defer context.AfterFunc(ctx, func() { f.Close() })() // a sparse file can take days to read

	state, err := fileState(info.Mode(), "", f)
	if err != nil {
		return "unknown"
	}
	return state
}

// stageFile writes the new content of name to temp. temp gets the owner of the file to be replaced, or else of the
// directory.
func stageFile(volume *safefs.Dir, temp, name string, h *tar.Header, content io.Reader) error {
	mode := h.FileInfo().Mode()
	dir := path.Dir(name)
	if err := makeDirs(volume, dir); err != nil {
		return err
	}

	like, err := volume.Lstat(name)
	if err != nil {
		like, err = volume.Stat(dir)
	}
	if err != nil {
		return err
	}

	switch {
	case mode.IsDir():
		err = volume.Mkdir(temp, 0o700)
	case mode&fs.ModeSymlink != 0:
		err = volume.Symlink(h.Linkname, temp)
	default:
		err = volume.WriteFile(temp, content)
	}
	if err != nil {
		return err
	}

	owner := like.Sys().(*syscall.Stat_t)
	err = volume.Lchown(temp, int(owner.Uid), int(owner.Gid))
	if err == nil && mode&fs.ModeSymlink == 0 {
		err = volume.Chmod(temp, mode.Perm())
	}
	return err
}

// makeDirs creates a directory that the app has deleted, with any missing parents. Each new directory gets the owner of
// the parent.
func makeDirs(volume *safefs.Dir, dir string) error {
	if _, err := volume.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	parent := path.Dir(dir)
	if err := makeDirs(volume, parent); err != nil {
		return err
	}

	around, err := volume.Stat(parent)
	if err != nil {
		return err
	}
	if err := volume.Mkdir(dir, 0o755); err != nil {
		return err
	}

	owner := around.Sys().(*syscall.Stat_t)
	return volume.Lchown(filepath.FromSlash(dir), int(owner.Uid), int(owner.Gid))
}

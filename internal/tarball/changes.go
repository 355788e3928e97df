package tarball

import (
	"archive/tar"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"syscall"
	"time"

	"lattice/internal/safefs"
)

// A Change makes a path in a container match the current state of a local path: a file, a link, a directory without
// content, or nothing.
type Change struct {
	From string // local
	To   string // absolute

	// Base is the State that To must have to be replaced or deleted, or Missing. Directories are then only deleted if
	// empty. An empty Base accepts any state.
	Base string
}

// States of files without content.
const (
	Missing = "missing"
	Unknown = "unknown" // the file can't be read
)

// State identifies the type and content of a file, without following a link. reader may be nil.
func State(reader *safefs.Reader, name string) string {
	info, err := os.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return Missing
	case err != nil:
		return Unknown
	case !info.Mode().IsRegular():
		target, _ := os.Readlink(name) // others have none
		return info.Mode().Type().String() + filepath.ToSlash(target)
	}

	f, err := reader.Open(name)
	if err != nil {
		return Unknown
	}
	defer f.Close()

	sum := sha256.New()
	if _, err := io.Copy(sum, f); err != nil {
		return Unknown
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

const (
	baseRecord  = "LATTICE.base"
	typeDeleted = tar.TypeChar // as in an overlay file system
)

// WriteChanges writes a stream for ApplyChanges. Devices, pipes and sockets are left out.
func WriteChanges(w io.Writer, reader *safefs.Reader, changes []Change) error {
	tw := tar.NewWriter(w)
	for _, c := range changes {
		if err := writeChange(tw, reader, c); err != nil {
			return err
		}
	}
	return tw.Close()
}

func writeChange(tw *tar.Writer, reader *safefs.Reader, c Change) error {
	if _, err := reader.Resolve(filepath.Dir(c.From)); err != nil {
		return err
	}

	h := &tar.Header{Name: c.To, Typeflag: typeDeleted, Format: tar.FormatPAX, PAXRecords: map[string]string{baseRecord: c.Base}}
	info, err := os.Lstat(c.From)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return tw.WriteHeader(h)
	case err != nil:
		return err
	case info.IsDir():
		h.Typeflag = tar.TypeDir
		h.Mode = int64(info.Mode().Perm())
		return tw.WriteHeader(h)
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(c.From)
		h.Typeflag = tar.TypeSymlink
		h.Linkname = filepath.ToSlash(target)
		return errors.Join(err, tw.WriteHeader(h))
	case !info.Mode().IsRegular():
		return nil
	}

	f, err := reader.Open(c.From)
	if err != nil {
		return err
	}
	defer f.Close()

	h.Typeflag = tar.TypeReg
	h.Mode = int64(info.Mode().Perm())
	h.Size = info.Size()
	h.ModTime = info.ModTime()
	if err := tw.WriteHeader(h); err != nil {
		return err
	}
	return writeContent(tw, f, c.From, h.Size)
}

// ApplyChanges applies a stream of WriteChanges, anywhere that this process may write. Each file appears atomically,
// and if possible belongs to the owner of the replaced file, or else of the directory. kept is called with the paths
// that differ from their Base.
func ApplyChanges(r io.Reader, kept func(name string)) error {
	var failed error
	for tr := tar.NewReader(r); ; {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, r) // otherwise the sender gets a broken pipe
			return errors.Join(failed, err)
		}
		if err != nil {
			return errors.Join(failed, err)
		}

		err = applyChange(h, tr, kept)
		if failed == nil {
			failed = err
		}
	}
}

func applyChange(h *tar.Header, content io.Reader, kept func(string)) error {
	name, base := path.Clean(h.Name), h.PAXRecords[baseRecord]
	if info, err := os.Stat(name); err == nil && info.IsDir() && h.Typeflag == tar.TypeDir {
		return nil
	}

	remove := os.RemoveAll
	conflict := false
	if base != "" {
		now := State(nil, name)
		remove = os.Remove
		conflict = now == Unknown || (now != base && now != Missing)
	}
	if conflict && (h.Typeflag == typeDeleted || h.Typeflag == tar.TypeDir) {
		kept(name)
		return nil
	}
	if h.Typeflag == typeDeleted {
		if err := remove(name); !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTEMPTY) && !errors.Is(err, syscall.ENOTDIR) {
			return err
		}
		return nil
	}

	temp := path.Join(path.Dir(name), fmt.Sprintf(".lattice-%d~", time.Now().UnixNano()))
	defer os.Remove(temp)

	if err := stageChange(temp, name, h, content); err != nil {
		return err
	}
	if conflict {
		if State(nil, temp) != State(nil, name) {
			kept(name)
		}
		return nil
	}

	if info, err := os.Lstat(name); err == nil && (info.IsDir() || h.Typeflag == tar.TypeDir) {
		if err := remove(name); err != nil {
			return err
		}
	}
	return os.Rename(temp, name)
}

// stageChange creates temp with what name will be.
func stageChange(temp, name string, h *tar.Header, content io.Reader) error {
	mode := h.FileInfo().Mode().Perm()
	err := os.MkdirAll(path.Dir(name), 0o755)
	switch {
	case err != nil:
	case h.Typeflag == tar.TypeDir:
		err = os.Mkdir(temp, mode)
	case h.Typeflag == tar.TypeSymlink:
		err = os.Symlink(h.Linkname, temp)
	default:
		var f *os.File
		if f, err = os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode); err == nil {
			_, err = io.Copy(f, content)
			err = errors.Join(err, f.Chmod(mode), f.Close(), os.Chtimes(temp, h.ModTime, h.ModTime))
		}
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}

	like, err := os.Lstat(name)
	if err != nil {
		like, err = os.Stat(path.Dir(name))
	}
	if err != nil {
		return nil // it keeps our owner
	}
	if owner, err := tar.FileInfoHeader(like, ""); err == nil {
		_ = os.Lchown(temp, owner.Uid, owner.Gid) // only root can
	}
	return nil
}

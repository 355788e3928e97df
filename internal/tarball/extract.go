package tarball

import (
	"archive/tar"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"lattice/internal/safefs"
)

// Options configure Extract.
type Options struct {
	KeepOwners bool                   // preserve owners and setuid bits; otherwise files belong to the caller
	Exact      bool                   // also restore named pipes, extended attributes, holes in files, and dest itself
	Skipped    func(name, why string) // called for each entry that is skipped; may be nil
	// Adjust may change the owner and the mode of each entry before it is unpacked. It may be nil.
	Adjust func(*tar.Header)

	// Only is the name of the only file or directory that the stream may contain; empty allows any.
	Only string
}

// Extract unpacks a stream of Write to dest like cp: into dest if dest is a directory, or else under that name. The
// caller must trust the path. Nothing is written outside of dest, whatever the stream contains.
func Extract(r io.Reader, dest string, o Options) error {
	dir, err := safefs.Open(dest)
	if err == nil {
		defer dir.Close()
		return ExtractInto(r, dir, o)
	}
	if !errors.Is(err, fs.ErrNotExist) && !isFile(dest) {
		return err
	}

	if strings.HasSuffix(filepath.ToSlash(dest), "/") { // only a directory can get such a name
		var start bytes.Buffer
		if h, err := tar.NewReader(io.TeeReader(r, &start)).Next(); err != nil {
			return fmt.Errorf("read the tar stream: %w", err)
		} else if h.Typeflag != tar.TypeDir || isFile(dest) {
			return fmt.Errorf("%s is not an existing directory", dest)
		}
		r = io.MultiReader(&start, r)
	}

	parent, name := filepath.Split(filepath.Clean(dest))
	return safefs.In(cmp.Or(parent, "."), func(dir *safefs.Dir) error { return ExtractAs(r, dir, name, o) })
}

// isFile reports whether something other than a directory is at a trusted path.
func isFile(path string) bool {
	info, err := os.Stat(filepath.Clean(path))
	return err == nil && !info.IsDir()
}

// ExtractInto unpacks a stream into dir. With Options.Only, nothing else in dir is changed.
func ExtractInto(r io.Reader, dir *safefs.Dir, o Options) error { return ExtractAs(r, dir, o.Only, o) }

// ExtractAs unpacks a stream with a single file or directory, which gets the given name in dir. Nothing else in dir is
// changed, not even through links in the stream. If name is empty, ExtractAs is the same as ExtractInto.
func ExtractAs(r io.Reader, dir *safefs.Dir, name string, o Options) error {
	x := extractor{Options: o, root: dir, as: name}
	if x.Skipped == nil {
		x.Skipped = func(string, string) {}
	}
	defer func() {
		if x.root != dir {
			x.root.Close()
		}
	}()

	tr := tar.NewReader(r)
	for {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return fmt.Errorf("read the tar stream: %w", err)
		}
		if x.Adjust != nil {
			x.Adjust(h)
		}
		if err := x.entry(h, tr); err != nil {
			return err
		}
	}

	if _, err := io.Copy(io.Discard, r); err != nil { // otherwise the sender gets a broken pipe
		return err
	}
	return x.finish()
}

// An extractor is the state of one call of ExtractAs.
type extractor struct {
	Options
	root *safefs.Dir
	as   string // the name of the stream's only file or directory; empty if there may be many

	// Set by the first entry if as is set.
	top     string // the top entry's name in the stream
	entered bool   // the top entry is a directory, which is now root
	created bool   // the top entry didn't exist before

	directories []directory
}

// A directory's mode and time are set last, because the mode may be read-only.
type directory struct {
	name string
	mode fs.FileMode
	at   time.Time
}

// destination returns the path of an entry in root.
func (x *extractor) destination(name string) (string, error) {
	clean := path.Clean(name)
	top, rest, _ := strings.Cut(clean, "/")
	switch {
	case !fs.ValidPath(clean):
	case x.as == "", x.entered && x.top == ".":
		return filepath.FromSlash(clean), nil
	case x.entered && top == x.top:
		return filepath.FromSlash(cmp.Or(rest, ".")), nil
	case clean == x.top:
		return x.as, nil
	}

	return "", fmt.Errorf("the stream contains the path %.200q, which is outside of the directory or file being copied: stopped unpacking",
		name)
}

// begin looks at the first entry of a stream with a single file or directory. A directory becomes the root, so that no
// link inside can reach a sibling.
func (x *extractor) begin(h *tar.Header) error {
	top, rest, _ := strings.Cut(path.Clean(h.Name), "/")
	x.top = cmp.Or(x.Only, top)
	if top != x.top || !fs.ValidPath(top) || (rest == "" && h.Typeflag != tar.TypeDir) {
		return nil
	}

	err := x.root.Mkdir(x.as, 0o755)
	x.created = err == nil
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if target, err := x.root.LinkTarget(x.as); err != nil || target != "" { // an earlier stream may have left it
		return cmp.Or(err, fmt.Errorf("%s is a symbolic link and can't be replaced by a directory", x.root.Path(x.as)))
	}

	inner, err := x.root.OpenDir(x.as)
	if err != nil {
		return err
	}

	x.root = inner
	x.entered = true
	return nil
}

func (x *extractor) entry(h *tar.Header, content io.Reader) error {
	if h.Typeflag == tar.TypeXGlobalHeader {
		return nil
	}
	if x.as != "" && x.top == "" {
		if err := x.begin(h); err != nil {
			return err
		}
	}

	name, err := x.destination(h.Name)
	if err != nil {
		return err
	}

	mode := h.FileInfo().Mode()
	if h.ModTime.Unix() == 0 { // left out by WriteContent
		h.ModTime = time.Time{}
	}

	switch h.Typeflag {
	case tar.TypeDir:
		if x.as != "" && !x.entered { // the first entry may have been a link of the same name
			return fmt.Errorf("the stream contains %.200q twice: stopped unpacking", h.Name)
		}
		err = x.makeDirectory(name, mode, h)
	case tar.TypeReg:
		err = x.writeFile(name, mode, h, content)
	case tar.TypeSymlink:
		if err = x.removeExisting(name); err == nil {
			err = x.root.Symlink(h.Linkname, name)
		}
	case tar.TypeLink:
		var first string
		if first, err = x.destination(h.Linkname); err == nil {
			if err = x.removeExisting(name); err == nil {
				err = x.root.Link(first, name)
			}
		}
	case tar.TypeFifo:
		if !x.Exact {
			x.Skipped(h.Name, "it is a pipe")
			return nil
		}
		if err = makePipe(x.root, name, mode.Perm()); err == nil {
			err = x.root.Chtimes(name, h.ModTime, h.ModTime)
		}
	default:
		x.Skipped(h.Name, "it is a device, pipe or socket")
		return nil
	}
	if err != nil {
		return err
	}

	if x.KeepOwners && h.Typeflag != tar.TypeLink { // the file has its owner already
		if err := x.setOwner(name, mode, h); err != nil {
			return err
		}
	}
	if x.Exact && (h.Typeflag == tar.TypeReg || h.Typeflag == tar.TypeDir) {
		return writeAttributes(x.root, name, h) // a change of the owner would remove some
	}
	return nil
}

// setOwner sets the owner of an entry. That clears setuid and setgid, so it sets the mode, too.
func (x *extractor) setOwner(name string, mode fs.FileMode, h *tar.Header) error {
	if err := chown(x.root, name, h.Uid, h.Gid); err != nil {
		return err
	}
	if h.Typeflag != tar.TypeReg {
		return nil
	}
	return x.root.Chmod(name, x.allowedMode(mode))
}

// allowedMode removes setuid and setgid unless owners are preserved.
func (x *extractor) allowedMode(m fs.FileMode) fs.FileMode {
	if x.KeepOwners {
		return m & (fs.ModePerm | fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky)
	}
	return m & (fs.ModePerm | fs.ModeSticky)
}

func (x *extractor) makeDirectory(name string, mode fs.FileMode, h *tar.Header) error {
	if info, err := x.root.Stat(name); err == nil && info.IsDir() && !x.Exact && (name != "." || !x.created) {
		return nil // existing directories keep their mode
	}
	if err := x.root.MkdirAll(name, 0o700); err != nil {
		return err
	}
	x.directories = append(x.directories, directory{name, x.allowedMode(mode), h.ModTime})
	return nil
}

func (x *extractor) writeFile(name string, mode fs.FileMode, h *tar.Header, content io.Reader) error {
	if err := x.removeExisting(name); err != nil {
		return err
	}

	f, err := x.root.Create(name)
	if err != nil {
		return err
	}
	if x.Exact && h.Size >= holeBytes {
		err = copySparse(f, content)
	} else {
		_, err = io.Copy(f, content)
	}
	if err = errors.Join(err, f.Chmod(x.allowedMode(mode)), f.Close()); err != nil {
		return err
	}
	return x.root.Chtimes(name, h.ModTime, h.ModTime)
}

// holeBytes is the size of the holes that copySparse makes.
const holeBytes = 64 << 10

// copySparse copies r to an empty file, and makes holes of zeros.
func copySparse(f *os.File, r io.Reader) error {
	buf := make([]byte, holeBytes)
	zeros := make([]byte, holeBytes)
	size := int64(0)
	for {
		n, err := io.ReadFull(r, buf)
		if !bytes.Equal(buf[:n], zeros[:n]) {
			if _, err := f.WriteAt(buf[:n], size); err != nil {
				return err
			}
		}

		size += int64(n)
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			return f.Truncate(size)
		}
		if err != nil {
			return err
		}
	}
}

// removeExisting makes room for a file, and creates its parent directories.
func (x *extractor) removeExisting(name string) error {
	if dir := filepath.Dir(name); dir != "." {
		if err := x.root.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}

	info, err := x.root.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && info.IsDir() {
		return fmt.Errorf("%s is a directory and can't be replaced by a file", name)
	}
	return x.root.Remove(name)
}

// finish sets modes and times of directories, innermost first.
func (x *extractor) finish() error {
	for _, f := range slices.Backward(x.directories) {
		if err := errors.Join(x.root.Chmod(f.name, f.mode), x.root.Chtimes(f.name, f.at, f.at)); err != nil {
			return err
		}
	}
	return nil
}

// Package tarball copies files and directories between a machine and a container as a tar stream. Both ends use this
// package, so copies behave the same in both directions. Modes, times and links are preserved, and optionally owners.
// Devices, pipes and sockets are skipped.
package tarball

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"lattice/internal/safefs"
)

// Write writes the file or directory name as a tar stream, whose entries start with the last element of name. If name
// ends with "/.", only the directory's content is written. skipped is called for each file that is left out.
func Write(w io.Writer, name string, skipped func(path, why string)) error {
	return WriteFiltered(w, name, func(string, bool) (bool, bool) { return true, true }, skipped)
}

// WriteLink is like Write, but if name is a symbolic link, WriteLink writes the link instead of the target.
func WriteLink(w io.Writer, name string, skipped func(path, why string)) error {
	info, err := os.Lstat(name)
	if err != nil || info.Mode()&fs.ModeSymlink == 0 {
		return Write(w, name, skipped)
	}

	file := source{FileInfo: info, path: name}
	x := writer{tw: tar.NewWriter(w), links: map[inode]string{}, skipped: skipped}
	if file.link, err = os.Readlink(name); err != nil {
		return err
	}
	return errors.Join(x.entry(file, info.Name()), x.tw.Close())
}

// WriteFiltered is like Write, but asks wanted about each file and directory by the slash-separated path relative to
// name. take includes the entry; enter visits a directory's content, even if the directory itself isn't included.
func WriteFiltered(w io.Writer, name string, wanted func(rel string, dir bool) (take, enter bool), skipped func(path, why string)) error {
	top := filepath.Base(filepath.Clean(name))
	content := name == "." || strings.HasSuffix(filepath.ToSlash(name), "/.")
	if content {
		top = "."
	} else if abs, err := filepath.Abs(name); err == nil && (top == ".." || top == string(filepath.Separator)) {
		top = filepath.Base(abs)
	}
	x := writer{tw: tar.NewWriter(w), links: map[inode]string{}, skipped: skipped}
	return x.tree(name, top, wanted)
}

// A Tree is a directory for WriteTrees.
type Tree struct {
	Dir    string
	As     string                                        // the slash-separated name in the stream; "." for the top
	Wanted func(rel string, dir bool) (take, enter bool) // see WriteFiltered
}

// WriteTrees is like WriteFiltered for several directories.
func WriteTrees(w io.Writer, reader *safefs.Reader, trees []Tree, skipped func(path, why string)) error {
	x := writer{tw: tar.NewWriter(w), skipped: skipped}
	for _, t := range trees {
		x.links = map[inode]string{} // so that each can be moved or changed by itself
		if err := reader.In(t.Dir, func(d *safefs.Dir) error { return x.entries(d, t.As, t.Wanted) }); err != nil {
			return err
		}
	}
	return x.tw.Close()
}

// WriteContent is like Write, but calls the file or directory "content", and leaves out owners, times and which names
// are links to the same file. Equal content therefore gives an equal stream, which can be found by digest. without is
// the relative path of a file or directory to leave out, or "".
func WriteContent(w io.Writer, reader *safefs.Reader, name, without string, skipped func(path, why string)) error {
	x := writer{tw: tar.NewWriter(w), links: map[inode]string{}, skipped: skipped, contentOnly: true, reader: reader}
	return x.tree(name, "content", func(rel string, _ bool) (take, enter bool) { return rel != without, rel != without })
}

// WriteExact writes the content of a directory, so that ExtractInto with Options.Exact makes an identical copy. Only
// sockets and devices are left out. If files change meanwhile, the copy may be inconsistent, but contains nothing from
// outside of dir.
func WriteExact(w io.Writer, dir *safefs.Dir) error {
	return WriteExactPart(w, dir, func(string) bool { return true })
}

// WriteExactPart is WriteExact for the entries that has accepts. has gets paths relative to dir, beginning with ".", and isn't
// asked about the content of a directory that it refuses.
func WriteExactPart(w io.Writer, dir *safefs.Dir, has func(rel string) bool) error {
	return writer{tw: tar.NewWriter(w), links: map[inode]string{}, exact: true}.part(dir, has)
}

// WritePlainPart is like WriteExactPart, but leaves out owners, times and attributes, and writes each hard link as a file.
func WritePlainPart(w io.Writer, dir *safefs.Dir, has func(rel string) bool) error {
	return writer{tw: tar.NewWriter(w), contentOnly: true}.part(dir, has)
}

func (w writer) part(dir *safefs.Dir, has func(rel string) bool) error {
	w.skipped = func(string, string) {}
	return w.directory(dir, ".", func(rel string, _ bool) (take, enter bool) { return has(rel), has(rel) })
}

// Copy copies the contents of src into the empty directory dst, except for sockets and devices.
func Copy(dst, src *safefs.Dir) error {
	r, w := io.Pipe()
	written := make(chan struct{})
	go func() {
		defer close(written)
		w.CloseWithError(WriteExact(w, src))
	}()

	err := ExtractInto(r, dst, Options{KeepOwners: true, Exact: true})
	r.Close()
	<-written
	return err
}

// A writer is the state of writing one stream.
type writer struct {
	tw          *tar.Writer
	reader      *safefs.Reader // may be nil
	links       map[inode]string
	skipped     func(path, why string)
	contentOnly bool
	exact       bool
}

// A source is a file to be written.
type source struct {
	fs.FileInfo
	path string                   // for messages
	link string                   // the target of a symbolic link
	open func() (*os.File, error) // a regular file or a directory
}

// tree writes the file or directory name, whose entries start with top. The caller has chosen name, so
// links in it are followed as far as w.reader allows.
func (w writer) tree(name, top string, wanted func(rel string, dir bool) (take, enter bool)) error {
	info, err := os.Stat(name)
	if err == nil && info.IsDir() {
		return w.reader.In(name, func(d *safefs.Dir) error { return w.directory(d, top, wanted) })
	}

	file := source{FileInfo: info, path: name, open: func() (*os.File, error) { return w.reader.Open(name) }}
	if err != nil { // it may be a link to nothing
		if file.FileInfo, err = os.Lstat(name); err != nil {
			return err
		}
		if file.link, err = os.Readlink(name); err != nil {
			return err
		}
	}

	if take, _ := wanted(".", false); take {
		if err := w.entry(file, top); err != nil {
			return err
		}
	}
	return w.tw.Close()
}

// directory writes d with its content, and ends the stream.
func (w writer) directory(d *safefs.Dir, top string, wanted func(rel string, dir bool) (take, enter bool)) error {
	if err := w.entries(d, top, wanted); err != nil {
		return err
	}
	return w.tw.Close()
}

// entries writes d with its content.
func (w writer) entries(d *safefs.Dir, top string, wanted func(rel string, dir bool) (take, enter bool)) error {
	visit := func(e safefs.Entry, name string) error {
		take, enter := wanted(e.Path, e.IsDir())
		if take {
			file, err := sourceOf(e, name)
			if err != nil {
				return err
			}
			if err := w.entry(file, path.Join(top, e.Path)); err != nil {
				return err
			}
		}
		if e.IsDir() && !enter {
			return fs.SkipDir
		}
		return nil
	}

	walk := d.WalkSorted
	if w.exact {
		walk = d.Walk
	}

	info, err := d.Stat(".")
	if err != nil {
		return err
	}

	err = visit(safefs.Entry{FileInfo: info, Dir: d, Path: "."}, ".")
	if errors.Is(err, fs.SkipDir) {
		return nil
	}
	if err != nil {
		return err
	}

	err = walk(func(e safefs.Entry) error { return visit(e, e.Name()) })
	if err != nil && !errors.Is(err, fs.SkipDir) {
		return err
	}
	return nil
}

// sourceOf returns the file that is called name in e.Dir.
func sourceOf(e safefs.Entry, name string) (file source, err error) {
	file = source{FileInfo: e.FileInfo, path: e.Dir.Path(name), open: func() (*os.File, error) { return openEntry(e.Dir, name, e.IsDir()) }}
	if e.Mode()&fs.ModeSymlink != 0 {
		file.link, err = e.Dir.Readlink(name)
	}
	return file, err
}

// openEntry opens a regular file or a directory for reading.
func openEntry(d *safefs.Dir, name string, isDir bool) (*os.File, error) {
	if !isDir {
		return d.Open(name)
	}
	sub, err := d.OpenDir(name)
	if err != nil {
		return nil, err
	}
	defer sub.Close()
	return sub.File()
}

// entry writes one entry.
func (w writer) entry(file source, name string) error {
	switch mode := file.Mode(); {
	case mode&fs.ModeSymlink != 0, mode&fs.ModeNamedPipe != 0 && w.exact:
	case mode&(fs.ModeDevice|fs.ModeNamedPipe|fs.ModeSocket|fs.ModeIrregular) != 0:
		w.skipped(file.path, "it is a device, pipe or socket")
		return nil
	}

	h, err := tar.FileInfoHeader(file, filepath.ToSlash(file.link))
	if err != nil {
		return err
	}

	h.Name = name
	h.Format = tar.FormatPAX
	if file.IsDir() {
		h.Name += "/"
	}

	if w.contentOnly {
		h = &tar.Header{Typeflag: h.Typeflag, Name: h.Name, Linkname: h.Linkname, Size: h.Size, Mode: portableMode(h.Mode), Format: tar.FormatPAX}
	} else if first, again := hardLink(file, name, w.links); again {
		h.Typeflag = tar.TypeLink
		h.Linkname = first
		h.Size = 0
	}
	if h.Typeflag != tar.TypeReg && (h.Typeflag != tar.TypeDir || !w.exact) {
		return w.tw.WriteHeader(h)
	}

	f, err := file.open()
	if err != nil {
		return err
	}
	defer f.Close()

	if w.exact {
		if h.PAXRecords, err = readAttributes(f); err != nil {
			return fmt.Errorf("%s: %w", file.path, err)
		}
	}
	if err := w.tw.WriteHeader(h); err != nil || file.IsDir() {
		return err
	}
	return writeContent(w.tw, f, file.path, h.Size)
}

// portableMode removes the write permission of a file's group unless all others can write, too, because that bit
// depends on the distribution (umask).
func portableMode(mode int64) int64 {
	if mode&0o002 == 0 {
		mode &^= 0o020
	}
	return mode
}

// writeContent writes size bytes of the file, and fails if the file has shrunk. If the file has grown, the rest is left
// out.
func writeContent(w io.Writer, f *os.File, file string, size int64) error {
	switch n, err := io.Copy(w, io.LimitReader(f, size)); {
	case err != nil:
		return fmt.Errorf("read %s: %w", file, err)
	case n < size:
		return fmt.Errorf("%s shrank while it was read: copy it again", file)
	}
	return nil
}

// An inode identifies a file on this machine.
type inode struct{ dev, ino uint64 }

// hardLink returns the first name under which the same file was written, if any.
func hardLink(info fs.FileInfo, name string, links map[inode]string) (first string, again bool) {
	id, many := inodeOf(info)
	if !many || !info.Mode().IsRegular() {
		return "", false
	}
	if first, again = links[id]; !again {
		links[id] = name
	}
	return first, again
}

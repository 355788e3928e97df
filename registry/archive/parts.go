package archive

import (
	"archive/tar"
	"errors"
	"io"
	"io/fs"
	"path"
	"strings"

	"lattice/internal/safefs"
	"lattice/internal/tarball"
)

// A Part is a local file or directory, and its place in a directory that PackParts puts together.
type Part struct {
	Source  string // if nothing is there, the part is an empty directory
	Subpath string // with slashes; empty: the directory itself
	Without string // see PackFiles

	Omit func(name string) bool // reports whether a path below Source is left out; may be nil
}

// PackParts is like PackFiles for a directory that consists of parts. No file may be in two parts.
func PackParts(reader *safefs.Reader, parts []Part, skipped func(path, why string)) (Files, error) {
	write := func(w io.Writer, skipped func(path, why string)) error {
		tw := tar.NewWriter(w)
		for _, part := range parts {
			if err := part.write(tw, reader, skipped); err != nil {
				return err
			}
		}
		return tw.Close()
	}

	f, err := packFiles(func(w io.Writer) error { return write(w, skipped) })
	f.write = func(w io.Writer) error { return write(w, func(string, string) {}) }
	return f, err
}

func (p Part) write(tw *tar.Writer, reader *safefs.Reader, skipped func(path, why string)) error {
	top := path.Join("content", p.Subpath)
	if _, err := safefs.Inspect(p.Source); errors.Is(err, fs.ErrNotExist) {
		return tw.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: top + "/", Mode: 0o755, Format: tar.FormatPAX})
	}

	r, w := io.Pipe()
	defer r.Close()
	go func() { w.CloseWithError(tarball.WriteContent(w, reader, p.Source, p.Without, skipped)) }()

	for tr := tar.NewReader(r); ; {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}

		if name, isBelow := strings.CutPrefix(path.Clean(h.Name), "content/"); isBelow && p.Omit != nil && p.Omit(name) {
			continue
		}

		h.Name = top + strings.TrimPrefix(h.Name, "content")
		h.Format = tar.FormatPAX
		if err := tw.WriteHeader(h); err != nil {
			return err
		}
		if _, err := io.Copy(tw, tr); err != nil {
			return err
		}
	}
}

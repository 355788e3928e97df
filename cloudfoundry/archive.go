package cloudfoundry

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path"
	"slices"
	"strings"
)

// The content of a ZIP file is streamed, but package zip holds its list of files in memory.
const (
	maxIndexBytes = 64 << 20 // for that list: enough for about 150,000 files
	entryBytes    = 300      // the overhead per file, in addition to the name and the like
)

// entrySignature begins each entry of a ZIP file's list.
var entrySignature = []byte("PK\x01\x02")

var errTooManyFiles = unprocessable("The package has too many files; about 150,000 are possible. Exclude some in .cfignore.")

// An archive is the open ZIP file of a package.
type archive struct {
	io.Closer
	files []*zip.File
}

// openArchive opens the ZIP file of a package.
func (s *Server) openArchive(ctx context.Context, guid string) (*archive, error) {
	f, err := s.cfg.Sources.OpenSource(ctx, guid)
	if err != nil {
		return nil, err
	}
	return readArchive(f)
}

// readArchive reads the list of a ZIP file, which it takes over. The error is errTooManyFiles if that would take too much memory.
func readArchive(f *os.File) (*archive, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}

	r := &indexReader{file: f, limited: true}
	z, err := zip.NewReader(r, info.Size())
	if err != nil {
		f.Close()
		return nil, err
	}

	r.limited = false
	return &archive{f, z.File}, nil
}

// find returns the file or directory with a clean path, or nil. Unlike zip.Reader.Open, it
// doesn't build a list of all the directories that the names imply.
func (a *archive) find(name string) *zip.File {
	if i := slices.IndexFunc(a.files, func(f *zip.File) bool { return path.Clean("/" + f.Name)[1:] == name }); i >= 0 {
		return a.files[i]
	}
	return nil
}

// hasDirectory reports whether there are files below a clean path.
func (a *archive) hasDirectory(name string) bool {
	return slices.ContainsFunc(a.files, func(f *zip.File) bool { return strings.HasPrefix(path.Clean("/"+f.Name), "/"+name+"/") })
}

// An indexReader fails once the entries that were read through it exceed maxIndexBytes.
type indexReader struct {
	file    io.ReaderAt
	limited bool
	cost    int
}

func (r *indexReader) ReadAt(p []byte, offset int64) (int, error) {
	n, err := r.file.ReadAt(p, offset)
	if r.limited {
		r.cost += n + entryBytes*bytes.Count(p[:n], entrySignature)
		if r.cost > maxIndexBytes {
			return 0, errTooManyFiles
		}
	}
	return n, err
}

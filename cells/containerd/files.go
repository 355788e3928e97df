package containerd

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	imagestore "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/platforms"
	"github.com/opencontainers/runtime-spec/specs-go"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/safefs"
	"lattice/internal/tarball"
)

// isFilesImage reports whether an image has nothing but files for containers of
// other images. Such an image is never unpacked.
func isFilesImage(name string) bool {
	return strings.HasPrefix(name, app.QualifiedImage(app.FilesImage("")))
}

// addFiles gives the container a private copy of each file, so that the file can belong to a user of the container, and
// stays the same when the app is updated.
func (r *Runtime) addFiles(ctx context.Context, spec *specs.Spec, s cells.Spec, img *image, base uint32) error {
	for i, f := range s.Files {
		name := fmt.Sprintf("file-%d", i)
		access := "rw"
		owner := s
		if !f.Writable {
			access, owner.Kept = "ro", "" // a new copy is as good
		}

		dest, err := r.ownFile(owner, name, func() error { return r.copyFile(ctx, s, f, img, name, base) })
		if err != nil {
			return fmt.Errorf("config file %s: %w", f.Path, err)
		}

		spec.Mounts = append(spec.Mounts, specs.Mount{
			Destination: f.Path,
			Type:        "bind",
			Source:      dest,
			Options:     []string{"bind", access, "nosuid", "nodev"},
		})
	}

	return nil
}

// copyFile unpacks f as name in the container's directory.
func (r *Runtime) copyFile(ctx context.Context, s cells.Spec, f cells.File, img *image, name string, base uint32) error {
	u, err := r.resolveUser(ctx, s.GUID, img, cmp.Or(f.User, s.User))
	if err != nil {
		return err
	}

	from, err := r.openFiles(ctx, f.Image)
	if err != nil {
		return err
	}
	defer from.Close()

	adjust := func(e safefs.Entry) error {
		err := e.Dir.Lchown(e.Name(), hostID(base, u.Uid), hostID(base, u.Gid))
		if err == nil && f.Mode != 0 && e.Mode().IsRegular() {
			err = e.Dir.Chmod(e.Name(), f.Mode)
		}
		return err
	}

	return safefs.In(r.containerDir(s.GUID), func(dir *safefs.Dir) error {
		if err := tarball.ExtractAs(from, dir, name, tarball.Options{}); err != nil {
			return err
		}

		info, err := dir.Lstat(name)
		if err != nil || (!info.IsDir() && !info.Mode().IsRegular()) { // runc would mount what a link points to on the host
			return errors.New("it is neither a regular file nor a directory")
		}
		if err := adjust(safefs.Entry{FileInfo: info, Dir: dir}); err != nil || !info.IsDir() {
			return err
		}
		return safefs.In(dir.Path(name), func(top *safefs.Dir) error { return top.Walk(adjust) })
	})
}

// openFiles returns the stream of tarball.WriteContent that an image of files
// consists of.
func (r *Runtime) openFiles(ctx context.Context, name string) (io.ReadCloser, error) {
	img, err := r.client.GetImage(ctx, name)
	if err != nil {
		return nil, newPullError(name, err)
	}

	store := r.client.ContentStore()
	m, err := imagestore.Manifest(ctx, store, img.Target(), platforms.All)
	if err != nil {
		return nil, newPullError(name, err)
	}
	if len(m.Layers) != 1 {
		return nil, newPullError(name, fmt.Errorf("it has %d layers instead of one", len(m.Layers)))
	}

	ra, err := store.ReaderAt(ctx, m.Layers[0])
	if err != nil {
		return nil, newPullError(name, err)
	}
	if err := checkExpansion(io.NewSectionReader(ra, 0, ra.Size())); err != nil {
		return nil, errors.Join(err, ra.Close())
	}

	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(ra, 0, ra.Size()), ra}, nil
}

// checkExpansion returns an error if the files in a tar archive are larger than the archive. With sparse
// files, a few bytes could fill the disk.
func checkExpansion(archive *io.SectionReader) error {
	files := tar.NewReader(archive)
	for left := archive.Size(); ; {
		h, err := files.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("read the uploaded files: %w", err)
		case h.Size > left:
			return fmt.Errorf("%.100q is larger than the upload that contains it", h.Name)
		}
		left -= max(0, h.Size)
	}
}

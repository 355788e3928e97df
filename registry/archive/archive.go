// Package archive pushes image files to a registry and saves images to files, for 'ltc image push' and 'ltc save'. The
// package reads the output of `docker save`, and OCI archives. Only layers that the registry lacks are uploaded.
package archive

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"lattice/app"
	"lattice/internal/safefs"
)

// An Image is an image in a file. Call Close after use.
type Image struct {
	image   v1.Image
	index   v1.ImageIndex // set instead of image if it has several platforms
	tempDir string        // where the file was unpacked; empty if it was not
	Name    string        // the image's name in the file, such as team/web:1; may be empty
}

// Close deletes temporary files.
func (i *Image) Close() error {
	if i.tempDir == "" {
		return nil
	}
	return safefs.RemoveAll(i.tempDir)
}

// Open reads the image in a file. want selects an image by name, and may be empty if the file has a single image. The
// error is app.ErrInvalid if the file is not a valid image.
func Open(path, want string) (*Image, error) {
	oci, err := hasFile(path, "index.json")
	if err != nil {
		return nil, err
	}
	if oci {
		return openOCI(path, want)
	}
	return openDocker(path, want)
}

// hasFile reports whether the archive contains a file of that name.
func hasFile(path, file string) (found bool, err error) {
	err = eachFile(path, func(h *tar.Header, _ io.Reader) error {
		if filepath.Clean(h.Name) == file {
			found = true
			return io.EOF
		}
		return nil
	})
	return found, err
}

// eachFile calls fn for each file of an archive until fn returns io.EOF.
func eachFile(path string, fn func(*tar.Header, io.Reader) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return err
	}

	for tr := tar.NewReader(f); ; {
		switch err := nextFile(tr, info.Size(), fn); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return app.Invalid("%s can't be read as an image: %v; it must be an uncompressed archive written by 'docker save', or an OCI archive",
				path, err)
		}
	}
}

// nextFile calls fn with the next file of an archive of the given size.
func nextFile(tr *tar.Reader, size int64, fn func(*tar.Header, io.Reader) error) error {
	h, err := tr.Next()
	if err != nil {
		return err
	}
	if h.Size > size { // a sparse file, which could fill the disk
		return fmt.Errorf("%.100q is larger than the archive", h.Name)
	}
	return fn(h, tr)
}

// openDocker reads an archive written by docker save.
func openDocker(path, want string) (*Image, error) {
	m, err := tarball.LoadManifest(func() (io.ReadCloser, error) { return os.Open(path) })
	if err != nil {
		return nil, app.Invalid("%s can't be read as an image: %v; it must be an archive written by 'docker save', or an OCI archive", path, err)
	}

	var names []string
	for _, d := range m {
		names = append(names, d.RepoTags...)
	}

	called, err := pickName(path, names, want, len(m) == 1)
	if err != nil {
		return nil, err
	}

	var tag *name.Tag
	if called != "" {
		t, err := name.NewTag(called)
		if err != nil {
			return nil, app.Invalid("%s has an image with the invalid name %q: %v", path, called, err)
		}
		tag = &t
	}

	img, err := tarball.ImageFromPath(path, tag)
	if err != nil {
		return nil, app.Invalid("%s can't be read as an image: %v", path, err)
	}
	return &Image{image: img, Name: localName(called)}, nil
}

// pickName selects one of the names of an archive's images.
func pickName(path string, names []string, want string, single bool) (string, error) {
	for _, n := range names {
		if want != "" && (n == want || strings.TrimSuffix(n, ":latest") == want) {
			return n, nil
		}
	}

	switch {
	case single && len(names) == 0:
		return "", nil
	case single && want == "":
		return names[0], nil
	case single:
		return names[0], nil // want is then the name to push it as
	}
	return "", app.Invalid("%s has several images: %s; name the one you mean", path, strings.Join(names, ", "))
}

// Annotations with the name of an image in an OCI index. BuildKit writes only the tag to
// the first.
const (
	refName  = "org.opencontainers.image.ref.name"
	fullName = "io.containerd.image.name"
)

// localName returns the name to push an image as: its name without the registry's host.
func localName(called string) string {
	first, rest, ok := strings.Cut(called, "/")
	if ok && (first == "localhost" || strings.ContainsAny(first, ".:")) {
		return strings.TrimPrefix(rest, "library/")
	}
	return called
}

// openOCI reads an OCI archive, which has to be unpacked, because the files may be in any order.
func openOCI(path, want string) (_ *Image, err error) {
	temp, err := os.MkdirTemp("", "lattice-image-")
	if err != nil {
		return nil, err
	}

	i := &Image{tempDir: temp}
	defer func() {
		if err != nil {
			err = errors.Join(err, i.Close())
		}
	}()

	if err := unpack(path, temp); err != nil {
		return nil, err
	}

	index, err := layout.ImageIndexFromPath(temp)
	if err != nil {
		return nil, app.Invalid("%s can't be read as an OCI archive: %v", path, err)
	}

	m, err := index.IndexManifest()
	if err != nil {
		return nil, app.Invalid("%s can't be read as an OCI archive: %v", path, err)
	}

	var names []string
	by := map[string]v1.Descriptor{}
	for n, d := range m.Manifests {
		called := cmp.Or(d.Annotations[fullName], d.Annotations[refName], fmt.Sprintf("#%d", n))
		names = append(names, called)
		by[called] = d
	}

	called, err := pickName(path, names, want, len(m.Manifests) == 1)
	if err != nil {
		return nil, err
	}

	d := by[called]
	i.Name = localName(called)
	if strings.HasPrefix(called, "#") {
		i.Name = ""
	}
	if d.MediaType.IsIndex() {
		i.index, err = index.ImageIndex(d.Digest)
	} else {
		i.image, err = index.Image(d.Digest)
	}
	return i, err
}

// unpack extracts an archive to a directory; paths can't lead out of it.
func unpack(path, dir string) error {
	root, err := safefs.Open(dir)
	if err != nil {
		return err
	}
	defer root.Close()

	return eachFile(path, func(h *tar.Header, r io.Reader) error {
		name := filepath.Clean(h.Name)
		switch h.Typeflag {
		case tar.TypeDir:
			return root.MkdirAll(name, 0o700)
		case tar.TypeReg:
		default:
			return nil // OCI archives contain nothing else
		}

		if err := root.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			return err
		}
		if err := root.RemoveAll(name); err != nil { // the last entry of a name counts
			return err
		}
		return root.WriteFile(name, r)
	})
}

// A Remote is a repository to push to or to pull from.
type Remote struct {
	Host      string // host:port of the registry
	Repo      string // NAME[:TAG]
	Token     string
	Transport http.RoundTripper
	Progress  func(done, total int64) // of uploads, in bytes; may be nil
}

// Push uploads the image and returns its digest.
func (i *Image) Push(ctx context.Context, to Remote) (digest string, err error) {
	ref, err := name.ParseReference(to.Host + "/" + to.Repo)
	if err != nil {
		return "", app.Invalid("invalid image name %q: %v", to.Repo, err)
	}

	to.Transport = &sizeAnnouncer{RoundTripper: to.Transport, size: i.missingBytes(ctx, ref.Context(), to)}
	opts, done := to.options(ctx)
	defer done()

	if i.index != nil {
		err = remote.WriteIndex(ref, i.index, opts...)
	} else {
		err = remote.Write(ref, i.image, opts...)
	}
	if err != nil {
		return "", pushError(to.Repo, err)
	}

	var d v1.Hash
	if i.index != nil {
		d, err = i.index.Digest()
	} else {
		d, err = i.image.Digest()
	}
	return d.String(), err
}

// options returns the options for a transfer. The caller must call done afterwards.
func (to Remote) options(ctx context.Context) (opts []remote.Option, done func()) {
	opts = []remote.Option{
		remote.WithContext(ctx), remote.WithTransport(to.Transport), remote.WithAuth(&authn.Basic{Username: "lattice", Password: to.Token}),
	}
	if to.Progress == nil {
		return opts, func() {}
	}

	updates := make(chan v1.Update, 16)
	told := make(chan struct{})
	go func() {
		defer close(told)
		for u := range updates {
			to.Progress(u.Complete, u.Total)
		}
	}()
	return append(opts, remote.WithProgress(updates)), func() { <-told }
}

// pushError describes why repo couldn't be pushed. It returns nil for nil.
func pushError(repo string, err error) error {
	if err == nil {
		return nil
	}
	if strings.Contains(err.Error(), syscall.ENOSPC.Error()) { // the library passes it on as text only
		return fmt.Errorf("push %s: %w: free up space there", repo, app.ErrDiskFull)
	}
	if e, ok := errors.AsType[*transport.Error](err); ok && e.StatusCode == http.StatusInsufficientStorage && len(e.Errors) > 0 {
		return app.DiskFull("push %s: %s", repo, e.Errors[0].Message)
	}
	if e, ok := errors.AsType[*transport.Error](err); ok && e.StatusCode == http.StatusUnauthorized && len(e.Errors) > 0 {
		return app.Forbidden("push %s: %s", repo, e.Errors[0].Message)
	}
	return fmt.Errorf("push %s: %w", repo, err)
}

package archive

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"lattice/app"
	"lattice/internal/safefs"
	"lattice/internal/tarball"
)

// Files are a file or a directory of files that containers get a copy of. The registry keeps Files as an image whose
// only layer is a stream of tarball.WriteContent, and whose digest depends on nothing but the content.
type Files struct {
	Digest string // of the image
	Bytes  int64  // size of the layer

	manifest []byte
	layer    v1.Hash
	write    func(io.Writer) error
}

// emptyConfig is the configuration of images that can't run.
const emptyConfig = "{}"

// PackFiles reads the file or directory at path, except for the entry with the relative path without, if not empty.
// skipped is called for each file that can't be copied, such as a socket.
func PackFiles(reader *safefs.Reader, path, without string, skipped func(path, why string)) (Files, error) {
	f, err := packFiles(func(w io.Writer) error { return tarball.WriteContent(w, reader, path, without, skipped) })
	f.write = func(w io.Writer) error {
		return tarball.WriteContent(w, reader, path, without, func(string, string) {})
	}
	return f, err
}

// PackText returns a file that contains text and that everybody may read.
func PackText(text string) (Files, error) {
	return packEntry(tar.Header{Typeflag: tar.TypeReg, Name: "content", Size: int64(len(text)), Mode: 0o444}, text)
}

// PackNothing returns an empty directory.
func PackNothing() (Files, error) {
	return packEntry(tar.Header{Typeflag: tar.TypeDir, Name: "content/", Mode: 0o755}, "")
}

func packEntry(h tar.Header, text string) (Files, error) {
	h.Format = tar.FormatPAX
	return packFiles(func(w io.Writer) error {
		tw := tar.NewWriter(w)
		if err := tw.WriteHeader(&h); err != nil {
			return errors.Join(err, tw.Close())
		}
		_, err := io.WriteString(tw, text)
		return errors.Join(err, tw.Close())
	})
}

func packFiles(write func(io.Writer) error) (Files, error) {
	r, w := io.Pipe()
	defer r.Close()

	go func() { w.CloseWithError(write(w)) }()
	layer, size, err := v1.SHA256(r)
	if err != nil {
		return Files{}, err
	}

	config, _, err := v1.SHA256(bytes.NewReader([]byte(emptyConfig)))
	if err != nil {
		return Files{}, err
	}

	// The text must never change: the same files would get another digest.
	manifest := fmt.Appendf(nil, `{"schemaVersion":2,"mediaType":"%s","config":{"mediaType":"application/vnd.oci.empty.v1+json",`+
		`"digest":"%s","size":%d},"layers":[{"mediaType":"%s","digest":"%s","size":%d}]}`,
		types.OCIManifestSchema1, config, len(emptyConfig), types.OCIUncompressedLayer, layer, size)
	image, _, err := v1.SHA256(bytes.NewReader(manifest))
	return Files{Digest: image.String(), Bytes: size, manifest: manifest, layer: layer, write: write}, err
}

// IsIn reports whether a registry has the files. to.Repo is ignored, as in Push.
func (f Files) IsIn(ctx context.Context, to Remote) (bool, error) {
	ref, err := filesRef(to, f.Digest)
	if err != nil {
		return false, err
	}

	opts, done := Remote{Transport: to.Transport, Token: to.Token}.options(ctx)
	defer done()

	_, err = remote.Head(ref, opts...)
	var status *transport.Error
	if errors.As(err, &status) && status.StatusCode == http.StatusNotFound {
		return false, nil
	}
	return err == nil, err
}

// Push uploads the files, and fails if the files have changed since packing.
func (f Files) Push(ctx context.Context, to Remote) error {
	ref, err := filesRef(to, f.Digest)
	if err != nil {
		return err
	}

	img, err := partial.CompressedToImage(filesImage{f})
	if err != nil {
		return err
	}

	opts, done := to.options(ctx)
	defer done()
	return pushError("files", remote.Write(ref, img, opts...))
}

// OpenFiles returns the stream of tarball.WriteContent with the files that a registry has
// under a digest.
func OpenFiles(ctx context.Context, from Remote, digest string) (io.ReadCloser, error) {
	ref, err := filesRef(from, digest)
	if err != nil {
		return nil, err
	}

	opts, done := Remote{Transport: from.Transport, Token: from.Token}.options(ctx)
	defer done()

	img, err := remote.Image(ref, opts...)
	if err != nil {
		return nil, fmt.Errorf("get the files: %w", err)
	}

	layers, err := img.Layers()
	if err != nil || len(layers) != 1 {
		return nil, errors.Join(fmt.Errorf("%s has %d layers instead of one", ref, len(layers)), err)
	}
	return layers[0].Compressed() // it isn't, see packFiles
}

func filesRef(at Remote, digest string) (name.Digest, error) {
	return name.NewDigest(at.Host + "/" + app.FilesRepo + "@" + digest)
}

// filesImage is a partial.CompressedImageCore, and its only layer.
type filesImage struct{ Files }

func (i filesImage) RawManifest() ([]byte, error)   { return i.manifest, nil }
func (i filesImage) RawConfigFile() ([]byte, error) { return []byte(emptyConfig), nil }
func (i filesImage) MediaType() (types.MediaType, error) {
	return types.OCIManifestSchema1, nil
}
func (i filesImage) LayerByDigest(h v1.Hash) (partial.CompressedLayer, error) {
	if h == i.layer {
		return filesLayer(i), nil
	}
	return partial.ConfigLayer(i)
}

type filesLayer struct{ Files }

func (l filesLayer) Digest() (v1.Hash, error)            { return l.layer, nil }
func (l filesLayer) DiffID() (v1.Hash, error)            { return l.layer, nil }
func (l filesLayer) Size() (int64, error)                { return l.Bytes, nil }
func (l filesLayer) MediaType() (types.MediaType, error) { return types.OCIUncompressedLayer, nil }

// Compressed reads the files again. The registry refuses files that have changed since packing.
func (l filesLayer) Compressed() (io.ReadCloser, error) {
	r, w := io.Pipe()
	go func() { w.CloseWithError(l.write(w)) }()
	return r, nil
}

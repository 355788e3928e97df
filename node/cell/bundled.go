//go:build bundle

package cell

import (
	"bytes"
	_ "embed"
	"io"

	"lattice/app"
)

// hello is the image of examples/hello as an OCI archive, built by `make
// build`.
//
//go:embed bundle/hello.tar
var hello []byte

// BundledImages returns the images that are part of the binary and need no
// registry.
func BundledImages() map[string]func() (io.ReadCloser, error) {
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(hello)), nil }
	return map[string]func() (io.ReadCloser, error){
		"lattice/hello": open,
		app.BuildImage:  open, // its program is mounted, so the files of the image don't matter
	}
}

package e2e

import (
	"archive/tar"
	"bytes"
	"context"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	testlab "lattice/test/lab"
)

// boxPrograms are the names that busybox gets in the image.
const boxPrograms = "sh ls cat echo stty sleep true false id env ps kill nc tar md5sum sha256sum dd head tail wc mkdir rm touch sync tr"

// boxImage is an image with a shell: Debian's busybox-static, which runs as a
// user of its own and keeps still.
func boxImage(t *testing.T) v1.Image {
	t.Helper()
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		t.Fatalf("%v: install Debian's busybox-static", err)
	}

	var b bytes.Buffer
	w := tar.NewWriter(&b)
	put := func(h tar.Header, content []byte) {
		h.Size = int64(len(content))
		if err := w.WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(content); err != nil {
			t.Fatal(err)
		}
	}

	put(tar.Header{Name: "bin/busybox", Typeflag: tar.TypeReg, Mode: 0o755}, busybox)
	for p := range strings.FieldsSeq(boxPrograms) {
		put(tar.Header{Name: "bin/" + p, Typeflag: tar.TypeSymlink, Linkname: "busybox", Mode: 0o777}, nil)
	}

	put(tar.Header{Name: "etc/passwd", Typeflag: tar.TypeReg, Mode: 0o644},
		[]byte("root:x:0:0::/root:/bin/sh\nann:x:1000:1000::/home/ann:/bin/sh\n"))
	put(tar.Header{Name: "etc/group", Typeflag: tar.TypeReg, Mode: 0o644}, []byte("root:x:0:\nann:x:1000:\n"))
	put(tar.Header{Name: "home/ann/", Typeflag: tar.TypeDir, Mode: 0o755, Uid: 1000, Gid: 1000}, nil)
	put(tar.Header{Name: "tmp/", Typeflag: tar.TypeDir, Mode: 0o1777}, nil)
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}

	layer, err := testlab.Layer(b.Bytes())
	if err != nil {
		t.Fatal(err)
	}

	img, err := mutate.AppendLayers(empty.Image, layer)
	if err != nil {
		t.Fatal(err)
	}

	cfg, err := img.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}

	cfg = cfg.DeepCopy()
	cfg.OS = "linux"
	cfg.Architecture = "amd64"
	cfg.Config = v1.Config{User: "ann", WorkingDir: "/home/ann", Env: []string{"FROM_IMAGE=yes"}, Cmd: []string{
		"sh", "-c", "trap 'exit 0' TERM; while :; do sleep 1000 & wait; done",
	}}
	if img, err = mutate.ConfigFile(img, cfg); err != nil {
		t.Fatal(err)
	}
	return img
}

// pushImage puts an image into the host's registry under ref.
func (h *host) pushImage(ref string, img v1.Image) {
	h.t.Helper()
	tag, err := name.ParseReference(ref, name.Insecure)
	if err != nil {
		h.t.Fatal(err)
	}

	through := &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		return h.dial(ctx, network, addr)
	}}
	if err := remote.Write(tag, img, remote.WithTransport(through)); err != nil {
		h.t.Fatalf("push %s: %v", ref, err)
	}
}

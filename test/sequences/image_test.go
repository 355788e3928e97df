package sequences

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"lattice/test/lab"
)

// writerLayer builds testdata/writer.
var writerLayer = sync.OnceValues(func() (v1.Layer, error) {
	dir, err := os.MkdirTemp("", "writer-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)

	if err := lab.Run("env", "CGO_ENABLED=0", "go", "build", "-ldflags=-s -w", "-o", dir, "./testdata/writer"); err != nil {
		return nil, err
	}

	var packed bytes.Buffer
	w := tar.NewWriter(&packed)
	if err := errors.Join(w.AddFS(os.DirFS(dir)), w.Close()); err != nil {
		return nil, err
	}
	return lab.Layer(packed.Bytes())
})

// pushImage pushes a new build of the writer under a name.
func (r *run) pushImage(ref string) error {
	layer, err := writerLayer()
	must(r.t, err)

	build := r.nextNumber()
	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			Cmd: []string{"/writer"},
			Env: []string{fmt.Sprint("IMAGE=", build), "WITNESS=http://" + r.visitor.Addr + "/" + r.source.project},
		},
	})
	must(r.t, err)
	img, err = mutate.AppendLayers(img, layer)
	must(r.t, err)

	file := fmt.Sprintf("../writer-%d.tar", build)
	path := filepath.Join(r.repo.Dir, file)
	must(r.t, tarball.WriteToFile(path, name.MustParseReference("writer"), img))
	defer os.Remove(path)
	return r.sh("ltc push %s %s", file, ref)
}

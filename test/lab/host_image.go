package lab

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
)

// applets are the commands that BusyBox provides in each image.
const applets = `awk base64 cat chown cp cut date dd df du env find grep gzip head httpd id ln ls md5sum mkdir mktemp mv rm sed setsid
	sh sleep sort start-stop-daemon stat su sync tail tar touch tr truncate uniq wc xargs`

// A hostImage describes an image that is made of this machine's files and BusyBox.
type hostImage struct {
	config   v1.Config
	programs []string          // programs and shared objects, which bring their libraries
	trees    []string          // files and directories
	scripts  map[string]string // shell scripts by their relative path
	user     string            // the name of the user and the group 999; empty: postgres
}

// existing returns the paths that match any of the patterns, for files that only some versions of Debian have.
func existing(patterns ...string) (paths []string) {
	for _, pattern := range patterns {
		matches, _ := filepath.Glob(pattern) // the patterns are valid
		paths = append(paths, matches...)
	}
	return paths
}

func (h hostImage) build() (v1.Image, error) {
	var packed bytes.Buffer
	z, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed)
	w := tar.NewWriter(z)
	if err := errors.Join(h.write(w), w.Close(), z.Close()); err != nil {
		return nil, err
	}

	layer, err := Layer(packed.Bytes())
	if err != nil {
		return nil, err
	}

	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS:           "linux",
		Architecture: runtime.GOARCH,
		RootFS:       v1.RootFS{Type: "layers"},
		Config:       h.config,
	})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(img, layer)
}

// files returns the paths of all files that the image takes from this machine, without manuals and caches.
func (h hostImage) files() ([]string, error) {
	libraries, err := Output(exec.Command("ldd", h.programs...))
	if err != nil {
		return nil, err
	}

	files := append([]string{"/bin/busybox"}, h.programs...)
	for _, m := range regexp.MustCompile(`(/\S+) \(0x`).FindAllStringSubmatch(libraries, -1) {
		files = append(files, m[1])
	}

	for _, tree := range h.trees {
		err = errors.Join(err, filepath.WalkDir(tree, func(path string, d fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case !d.IsDir():
				files = append(files, path)
			case d.Name() == "man", d.Name() == "__pycache__", strings.HasPrefix(d.Name(), "config-"):
				return fs.SkipDir
			}
			return nil
		}))
	}
	return slices.Compact(slices.Sorted(slices.Values(files))), err
}

func (h hostImage) write(w *tar.Writer) error {
	files, err := h.files()
	if err != nil {
		return err
	}

	var errs []error
	put := func(h tar.Header, content []byte) {
		h.Size = int64(len(content))
		errs = append(errs, w.WriteHeader(&h))
		_, err := w.Write(content)
		errs = append(errs, err)
	}

	for _, file := range files {
		content, err := os.ReadFile(file)
		errs = append(errs, err)
		put(tar.Header{Name: filepath.Clean(file)[1:], Mode: 0o755}, content)
	}
	for name := range strings.FieldsSeq(applets) {
		put(tar.Header{Name: "bin/" + name, Typeflag: tar.TypeSymlink, Linkname: "busybox", Mode: 0o777}, nil)
	}
	for name, script := range h.scripts {
		put(tar.Header{Name: name, Mode: 0o755}, []byte("#!/bin/sh\n"+script+"\n"))
	}

	user := cmp.Or(h.user, "postgres")
	put(tar.Header{Name: "etc/passwd", Mode: 0o644}, []byte("root:x:0:0::/:/bin/sh\n"+user+":x:999:999::/:/bin/sh\n"))
	put(tar.Header{Name: "etc/group", Mode: 0o644}, []byte("root:x:0:\n"+user+":x:999:\n"))
	put(tar.Header{Name: "tmp/", Typeflag: tar.TypeDir, Mode: 0o1777}, nil)
	return errors.Join(errs...)
}

package containerd_test

import (
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	memory "github.com/google/go-containerregistry/pkg/registry"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/containerd"
	uploads "lattice/registry/archive"
	"lattice/test/tier"
)

// fileRegistry returns a configuration whose registry is in memory, and a function that uploads a
// file or directory there and pulls it.
func fileRegistry(t *testing.T) (containerd.Config, func(r *containerd.Runtime, path string) cells.File) {
	t.Helper()
	srv := httptest.NewServer(memory.New(memory.Logger(slog.NewLogLogger(slog.DiscardHandler, slog.LevelError))))
	t.Cleanup(srv.Close)

	cfg := config(t)
	at := must(url.Parse(srv.URL))
	cfg.Registry = func() (*url.URL, http.RoundTripper) { return at, http.DefaultTransport }

	return cfg, func(r *containerd.Runtime, path string) cells.File {
		t.Helper()
		f, err := uploads.PackFiles(nil, path, "", func(path, why string) { t.Errorf("%s skipped: %s", path, why) })
		if err == nil {
			err = f.Push(t.Context(), uploads.Remote{Host: at.Host, Transport: http.DefaultTransport})
		}
		if err != nil {
			t.Fatal(err)
		}

		img, err := r.Pull(t.Context(), app.FilesImage(f.Digest), nil)
		if err != nil {
			t.Fatal(err)
		}
		return cells.File{Image: img.Name}
	}
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o640); err != nil {
		t.Fatal(err)
	}
}

// TestVolumeFiles: a volume starts with the user's files and none of the image, and belongs to the
// app's user. Later files are copied once.
func TestVolumeFiles(t *testing.T) {
	tier.Integration(t)
	cfg, pull := fileRegistry(t)
	r := open(t, cfg)
	dir := t.TempDir()
	volume := filepath.Join(dir, "web.data.0.0123456789")
	if err := os.Mkdir(volume, 0o755); err != nil {
		t.Fatal(err)
	}

	upload := func(text string) func(*cells.Spec) {
		t.Helper()
		writeFile(t, filepath.Join(dir, "here/sub/a"), text)
		img := pull(r, filepath.Join(dir, "here")).Image
		return func(s *cells.Spec) {
			s.User = "alice"
			s.Mounts = []cells.Mount{{Dir: volume, Path: "/data", Files: img[strings.Index(img, "@")+1:]}}
		}
	}

	first := upload("1")
	d := describe(t, cfg, r, "first", first, "/data")
	want := map[string]string{"/data": "1000:1000 drwxr-xr-x", "/data/sub": "1000:1000 drwxr-xr-x", "/data/sub/a": "1000:1000 -rw-r-----"}
	if !maps.Equal(d.Owners, want) {
		t.Errorf("got %v, want %v", d.Owners, want)
	}
	if err := r.Remove(t.Context(), "first"); err != nil {
		t.Error(err)
	}

	run(t, r, "app", first, "write", "/data/sub/a", "app")
	run(t, r, "again", first, "write", "/data/log", "app")
	run(t, r, "second", upload("2"), "cat", "/data/log")
	if got, err := os.ReadFile(filepath.Join(volume, "sub/a")); string(got) != "app" || err != nil {
		t.Errorf("what the app wrote was replaced by %q, %v", got, err)
	}
	if got, err := cells.VolumeConflicts(volume); !slices.Equal(got, []string{"sub/a"}) || err != nil {
		t.Errorf("got conflicts %q, %v", got, err)
	}
	if err := cells.RemoveVolumeFiles(volume); err != nil {
		t.Error(err)
	}
	if left, err := filepath.Glob(filepath.Join(dir, ".*")); len(left) > 0 || err != nil {
		t.Errorf("left behind: %q, %v", left, err)
	}
}

func TestUpdateFilesWithoutAStart(t *testing.T) {
	tier.Integration(t)
	cfg, pull := fileRegistry(t)
	r := open(t, cfg)
	volume := filepath.Join(t.TempDir(), "web.data.0.0123456789")
	writeFile(t, filepath.Join(volume, "log"), "of the app")

	upload := func(name string) cells.Mount {
		source := t.TempDir()
		writeFile(t, filepath.Join(source, name), name)
		_, digest, _ := strings.Cut(pull(r, source).Image, "@")
		return cells.Mount{Dir: volume, Path: "/data", Files: digest, FilesOrigin: app.FilesOrigin{Source: "git"}}
	}
	update := func(m cells.Mount, fails bool, want ...string) {
		t.Helper()
		err := r.UpdateFiles(t.Context(), m)
		var got []string
		for _, e := range must(os.ReadDir(volume)) {
			got = append(got, e.Name())
		}
		if (err != nil) != fails || !slices.Equal(got, want) {
			t.Fatalf("got %v and the error %v, want %v", got, err, want)
		}
	}

	first := upload("a")
	second := upload("b")
	update(first, false, "log") // only a start knows who is to own the files
	run(t, r, "first", func(s *cells.Spec) { s.Mounts = []cells.Mount{first} }, "cat", "/data/a")
	update(second, false, "b", "log")
	update(second, false, "b", "log")

	second.Files = "sha256:" + strings.Repeat("0", 64) // was never pulled
	update(second, true, "b", "log")
	update(first, false, "a", "log")
}

// TestFiles: each container has a copy of its files, with the owner and mode that were asked for.
func TestFiles(t *testing.T) {
	tier.Integration(t)
	cfg, pull := fileRegistry(t)
	r := open(t, cfg)
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "app.conf"), "port=1\n")
	writeFile(t, filepath.Join(dir, "conf.d/sub/b.conf"), "b\n")
	file := pull(r, filepath.Join(dir, "app.conf"))
	folder := pull(r, filepath.Join(dir, "conf.d"))
	file.Path = "/etc/app.conf"
	file.Mode = 0o400
	file.User = "alice:staff"
	folder.Path = "/etc/conf.d"
	inner, writable := file, file
	inner.Path = "/new/volume/app.conf" // in a volume that is mounted first
	writable.Path = "/etc/own.conf"
	writable.Writable = true
	writable.User = ""
	writable.Mode = 0

	volume := filepath.Join(dir, "volume")
	if err := os.Mkdir(volume, 0o755); err != nil {
		t.Fatal(err)
	}

	with := func(s *cells.Spec) {
		s.Files = []cells.File{inner, file, folder, writable}
		s.User = "1000"
		s.Mounts = []cells.Mount{{Dir: volume, Path: "/new/volume"}}
	}

	d := describe(t, cfg, r, "owners", with, "/etc/app.conf", "/etc/conf.d", "/etc/own.conf")
	for path, want := range map[string]string{
		"/etc/app.conf": "1000:50 -r--------", "/etc/own.conf": "1000:1000 -rw-r-----",
		"/etc/conf.d/sub/b.conf": "1000:1000 -rw-r-----", "/etc/conf.d/sub": "1000:1000 drwxr-xr-x",
	} {
		if d.Owners[path] != want {
			t.Errorf("%s is %s, want %s", path, d.Owners[path], want)
		}
	}

	run(t, r, "reads", with, "cat", "/etc/app.conf", "/etc/conf.d/sub/b.conf", "/new/volume/app.conf")
	run(t, r, "writes", with, "write", "/etc/own.conf", "x")
	start(t, r, "readonly", with, "write", "/etc/conf.d/sub/b.conf", "x")
	if e := wait(t, r, "readonly"); e.Code != 1 || !strings.Contains(outputReader(t, cfg, "readonly", "\n"), "read-only file system") {
		t.Errorf("a config file was changed: %+v", e)
	}

	for _, guid := range []string{"owners", "readonly"} {
		if err := r.Remove(t.Context(), guid); err != nil {
			t.Error(err)
		}
	}

	for _, l := range leftovers(t, r, cfg) {
		t.Errorf("left behind: %s", l)
	}
}

package archive_test

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"

	"lattice/internal/tarball"
	"lattice/registry/archive"
)

func pack(t *testing.T, path string) archive.Files {
	t.Helper()
	f, err := archive.PackFiles(nil, path, "", func(path, why string) { t.Errorf("%s skipped: %s", path, why) })
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// The same content has the same digest wherever and whenever it was written.
func TestFilesAreFoundByContent(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string, mode os.FileMode) {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, mode); err != nil { // regardless of the umask
			t.Fatal(err)
		}
	}

	write("a/x", "1", 0o644)
	write("b/x", "1", 0o664)
	write("c/x", "1", 0o755)
	write("d/x", "2", 0o644)
	if err := os.Chtimes(filepath.Join(dir, "b/x"), time.Unix(1, 0), time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}

	a := pack(t, filepath.Join(dir, "a"))
	if b := pack(t, filepath.Join(dir, "b")); a.Digest != b.Digest {
		t.Errorf("got %s and %s for the same content", a.Digest, b.Digest)
	}

	write("e/x", "1", 0o644)
	write("e/.git/index", "1", 0o644)
	if e, err := archive.PackFiles(nil, filepath.Join(dir, "e"), ".git", func(string, string) {}); e.Digest != a.Digest || err != nil {
		t.Errorf("without .git: got %s, %v, want %s", e.Digest, err, a.Digest)
	}

	for _, other := range []string{"c", "d", "a/x"} {
		if pack(t, filepath.Join(dir, other)).Digest == a.Digest {
			t.Errorf("%s has the digest of a", other)
		}
	}

	text, err := archive.PackText("x")
	// It is in the specs of apps: a change would make a new revision of each.
	if want := "sha256:b8b83cb728a1cc690d46c23b705c04f1304e75024b07e98210c156a3d7ba85f7"; err != nil || text.Digest != want {
		t.Errorf("got %s, %v, want %s", text.Digest, err, want)
	}
}

func TestPushAndOpenFiles(t *testing.T) {
	srv := httptest.NewServer(registry.New(registry.Logger(slog.NewLogLogger(slog.DiscardHandler, slog.LevelError))))
	defer srv.Close()

	at := archive.Remote{Host: strings.TrimPrefix(srv.URL, "http://"), Transport: http.DefaultTransport}
	dir := t.TempDir()
	path := filepath.Join(dir, "a.conf")
	if err := os.WriteFile(path, []byte("first"), 0o600); err != nil {
		t.Fatal(err)
	}

	f := pack(t, path)
	isIn := func(want bool) {
		t.Helper()
		if there, err := f.IsIn(t.Context(), at); there != want || err != nil {
			t.Errorf("got %v, %v, want %v", there, err, want)
		}
	}

	isIn(false)
	if err := os.WriteFile(path, []byte("second"), 0o600); err != nil {
		t.Fatal(err)
	}

	short, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()

	if err := f.Push(short, at); err == nil {
		t.Error("a file that has changed since was pushed under its old digest")
	}

	isIn(false)
	if err := os.WriteFile(path, []byte("first"), 0o600); err != nil {
		t.Fatal(err)
	}

	for range 2 {
		if err := f.Push(t.Context(), at); err != nil {
			t.Fatal(err)
		}
	}

	isIn(true)
	r, err := archive.OpenFiles(t.Context(), at, f.Digest)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()

	if err := tarball.Extract(io.LimitReader(r, f.Bytes), filepath.Join(dir, "copy"), tarball.Options{}); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(dir, "copy")); string(got) != "first" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

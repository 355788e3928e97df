package containerd

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/safefs"
	"lattice/internal/tarball"
)

func TestMergeFile(t *testing.T) {
	for _, tt := range []struct {
		base, user, volume string
		want               fileAction
	}{
		{"", "a", "", copyFile},
		{"", "a", "a", keepFile},
		{"", "a", "b", conflictingFile}, // of the app or the image
		{"a", "a", "a", keepFile},
		{"a", "b", "a", copyFile},
		{"a", "a", "b", keepFile},
		{"a", "b", "b", keepFile},
		{"a", "b", "c", conflictingFile},
		{"a", "a", "", keepFile}, // the app has deleted it
		{"a", "b", "", conflictingFile},
		{"", folderState, "", copyFile},
		{folderState, "a", folderState, conflictingFile}, // it may have files of the app
		{"a", folderState, "a", conflictingFile},
	} {
		if got := mergeFile(tt.base, tt.user, tt.volume); got != tt.want {
			t.Errorf("was %q, is %q here and %q in the volume: got %v, want %v", tt.base, tt.user, tt.volume, got, tt.want)
		}
	}
}

// merge copies a directory to a volume and returns what the next call needs, and the conflicts.
func merge(t *testing.T, from, volume string, base map[string]string) (map[string]string, []string) {
	t.Helper()
	root, err := safefs.Open(volume)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()

	after, err := followSource(t.Context(), func() (io.ReadCloser, error) {
		var b bytes.Buffer
		err := tarball.WriteContent(&b, nil, from, "", func(string, string) {})
		return io.NopCloser(&b), err
	}, root, cells.VolumeFiles{Files: base}, app.FilesOrigin{})
	if err != nil {
		t.Fatal(err)
	}
	return after.Files, after.Conflicts
}

func TestMergeFiles(t *testing.T) {
	dir := t.TempDir()
	here := filepath.Join(dir, "here")
	volume := filepath.Join(dir, "volume")

	write := func(at, name, text string) {
		t.Helper()
		path := filepath.Join(at, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	expect := func(name, want string) {
		t.Helper()
		if got, err := os.ReadFile(filepath.Join(volume, name)); string(got) != want {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, want)
		}
	}

	for _, name := range []string{"a", "sub/b", "sub/c", "d", "gone/e"} {
		write(here, name, "1")
	}
	if err := os.Symlink("a", filepath.Join(here, "link")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(volume, 0o755); err != nil {
		t.Fatal(err)
	}

	base, conflicts := merge(t, here, volume, nil)
	expect("sub/b", "1")
	expect("link", "1")
	if len(conflicts) > 0 {
		t.Errorf("conflicts in a new volume: %q", conflicts)
	}

	write(here, "a", "2")         // changed here
	write(volume, "sub/b", "app") // by the app
	write(here, "sub/c", "2")     // by both
	write(volume, "sub/c", "app")
	write(here, "new/f", "2")
	write(volume, "log", "app")
	write(here, "gone/e", "2")
	secret := filepath.Join(dir, "secret")
	write(dir, "secret/e", "secret")
	if err := os.RemoveAll(filepath.Join(volume, "gone")); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(secret, filepath.Join(volume, "gone")); err != nil { // must not lead out of the volume
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(here, "d")); err != nil {
		t.Fatal(err)
	}

	for range 2 { // the second time, the conflicts are the same
		base, conflicts = merge(t, here, volume, base)
		for name, want := range map[string]string{"a": "2", "sub/b": "app", "sub/c": "app", "new/f": "2", "log": "app", "d": "1"} {
			expect(name, want)
		}
		if want := []string{"gone/e", "sub/c"}; !slices.Equal(conflicts, want) {
			t.Errorf("got conflicts %q, want %q", conflicts, want)
		}
	}

	if got, err := os.ReadFile(filepath.Join(secret, "e")); string(got) != "secret" || err != nil {
		t.Errorf("a file outside of the volume was changed: %q, %v", got, err)
	}
}

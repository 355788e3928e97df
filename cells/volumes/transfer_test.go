package volumes

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"lattice/app"
	"lattice/cells"
)

// A volume arrives completely or not at all.
func TestPackAndUnpack(t *testing.T) {
	v, err := Open(t.TempDir(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}

	key := app.VolumeKey{App: "db.shop", Name: "data"}
	dir, err := v.Open("aaaaaaaa", key, false)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "file"), bytes.Repeat([]byte("data"), 3<<20), 0o640); err != nil {
		t.Fatal(err)
	}

	files := cells.VolumeFiles{Digest: "sha256:1"}
	if err := cells.WriteVolumeFiles(dir, files); err != nil {
		t.Fatal(err)
	}

	var archive bytes.Buffer
	told := int64(0)
	if err := v.Pack("aaaaaaaa", app.WholeVolume, &archive, func(n int64) { told = n }); err != nil || told < 8<<20 || archive.Len() > 1<<20 {
		t.Fatalf("%v, %d bytes, progress %d", err, archive.Len(), told)
	}
	if err := v.Pack("bbbbbbbb", app.WholeVolume, io.Discard, func(int64) {}); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("a volume that isn't there: %v", err)
	}

	whole := archive.Bytes()
	entries, err := os.ReadDir(v.dir)
	if err != nil {
		t.Fatal(err)
	}

	before := len(entries)
	for name, r := range map[string]io.Reader{
		"cut off": bytes.NewReader(whole[:len(whole)/2]), "not an archive": bytes.NewReader([]byte("hello")),
		"refused at its end": io.MultiReader(bytes.NewReader(whole), failing{}),
	} {
		if err := v.Unpack(t.Context(), app.VolumeTransfer{ID: "bbbbbbbb", Key: key}, r); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}

	if all, err := os.ReadDir(v.dir); err != nil || len(all) != before {
		t.Errorf("left behind: %v %v", all, err)
	}
	if err := v.Unpack(t.Context(), app.VolumeTransfer{ID: "bbbbbbbb", Key: key}, bytes.NewReader(whole)); err != nil {
		t.Fatal(err)
	}
	if got, err := cells.ReadVolumeFiles(filepath.Join(v.dir, app.VolumeDir("bbbbbbbb", key))); err != nil || got.Digest != files.Digest {
		t.Errorf("what was copied to it: got %+v %v", got, err)
	}

	got, err := os.ReadFile(filepath.Join(v.dir, app.VolumeDir("bbbbbbbb", key), "file"))
	if err != nil || !bytes.Equal(got, bytes.Repeat([]byte("data"), 3<<20)) {
		t.Errorf("got %d bytes, %v", len(got), err)
	}
}

type failing struct{}

func (failing) Read([]byte) (int, error) { return 0, errors.New("the checksum differs") }

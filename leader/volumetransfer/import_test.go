package volumetransfer

import (
	"archive/tar"
	"bytes"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"lattice/app"
)

func TestCellForImport(t *testing.T) {
	cell := func(id string, diskMB int) (c app.Cell) {
		c.ID, c.State = id, app.CellAlive
		c.Capacity.DiskMB = diskMB
		return c
	}
	key := func(name string) app.VolumeKey {
		k, _ := app.ParseVolumeKey(name)
		return k
	}

	dead, draining := cell("dead", 900), cell("draining", 900)
	dead.State, draining.Draining = app.CellDead, true
	cells := []app.Cell{dead, cell("small", 100), cell("large", 500), draining}
	var files app.VolumeStatus
	files.VolumeKey, files.Cell = key("files.shop"), "small"

	for name, want := range map[string]string{"data.shop": "small", "data.bank": "large", "db.shop/data/0": "large"} {
		if got := cellForImport(key(name), cells, []app.VolumeStatus{files}); got != want {
			t.Errorf("%s goes to %q, want %q", name, got, want)
		}
	}
	if got := cellForImport(key("data.shop"), []app.Cell{dead, draining}, nil); got != "" {
		t.Errorf("without a usable cell, it goes to %q", got)
	}
}

// A cell unpacks an archive as root, so no attribute that gives rights may get there.
func FuzzRepack(f *testing.F) {
	var seed bytes.Buffer
	w := tar.NewWriter(&seed)
	attributes := map[string]string{"SCHILY.xattr.user.tag": "a", "SCHILY.xattr.trusted.tag": "b", "SCHILY.xattr.security.tag": "c"}
	if err := w.WriteHeader(&tar.Header{Name: "file", PAXRecords: attributes}); err != nil || w.Close() != nil {
		f.Fatal(err)
	}
	f.Add(seed.Bytes())

	f.Fuzz(func(t *testing.T, archive []byte) {
		packed := &boundedBuffer{}
		if err := repack(packed, bytes.NewReader(archive), 1<<20); err != nil {
			if bytes.Equal(archive, seed.Bytes()) {
				t.Fatal(err)
			}
			return
		}

		z, _ := zstd.NewReader(&packed.Buffer)
		defer z.Close()
		in := tar.NewReader(z)
		for h, err := in.Next(); err != io.EOF; h, err = in.Next() {
			if err != nil {
				t.Fatal(err)
			}
			if slices.ContainsFunc(slices.Collect(maps.Keys(h.PAXRecords)), givesRights) {
				t.Errorf("%s has %v", h.Name, h.PAXRecords)
			}
		}
	})
}

func givesRights(key string) bool {
	return strings.HasPrefix(key, "SCHILY.xattr.trusted.") || strings.HasPrefix(key, "SCHILY.xattr.security.")
}

// A boundedBuffer stops an archive whose sparse files are huge.
type boundedBuffer struct{ bytes.Buffer }

func (b *boundedBuffer) Write(p []byte) (int, error) {
	if b.Len() > 1<<14 {
		return 0, io.ErrShortWrite
	}
	return b.Buffer.Write(p)
}

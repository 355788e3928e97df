package volumetransfer

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"testing/iotest"

	"lattice/app"
	"lattice/cells/volumes"
)

const packedID = "aaaaaaaa"

// volumeWith returns the volumes of a cell, of which packedID was filled by a script.
func volumeWith(t *testing.T, script string) *volumes.Volumes {
	cell, err := volumes.Open(t.TempDir(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	dir, err := cell.Open(packedID, app.VolumeKey{App: "db", Name: "data"}, false)
	if err != nil {
		t.Fatal(err)
	}

	if out, err := exec.Command("sh", "-ec", `cd "$0"; `+script, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return cell
}

func pack(t *testing.T, cell *volumes.Volumes, part app.VolumePart) *bytes.Buffer {
	var packed bytes.Buffer
	if err := cell.Pack(packedID, part, &packed, func(int64) {}); err != nil {
		t.Fatal(err)
	}
	return &packed
}

func archivedFiles(packed io.Reader) (map[string]string, error) {
	files := map[string]string{}
	return files, eachArchivedFile(packed, func(name string, size int64, content io.Reader) error {
		data := make([]byte, size)
		_, err := io.ReadFull(content, data)
		files[name] = string(data)
		return err
	})
}

func TestOnlyTheRegularFilesOfTheArchiveDirAreRead(t *testing.T) {
	const others = "mkdir other; echo no >other/f; head -c 1M /dev/urandom >table; "
	for script, want := range map[string]map[string]string{
		":":                            {},
		"ln -s other .lattice-archive": {},
		"echo no >.lattice-archive":    {},
		"mkdir -p .lattice-archive/sub; cd .lattice-archive; echo no >sub/f; mkfifo pipe; ln -s ../table link; echo a >a; ln a b; : >c": {
			"a": "a\n", "b": "a\n", "c": "",
		},
	} {
		packed := pack(t, volumeWith(t, others+script), app.OnlyArchiveDir)
		if packed.Len() > 10_000 {
			t.Errorf("%s: the cell sends %d bytes", script, packed.Len())
		}
		if got, err := archivedFiles(packed); err != nil || !maps.Equal(got, want) {
			t.Errorf("%s: got %q, %v; want %q", script, got, err, want)
		}
	}
}

func TestReadingTheArchiveDirFailsWithTheCell(t *testing.T) {
	failure := errors.New("the disk has failed")
	packed := pack(t, volumeWith(t, "mkdir .lattice-archive; echo a >.lattice-archive/a"), app.OnlyArchiveDir)
	if _, err := archivedFiles(io.MultiReader(packed, iotest.ErrReader(failure))); !errors.Is(err, failure) {
		t.Errorf("got %v", err)
	}
}

func TestEitherEndCanLeaveOutTheArchiveDir(t *testing.T) {
	cell := volumeWith(t, "mkdir .lattice-archive; echo a >.lattice-archive/a; ln .lattice-archive/a table")
	for _, c := range []struct{ sent, received app.VolumePart }{
		{app.WholeVolume, app.WholeVolume}, {app.WithoutArchiveDir, app.WholeVolume}, {app.WholeVolume, app.WithoutArchiveDir},
	} {
		to := app.VolumeTransfer{ID: app.NewGUID(), Key: app.VolumeKey{App: "db", Name: "copy"}, Part: c.received}
		if err := cell.Unpack(t.Context(), to, pack(t, cell, c.sent)); err != nil {
			t.Fatal(err)
		}

		dir, _ := cell.Dir(to.ID)
		table, _ := os.ReadFile(filepath.Join(dir, "table"))
		if _, err := os.Lstat(filepath.Join(dir, app.ArchiveDir)); (err == nil) != (c.sent == c.received) || string(table) != "a\n" {
			t.Errorf("%+v: the table has %q, and looking for the directory gives %v", c, table, err)
		}
	}
}

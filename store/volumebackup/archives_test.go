package volumebackup

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

func TestArchivesAreKeptAndNoticeDamage(t *testing.T) {
	tier.Integration(t)
	for name, place := range places {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := open(t, place(t, &line{}))
			ctx := t.Context()

			data := random(1 << 20)
			if name == "S3" {
				data = random(partSize + 1)
			}

			b := app.VolumeBackup{Name: "db.data.0.1", Volume: app.VolumeKey{App: "db", Name: "data"}, At: time.Unix(1, 0).UTC(), Cell: "a"}
			if _, err := s.SaveArchive(ctx, b, io.MultiReader(strings.NewReader("x"), iotest.ErrReader(errors.New("gone")))); err == nil {
				t.Error("an archive that was cut off is saved")
			}

			b = must(s.SaveArchive(ctx, b, bytes.NewReader(data)))(t)
			put := func(name, text string) {
				must(0, s.files().put(ctx, name, strings.NewReader(text), int64(len(text))))(t)
			}
			put("bad.json", "{")
			put("bad.tar.zst", "x")
			put("incomplete.tar.zst", "x")

			all := must(s.List(ctx))(t)
			if len(all) != 2 || all[0].Name != "bad" || all[0].Problem == "" || all[1] != b || b.ArchiveBytes != int64(len(data)) {
				t.Errorf("got %+v", all)
			}

			read := func(name string) ([]byte, error) {
				_, r, err := s.OpenArchive(ctx, name)
				if err != nil {
					return nil, err
				}
				defer r.Close()
				return io.ReadAll(r)
			}

			if got, err := read(b.Name); err != nil || !bytes.Equal(got, data) {
				t.Errorf("read %d bytes, %v", len(got), err)
			}

			put(b.Name+archiveSuffix, "damaged")
			if _, err := read(b.Name); !errors.Is(err, errChecksum) {
				t.Errorf("damaged: %v", err)
			}

			must(0, s.Remove(ctx, b, true))(t)
			for _, name := range []string{b.Name, "", "../x"} {
				if _, err := read(name); !errors.Is(err, app.ErrNotFound) {
					t.Errorf("%q: %v", name, err)
				}
			}
		})
	}
}

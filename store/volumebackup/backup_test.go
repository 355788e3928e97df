package volumebackup_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"lattice/app"
	"lattice/store/volumebackup"
)

// Both kinds of stores keep backups, never replace one, and notice damage.
func TestStores(t *testing.T) {
	disk := s3mem.New()
	if err := disk.CreateBucket("lab"); err != nil {
		t.Fatal(err)
	}
	srv := httptest.NewServer(gofakes3.New(disk).Server())
	defer srv.Close()
	login := filepath.Join(t.TempDir(), "login")
	if err := os.WriteFile(login, []byte("[default]\naws_access_key_id = me\naws_secret_access_key = s3cr3t\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "backups")
	damageS3 := func(name string, data []byte) error {
		_, err := disk.PutObject("lab", "cluster/a/"+name,
			map[string]string{"Last-Modified": time.Now().UTC().Format(http.TimeFormat)}, bytes.NewReader(data), int64(len(data)), nil)
		return err
	}
	damageFile := func(name string, data []byte) error { return os.WriteFile(filepath.Join(dir, name), data, 0o600) }
	for _, c := range []struct {
		name   string
		cfg    volumebackup.Config
		damage func(name string, data []byte) error
	}{
		{"folder", volumebackup.Config{Location: dir}, damageFile},
		{"S3", volumebackup.Config{Location: "s3://lab/cluster/a", S3Endpoint: srv.URL, S3Credentials: login}, damageS3},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, err := volumebackup.Open(c.cfg)
			if err != nil {
				t.Fatal(err)
			}
			if all, err := s.List(t.Context()); err != nil || all == nil || len(all) != 0 {
				t.Errorf("an empty store has %v %v", all, err)
			}
			data := make([]byte, 33<<20) // more than one part
			_, _ = rand.Read(data)
			b := app.VolumeBackup{Name: "db.data.0.1", Volume: app.VolumeKey{App: "db", Name: "data"}, At: time.Unix(1, 0).UTC(), Cell: "a"}
			b, err = s.Save(t.Context(), b, bytes.NewReader(data))
			if err != nil || b.ArchiveBytes != int64(len(data)) {
				t.Fatalf("saved %+v %v", b, err)
			}
			if _, err := s.Save(t.Context(), b, strings.NewReader("x")); !errors.Is(err, fs.ErrExist) {
				t.Errorf("saved twice: %v", err)
			}
			late := b
			late.Name, late.At = "db.data.0.2", time.Unix(2, 0).UTC()
			if _, err := s.Save(t.Context(), late, io.MultiReader(strings.NewReader("x"), failing{})); err == nil {
				t.Error("a backup that was cut off is saved")
			}
			if late, err = s.Save(t.Context(), late, strings.NewReader("x")); err != nil {
				t.Error(err)
			}
			all, err := s.List(t.Context())
			if err != nil || len(all) != 2 || all[0] != late || all[1] != b {
				t.Errorf("got %+v %v", all, err)
			}
			read := func(name string) ([]byte, error) {
				got, r, err := s.Open(t.Context(), name)
				if err != nil {
					return nil, err
				}
				defer r.Close()
				if got.Name != name {
					t.Errorf("got %+v, want %s", got, name)
				}
				return io.ReadAll(r)
			}
			if got, err := read(b.Name); err != nil || !bytes.Equal(got, data) {
				t.Errorf("read %d bytes, %v", len(got), err)
			}
			if err := c.damage(b.Name+".tar.zst", data[1:]); err != nil {
				t.Fatal(err)
			}
			if _, err := read(b.Name); err == nil || !strings.Contains(err.Error(), "the backup is damaged") {
				t.Errorf("damaged: %v", err)
			}
			for _, name := range []string{"gone", "", "../x"} {
				if _, _, err := s.Open(t.Context(), name); !errors.Is(err, app.ErrNotFound) {
					t.Errorf("%q: %v", name, err)
				}
			}
			if err := s.Remove(t.Context(), b.Name); err != nil {
				t.Error(err)
			}
			if err := s.Remove(t.Context(), b.Name); !errors.Is(err, app.ErrNotFound) {
				t.Errorf("removed twice: %v", err)
			}
			if all, err := s.List(t.Context()); err != nil || len(all) != 1 {
				t.Errorf("left %+v %v", all, err)
			}
		})
	}
}

type failing struct{}

func (failing) Read([]byte) (int, error) { return 0, errors.New("the cell is gone") }

func TestInvalidEndpoint(t *testing.T) {
	if _, err := volumebackup.Open(volumebackup.Config{Location: "s3://lab", S3Endpoint: "minio:9000"}); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("got %v", err)
	}
}

// A backup whose description is damaged is listed with the others.
func TestDamagedDescription(t *testing.T) {
	dir := t.TempDir()
	s, err := volumebackup.Open(volumebackup.Config{Location: dir})
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"good": `{"cell": "a"}`, "bad": "{"} {
		if err := errors.Join(os.WriteFile(filepath.Join(dir, name+".json"), []byte(text), 0o600),
			os.WriteFile(filepath.Join(dir, name+".tar.zst"), nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	all, err := s.List(t.Context())
	if err != nil || len(all) != 2 || all[0].Name != "bad" || all[0].Problem == "" || all[1].Cell != "a" || all[1].Problem != "" {
		t.Errorf("got %+v, %v", all, err)
	}
}

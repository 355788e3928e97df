package volumebackup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"filippo.io/age"

	"lattice/app"
	"lattice/test/tier"
)

func withPassphrase(t *testing.T, cfg Config, passphrase string) *Store {
	t.Helper()
	s := open(t, cfg)
	must(0, s.SetPassphrase(t.Context(), passphrase))(t)
	return s
}

func putWAL(t *testing.T, s *Store, name string, content []byte) {
	t.Helper()
	must(0, s.PutWAL(t.Context(), "db.shop", "h", name, bytes.NewReader(content)))(t)
}

// readWAL reads no more than the size, as a caller does who passes the file on.
func readWAL(t *testing.T, s *Store, name string) ([]byte, error) {
	f, size, err := s.OpenWAL(t.Context(), "db.shop", "h", name)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	data := make([]byte, size)
	_, err = io.ReadFull(f, data)
	return data, err
}

func wantWAL(t *testing.T, s *Store, name string, want []byte) {
	t.Helper()
	if got, err := readWAL(t, s, name); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s: got %d bytes, %v; want %d bytes", name, len(got), err, len(want))
	}
}

func TestWALAtEachLocation(t *testing.T) {
	tier.Integration(t)
	for name, place := range places {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			cfg := place(t, &line{})
			s := withPassphrase(t, cfg, passphrase)
			if got := s.KeepsWAL(); got != strings.Contains(cfg.Location, "://") || open(t, cfg).KeepsWAL() {
				t.Errorf("KeepsWAL is %v, and %v without a passphrase", got, open(t, cfg).KeepsWAL())
			}

			files := map[string][]byte{"0": nil, "1": random(1), "2": random(ageChunk), "3": random(ageChunk + 1), "4": random(maxSmallWAL + 1)}
			for name, content := range files {
				putWAL(t, s, name, content)
			}
			long := strings.Repeat("x", 200)
			must(0, s.PutWAL(ctx, "db", long, long, strings.NewReader("other")))(t)

			for _, size := range []int{0, 100, maxSmallWAL + ageChunk} {
				cut := io.MultiReader(bytes.NewReader(random(size)), iotest.ErrReader(io.ErrUnexpectedEOF))
				if err := s.PutWAL(ctx, "cut.bank", "h", "cut", cut); !errors.Is(err, io.ErrUnexpectedEOF) {
					t.Errorf("with content that fails after %d bytes: %v", size, err)
				}
			}

			afterAFire := withPassphrase(t, cfg, passphrase)
			for name, content := range files {
				wantWAL(t, afterAFire, name, content)
			}
			names := []string{"0", "1", "2", "3", "4"}
			if got := must(afterAFire.ListWAL(ctx, "db.shop"))(t); !reflect.DeepEqual(got, map[string][]string{"h": names}) {
				t.Errorf("the files are %v", got)
			}
			if got := must(afterAFire.WALDatabases(ctx))(t); !slices.Equal(got, []string{"db", "db.shop"}) {
				t.Errorf("the databases are %v", got)
			}
			if all := must(afterAFire.List(ctx))(t); len(all) > 0 {
				t.Errorf("there are the backups %v", all)
			}

			must(0, s.files().put(ctx, "wal/shop/db/killed/.base.age-123", strings.NewReader("x"), 1))(t)
			must(0, s.RemoveWAL(ctx, "db.shop", "h", []string{"0", "missing"}))(t)
			if _, err := readWAL(t, s, "0"); !errors.Is(err, app.ErrNotFound) {
				t.Errorf("a file that was removed: %v", err)
			}
			wantWAL(t, s, "1", files["1"])

			must(0, errors.Join(s.RemoveWAL(ctx, "db.shop", "h", names), s.RemoveWAL(ctx, "db", long, []string{long})))(t)
			must(0, s.RemoveWAL(ctx, "never", "h", names))(t)
			if left := must(s.files().list(ctx, walDir, false))(t); len(left) != 1 || walKeyID(left[0].name) == "" {
				t.Errorf("want only the key to be left, got %v", left)
			}
		})
	}
}

func TestWALNamesAreChecked(t *testing.T) {
	ctx := t.Context()
	s := open(t, newDirectory(t, nil))
	for _, bad := range []string{"", ".", "..", ".a", "a/b", "../a", "a b", "a\n", "ä", strings.Repeat("a", 201)} {
		for _, n := range [][3]string{{bad, "h", "n"}, {"db", bad, "n"}, {"db", "h", bad}} {
			_, _, opening := s.OpenWAL(ctx, n[0], n[1], n[2])
			for _, err := range []error{opening, s.PutWAL(ctx, n[0], n[1], n[2], nil), s.RemoveWAL(ctx, n[0], n[1], n[2:])} {
				if !errors.Is(err, app.ErrInvalid) {
					t.Errorf("%q: got %v", n, err)
				}
			}
		}
	}
	if err := s.PutWAL(ctx, "db", "h", "n", nil); !errors.Is(err, app.ErrNoBackupPassphrase) {
		t.Errorf("without a passphrase: %v", err)
	}
}

func TestDamagedAndPlantedWALIsRefused(t *testing.T) {
	cfg := newDirectory(t, nil)
	s := withPassphrase(t, cfg, passphrase)
	putWAL(t, s, "a", random(2*ageChunk))
	putWAL(t, s, "b", random(10))
	file := filepath.Join(cfg.Location, "wal/shop/db/h/a.age")
	intact := must(os.ReadFile(file))(t)
	payload := len(intact) - 2*(ageChunk+ageTag)

	flipped := slices.Clone(intact)
	flipped[len(flipped)-100]++
	//lint:ignore SA1019 WAL has this kind of key; see createWALKey.
	strangers := boundKey{[]*age.X25519Identity{must(age.GenerateX25519Identity())(t)}, "wal/shop/db/h/a.age"}

	for name, content := range map[string][]byte{
		"empty":             nil,
		"only the header":   intact[:payload],
		"one tag":           intact[:payload+ageTag],
		"cut after a chunk": intact[:payload+ageChunk+ageTag],
		"cut in a tag":      intact[:payload+ageChunk+ageTag+5],
		"cut by a byte":     intact[:len(intact)-1],
		"longer":            append(slices.Clone(intact), 0),
		"changed":           flipped,
		"another file":      must(os.ReadFile(filepath.Join(filepath.Dir(file), "b.age")))(t),
		"with another key":  must(io.ReadAll(must(age.EncryptReader(strings.NewReader("x"), strangers))(t)))(t),
	} {
		writeFile(t, file, content)
		if got, err := readWAL(t, s, "a"); err == nil {
			t.Errorf("%s: got %d bytes", name, len(got))
		}
	}
}

func TestWALNeedsOnlyAgeAndThePassphrase(t *testing.T) {
	cfg := newDirectory(t, nil)
	s := withPassphrase(t, cfg, passphrase)
	putWAL(t, s, "a", []byte("rows"))
	key := filepath.Join(cfg.Location, must(s.walKeyFiles(t.Context()))(t)[0])

	decrypt := func(file string, identities ...age.Identity) io.Reader {
		return must(age.Decrypt(bytes.NewReader(must(os.ReadFile(file))(t)), identities...))(t)
	}
	identities := must(age.ParseIdentities(decrypt(key, must(age.NewScryptIdentity(passphrase))(t))))(t)
	if got := must(io.ReadAll(decrypt(cfg.Location+"/wal/shop/db/h/a.age", identities...)))(t); string(got) != "rows" {
		t.Errorf("got %q", got)
	}

	if err := open(t, cfg).SetPassphrase(t.Context(), newPassphrase); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("with another passphrase: %v", err)
	}

	// Nothing is added to files that can't be read after a fire.
	writeFile(t, key, []byte("damaged"))
	damaged := s.PutWAL(t.Context(), "db.shop", "h", "b", strings.NewReader("rows"))
	must(0, os.Remove(key))(t)
	missing := s.PutWAL(t.Context(), "db.shop", "h", "b", strings.NewReader("rows"))
	if !errors.Is(damaged, app.ErrConflict) || !errors.Is(missing, app.ErrConflict) {
		t.Errorf("with a damaged key: %v; without a key: %v", damaged, missing)
	}
}

// interrupted is a place whose writes fail once left is used up. The write at that moment still takes effect.
type interrupted struct {
	files
	left *int
}

func (f interrupted) do(write func() error) error {
	*f.left--
	if *f.left < -1 {
		return context.Canceled
	}
	if err := write(); err != nil || *f.left >= 0 {
		return err
	}
	return context.Canceled
}

func (f interrupted) put(ctx context.Context, name string, r io.Reader, size int64) error {
	return f.do(func() error { return f.files.put(ctx, name, r, size) })
}

func (f interrupted) remove(ctx context.Context, name string) error {
	return f.do(func() error { return f.files.remove(ctx, name) })
}

func TestWALOutlastsAChangeOfPassphrase(t *testing.T) {
	tier.Integration(t)
	for writes, want := range []string{passphrase, newPassphrase, newPassphrase} {
		cfg := newDirectory(t, nil)
		s := withPassphrase(t, cfg, passphrase)
		putWAL(t, s, "before", []byte("1"))

		left := writes
		s.at.Load().files = interrupted{s.at.Load().files, &left}
		err := s.ChangePassphrase(t.Context(), newPassphrase, noProgress)
		if (err == nil) != (writes == 2) || s.passphrase() != want {
			t.Fatalf("after %d writes: %v", writes, err)
		}
		wantWAL(t, withPassphrase(t, cfg, want), "before", []byte("1"))

		left = 100
		putWAL(t, s, "after", []byte("2"))
		must(0, s.Watch(t.Context()))(t)
		afterAFire := withPassphrase(t, cfg, want)
		wantWAL(t, afterAFire, "before", []byte("1"))
		wantWAL(t, afterAFire, "after", []byte("2"))
		if keys := must(s.walKeyFiles(t.Context()))(t); len(keys) != 1 {
			t.Errorf("after %d writes, the keys are %v", writes, keys)
		}
	}
}

func TestARelocationTakesTheWALAlong(t *testing.T) {
	tier.Integration(t)
	for name, place := range places {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			first, second := newDirectory(t, nil), place(t, &line{})
			s := withPassphrase(t, first, passphrase)
			base := random(partSize + 1)
			putWAL(t, s, "base", base)
			must(0, s.Relocate(ctx, moveTo(second)))(t)
			wantWAL(t, withPassphrase(t, second, passphrase), "base", base)

			// The earlier copy must not stay open to the earlier passphrase.
			must(0, s.ChangePassphrase(ctx, newPassphrase, noProgress))(t)
			putWAL(t, s, "later", []byte("2"))
			must(0, s.Relocate(ctx, moveTo(first)))(t)
			wantWAL(t, withPassphrase(t, first, newPassphrase), "later", []byte("2"))
			if keys := must(s.walKeyFiles(ctx))(t); len(keys) != 1 {
				t.Errorf("the keys are %v", keys)
			}
		})
	}
}

func TestARelocationToOtherWAL(t *testing.T) {
	tier.Integration(t)
	s := withPassphrase(t, newDirectory(t, nil), passphrase)
	putWAL(t, s, "ours", []byte("1"))

	closed, same := newDirectory(t, nil), newDirectory(t, nil)
	putWAL(t, withPassphrase(t, closed, newPassphrase), "theirs", []byte("2"))
	putWAL(t, withPassphrase(t, same, passphrase), "theirs", []byte("2"))
	if err := s.Relocate(t.Context(), moveTo(closed)); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("to WAL with another passphrase: %v", err)
	}

	must(0, s.Relocate(t.Context(), moveTo(same)))(t)
	must(0, s.ChangePassphrase(t.Context(), newPassphrase, noProgress))(t)
	wantWAL(t, s, "ours", []byte("1"))
	wantWAL(t, s, "theirs", []byte("2"))
}

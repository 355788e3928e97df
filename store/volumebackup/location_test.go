package volumebackup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

const newPassphrase = "a brand new passphrase"

func noProgress(int64, int64) {}

func moveTo(cfg Config) Relocation {
	return Relocation{To: cfg, Save: func() error { return nil }, Progress: noProgress}
}

// putFile adds a file to the repository of the project shop, and returns its name. Copying needs no real repository.
func putFile(t *testing.T, s *Store, kind, content string) string {
	id := idOf([]byte(content))
	if kind == configFile {
		id = ""
	}
	name := (&Access{repo: s.repository("shop")}).file(kind, id)
	must(0, s.files().put(t.Context(), name, strings.NewReader(content), int64(len(content))))(t)
	return name
}

func withFiles(t *testing.T, cfg Config, content string) *Store {
	s := open(t, cfg)
	for _, kind := range []string{configFile, keyFiles, dataFiles, indexFiles, snapshotFiles} {
		putFile(t, s, kind, content)
	}
	return s
}

func filesIn(t *testing.T, cfg Config) []entry {
	all := must(open(t, cfg).files().list(t.Context(), "", true))(t)
	slices.SortFunc(all, func(a, b entry) int { return strings.Compare(a.name, b.name) })
	return all
}

func TestARelocationCanBeInterruptedAtEachFile(t *testing.T) {
	tier.Integration(t)
	for name, place := range places {
		t.Run(name, func(t *testing.T) {
			from := newDirectory(t, nil)
			s := withFiles(t, from, "ours")
			must(s.SaveArchive(t.Context(), newBackup(1), strings.NewReader("archive")))(t)
			want := filesIn(t, from)
			m := moveTo(place(t, &line{}))

			for round := range want {
				ctx, cancel := context.WithCancel(t.Context())
				m.Progress = func(done, _ int64) {
					if done > 0 {
						cancel()
					}
				}
				err := s.Relocate(ctx, m)
				cancel()
				if (round == 0 && err == nil) || (err == nil) != (s.Location() == m.To.Location) {
					t.Fatalf("round %d ends with %v at %s", round, err, s.Location())
				}
			}

			got := slices.DeleteFunc(filesIn(t, m.To), func(e entry) bool { return isTemporary(e.name) })
			if s.Location() != m.To.Location || !slices.Equal(got, want) || !slices.Equal(filesIn(t, from), want) {
				t.Errorf("%s has %v, want %v in both locations", s.Location(), got, want)
			}
		})
	}
}

func TestARelocationWaitsForABackup(t *testing.T) {
	from := newDirectory(t, nil)
	s := withFiles(t, from, "ours")
	leave := must(s.enter(t.Context(), s.repository("shop"), 1))(t)
	m := moveTo(newDirectory(t, nil))
	ended := make(chan error)
	go func() { ended <- s.Relocate(t.Context(), m) }()

	time.Sleep(300 * time.Millisecond)
	putFile(t, s, dataFiles, "late")
	putFile(t, s, snapshotFiles, "late")
	leave()
	must(0, <-ended)(t)
	if got, want := filesIn(t, m.To), filesIn(t, from); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestARelocationThatFailsKeepsTheLocation(t *testing.T) {
	for want, spoil := range map[string]func(*Store, *Relocation){
		"has other backups": func(_ *Store, m *Relocation) { withFiles(t, m.To, "theirs") },
		"config is missing": func(_ *Store, m *Relocation) { putFile(t, open(t, m.To), dataFiles, "theirs") },
		"can't write":       func(_ *Store, m *Relocation) { writeFile(t, m.To.Location, nil) },
		"short write":       func(_ *Store, m *Relocation) { m.Save = func() error { return io.ErrShortWrite } },
		"checksum": func(s *Store, _ *Relocation) {
			writeFile(t, filepath.Join(s.Location(), putFile(t, s, dataFiles, "good")), []byte("rot"))
		},
	} {
		s := withFiles(t, newDirectory(t, nil), "ours")
		m := moveTo(newDirectory(t, nil))
		spoil(s, &m)
		if err := s.Relocate(t.Context(), m); err == nil || !strings.Contains(err.Error(), want) || s.Location() == m.To.Location {
			t.Errorf("got %v at %s, want %q", err, s.Location(), want)
		}
	}
}

func TestWhereARepositoryIsExpected(t *testing.T) {
	for last, want := range map[sighting]bool{
		{}: true, {Location: "/usb"}: true, {Location: "/usb", Brain: "a"}: true,
		{Location: "/usb", Brain: "b"}: false, {Location: "/old", Brain: "a"}: false,
	} {
		if got := last.isExpectedAt("/usb", "a"); got != want {
			t.Errorf("%+v: got %t", last, got)
		}
	}
}

func TestThePassphraseCanBeChanged(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	ctx := t.Context()
	first := newDirectory(t, nil)
	s := open(t, first)
	content := random(1000)
	must(0, s.SetPassphrase(ctx, passphrase))(t)
	must(s.SaveState(ctx, app.VolumeBackup{State: true, At: time.Unix(1, 0)}.Named(), true, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}))(t)
	must(0, s.Relocate(ctx, moveTo(newDirectory(t, nil))))(t)

	expectKeys := func(want int) {
		t.Helper()
		if got := must(os.ReadDir(filepath.Join(s.Location(), stateDir, keyFiles)))(t); len(got) != want {
			t.Fatalf("there are %d keys, want %d", len(got), want)
		}
	}

	// The only key isn't deleted, whatever the store says.
	must(0, s.records.Put(passphraseRow, record{Password: newPassphrase, Retired: passphrase}))(t)
	if s.Watch(ctx) == nil {
		t.Error("a passphrase that opens nothing isn't reported")
	}
	expectKeys(2)
	must(0, s.SetPassphrase(ctx, passphrase))(t)

	interrupted, cancel := context.WithCancel(ctx)
	defer cancel()
	err := s.ChangePassphrase(interrupted, newPassphrase, func(done, _ int64) {
		if done > 0 {
			cancel()
		}
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("a change that was interrupted: %v", err)
	}
	expectKeys(3)
	must(0, s.Watch(ctx))(t)
	expectKeys(2)

	// The interruption is reported until somebody has shown that they have the passphrase in use.
	if err := s.SetPassphrase(ctx, passphrase); !errors.Is(err, app.ErrInvalid) || s.InterruptedChange().IsZero() {
		t.Errorf("the old passphrase got %v, and the change is reported since %v", err, s.InterruptedChange())
	}
	must(0, s.ChangePassphrase(ctx, newPassphrase, func(int64, int64) {}))(t)
	if since := s.InterruptedChange(); !since.IsZero() {
		t.Errorf("a finished change is reported since %v", since)
	}

	// The old key in the earlier copy must not open the backups that go there from now on.
	must(0, s.Relocate(ctx, moveTo(first)))(t)
	expectKeys(2)
	if must(s.opens(ctx, s.repository(""), "", passphrase))(t) {
		t.Error("the old passphrase still opens the backups")
	}
	must(0, must(OpenWithoutBrain(first, newPassphrase))(t).ReadState(ctx, "", time.Time{}, func(_ app.VolumeBackup, r io.Reader) error {
		got, err := io.ReadAll(r)
		if !bytes.Equal(got, content) {
			t.Errorf("got %d other bytes", len(got))
		}
		return err
	}))(t)
}

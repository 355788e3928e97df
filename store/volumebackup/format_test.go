package volumebackup

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/app"
)

func TestALocationIsMarkedAndANewerOneIsLeftAlone(t *testing.T) {
	ctx := t.Context()
	cfg := newDirectory(t, nil)
	marker := filepath.Join(cfg.Location, formatFile)
	s := open(t, cfg)
	b := must(s.SaveArchive(ctx, newBackup(1), strings.NewReader("archive")))(t)
	if got := string(must(os.ReadFile(marker))(t)); got != `{"format":1}` {
		t.Errorf("the marker is %s", got)
	}

	must(0, os.WriteFile(marker, []byte(`{"format":2}`), 0o600))(t)
	_, listing := s.List(ctx)
	_, saving := s.SaveArchive(ctx, newBackup(2), strings.NewReader("archive"))
	_, listingWAL := s.ListWAL(ctx, "db")
	for i, err := range []error{
		listing, saving, listingWAL, s.Remove(ctx, b, true), s.RemoveWAL(ctx, "db", "history", []string{"file"}),
		s.SetPassphrase(ctx, passphrase), s.Relocate(ctx, moveTo(newDirectory(t, nil))),
	} {
		if !errors.Is(err, app.ErrNewerFormat) {
			t.Errorf("call %d: got %v", i, err)
		}
	}
	if files := must(os.ReadDir(cfg.Location))(t); len(files) != 3 || app.FormatOf(must(os.ReadFile(marker))(t)) != 2 {
		t.Errorf("the location has %v", files)
	}

	away := moveTo(newDirectory(t, nil))
	away.NoCopy = true
	must(0, s.Relocate(ctx, away))(t)
}

func TestANewerArchiveIsListedAndLeftAlone(t *testing.T) {
	ctx := t.Context()
	cfg := newDirectory(t, nil)
	s := open(t, cfg)
	b := must(s.SaveArchive(ctx, newBackup(1), strings.NewReader("archive")))(t)
	description := filepath.Join(cfg.Location, b.Name+manifestSuffix)
	if text := string(must(os.ReadFile(description))(t)); !strings.Contains(text, `"format": 1`) {
		t.Errorf("the description has no marker: %s", text)
	}

	must(0, os.WriteFile(description, []byte(`{"format": 2, "volume": "another shape"}`), 0o600))(t)
	_, _, err := s.OpenArchive(ctx, b.Name)
	if removal := s.Remove(ctx, b, true); !errors.Is(err, app.ErrNewerFormat) || !errors.Is(removal, app.ErrNewerFormat) {
		t.Errorf("opening it: %v; removing it: %v", err, removal)
	}
	if all := must(s.List(ctx))(t); len(all) != 1 || all[0].Problem != err.Error() {
		t.Errorf("got %+v", all)
	}
}

func TestFormatsOfSnapshots(t *testing.T) {
	id := idOf(nil)
	tags := Tags(newBackup(1))
	unmarked := slices.DeleteFunc(slices.Clone(tags), func(tag string) bool { return tag == "format=1" })
	if got := fromTags("shop", id, unmarked); len(unmarked) == len(tags) || got != fromTags("shop", id, tags) || got.Problem != "" {
		t.Errorf("with the tags %v, got %+v", unmarked, got)
	}

	newer := fromTags("shop", id, append(unmarked, "format=2", "plan=volume"))
	if !strings.Contains(newer.Problem, "newer version") || newer.Plan != "" || newer.Volume.IsValid() || newer.At.IsZero() {
		t.Errorf("got %+v", newer)
	}
	if err := open(t, newDirectory(t, nil)).Remove(t.Context(), newer, true); !errors.Is(err, app.ErrConflict) {
		t.Errorf("removing it: %v", err)
	}
}

package volumes_test

import (
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
	"lattice/store"
)

// Several apps have files for one volume. All get the files of the app that was changed last, so that an
// instance that restarts doesn't bring older ones back.
func TestVolumeHasFilesOfTheLastChange(t *testing.T) {
	st, err := store.Open(filepath.Join(t.TempDir(), "brain.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer st.Close()

	s, end := run(t, st, newFakeMembers(aliveCell("a", 1024)))
	defer end()

	files := func(digit string) []app.Volume {
		return []app.Volume{{Source: "code", Path: "/code", Shared: true, Files: "sha256:" + strings.Repeat(digit, 64)}}
	}
	expect := func(when, digit string) {
		t.Helper()
		until(t, s, when, func() bool {
			w, err := s.DesiredState("a")
			ok := err == nil && len(w.Assignments) >= 2
			for _, as := range w.Assignments {
				ok = ok && len(as.Volumes) == 1 && as.Volumes[0].Files == files(digit)[0].Files
			}
			return ok
		})
	}

	for _, name := range []string{"web", "worker"} {
		a := webApp(1)
		a.Name = name
		a.Volumes = files("1")
		if _, err := s.Create(asAdmin(t), a); err != nil {
			t.Fatal(err)
		}
	}

	expect("both have the first files", "1")
	a, err := s.Status("worker")
	if err != nil {
		t.Fatal(err)
	}

	a.App.Volumes = files("2")
	if _, err := s.Update(asAdmin(t), a.App, app.RolloutOptions{}); err != nil {
		t.Fatal(err)
	}
	expect("both have the newer files", "2")

	if err := s.WithdrawFiles("worker"); err != nil {
		t.Fatal(err)
	}
	expect("the files of an undone release are taken back", "1")

	if _, err := s.Restart(asAdmin(t), "web", -1); err != nil {
		t.Fatal(err)
	}
	if _, err := s.BeginRelease([]app.DataUse{{App: "worker"}}, app.ReleaseSnapshot{}, false); err != nil {
		t.Fatal(err)
	}
	expect("the next release brings them again", "2")
}

func TestOnlyTheSameSourceOrARollbackDeletesFiles(t *testing.T) {
	st, err := store.Open(filepath.Join(t.TempDir(), "brain.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer st.Close()

	s, end := run(t, st, newFakeMembers(aliveCell("a", 1024)))
	defer end()

	a := webApp(1)
	before := ""
	for _, step := range []struct {
		source, digit string // without a source, it's a rollback to revision 2
		deletes       bool
	}{{"laptop", "1", false}, {"laptop", "2", true}, {"push", "3", false}, {"", "2", true}, {"push", "4", false}, {"push", "5", true}} {
		digest := "sha256:" + strings.Repeat(step.digit, 64)
		a.AppliedFrom = step.source
		a.Volumes = []app.Volume{{Source: "code", Path: "/code", Shared: true, Files: digest}}
		switch {
		case before == "":
			a, err = s.Create(asAdmin(t), a)
		case step.source == "":
			a, err = s.Rollback(asAdmin(t), a.Name, 2)
		default:
			a, err = s.Update(asAdmin(t), a, app.RolloutOptions{})
		}
		if err != nil {
			t.Fatal(err)
		}

		var got app.AssignedVolume
		until(t, s, "the cell gets the files", func() bool {
			if w, err := s.DesiredState("a"); err == nil && len(w.Assignments) > 0 {
				got = w.Assignments[0].Volumes[0]
			}
			return got.Files == digest
		})
		if got.FilesOrigin.Follows(before, "") != step.deletes || got.FilesOrigin.AtOnce != (step.source == "") {
			t.Errorf("%+v: got %+v", step, got.FilesOrigin)
		}
		before = digest
	}
}

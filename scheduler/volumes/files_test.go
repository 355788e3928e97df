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
}

package volumes_test

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler"
	"lattice/store"
)

// The locations of volumes survive a restart of the brain. Reports of cells are trusted for
// volumes that the store doesn't know.
func TestVolumesPersist(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "brain.db")
		open := func() *store.Store {
			st, err := store.Open(path)
			if err != nil {
				t.Fatal(err)
			}
			return st
		}

		st := open()
		g := newFakeMembers(aliveCell("a", 1024), aliveCell("b", 1024))
		s, end := run(t, st, g)
		ctx := asAdmin(t)
		web := webApp(2)
		web.Volumes = []app.Volume{{Source: "data", Path: "/data"}}
		if _, err := s.Create(ctx, web); err != nil {
			t.Fatal(err)
		}

		until(t, s, "two placed", func() bool { return placedOn(s, "web") == "a b" })
		w, err := s.DesiredState("a")
		if err != nil || len(w.Assignments) != 1 || len(w.Assignments[0].Volumes) != 1 || w.Assignments[0].Volumes[0].MustExist {
			t.Fatalf("work %+v %v, want one volume to be made", w, err)
		}

		id := w.Assignments[0].Volumes[0].ID
		mine := app.ReportedVolume{ID: id, VolumeKey: app.VolumeKey{App: "web", Name: "data"}, Bytes: 7}
		report(t, s, "a", mine)
		until(t, s, "it is known to be made", func() bool {
			w, _ := s.DesiredState("a")
			return len(w.Assignments) == 1 && w.Assignments[0].Volumes[0].MustExist
		})

		if v := s.Volumes().List(); len(v) != 2 || v[0].State != app.VolumeInUse || v[0].Bytes != 7 || v[0].Cell != "a" || v[1].Provisioned {
			t.Errorf("got %+v", v)
		}
		if err := s.Volumes().RemoveVolume(ctx, id); !errors.Is(err, app.ErrConflict) ||
			!strings.Contains(err.Error(), "web/data/0 is in use by instance 0 of app web") {
			t.Errorf("remove one in use: %v", err)
		}

		end()
		if err := st.Close(); err != nil {
			t.Fatal(err)
		}

		st = open()
		defer st.Close()

		g.Set(aliveCell("b", 1024)) // a is gone
		s, end = run(t, st, g)
		defer end()

		until(t, s, "the first waits for its volume", func() bool {
			x, _ := s.Status("web")
			return x.Instances[0].State == app.Unclaimed && strings.Contains(x.Instances[0].Reason, "volume web/data/0 is on cell a, which is gone")
		})

		g.Set(aliveCell("a", 1024), aliveCell("b", 1024))
		until(t, s, "it is where it was, with the same placement", func() bool {
			now, _ := s.DesiredState("a")
			return placedOn(s, "web") == "a b" && len(now.Assignments) == 1 && now.Assignments[0].ID == w.Assignments[0].ID
		})

		// A user moves the directory to b, where it is found.
		if _, err := s.Scale(ctx, "web", 0); err != nil {
			t.Fatal(err)
		}
		until(t, s, "none is placed", func() bool { return placedOn(s, "web") == "" })
		report(t, s, "b", mine)
		report(t, s, "a")
		until(t, s, "it has moved", func() bool {
			return len(s.Volumes().List()) == 2 && s.Volumes().List()[0].Cell == "b" && s.Volumes().List()[0].State == app.VolumeKept
		})

		// Cell a has a volume that the store doesn't know, and a duplicate of one it does.
		old := app.ReportedVolume{ID: "0123456789", VolumeKey: app.VolumeKey{App: "gone", Name: "data"}}
		twin := mine
		twin.ID = "9876543210"
		report(t, s, "a", old, twin)
		until(t, s, "the one is an orphan, the other a spare", func() bool {
			v := s.Volumes().List()
			return len(v) == 4 && v[0].App == "gone" && v[0].State == app.VolumeOrphan && v[1].Cell == "a" && v[1].State == app.VolumeSpare
		})

		for _, id := range []string{old.ID, twin.ID} {
			if err := s.Volumes().RemoveVolume(ctx, id); err != nil {
				t.Error(err)
			}
		}

		if w, _ := s.DesiredState("a"); len(w.DeleteVolumes) != 2 {
			t.Errorf("work %+v, want two volumes to be deleted", w)
		}

		report(t, s, "a")
		until(t, s, "they are gone", func() bool { return len(s.Volumes().List()) == 2 })
		if err := s.Volumes().RemoveVolume(ctx, old.ID); !errors.Is(err, app.ErrNotFound) {
			t.Errorf("remove one that isn't there: %v", err)
		}

		report(t, s, "b")
		until(t, s, "what was there is lost", func() bool { return s.Volumes().List()[0].State == app.VolumeLost })
		if err := s.Remove(ctx, "web", true); err != nil {
			t.Fatal(err)
		}

		report(t, s, "b")
		until(t, s, "all are gone with the app", func() bool { return len(s.Volumes().List()) == 0 })
	})
}

// run is like start, but returns a function that stops the Scheduler.
func run(t *testing.T, st scheduler.Store, g *fakeMembers) (s *scheduler.Scheduler, end func()) {
	t.Helper()
	s, err := scheduler.New(scheduler.Config{
		Store: st, Members: g.Get, Domain: "d.test", RestartGrace: 10 * time.Millisecond, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	return s, sync.OnceFunc(func() { cancel(); <-done })
}

func report(t *testing.T, s *scheduler.Scheduler, cell string, volumes ...app.ReportedVolume) {
	t.Helper()
	if err := s.Report(wire.CellReport{Cell: cell, Volumes: append([]app.ReportedVolume{}, volumes...)}); err != nil {
		t.Fatal(err)
	}
}

// A volume belongs to one instance of a plain app. A Compose file that takes the app over makes it a
// volume of the project, with its data, and a rollback still finds it.
func TestVolumesBecomeShared(t *testing.T) {
	g := newFakeMembers(aliveCell("a", 1024), aliveCell("b", 1024))
	st, err := store.Open(filepath.Join(t.TempDir(), "brain.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer st.Close()

	s, end := run(t, st, g)
	defer end()

	ctx := asAdmin(t)
	web := webApp(1)
	web.Volumes = []app.Volume{{Source: "data", Path: "/data"}}

	web, err = s.Create(ctx, web)
	if err != nil {
		t.Fatal(err)
	}

	until(t, s, "it is placed", func() bool { return placedOn(s, "web") != "" })
	old := s.Volumes().List()[0]

	web.Volumes = []app.Volume{{Source: "data.shop", Path: "/data", Shared: true}}
	if web, err = s.Update(ctx, web, app.RolloutOptions{Strategy: app.Recreate}); err != nil {
		t.Fatal(err)
	}

	other := webApp(2)
	other.Name = "other.shop"
	other.Volumes = []app.Volume{{Source: "data", Path: "/data", Shared: true}}
	if _, err := s.Create(ctx, other); err != nil {
		t.Fatal(err)
	}

	until(t, s, "all are on one cell", func() bool {
		return placedOn(s, "web") == old.Cell && placedOn(s, "other.shop") == old.Cell+" "+old.Cell
	})
	all := s.Volumes().List()
	if len(all) != 1 || all[0].ID != old.ID || all[0].VolumeKey.String() != "data.shop" ||
		strings.Join(all[0].Apps, " ") != "other.shop web" || all[0].State != app.VolumeInUse {
		t.Errorf("got %+v, want %s as the only volume, of both apps", all, old.ID)
	}

	w, err := s.DesiredState(old.Cell)
	if err != nil {
		t.Fatal(err)
	}

	for _, as := range w.Assignments {
		if len(as.Volumes) != 1 || as.Volumes[0].ID != old.ID || as.Volumes[0].Name != as.App.Volumes[0].Source {
			t.Errorf("%s/%d gets %+v", as.App.Name, as.Index, as.Volumes)
		}
	}

	if _, err := s.Rollback(ctx, "web", 1); err != nil {
		t.Fatal(err)
	}
	until(t, s, "the earlier revision has the volume", func() bool {
		w, _ := s.DesiredState(old.Cell)
		return len(s.Volumes().List()) == 1 && slices.ContainsFunc(w.Assignments, func(as wire.Assignment) bool {
			return as.App.Name == "web" && as.App.Revision == 1 && len(as.Volumes) == 1 && as.Volumes[0].ID == old.ID
		})
	})

	// A copy that was begun before that can't take its place.
	moved := old.StoredVolume
	moved.ID = "moved"
	if err := s.Volumes().Replace(ctx, old.ID, moved, "moved"); !errors.Is(err, app.ErrConflict) {
		t.Errorf("replaced by a copy with its earlier name: %v", err)
	}

	// It is deleted with the last app or schedule that has it.
	if err := s.Remove(ctx, "web", true); err != nil || s.Volumes().List()[0].State != app.VolumeInUse {
		t.Errorf("one of two apps removed: %v, %+v", err, s.Volumes().List())
	}

	task := app.Task{Name: "x", App: app.App{Spec: app.Spec{Image: "i", MemoryMB: 128, Volumes: other.Volumes}}}
	nightly := app.Schedule{
		Name: "nightly.shop", Cron: "0 0 1 1 *", Task: task.WithDefaults(),
	}.WithDefaults()
	if _, err := s.CreateSchedule(ctx, nightly); err != nil {
		t.Fatal(err)
	}
	if err := s.Remove(ctx, "other.shop", true); err != nil || s.Volumes().List()[0].State != app.VolumeKept {
		t.Errorf("removed while a schedule has it: %v, %+v", err, s.Volumes().List())
	}
	if _, err := s.Create(ctx, other); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.RemoveSchedule(ctx, nightly.Name), s.Remove(ctx, "other.shop", true)); err != nil ||
		s.Volumes().List()[0].State != app.VolumeRemoving {
		t.Errorf("the last app removed: %v, %+v", err, s.Volumes().List())
	}
}

// The volumes that an image declares become volumes of its apps.
func TestImageVolumes(t *testing.T) {
	g := newFakeMembers(aliveCell("a", 1024), aliveCell("b", 1024))
	st, err := store.Open(filepath.Join(t.TempDir(), "brain.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer st.Close()

	s, end := run(t, st, g)
	defer end()

	ctx := asAdmin(t)
	web := webApp(1)
	web.Digest = "sha256:1"
	web.ImageVolumes = []string{"/data"}

	web, err = s.Create(ctx, web)
	if err != nil {
		t.Fatal(err)
	}

	until(t, s, "it is placed", func() bool { return placedOn(s, "web") != "" })
	home := placedOn(s, "web")
	if v := s.Volumes().List(); len(v) != 1 || v[0].VolumeKey.String() != "web/path_data/0" ||
		v[0].Cell != home || v[0].State != app.VolumeInUse {
		t.Errorf("got %+v, want one on %s", v, home)
	}

	w, err := s.DesiredState(home)
	if err != nil || len(w.Assignments) != 1 || len(w.Assignments[0].Volumes) != 1 || w.Assignments[0].App.Revision != 1 {
		t.Errorf("got %+v %v", w.Assignments, err)
	}

	other := map[string]string{"a": "b", "b": "a"}[home]
	g.Set(aliveCell(other, 1024))
	until(t, s, "it waits for its cell", func() bool {
		x, _ := s.Status("web")
		return strings.Contains(x.Instances[0].Reason, "volume web/path_data/0 is on cell "+home+", which is gone")
	})

	web.Volumes = []app.Volume{{Source: app.NoVolume, Path: "/data"}}
	web.ImageVolumes = nil
	if web, err = s.Update(ctx, web, app.RolloutOptions{}); err != nil || len(web.ImageVolumes) != 1 {
		t.Fatalf("got %+v %v", web, err)
	}
	until(t, s, "without the volume it runs elsewhere", func() bool { return placedOn(s, "web") == other })
}

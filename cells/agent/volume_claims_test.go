package agent

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells/volumes"
)

// TestVolumeClaimsAreExclusive checks that the next instance waits until the
// previous one has released the volume, and so does a deletion.
func TestVolumeClaimsAreExclusive(t *testing.T) {
	v, err := volumes.Open(t.TempDir(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	a := New(Config{ID: "c", Volumes: v, Log: slog.New(slog.DiscardHandler)})
	as := wire.Assignment{ID: "first", Volumes: []app.AssignedVolume{{ID: "aaaaaaaa", Name: "data"}}}
	as.App = app.App{Name: "db", Spec: app.Spec{Volumes: []app.Volume{{Source: "data", Path: "/data"}}}}
	dir, err := v.Open("aaaaaaaa", app.VolumeKey{App: "db", Name: "data"}, false)
	if err != nil {
		t.Fatal(err)
	}
	a.restoreVolumeClaims(as) // as after a restart of the cell

	waits := make(chan bool, 1)
	got := make(chan error, 1)
	go func() {
		got <- a.volumeClaims.acquire(t.Context(), claim{volume: "aaaaaaaa"}, "second", func() { waits <- true })
	}()
	<-waits
	a.volumeClaims.setToDelete([]string{"aaaaaaaa"})
	a.deleteVolumes()
	if _, err := os.Stat(dir); err != nil {
		t.Fatalf("deleted while in use: %v", err)
	}

	select {
	case err := <-got:
		t.Fatalf("two instances have the volume: %v", err)
	default:
	}

	late, cancel := context.WithCancel(t.Context())
	cancel()
	if err := a.volumeClaims.acquire(late, claim{volume: "aaaaaaaa"}, "third", func() {}); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled while waiting: %v", err)
	}

	a.releaseVolumes("first")
	if err := <-got; err != nil {
		t.Fatal(err)
	}

	a.deleteVolumes()
	if _, err := os.Stat(dir); err != nil {
		t.Fatalf("deleted while in use: %v", err)
	}

	a.releaseVolumes("second")
	a.deleteVolumes()
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("not deleted: %v", err)
	}
	if a.volumeClaims.list() != nil {
		t.Error("volumes are reported before they were listed")
	}

	a.listVolumes()
	if all := a.volumeClaims.list(); all == nil || len(all) != 0 {
		t.Errorf("got %+v, want none", all)
	}
}

// Containers of different instances use a shared volume at the same time. Two of the same
// instance only do if they don't write.
func TestClaimsOfSharedVolumes(t *testing.T) {
	assignment := func(id, name string, index int, options string) wire.Assignment {
		v, err := app.ParseVolume("data:/data" + options)
		if err != nil {
			t.Fatal(err)
		}
		return wire.Assignment{ID: id, Index: index, App: app.App{Name: name, Spec: app.Spec{Volumes: []app.Volume{v}}},
			Volumes: []app.AssignedVolume{{ID: "aaaaaaaa", Name: "data"}}}
	}

	first := assignment("1", "web", 0, ":shared")
	for _, c := range []struct {
		name   string
		second wire.Assignment
		want   bool
	}{
		{"another app", assignment("2", "db", 0, ":shared"), true},
		{"another index", assignment("2", "web", 1, ":shared"), true},
		{"the next container", assignment("2", "web", 0, ":shared"), false},
		{"the next container, which only reads", assignment("2", "web", 0, ":shared,ro"), true},
		{"an earlier revision, whose volume wasn't shared", assignment("2", "web", 0, ""), false},
	} {
		claims := newVolumeClaims()
		if !claims.tryAcquire(claimsOf(first)[0], first.ID) {
			t.Fatal("nobody has the volume")
		}
		if got := claims.tryAcquire(claimsOf(c.second)[0], c.second.ID); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
		if claims.tryAcquire(claim{volume: "aaaaaaaa"}, "removal") {
			t.Errorf("%s: it could be deleted", c.name)
		}
	}
}

func TestSizeIsDue(t *testing.T) {
	const never = -1
	now := time.Now()
	ago := func(d time.Duration) time.Time {
		if d == never {
			return time.Time{}
		}
		return now.Add(-d)
	}

	for _, c := range []struct {
		name             string
		measured, active time.Duration
		want             bool
	}{
		{"new, of a sleeper", never, time.Hour, true},
		{"in use, just measured", time.Second, 0, false},
		{"in use", time.Minute, 0, true},
		{"without instances", time.Minute, never, true},
		{"asleep, but not when it was measured", time.Minute, time.Second, true},
		{"asleep since before", 10 * time.Minute, time.Hour, false},
		{"asleep for long", 15 * time.Minute, time.Hour, true},
	} {
		if got := sizeIsDue(ago(c.measured), ago(c.active), now); got != c.want {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
}

// The brain lists a deleted volume until all its copies are gone, which can take days.
func TestDeletingAVolumeDoesNotWakeItsOwnLoop(t *testing.T) {
	v, err := volumes.Open(t.TempDir(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	a := New(Config{ID: "c", Volumes: v, Log: slog.New(slog.DiscardHandler)})
	a.volumeClaims.setToDelete([]string{"aaaaaaaa"})
	<-a.volumeClaims.wake

	a.deleteVolumes()
	if len(a.volumeClaims.wake) > 0 {
		t.Error("syncVolumes would run again at once")
	}
}

package registry_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/internal/table"
	"lattice/registry"
)

// settings has a *table.Memory for each directory of a testBrain.
var settings sync.Map

// settingsOf returns the store of the brains that are started in dir, one after another.
func settingsOf(dir string) table.Store {
	db, _ := settings.LoadOrStore(dir, &table.Memory{})
	return db.(table.Store)
}

func openUpstreams(t *testing.T, dir string) *registry.Upstreams {
	t.Helper()
	s, damaged, err := registry.OpenUpstreams(settingsOf(dir))
	if err != nil || damaged != nil {
		t.Fatal(damaged, err)
	}
	return s
}

// Settings survive a restart. A password is only sent to the registry that it was given for.
func TestPasswordsAreKept(t *testing.T) {
	dir := t.TempDir()
	ctx := contextFor(t, time.Minute)
	u := newTestRegistry(t)
	image, _, _ := u.push(t, "private/web:1", 10_000, 1)
	u.setHandler(basicAuth)

	s := openUpstreams(t, dir)
	if err := s.Put(app.Registry{Host: u.host, Username: "me", Password: "s3cret"}); err != nil {
		t.Fatal(err)
	}
	if err := s.Put(app.Registry{Host: u.host, Username: "me", Insecure: true}); err != nil { // without it the password stays
		t.Fatal(err)
	}
	if err := s.TestConnection(ctx, app.Registry{Host: u.host, Username: "me"}); err != nil {
		t.Errorf("greeted with the password that is known: %v", err)
	}
	if err := s.TestConnection(ctx, app.Registry{Host: u.host, Username: "me", Mirror: u.URL}); err == nil {
		t.Error("the password is sent to another server")
	}
	if err := newBrain(t, dir).pull(ctx, image); err != nil {
		t.Errorf("after a restart: %v", err)
	}
}

func TestNoImageIsAllowedWhileTheListIsDamaged(t *testing.T) {
	db := &table.Memory{}
	_ = db.Write(table.Batch{"allowed-images/patterns": []byte("{")})
	s, damaged, err := registry.OpenUpstreams(db)
	if err != nil || damaged == nil || len(s.Allowed()) == 0 {
		t.Fatalf("got %v, %v", damaged, err)
	}
	if err := s.SetAllowed(nil); err != nil || len(s.Allowed()) > 0 {
		t.Errorf("after it was set again: %v, %v", s.Allowed(), err)
	}
}

// Settings that can't be read don't affect the others. If it isn't known which images are allowed,
// there are no new ones.
func TestDamagedSettings(t *testing.T) {
	for row, want := range map[string]string{
		"allowed-images/patterns": "list of allowed images",
		"registries/bad.lan":      "registry bad.lan can't be read",
	} {
		db := &table.Memory{}
		if err := db.Write(table.Batch{row: []byte("3"), "registries/a.lan": []byte(`{"host": "a.lan"}`)}); err != nil {
			t.Fatal(err)
		}

		s, damaged, err := registry.OpenUpstreams(db)
		if err != nil || !strings.Contains(fmt.Sprint(damaged), want) {
			t.Fatalf("%s: got %v, %v, want %q", row, damaged, err, want)
		}
		if len(s.List()) != 1 {
			t.Errorf("%s: the good registry is lost: %v", row, s.List())
		}
		if restricted := len(s.Allowed()) > 0; restricted != strings.Contains(want, "allowed images") {
			t.Errorf("%s: the allowed images are %q", row, s.Allowed())
		}
	}
}

// Logins are deleted with their owner, and undo restores the previous login.
func TestImageLogins(t *testing.T) {
	dir := t.TempDir()
	s := openUpstreams(t, dir)
	has := func(owner string) bool {
		rows, err := settingsOf(dir).Rows("registry-logins")
		return err == nil && strings.Contains(fmt.Sprintf("%s", rows), `"`+owner+`"`)
	}

	me := app.PullCredentials{Username: "me", Password: "s3cret"}
	undo, err := s.SetLogin("app web", "r.lan/web:1", me)
	if err != nil || !has("app web") {
		t.Fatalf("set: %v", err)
	}
	if err := undo(); err != nil || has("app web") {
		t.Errorf("undone: %v", err)
	}

	for _, owner := range []string{"app web", "task web", "schedule web"} {
		if _, err := s.SetLogin(owner, "r.lan/web:1", me); err != nil {
			t.Fatal(err)
		}
	}

	if err := s.DeleteLogins("app web"); err != nil || has("app web") || !has("task web") {
		t.Errorf("forgotten: %v", err)
	}
	if err := s.PruneLogins(func(owner string) bool { return false }); err != nil || !has("task web") {
		t.Errorf("one whose owner may not exist yet is forgotten: %v", err)
	}
	if _, err := s.SetLogin("app x", "Nix", me); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("no image: %v", err)
	}
}

func TestAllowedImages(t *testing.T) {
	b := newBrain(t, t.TempDir())
	if err := b.upstreams.SetAllowed([]string{"["}); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("a bad pattern: %v", err)
	}
	if err := b.upstreams.SetAllowed([]string{"r.lan/team/*", "cluster/**", "nginx"}); err != nil {
		t.Fatal(err)
	}

	for image, may := range map[string]bool{
		"r.lan/team/web:1": true, "r.lan/team/a/b": false, "r.lan/other/web": false,
		"cluster/a/b/c": true, "nginx:1": true, "docker.io/library/nginx": true,
		"evil.lan/r.lan/team/web": false, "nginx.evil.lan/x": false, "cluster.evil/x": false,
	} {
		_, err := b.Resolve(contextFor(t, 10*time.Second), image, "", app.PullCredentials{})
		if refused := err != nil && strings.Contains(err.Error(), "may not run here"); refused == may {
			t.Errorf("%s: %v, want that it may run: %v", image, err, may)
		}
	}
}

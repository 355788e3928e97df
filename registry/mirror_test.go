package registry_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

// A mirror is tried first. Images that it lacks come from the registry itself, as does
// everything while the mirror is down. The registry never gets the mirror's password.
func TestMirrors(t *testing.T) {
	u := newTestRegistry(t)
	m := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	ctx := contextFor(t, time.Minute)
	m.setHandler(basicAuth)

	u.setHandler(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Header.Get("Authorization") != "" {
			t.Error("the registry is sent the mirror's password")
		}
		next.ServeHTTP(w, r)
	})

	if err := b.upstreams.Put(app.Registry{Host: u.host, Mirror: m.URL, Username: "me", Password: "s3cret"}); err != nil {
		t.Fatal(err)
	}

	only, _, size := u.push(t, "team/only:1", 300_000, 2)
	both, img, _ := u.push(t, "team/both:1", 300_000, 2)
	late, lateImg, _ := u.push(t, "team/late:1", 300_000, 2)
	m.setHandler(func(w http.ResponseWriter, r *http.Request, next http.Handler) { next.ServeHTTP(w, r) })
	pushImage(t, m.host+"/team/both:1", img)
	pushImage(t, m.host+"/team/late:1", lateImg)
	m.setHandler(basicAuth)

	pulls := func(image string, fromMirror, fromRegistry int64) {
		t.Helper()
		u.blobs.Store(0)
		m.blobs.Store(0)
		if err := b.pull(ctx, image); err != nil {
			t.Fatalf("%s: %v", image, err)
		}
		if gotM, gotU := m.blobs.Load() >= size/2, u.blobs.Load() >= size/2; gotM != (fromMirror > 0) || gotU != (fromRegistry > 0) {
			t.Errorf("%s: %d bytes came from the mirror and %d from the registry", image, m.blobs.Load(), u.blobs.Load())
		}
	}

	pulls(both, 1, 0)
	pulls(only, 0, 1)
	m.CloseClientConnections()
	m.Close()
	pulls(late, 0, 1)

	none := strings.Replace(late, "late", "none", 1)
	err := b.pull(ctx, none)
	for _, want := range []string{"the mirror " + m.URL + " refuses connections", "registry " + u.host + " has no such image or tag"} {
		if !errors.Is(err, app.ErrImageUnavailable) || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// A registry that accepts connections but never responds causes a clear error, and such a
// mirror times out early enough to fall back to its registry.
func TestRegistryThatDoesNotAnswer(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	u := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	ctx, cancel := context.WithTimeout(asAdmin(t), time.Second)
	defer cancel()
	_, err = b.Resolve(ctx, silent.Addr().String()+"/web:1", "", app.PullCredentials{})
	if want := "did not respond in time"; !errors.Is(err, app.ErrImageUnavailable) || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}

	image, _, _ := u.push(t, "team/web:1", 10_000, 1)
	if err := b.upstreams.Put(app.Registry{Host: u.host, Mirror: "http://" + silent.Addr().String()}); err != nil {
		t.Fatal(err)
	}
	if err := b.pull(contextFor(t, time.Minute), image); err != nil {
		t.Errorf("with a mirror that says nothing: %v", err)
	}
}

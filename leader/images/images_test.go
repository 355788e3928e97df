package images

import (
	"errors"
	"io"
	"log"
	"log/slog"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	ggcr "github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/app"
	"lattice/registry"
	"lattice/scheduler"
	"lattice/store/storetest"
)

// An image is pinned with its configuration, and is in use as long as an app has it.
func TestPin(t *testing.T) {
	upstream := httptest.NewServer(ggcr.New(ggcr.Logger(log.New(io.Discard, "", 0))))
	defer upstream.Close()

	host := strings.TrimPrefix(upstream.URL, "http://")
	ref, err1 := name.ParseReference(host + "/db:1")
	image, err2 := mutate.Config(empty.Image, v1.Config{Volumes: map[string]struct{}{"/data": {}}})
	if err := errors.Join(err1, err2, remote.Write(ref, image)); err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	quiet := slog.New(slog.DiscardHandler)
	ctx := app.WithPrincipal(t.Context(), app.AdminToken())
	noCells := func() ([]app.Cell, <-chan struct{}) { return nil, nil }
	sched, err1 := scheduler.New(scheduler.Config{Store: storetest.Open(t), Members: noCells, Log: quiet})
	upstreams, _, err2 := registry.OpenUpstreams(storetest.Open(t))
	if err := errors.Join(err1, err2, upstreams.Put(app.Registry{Host: host, PlainHTTP: true})); err != nil {
		t.Fatal(err)
	}

	bundled := map[string]func() (io.ReadCloser, error){"lattice/hello": nil}
	storage, err := registry.OpenStorage(registry.StorageConfig{Dir: filepath.Join(dir, "images"), Log: quiet})
	if err != nil {
		t.Fatal(err)
	}
	defer storage.Close()

	m, err := Open(registry.Config{Storage: storage, Store: storetest.Open(t), Upstreams: upstreams, Log: quiet}, sched, bundled)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Registry.Close()

	if a, _, err := m.Pin(ctx, OwnerApp+"hello", app.App{Spec: app.Spec{Image: "lattice/hello:latest", Digest: "any"}}); err != nil ||
		a.Digest != "" {
		t.Errorf("a bundled image has the digest %q, %v", a.Digest, err)
	}

	a, _, err := m.Pin(ctx, OwnerApp+"db", app.App{Name: "db", Spec: app.Spec{Image: ref.String()}}.WithDefaults())
	if want, _ := image.Digest(); err != nil || a.Digest != want.String() {
		t.Fatalf("got the digest %q, %v, want %s", a.Digest, err, want)
	}
	if a, err = m.WithConfig(ctx, a); err != nil || !slices.Equal(a.ImageVolumes, []string{"/data"}) {
		t.Errorf("got the volumes %q, %v", a.ImageVolumes, err)
	}
	if _, err := sched.Create(ctx, a); err != nil {
		t.Fatal(err)
	}
	if users := m.imagesInUse()[registry.ImageKey(a.Image, a.Digest)]; !slices.Equal(users, []string{"db"}) {
		t.Errorf("the image is used by %q", users)
	}

	a.Digest = "sha256:" + strings.Repeat("0", 64)
	if _, err := m.WithConfig(ctx, a); err == nil {
		t.Error("an image whose configuration can't be read would run without its volumes")
	}
}

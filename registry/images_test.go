package registry_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	memory "github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/app"
	"lattice/internal/diskspace"
	"lattice/registry"
)

// A testRegistry is an upstream registry on loopback. Tests can change its responses with
// setHandler.
type testRegistry struct {
	*httptest.Server
	host    string
	handler atomic.Pointer[func(w http.ResponseWriter, r *http.Request, next http.Handler)]
	blobs   atomic.Int64 // bytes of blobs that left it
}

func newTestRegistry(t *testing.T) *testRegistry {
	t.Helper()
	u := &testRegistry{}
	inner := memory.New(memory.Logger(slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)))
	u.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/blobs/") {
			w = countingWriter{w, &u.blobs}
		}
		if f := u.handler.Load(); f != nil {
			(*f)(w, r, inner)
			return
		}
		inner.ServeHTTP(w, r)
	}))
	t.Cleanup(u.Close)
	u.host = strings.TrimPrefix(u.URL, "http://")
	return u
}

type countingWriter struct {
	http.ResponseWriter
	n *atomic.Int64
}

func (c countingWriter) Write(b []byte) (int, error) {
	n, err := c.ResponseWriter.Write(b)
	c.n.Add(int64(n))
	return n, err
}

func (c countingWriter) Unwrap() http.ResponseWriter { return c.ResponseWriter }

func (u *testRegistry) setHandler(f func(w http.ResponseWriter, r *http.Request, next http.Handler)) {
	u.handler.Store(&f)
}

// push pushes a random image and returns its name and size.
func (u *testRegistry) push(t *testing.T, repo string, bytes, layers int64) (image string, img v1.Image, size int64) {
	t.Helper()
	img, err := random.Image(bytes, layers)
	if err != nil {
		t.Fatal(err)
	}

	image = u.host + "/" + repo
	pushImage(t, image, img)
	ls, err := img.Layers()
	if err != nil {
		t.Fatal(err)
	}

	config, err := img.RawConfigFile()
	if err != nil {
		t.Fatal(err)
	}

	size = int64(len(config))
	for _, l := range ls {
		n, err := l.Size()
		if err != nil {
			t.Fatal(err)
		}
		size += n
	}
	return image, img, size
}

func pushImage(t *testing.T, image string, img v1.Image) {
	t.Helper()
	ref, err := name.ParseReference(image)
	if err != nil {
		t.Fatal(err)
	}
	if err := remote.Write(ref, img); err != nil {
		t.Fatalf("push %s: %v", image, err)
	}
}

// A testBrain is a Registry served on loopback.
type testBrain struct {
	*registry.Registry
	upstreams *registry.Upstreams
	host      string
	dir       string
	disk      *diskspace.Keeper
	offLimits sync.Map            // addresses to which no project may connect
	quotas    sync.Map            // MiB for images, by project
	forks     sync.Map            // *app.Fork, by project
	inUse     map[string][]string // by registry.ImageKey
}

func newBrain(t *testing.T, dir string) *testBrain {
	t.Helper()
	disk := diskspace.NewKeeper(85)
	storage := openStorage(t, registry.StorageConfig{Dir: dir, Disk: disk})
	b := newLeader(t, dir, storage, storeOf(t, dir))
	b.disk = disk
	return b
}

// newLeader begins a term.
func newLeader(t *testing.T, dir string, storage *registry.Storage, st registry.Store) *testBrain {
	t.Helper()
	b := &testBrain{dir: dir, inUse: map[string][]string{}}
	var err error
	if b.upstreams, _, err = registry.OpenUpstreams(settingsOf(dir)); err != nil {
		t.Fatal(err)
	}

	b.Registry, err = registry.Open(registry.Config{
		Storage: storage, Store: st, Upstreams: b.upstreams, Log: slog.New(slog.DiscardHandler),
		Authenticate: func(r *http.Request) (registry.Caller, error) {
			who := registry.Caller{Cell: r.Header.Get("X-Test-Cell")}
			if text := r.Header.Get("X-Test-Caller"); text != "" {
				return who, json.Unmarshal([]byte(text), &who)
			}
			who.Principal = app.AdminToken()
			if who.Cell != "" {
				who.Principal = app.Principal{Role: app.RoleCell}
			}
			return who, nil
		},
		CheckDestination: func(_, _ string, to netip.AddrPort) error {
			if _, closed := b.offLimits.Load(to.String()); closed {
				return app.Forbidden("%v is off limits", to)
			}
			return nil
		},
		Peers: func(cells []string) (at []string) {
			for _, c := range cells {
				at = append(at, c+":7947")
			}
			return at
		},
		MaxAge: time.Hour,
		InUse:  func() map[string][]string { return b.inUse },
		Project: func(name string) app.Project {
			p := app.Project{Name: name}
			if mb, ok := b.quotas.Load(name); ok {
				p.Quota.ImageMB = new(mb.(int))
			}
			if f, ok := b.forks.Load(name); ok {
				p.Fork = f.(*app.Fork)
			}
			return p
		},
	})
	if err != nil {
		t.Fatal(err)
	}

	srv := httptest.NewServer(b.Registry)
	t.Cleanup(func() {
		srv.Close()
		if err := b.Registry.Close(); err != nil {
			t.Error(err)
		}
	})
	b.host = strings.TrimPrefix(srv.URL, "http://")
	return b
}

// firstLayer returns the first layer of an image, its digest, and the image's repository
// in a Registry.
func firstLayer(t *testing.T, image string, img v1.Image) (layer v1.Layer, dgst v1.Hash, path string) {
	t.Helper()
	layers, err := img.Layers()
	if err != nil {
		t.Fatal(err)
	}
	if dgst, err = layers[0].Digest(); err != nil {
		t.Fatal(err)
	}
	if path, err = registry.LocalRepo(image); err != nil {
		t.Fatal(err)
	}
	return layers[0], dgst, path
}

// pull downloads an image through the brain by digest, as a cell does, and verifies all
// digests.
func (b *testBrain) pull(ctx context.Context, image string) error {
	dgst, err := b.Resolve(ctx, image, "", app.PullCredentialsFromContext(ctx))
	if err != nil {
		return err
	}

	path, err := registry.LocalRepo(image)
	if err != nil {
		return err
	}

	ref, err := name.NewDigest(b.host + "/" + path + "@" + dgst)
	if err != nil {
		return err
	}

	img, err := remote.Image(ref, remote.WithContext(ctx), remote.WithPlatform(v1.Platform{OS: "linux", Architecture: "amd64"}))
	if err != nil {
		return err
	}

	ls, err := img.Layers()
	if err != nil {
		return err
	}

	for _, l := range ls {
		rc, err := l.Compressed()
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, rc) // which verifies
		if err = errors.Join(err, rc.Close()); err != nil {
			return err
		}
	}

	_, err = img.RawConfigFile()
	return err
}

func contextFor(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// onlyBlobs applies f to requests for blobs only.
func onlyBlobs(f func(w http.ResponseWriter, r *http.Request, next http.Handler)) func(http.ResponseWriter, *http.Request, http.Handler) {
	return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/blobs/") {
			f(w, r, next)
			return
		}
		next.ServeHTTP(w, r)
	}
}

// cutAfter sends the response of next but closes the connection after n bytes.
func cutAfter(w http.ResponseWriter, r *http.Request, next http.Handler, n int) {
	rec := httptest.NewRecorder()
	next.ServeHTTP(rec, r)
	maps.Copy(w.Header(), rec.Header())

	body := rec.Body.Bytes()
	w.Header().Set("Content-Length", fmt.Sprint(len(body)))
	w.WriteHeader(rec.Code)
	if n >= len(body) {
		_, _ = w.Write(body)
		return
	}

	_, _ = w.Write(body[:n])
	_ = http.NewResponseController(w).Flush()
	panic(http.ErrAbortHandler)
}

// basicAuth accepts only user me with password s3cret.
func basicAuth(w http.ResponseWriter, r *http.Request, next http.Handler) {
	if user, password, _ := r.BasicAuth(); user != "me" || password != "s3cret" {
		w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	next.ServeHTTP(w, r)
}

package containerd_test

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"lattice/cells"
	"lattice/cells/containerd"
	"lattice/test/tier"
)

// damages are what can happen to a file. Each returns its new content.
var damages = map[string]func([]byte) []byte{
	"empty":     func([]byte) []byte { return nil },
	"truncated": func(b []byte) []byte { return b[:min(len(b)/2, 10000)] },
	"garbage":   func(b []byte) []byte { return bytes.Repeat([]byte{0xa5}, len(b)) },
}

// damageFiles changes all files below root that match the patterns, each of which must match some.
func damageFiles(t *testing.T, root string, change func([]byte) []byte, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		files := must(filepath.Glob(filepath.Join(root, pattern)))
		if len(files) == 0 {
			t.Fatalf("there is no %s", pattern)
		}
		for _, file := range files {
			if err := os.WriteFile(file, change(must(os.ReadFile(file))), 0); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// runOnce opens a runtime, runs a container of the image to its end, and closes the runtime.
func runOnce(t *testing.T, cfg containerd.Config, image string) {
	t.Helper()
	r, err := containerd.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := errors.Join(r.Remove(t.Context(), "once"), r.Close()); err != nil {
			t.Error(err)
		}
	}()

	img, err := r.Pull(t.Context(), image, nil)
	if err != nil {
		t.Fatal(err)
	}

	start(t, r, "once", func(s *cells.Spec) { s.Image = img.Name }, "exit", "7")
	if e := wait(t, r, "once"); e.Code != 7 {
		t.Errorf("got %+v, want the exit code 7", e)
	}
}

const (
	unpackedProgram = "*.overlayfs/snapshots/*/fs/bin/app"
	blobs           = "*.content/blobs/sha256/*"
)

func TestDamagedImagesAreReplaced(t *testing.T) {
	tier.Integration(t)
	host, _ := registry(t)
	img := must(testImage())
	push(t, host+"/web:1", img)
	pinned := host + "/web@" + must(img.Digest()).String()
	layer := "*.content/blobs/sha256/" + must(must(img.Layers())[0].Digest()).Hex
	cfg := config(t)
	runOnce(t, cfg, pinned)

	for _, tt := range []struct {
		damage string
		files  []string
	}{
		{"empty", []string{unpackedProgram}},
		{"garbage", []string{unpackedProgram, layer}},
		{"truncated", []string{blobs}},
		{"empty", []string{"*.bolt/meta.db"}},
		{"truncated", []string{"*.bolt/meta.db"}},
		{"garbage", []string{"*.overlayfs/metadata.db"}},
	} {
		t.Log(tt)
		damageFiles(t, cfg.Root, damages[tt.damage], tt.files...)
		runOnce(t, cfg, pinned)
	}
}

// An older layer may be empty, and nothing shows it. It is unpacked again without the registry, but not under a container.
func TestOldLayersAreUnpackedAgain(t *testing.T) {
	tier.Integration(t)
	host, stop := registry(t)
	img := must(testImage())
	push(t, host+"/web:1", img)
	pinned := host + "/web@" + must(img.Digest()).String()
	cfg := config(t)
	r := open(t, cfg)
	use := func(s *cells.Spec) { s.Image = must(r.Pull(t.Context(), pinned, nil)).Name }
	start(t, r, "old", use, "exit", "0")
	wait(t, r, "old")
	stop()
	if err := r.RemoveFingerprints(t.Context()); err != nil {
		t.Fatal(err)
	}

	start(t, r, "beside", use, "exit", "0")
	wait(t, r, "beside")
	if err := errors.Join(r.Remove(t.Context(), "old"), r.Remove(t.Context(), "beside")); err != nil {
		t.Fatal(err)
	}

	damageFiles(t, cfg.Root, damages["empty"], unpackedProgram)
	start(t, r, "new", use, "exit", "7")
	if e := wait(t, r, "new"); e.Code != 7 {
		t.Errorf("got %+v, want the exit code 7", e)
	}
}

// A spoiler is a registry that sends zeros for large blobs while it is on.
type spoiler struct{ on atomic.Bool }

func (s *spoiler) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := directRegistry{}.RoundTrip(r)
	if err == nil && s.on.Load() && r.Method == http.MethodGet && resp.ContentLength > 100_000 {
		resp.Body.Close()
		resp.Body = io.NopCloser(strings.NewReader(strings.Repeat("\x00", int(resp.ContentLength))))
	}
	return resp, err
}

func TestWrongDownloadIsNotResumed(t *testing.T) {
	tier.Integration(t)
	host, _ := registry(t)
	push(t, host+"/web:1", must(testImage()))
	cfg := config(t)
	via := &spoiler{}
	cfg.Registry = func() (*url.URL, http.RoundTripper) { return &url.URL{Scheme: "http", Host: "brain.invalid"}, via }

	r := open(t, cfg)
	for _, spoiled := range []bool{true, false} {
		via.on.Store(spoiled)
		if _, err := r.Pull(t.Context(), host+"/web:1", nil); (err != nil) != spoiled {
			t.Errorf("with a spoiled layer: %t: got %v", spoiled, err)
		}
	}
}

// A full disk can leave the database of the snapshotter that isn't used empty.
func TestUnusedDatabaseCostsNoImages(t *testing.T) {
	tier.Integration(t)
	host, stop := registry(t)
	push(t, host+"/web:1", must(testImage()))
	cfg := config(t)
	runOnce(t, cfg, host+"/web:1")
	stop()
	if err := os.WriteFile(filepath.Join(cfg.Root, "io.containerd.snapshotter.v1.native", "metadata.db"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	runOnce(t, cfg, host+"/web:1")
}

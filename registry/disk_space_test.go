package registry_test

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/opencontainers/go-digest"

	"lattice/app"
	"lattice/internal/diskspace"
	"lattice/internal/diskspace/disktest"
	"lattice/registry"
	"lattice/registry/archive"
)

func randomImage(t *testing.T, layerMB, layers int64) (v1.Image, string) {
	t.Helper()
	img, err := random.Image(layerMB<<20, layers)
	if err != nil {
		t.Fatal(err)
	}

	d, err := img.Digest()
	if err != nil {
		t.Fatal(err)
	}
	return img, d.String()
}

func TestAFullDiskOnlyCostsImagesThatNothingNeeds(t *testing.T) {
	b := newBrain(t, disktest.New(t, 20))
	push := func(as string) string {
		img, dgst := randomImage(t, 3, 1)
		pushImage(t, b.host+"/web"+strings.Replace(as, "DIGEST", dgst, 1), img)
		return dgst
	}

	revision := push(":latest")
	b.inUse[registry.ImageKey("cluster/web", revision)] = []string{"web"}
	unused := push(":latest")
	want := map[string]bool{revision: true, push(":latest"): true, push(":v1"): true, push("@DIGEST"): true}
	want[push(":v2")] = true // it only fits without the unused one
	if err := b.disk.Need(asAdmin(t), b.dir, 6<<20); !errors.Is(err, diskspace.ErrFull) {
		t.Errorf("more room: got %v", err)
	}

	all, err := b.List(asAdmin(t))
	for _, i := range all {
		if !want[i.Digest] || i.Partial {
			t.Errorf("got %+v; %s is unused", i, unused)
		}
	}

	if err != nil || len(all) != len(want) {
		t.Errorf("got %d images and %v, want %d", len(all), err, len(want))
	}
}

func TestAPushThatDoesNotFitIsRefusedAtOnce(t *testing.T) {
	b := newBrain(t, disktest.New(t, 20))
	push := func(img v1.Image, repo string) (sent int64, err error) {
		file := filepath.Join(t.TempDir(), "image.tar")
		if err := tarball.WriteToFile(file, name.MustParseReference("web"), img); err != nil {
			t.Fatal(err)
		}

		a, err := archive.Open(file, "")
		if err != nil {
			t.Fatal(err)
		}

		_, err = a.Push(asAdmin(t), archive.Remote{
			Host: b.host, Repo: repo, Transport: http.DefaultTransport, Progress: func(done, _ int64) { sent = done },
		})
		return sent, err
	}

	fits, _ := randomImage(t, 12, 1)
	for _, repo := range []string{"web:1", "web:2"} { // the second time, nothing is missing
		if _, err := push(fits, repo); err != nil {
			t.Fatal(err)
		}
	}

	large, _ := randomImage(t, 9, 1)
	sent, err := push(large, "web:3")
	if !errors.Is(err, app.ErrDiskFull) || !strings.Contains(err.Error(), "10 MiB are needed") || sent > 1<<20 {
		t.Errorf("got %v after %d bytes", err, sent)
	}
}

func TestLayersOfARefusedPushAreDeleted(t *testing.T) {
	b := newBrain(t, disktest.New(t, 20))
	first := strings.Repeat("x", 10<<20)
	b.upload(t, b.startUpload(t), first)
	if got := b.upload(t, b.startUpload(t), first+"y"); got != http.StatusInsufficientStorage || b.blob(t, first).Code != http.StatusOK {
		t.Fatalf("the second layer: got %d", got)
	}
	if err := b.disk.Need(asAdmin(t), b.dir, 18<<20); err != nil {
		t.Error(err)
	}
}

func TestALayerThatAPushHasFoundIsKept(t *testing.T) {
	dir := t.TempDir()
	b := newBrain(t, dir)
	b.upload(t, b.startUpload(t), "base")
	b = newBrain(t, dir) // which knows of no push
	b.send(t, http.MethodHead, "/v2/shop/web/blobs/"+digest.FromString("base").String(), nil)
	if _, err := b.Prune(asAdmin(t), registry.PruneOptions{}); err != nil || b.blob(t, "base").Code != http.StatusOK {
		t.Errorf("got %v, and %d for the layer", err, b.blob(t, "base").Code)
	}
}

func TestUnfinishedUploadsAreDeleted(t *testing.T) {
	dir := t.TempDir()
	b := newBrain(t, dir)
	uploads := func() []string {
		files, _ := filepath.Glob(filepath.Join(b.dir, "*/docker/registry/v2/repositories/shop/web/_uploads/*/data"))
		return files
	}

	b.startUpload(t)
	old := time.Now().Add(-time.Hour)
	if err := os.Chtimes(uploads()[0], old, old); err != nil {
		t.Fatal(err)
	}

	b.startUpload(t)
	if _, err := b.Prune(asAdmin(t), registry.PruneOptions{}); err != nil || len(uploads()) != 1 {
		t.Errorf("got %v and %q, want only the recent upload", err, uploads())
	}

	b = newBrain(t, dir)
	if len(uploads()) != 0 {
		t.Errorf("after a restart: got %q", uploads())
	}
}

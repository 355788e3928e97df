package registry_test

import (
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/app"
	"lattice/internal/table"
	"lattice/registry"
	"lattice/store"
	"lattice/store/storetest"
)

// stores has the *store.Store for each directory of a testBrain.
var stores sync.Map

// storeOf returns the store of the brains that are started in dir, one after another.
func storeOf(t *testing.T, dir string) *store.Store {
	if _, ok := stores.Load(dir); !ok {
		stores.Store(dir, storetest.Open(t))
	}
	st, _ := stores.Load(dir)
	return st.(*store.Store)
}

func openStorage(t *testing.T, cfg registry.StorageConfig) *registry.Storage {
	t.Helper()
	cfg.Log = slog.New(slog.DiscardHandler)
	s, err := registry.OpenStorage(cfg)
	must(t, err)
	t.Cleanup(func() { must(t, s.Close()) })
	return s
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// tryPush pushes a new image, without retries.
func (b *testBrain) tryPush(t *testing.T, image string) (v1.Image, error) {
	t.Helper()
	img, err1 := random.Image(300_000, 2)
	ref, err2 := name.ParseReference(b.host + "/" + image)
	must(t, err1, err2)
	return img, remote.Write(ref, img, remote.WithRetryStatusCodes(), remote.WithRetryBackoff(remote.Backoff{Steps: 1}))
}

// pushNew pushes a new image, and returns its digest.
func (b *testBrain) pushNew(t *testing.T, image string) string {
	t.Helper()
	img, err := b.tryPush(t, image)
	must(t, err)
	dgst, err := img.Digest()
	must(t, err)
	return dgst.String()
}

// wantImage checks that a name stands for a digest, and that a cell can pull it.
func (b *testBrain) wantImage(t *testing.T, image, dgst string) {
	t.Helper()
	if got, err := b.Resolve(asAdmin(t), image, "", app.PullCredentials{}); got != dgst {
		t.Fatalf("%s: got %q, %v, want %q", image, got, err, dgst)
	}
	if dgst != "" {
		must(t, b.pull(asAdmin(t), image))
	}
}

func TestImagesOutliveTheirRecords(t *testing.T) {
	for name, harm := range map[string]func(t *testing.T, dir string){
		"a new store, as after an upgrade": func(_ *testing.T, dir string) { stores.Delete(dir) },
		"damaged rows": func(t *testing.T, dir string) {
			for _, kind := range []string{"images", "image-tags"} {
				rows, err := storeOf(t, dir).Rows(kind)
				if err != nil || len(rows) == 0 {
					t.Fatalf("%s has %d rows, %v", kind, len(rows), err)
				}
				for name := range rows {
					must(t, storeOf(t, dir).Write(table.Batch{kind + "/" + name: []byte("{")}))
				}
			}
		},
		"links that a power cut has lost": func(t *testing.T, dir string) {
			must(t, os.RemoveAll(filepath.Join(dir, "storage/docker/registry/v2/repositories")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			b := newBrain(t, dir)
			tags := map[string]string{}
			for _, image := range []string{"shop/web:1", "shop:_manifests", "tags/current:link"} {
				tags["cluster/"+image] = b.pushNew(t, image)
			}

			must(t, b.Close())
			harm(t, dir)
			b = newBrain(t, dir)
			if n := b.prune(t, registry.PruneOptions{}); n != 0 {
				t.Errorf("%d images were deleted", n)
			}

			for image, dgst := range tags {
				b.wantImage(t, image, dgst)
			}
		})
	}
}

func TestPushFailsIfTheStoreDoes(t *testing.T) {
	dir := t.TempDir()
	st, err := store.Open(filepath.Join(t.TempDir(), "brain.db"))
	must(t, err)
	stores.Store(dir, st)
	b := newBrain(t, dir)
	first := b.pushNew(t, "web:1")
	must(t, st.Close())
	if _, err := b.tryPush(t, "web:1"); err == nil || !strings.Contains(err.Error(), "nothing was changed") {
		t.Errorf("got %v", err)
	}
	if _, err := b.Prune(asAdmin(t), registry.PruneOptions{IncludePushed: true}); !errors.Is(err, app.ErrNoLeader) {
		t.Errorf("prune after the term: got %v", err)
	}
	b.wantImage(t, "cluster/web:1", first)
}

func TestMissingImages(t *testing.T) {
	dir, empty := t.TempDir(), t.TempDir()
	b := newBrain(t, dir)
	st := storeOf(t, dir)
	b.pushNew(t, "web:1")
	b.pushNew(t, app.FilesRepo+":1")

	check := func(dir string, want ...string) {
		t.Helper()
		if got, err := registry.MissingImages(dir, st); err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}

	must(t, b.Close(), registry.ForgetMissingImages(dir, st))
	check(dir)
	check(empty, "cluster/web:1", "config files of apps")

	files, missing, err := registry.NamedFiles(empty, st, false)
	if len(files) != 4 || !slices.Equal(missing, []string{"config files of apps"}) {
		t.Errorf("a backup without images needs %q and lacks %q, %v", files, missing, err)
	}

	must(t, registry.ForgetMissingImages(empty, st))
	check(empty)
}

// saveSource stores text under a name.
func (b *testBrain) saveSource(t *testing.T, name, text string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "source.zip")
	must(t, os.WriteFile(file, []byte(text), 0o600), b.SaveSource(asAdmin(t), name, file), os.Remove(file))
}

func (b *testBrain) wantSource(t *testing.T, name, want string) {
	t.Helper()
	f, err := b.OpenSource(asAdmin(t), name)
	must(t, err)
	defer f.Close()
	if got, err := io.ReadAll(f); string(got) != want || b.SourceSize(name) != int64(len(want)) {
		t.Errorf("source %s: got %q, %v, and the size %d", name, got, err, b.SourceSize(name))
	}
}

func TestSources(t *testing.T) {
	dir := t.TempDir()
	ctx := asAdmin(t)
	b := newBrain(t, dir)
	b.saveSource(t, "a", "the code")
	must(t, b.CopySource(ctx, "a", "b"), b.DeleteSource(ctx, "a"), b.DeleteSource(ctx, "a"))
	b.prune(t, registry.PruneOptions{IncludePushed: true})
	b.wantSource(t, "b", "the code")
	if _, err := b.OpenSource(ctx, "a"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a deleted source: got %v", err)
	}

	resp, err := http.Get("http://" + b.host + "/v2/" + app.FilesRepo + "/sources/tags/list")
	must(t, err)
	resp.Body.Close()
	if resp.StatusCode != http.StatusUnauthorized {
		t.Errorf("listing sources: got %s", resp.Status)
	}

	files, err := registry.BackupFiles(dir, false)
	if n := len(slices.DeleteFunc(files, func(f string) bool { return !isBlob(f) })); n != 2 {
		t.Errorf("a backup has %d blobs, %v, want the source and its manifest", n, err)
	}

	must(t, b.DeleteSource(ctx, "b"))
	if left := findFiles(t, dir, isBlob); len(left) > 0 {
		t.Errorf("left on the disk: %q", left)
	}
}

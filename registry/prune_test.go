package registry_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/app"
	"lattice/registry"
	"lattice/test/tier"
)

// A stored image is an image, or an index of others that may be indexes, too.
type stored struct {
	remote.Taggable
	digest v1.Hash
	parts  []*stored
	tagged bool
}

// keep adds s and everything that it consists of.
func (s *stored) keep(all map[*stored]bool) {
	all[s] = true
	for _, p := range s.parts {
		p.keep(all)
	}
}

// TestPruneKeepsImagesWhole stores random graphs of images, of which some are in use: prune deletes
// exactly what doesn't belong to an image that stays, however deep it is inside it.
func TestPruneKeepsImagesWhole(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for seed := range uint64(5) {
		r := rand.New(rand.NewPCG(seed, 0))
		b := newBrain(t, t.TempDir())
		ctx := contextFor(t, time.Minute)
		rule := registry.PruneOptions{IncludePushed: seed%2 == 0}

		repo, err := name.NewRepository(b.host + "/team/web")
		if err != nil {
			t.Fatal(err)
		}

		var all []*stored
		keep := map[*stored]bool{}
		for i := range 16 {
			s := newStored(t, r, all)
			to := name.Reference(repo.Digest(s.digest.String()))
			s.tagged = r.IntN(3) == 0
			if s.tagged {
				to = repo.Tag(fmt.Sprint("v", i))
			}
			if err := put(to, s.Taggable); err != nil {
				t.Fatal(err)
			}

			used := r.IntN(5) == 0
			if used {
				b.inUse[registry.ImageKey(app.ClusterImagePrefix+"team/web", s.digest.String())] = []string{"web"}
			}
			if used || (s.tagged && !rule.IncludePushed) {
				s.keep(keep)
			}
			all = append(all, s)
		}

		if _, err := b.Prune(ctx, rule); err != nil {
			t.Fatal(err)
		}

		for i, s := range all {
			err := read(repo.Digest(s.digest.String()), len(s.parts) > 0)
			if keep[s] != (err == nil) {
				t.Errorf("seed %d: image %d with %d parts: got %v, want it to stay: %v", seed, i, len(s.parts), err, keep[s])
			}
		}
	}
}

// A damaged manifest doesn't keep other images from being deleted, and can be pulled again.
func TestPruneWithDamagedManifest(t *testing.T) {
	dir := t.TempDir()
	u := newTestRegistry(t)
	b := newBrain(t, dir)
	ctx := contextFor(t, time.Minute)
	image, img, _ := u.push(t, "team/web:1", 1000, 1)
	other, _, _ := u.push(t, "team/other:1", 1000, 1)
	if err := errors.Join(b.pull(ctx, image), b.pull(ctx, other)); err != nil {
		t.Fatal(err)
	}

	digest, err := img.Digest()
	if err != nil {
		t.Fatal(err)
	}

	for _, path := range findFiles(t, dir, isBlob) {
		if strings.Contains(path, digest.Hex) {
			if err := os.WriteFile(path, nil, 0o600); err != nil { // as after a power failure
				t.Fatal(err)
			}
		}
	}

	for range 2 { // the layers of the damaged image go with the second
		if _, err := b.Prune(ctx, registry.PruneOptions{}); err != nil {
			t.Fatal(err)
		}
	}

	if left := findFiles(t, dir, isBlob); len(left) > 0 {
		t.Errorf("left on disk: %v", left)
	}
	if err := b.pull(ctx, image); err != nil {
		t.Errorf("the image can't be pulled again: %v", err)
	}
}

// newStored returns a new image, or an index of others.
func newStored(t *testing.T, r *rand.Rand, others []*stored) *stored {
	t.Helper()
	if len(others) < 3 || r.IntN(3) == 0 {
		img, err := random.Image(100, 1)
		if err != nil {
			t.Fatal(err)
		}
		digest, err := img.Digest()
		if err != nil {
			t.Fatal(err)
		}
		return &stored{Taggable: img, digest: digest}
	}

	s := &stored{}
	index := v1.ImageIndex(empty.Index)
	for range 1 + r.IntN(3) {
		p := others[max(r.IntN(len(others)), r.IntN(len(others)))] // rather a late one, for deep graphs
		s.parts = append(s.parts, p)
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add: p.Taggable.(mutate.Appendable), Descriptor: v1.Descriptor{Annotations: map[string]string{"n": fmt.Sprint(r.Uint64())}},
		})
	}

	digest, err := index.Digest()
	if err != nil {
		t.Fatal(err)
	}

	s.Taggable = index
	s.digest = digest
	return s
}

func put(to name.Reference, what remote.Taggable) error {
	if index, ok := what.(v1.ImageIndex); ok {
		return remote.WriteIndex(to, index)
	}
	return remote.Write(to, what.(v1.Image))
}

// read reads a manifest, and the layers of an image.
func read(from name.Reference, index bool) error {
	if index {
		_, err := remote.Index(from)
		return err
	}

	img, err := remote.Image(from)
	if err != nil {
		return err
	}

	layers, err := img.Layers()
	for _, l := range layers {
		rc, openErr := l.Compressed()
		if openErr != nil {
			return openErr
		}
		_, readErr := io.Copy(io.Discard, rc)
		err = errors.Join(err, readErr, rc.Close())
	}
	return err
}

// One version can be deleted without the others.
func TestPruneOneVersion(t *testing.T) {
	b := newBrain(t, t.TempDir())
	r := rand.New(rand.NewPCG(1, 0))
	repo, err := name.NewRepository(b.host + "/team/web")
	if err != nil {
		t.Fatal(err)
	}

	var versions []*stored
	for _, tag := range []string{"v1", "v2"} {
		s := newStored(t, r, nil)
		if err := put(repo.Tag(tag), s.Taggable); err != nil {
			t.Fatal(err)
		}
		versions = append(versions, s)
	}

	rule := registry.PruneOptions{IncludePushed: true, Name: app.ClusterImagePrefix + "team/web", Digest: versions[0].digest.String()}
	if _, err := b.Prune(contextFor(t, time.Minute), rule); err != nil {
		t.Fatal(err)
	}

	for i, gone := range []bool{true, false} {
		if err := read(repo.Tag(fmt.Sprint("v", i+1)), false); (err != nil) != gone {
			t.Errorf("v%d: got %v, want it to be gone: %v", i+1, err, gone)
		}
	}
}

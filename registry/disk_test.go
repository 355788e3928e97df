package registry_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/random"
)

// After any damage, images of other registries are downloaded again, and pushing an image again repairs it.
func TestDamagedImagesAreStoredAgain(t *testing.T) {
	isLink := func(path string) bool { return filepath.Base(path) == "link" }
	isLayer := func(path string) bool {
		info, err := os.Stat(path)
		return isBlob(path) && err == nil && info.Size() > 300_000
	}

	empty := func([]byte) []byte { return nil }
	garbage := func(b []byte) []byte { return bytes.Repeat([]byte{'x'}, len(b)) }
	for _, tt := range []struct {
		name   string
		files  func(string) bool
		damage func([]byte) []byte
		kept   int // blobs that are moved away
	}{
		{"empty links", isLink, empty, 0},
		{"empty blobs", isBlob, empty, 6},
		{"truncated layers", isLayer, func(b []byte) []byte { return b[:len(b)-1] }, 2},
		{"garbage in layers", isLayer, garbage, 2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			ctx := contextFor(t, time.Minute)
			dir := t.TempDir()
			cached, _, _ := newTestRegistry(t).push(t, "web", 400_000, 1)

			pushed, err := random.Image(400_000, 1)
			if err != nil {
				t.Fatal(err)
			}

			use := func() {
				t.Helper()
				b := newBrain(t, dir)
				pushImage(t, b.host+"/shop:1", pushed)

				for _, image := range []string{cached, "cluster/shop:1"} {
					if err := b.pull(ctx, image); err != nil {
						t.Fatalf("pull %s: %v", image, err)
					}
				}

				if err := b.Close(); err != nil {
					t.Fatal(err)
				}
			}

			use()
			for _, file := range findFiles(t, dir, tt.files) {
				content, err := os.ReadFile(file)
				if err == nil {
					err = os.WriteFile(file, tt.damage(content), 0)
				}
				if err != nil {
					t.Fatal(err)
				}
			}

			use()
			if kept, _ := filepath.Glob(filepath.Join(dir, "damaged", "*")); len(kept) != tt.kept {
				t.Errorf("%d damaged blobs were kept, want %d", len(kept), tt.kept)
			}
		})
	}
}

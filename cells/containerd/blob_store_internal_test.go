package containerd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

func TestBlobStoreRecoversFromItsFirstError(t *testing.T) {
	root := t.TempDir()
	store, err := local.NewStore(root)
	if err != nil {
		t.Fatal(err)
	}

	write := func() error {
		blob := ocispec.Descriptor{Digest: digest.FromString("blob"), Size: 4}
		return content.WriteBlob(t.Context(), blobStore{store, root}, "ref", strings.NewReader("blob"), blob)
	}

	obstacle := filepath.Join(root, "ingest")
	if err := os.WriteFile(obstacle, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if write() == nil {
		t.Fatal("a blob was written without a directory for it")
	}
	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	if err := write(); err != nil {
		t.Errorf("once the directory can be created: %v", err)
	}
}

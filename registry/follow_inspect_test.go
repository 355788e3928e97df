package registry

import (
	"slices"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

func TestManifestsFor(t *testing.T) {
	for _, tt := range []struct{ index, cells, want string }{
		{"amd64 386 arm64 unknown", "linux/amd64", "amd64"},
		{"386 arm64", "linux/amd64", "386"},
		{"amd64 amd64/v3 arm64/v8 arm/v7", "linux/amd64 linux/arm64", "amd64 amd64/v3 arm64/v8"},
		{"amd64 arm64 unknown", "", "amd64 arm64"},
		{"amd64", "linux/arm64", ""},
	} {
		var index []ocispec.Descriptor
		var want []string
		for name := range strings.FieldsSeq(tt.index) {
			arch, variant, _ := strings.Cut(name, "/")
			d := digest.FromString(name)
			index = append(index, ocispec.Descriptor{Digest: d, Platform: &ocispec.Platform{Architecture: arch, Variant: variant}})
			if slices.Contains(strings.Fields(tt.want), name) {
				want = append(want, d.String())
			}
		}

		slices.Sort(want)
		if got := manifestsFor(index, strings.Fields(tt.cells)); !slices.Equal(got, want) {
			t.Errorf("%s on %q: got %v, want those of %q", tt.index, tt.cells, got, tt.want)
		}
	}
}

package registry_test

import (
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"lattice/app"
)

func TestImagePlatforms(t *testing.T) {
	up := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	image := func(arch, variant string) v1.Image {
		img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: arch, Variant: variant})
		if err != nil {
			t.Fatal(err)
		}
		return img
	}

	entry := func(system, arch, variant string) mutate.IndexAddendum {
		p := v1.Platform{OS: system, Architecture: arch, Variant: variant}
		return mutate.IndexAddendum{Add: image(arch, variant), Descriptor: v1.Descriptor{Platform: &p}}
	}

	index := func(entries ...mutate.IndexAddendum) v1.ImageIndex {
		return mutate.AppendManifests(empty.Index, entries...)
	}
	both := index(entry("linux", "arm64", "v8"), entry("unknown", "unknown", ""), entry("linux", "amd64", ""), entry("linux", "arm", "v7"))
	for _, tt := range []struct {
		name  string
		image remote.Taggable
		want  string
	}{
		{"single", image("aarch64", ""), "linux/arm64"},
		{"silent", image("", ""), ""},
		{"index", both, "linux/amd64 linux/arm/v7 linux/arm64"},
		{"nested", index(mutate.IndexAddendum{Add: both}), "linux/amd64 linux/arm/v7 linux/arm64"},
		{"unlabelled", index(mutate.IndexAddendum{Add: image("arm64", "")}), "linux/arm64"},
		{"malformed", index(entry("linux", "\x1b[2J", ""), entry("windows", "amd64", "")), "windows/amd64"},
	} {
		for host, prefix := range map[string]string{up.host: up.host + "/", b.host: app.ClusterImagePrefix} {
			ref, err := name.ParseReference(host + "/" + tt.name)
			if err == nil {
				err = remote.Push(ref, tt.image)
			}
			if err != nil {
				t.Fatal(err)
			}

			dgst, err := b.Resolve(asAdmin(t), prefix+tt.name, "", app.PullCredentials{})
			if err != nil {
				t.Fatal(err)
			}

			got, err := b.ImagePlatforms(asAdmin(t), prefix+tt.name, dgst, "", app.PullCredentials{})
			if err != nil || strings.Join(got, " ") != tt.want {
				t.Errorf("%s: got %q, %v, want %q", prefix+tt.name, got, err, tt.want)
			}
		}
	}

	// An index may be pushed with only some of its images.
	pushImage(t, b.host+"/partial:amd64", image("amd64", ""))
	ref, err := name.ParseReference(b.host + "/partial")
	if err == nil {
		err = remote.Put(ref, onlyManifest{both})
	}
	if err != nil {
		t.Fatal(err)
	}
	dgst, _ := both.Digest()
	got, err := b.ImagePlatforms(asAdmin(t), "cluster/partial", dgst.String(), "", app.PullCredentials{})
	if err != nil || strings.Join(got, " ") != "linux/amd64" {
		t.Errorf("a partial push: got %q, %v", got, err)
	}
}

// onlyManifest keeps the library from pushing what a manifest refers to.
type onlyManifest struct{ index v1.ImageIndex }

func (m onlyManifest) RawManifest() ([]byte, error)        { return m.index.RawManifest() }
func (m onlyManifest) MediaType() (types.MediaType, error) { return m.index.MediaType() }

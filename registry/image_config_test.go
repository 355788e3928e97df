package registry_test

import (
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/app"
)

// The configuration of an image is found through its index, and without its registry once it was read.
func TestImageConfig(t *testing.T) {
	up := newTestRegistry(t)
	b := newBrain(t, t.TempDir())
	of := func(volumes ...string) v1.Image {
		c := v1.Config{Volumes: map[string]struct{}{}}
		for _, at := range volumes {
			c.Volumes[at] = struct{}{}
		}
		img, err := mutate.Config(empty.Image, c)
		if err != nil {
			t.Fatal(err)
		}
		return img
	}

	db := of("/var/lib/db/", "log", "/log")
	file, err := db.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}

	file.Config.Shell = []string{"/bin/bash", "-c"}
	file.Config.Healthcheck = &v1.HealthConfig{Test: []string{"CMD-SHELL", "db ping"}, Interval: time.Minute, Retries: 2}
	if db, err = mutate.ConfigFile(db, file); err != nil {
		t.Fatal(err)
	}

	index := mutate.AppendManifests(empty.Index,
		mutate.IndexAddendum{Add: of("/other"), Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: "s390x"}}},
		mutate.IndexAddendum{Add: db, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: runtime.GOARCH}}})
	for range 3 { // an index within an index is an image, too
		index = mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: index})
	}

	ref, err := name.ParseReference(up.host + "/db:1")
	if err != nil {
		t.Fatal(err)
	}
	if err := remote.WriteIndex(ref, index); err != nil {
		t.Fatal(err)
	}

	pushImage(t, up.host+"/plain:1", of())
	for range 2 {
		for image, want := range map[string][]string{"/db:1": {"/log", "/var/lib/db"}, "/plain:1": {}} {
			dgst, err := b.Resolve(asAdmin(t), up.host+image, "", app.PullCredentials{})
			if err != nil {
				t.Fatal(err)
			}

			got, err := b.ImageConfig(asAdmin(t), up.host+image, dgst, "", app.PullCredentials{})
			if err != nil || got.Volumes == nil || !slices.Equal(got.Volumes, want) {
				t.Errorf("%s: got %q %v, want %q", image, got.Volumes, err, want)
			}
			if c := got.Check; (c != nil) != (image == "/db:1") ||
				(c != nil && (c.CommandLine() != "/bin/bash -c 'db ping'" || c.Interval != app.Duration(time.Minute) || c.Failures != 2)) {
				t.Errorf("%s: got the check %+v", image, c)
			}
		}
		up.Close()
	}
}

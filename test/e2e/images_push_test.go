package e2e

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"lattice/test/tier"
)

// pushOther moves a tag to an image of other bits.
func (h *host) pushOther(ref string) {
	h.t.Helper()
	img := otherImage(h.t, filepath.Join(h.dir, "layout"))
	tag, err := name.ParseReference(ref, name.Insecure)
	if err != nil {
		h.t.Fatal(err)
	}

	through := &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		return h.dial(ctx, network, addr)
	}}
	if err := remote.Write(tag, img, remote.WithTransport(through)); err != nil {
		h.t.Fatalf("push %s: %v", ref, err)
	}
}

// TestPushAFile brings an image from a file into the cluster's registry.
func TestPushAFile(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	h := newLab(t, "one").host("one")
	h.up()
	file := filepath.Join(h.dir, "web.tar")

	tag, err := name.NewTag("team/web:1")
	if err != nil {
		t.Fatal(err)
	}
	if err := tarball.WriteToFile(file, tag, otherImage(t, filepath.Join(h.dir, "layout"))); err != nil {
		t.Fatal(err)
	}
	if out := h.ltc("push", file); !strings.Contains(out, "cluster/team/web:1") {
		t.Errorf("push: %s", out)
	}

	h.ltc("create", "web", "cluster/team/web:1", "-m", "64")
	h.mustGet("web."+domain, "/")
	if out := h.ltc("push", "../../node/cell/bundle/hello.tar", "hi:2"); !strings.Contains(out, "cluster/hi:2") {
		t.Errorf("push of an OCI archive: %s", out)
	}

	h.ltc("create", "hi", "cluster/hi:2", "-m", "64")
	h.ltc("create", "filed", "--image-file", file, "-m", "64")
	if h.status("filed").App.Image != "cluster/team/web:1" {
		t.Errorf("app of a file: %+v", h.status("filed").App)
	}

	h.mustGet("hi."+domain, "/")
	if code, _, errs := h.lattice("create", "no", "cluster/nothing"); code != 15 ||
		!strings.Contains(errs, "is not in the cluster's registry") {
		t.Errorf("create of what was never pushed: exit code %d\n%s", code, errs)
	}
	if code, _, errs := h.lattice("push", "/etc/passwd", "x"); code != 12 || !strings.Contains(errs, "can't be read as an image") {
		t.Errorf("push of no image: exit code %d\n%s", code, errs)
	}

	h.skopeo(file)
	code, _, err := h.get("127.0.0.1:7443", "/v2/")
	if err == nil && code == 200 {
		t.Error("the registry lets anybody in")
	}
	h.ltc("remove", "web", "hi", "filed")
}

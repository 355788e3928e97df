package e2e

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/test/tier"
)

// TestAutomaticUpdates uses the options of --follow as the documentation writes them, with real containers and a real registry.
func TestAutomaticUpdates(t *testing.T) {
	tier.Long(t, "deploys")
	t.Parallel()
	h := newLab(t, "one").host("one")
	h.up()
	h.registry()
	const repo = "10.99.0.1:5000/hello"
	sample := sampleImage(t, filepath.Join(h.dir, "layout"))

	release := func(tag string, entrypoint ...string) {
		t.Helper()
		file, err := sample.ConfigFile()
		if err != nil {
			t.Fatal(err)
		}

		config := file.Config
		config.Labels = map[string]string{"version": tag}
		if entrypoint != nil {
			config.Entrypoint = entrypoint
		}

		image, err := mutate.Config(sample, config)
		ref, options := h.tagAs(repo+":"+tag, "", "")
		if err == nil {
			err = remote.Write(ref, image, options...)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	shows := func(want string, args ...string) {
		t.Helper()
		eventually(t, 2*time.Minute, "ltc "+strings.Join(args, " ")+" shows "+want, func() string {
			if out := h.ltc(args...); !strings.Contains(out, want) {
				return "it shows: " + out // which may be empty
			}
			return ""
		})
	}

	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	release("1.9.0")
	h.ltc("create", "web.shop", repo+":1.9.0", "--follow", "1.x", "--follow-notify", "--follow-interval", "5s")
	release("1.10.0")
	shows("(1.10.0 available)", "list")
	shows("1.10.0", "events", "--kind", "follow.available")

	h.ltc("update", "web.shop", "--follow-notify=false")
	shows("1.10.0", "events", "--kind", "follow.updated")
	release("1.11.0", "/no-such-program")
	shows("was rolled back, and isn't tried again", "status", "web.shop")
	t.Log(h.ltc("status", "web.shop"), h.ltc("revisions", "web.shop"), h.ltc("app", "export", "web.shop"))
	if got := h.status("web.shop").App.Image; got != repo+":1.10.0" {
		t.Errorf("it runs %s", got)
	}

	h.ltc("update", "web.shop", "--follow=project")
	h.ltc("update", "--project", "shop", "--follow", "1.x", "--follow-window", "Sun 02:00-04:00 Europe/Berlin")
	shows("1.x, window Sun 02:00-04:00 Europe/Berlin, like its project", "status", "web.shop")
	h.ltc("update", "--follow", "2.x", "web.shop")
	shows("check the pattern", "status", "web.shop")
	h.ltc("update", "web.shop", "--no-follow")
	if a := h.status("web.shop").App; a.Follows().Tags != "off" {
		t.Errorf("it follows %q", a.Follows())
	}
}

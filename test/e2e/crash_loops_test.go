package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"lattice/app"
	"lattice/test/tier"
)

// createWithoutLayers creates an app without instances whose image is known, but
// whose registry goes away before any cell has pulled it.
func (h *host) createWithoutLayers(name string) {
	h.t.Helper()
	registry := h.registryAt(5000, "", "")
	layer, err := random.Layer(100, types.DockerLayer) // the cells have the others from the bundled image
	if err != nil {
		h.t.Fatal(err)
	}

	img, err := mutate.AppendLayers(sampleImage(h.t, filepath.Join(h.dir, "layout")), layer)
	if err != nil {
		h.t.Fatal(err)
	}

	h.pushImage("127.0.0.1:5000/no/image:1", img)
	h.ltc("create", name, "127.0.0.1:5000/no/image:1", "-i", "0", "-m", "16")
	registry.kill()
}

// TestAppsThatNeverStartBackOff checks that what fails to start says why and is
// tried less and less often.
func TestAppsThatNeverStartBackOff(t *testing.T) {
	tier.Long(t, "apps")
	t.Parallel()
	h := newLab(t, "one").host("one")
	h.up()

	for _, c := range []struct {
		name   string
		args   []string
		reason string
		pauses []string
	}{
		{"noimage", nil, "registry 127.0.0.1:5000 refuses connections", []string{"next start in 1s", "next start in 2s", "next start in 4s"}},
		{"nocommand", []string{"lattice/hello", "--", "/nope"}, "/nope", []string{"next start in 1s", "next start in 2s", "next start in 4s"}},
		{"nocheck", []string{"lattice/hello", "-p", "8080,9999", "-M", "9999", "--start-timeout", "1s"},
			"not healthy within 1s: nothing listens on port 9999",
			[]string{"restarting now", "restarting now", "restarting now", "next start in 10s"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.args == nil {
				h.createWithoutLayers(c.name)
				h.ltc("scale", c.name, "1", "--no-wait")
			} else {
				h.ltc(append([]string{"create", c.name, "--no-wait"}, c.args...)...)
			}

			var got []string
			eventually(t, time.Minute, "it was tried often enough", func() string {
				got = h.events(c.name, 0, "CELL")
				got = slices.DeleteFunc(got, func(s string) bool { return !strings.HasPrefix(s, "crashed") })
				if len(got) < len(c.pauses) {
					return fmt.Sprintf("%q", got)
				}
				return ""
			})

			for i, want := range c.pauses {
				if !strings.HasPrefix(got[i], fmt.Sprintf("crashed (%d): ", i+1)) ||
					!strings.HasSuffix(got[i], "; "+want) || !strings.Contains(got[i], c.reason) {
					t.Errorf("event %d: got %q, want the reason %q and %q", i, got[i], c.reason, want)
				}
			}

			eventually(t, time.Minute, "the status has the crashes", func() string { // log lines can overtake the cell's report
				in := h.status(c.name).Instances[0]
				return either(strings.Contains(in.Reason, c.reason) && in.Crashes >= len(c.pauses), fmt.Sprintf("%+v", in))
			})
			for _, l := range h.logLines(c.name) {
				if c.name == "nocommand" && l.Stream != app.Platform {
					t.Errorf("the app, which never ran, said %q", l.Text)
				}
			}
			h.ltc("remove", c.name)
		})
	}
}

// TestThousandCrashLoops starts a thousand instances that can't run, and checks
// that the node answers all the while and that they don't fill its disk.
func TestThousandCrashLoops(t *testing.T) {
	tier.Long(t, "apps")
	h := newLab(t, "one").host("one")
	h.up("--max-containers", "1100", "--memory-mb", "200000")
	h.ltc("create", "good", "lattice/hello", "-m", "16")
	apis := sample(t, "API", 20*time.Millisecond, h.askAPI("good"))
	good := sample(t, "neighbour", 20*time.Millisecond, h.askApp("good"))

	lists := sample(t, "list of all apps", 250*time.Millisecond, func() error {
		if code, body := h.api("GET", "/api/v1/apps", "", true); code != 200 {
			return fmt.Errorf("%d %s", code, body)
		}
		return nil
	})

	h.createWithoutLayers("noimage")
	h.ltc("scale", "noimage", "900", "--no-wait")
	h.ltc("create", "nocommand", "lattice/hello", "-i", "100", "-m", "16", "--no-wait", "--", "/nope")

	start := time.Now()
	for name, n := range map[string]int{"noimage": 900, "nocommand": 100} {
		h.allCrashed(name, n)
		t.Logf("all of %s have crashed once after %v", name, time.Since(start).Round(time.Millisecond))
	}

	report := func(while string) {
		t.Helper()
		apis.report(t, while, 100*time.Millisecond)
		good.report(t, while, 100*time.Millisecond)
		lists.report(t, while, 300*time.Millisecond) // half a megabyte each
	}

	report("a thousand instances crash for the first times")
	<-time.After(10 * time.Second) // of observation
	report("a thousand instances crash again and again")

	logs, err := os.ReadDir(h.data() + "/cell/logs")
	if err != nil {
		t.Fatal(err)
	}

	t.Logf("%d logs are kept", len(logs))
	if len(logs) > 6000 { // events, the last three containers, and what came since they were last looked through
		t.Errorf("%d logs are kept of a thousand instances", len(logs))
	}

	told := h.journal()
	t.Logf("%d events tell of it", len(told))
	if len(told) > 2000 || !slices.ContainsFunc(told, func(e app.Event) bool { return e.Kind == app.EventAppCreated && e.App == "good" }) {
		t.Errorf("%d events: want few enough for what happened before not to be forgotten", len(told))
	}

	h.ltc("remove", "noimage", "nocommand")
	h.ltc("remove", "good")
}

// allCrashed waits until n instances of an app have crashed at least once. It
// looks seldom: the test shares the machine with what it measures.
func (h *host) allCrashed(name string, n int) {
	h.t.Helper()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()

	crashed := 0
	for deadline := time.Now().Add(5 * time.Minute); time.Now().Before(deadline); <-tick.C {
		var st app.Status
		code, body := h.api("GET", "/api/v1/apps/"+name, "", true)
		if err := json.Unmarshal([]byte(body), &st); err != nil || code != 200 {
			h.t.Fatalf("%d %v %s", code, err, body)
		}

		crashed = 0
		for _, in := range st.Instances {
			crashed += min(1, in.Crashes)
		}
		if crashed == n {
			return
		}
	}
	h.t.Fatalf("only %d of %d instances of %s have crashed", crashed, n, name)
}

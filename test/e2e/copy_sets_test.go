package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

// A copy has both volumes of a busy app from one moment, and is updated without a brain.
func TestCopiesShowOneMoment(t *testing.T) {
	tier.Long(t, "data")
	t.Parallel()
	l := newLab(t, "brain", "c1", "c2")
	h := l.host("brain")
	cells := []*host{l.host("c1"), l.host("c2")}
	h.registry()
	h.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	brain := h.start("brain")
	h.waitReady(brain)

	token := strings.TrimSpace(h.ltc("token"))
	for i, c := range cells {
		c.waitReady(c.start("cell", "--layers", fmt.Sprint(":755", i), "--join", h.addr, "--token", token))
	}

	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	h.ltc("volumes", "set", "--cluster", "--copies", "1")
	h.ltc("create", "count", "10.99.0.1:5000/box:1", "--no-routes", "--no-check", "-v", "a:/a", "-v", "b:/b", "--", "sh", "-c", countInTwo)
	h.ltc("volumes", "set", "count", "--copies", "1") // waits for the copies

	var volumes []app.VolumeStatus
	if err := json.Unmarshal([]byte(h.ltc("volumes", "--output", "json")), &volumes); err != nil || len(volumes) != 2 {
		t.Fatalf("got %+v, %v", volumes, err)
	}
	brain.kill()

	counts := map[string]map[string]int{} // by volume and snapshot
	for start, sets := time.Now(), 0; sets < 3; time.Sleep(200 * time.Millisecond) {
		for _, v := range volumes {
			if counts[v.Name] == nil {
				counts[v.Name] = map[string]int{}
			}
			files, _ := filepath.Glob(filepath.Join(l.host(v.Copies[0]).in.Data, "cell/volumes", v.ID+".image", "mnt/snapshots/*/*/data/count"))
			for _, file := range files {
				if text, err := os.ReadFile(file); err == nil {
					counts[v.Name][filepath.Base(filepath.Dir(filepath.Dir(file)))] = strings.Count(string(text), "\n")
				}
			}
		}

		sets = 0
		for name, a := range counts["a"] {
			if b := counts["b"][name]; b > 0 && (a == b || a == b+1) {
				sets++
			}
		}

		if time.Since(start) > 2*time.Minute {
			t.Fatalf("fewer than three sets are from one moment: %v", counts)
		}
	}
}

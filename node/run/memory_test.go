package run

import (
	"os"
	"regexp"
	"strconv"
	"testing"
)

// What the start has read of the program is given back, and the program goes
// on.
func TestTrimExecutable(t *testing.T) {
	mapped := func() int {
		t.Helper()
		status, err := os.ReadFile("/proc/self/status")
		if err != nil {
			t.Fatal(err)
		}

		kB, err := strconv.Atoi(regexp.MustCompile(`RssFile:\s+(\d+) kB`).FindStringSubmatch(string(status))[1])
		if err != nil {
			t.Fatal(err)
		}
		return kB
	}

	before := mapped()
	trimExecutable()
	if after := mapped(); before-after < 1024 { // what can be written to stays
		t.Errorf("%d kB of files were in memory, %d are still", before, after)
	}
}

func TestGCPercent(t *testing.T) {
	for _, tt := range []struct {
		liveMB, recentMB uint64
		want             int
	}{{0, 0, 100}, {10, 500, 100}, {100, 1, 24}, {100, 40, 40}, {100, 500, 50}, {1000, 1, 15}} {
		if got := gcPercent(tt.liveMB<<20, tt.recentMB<<20); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}

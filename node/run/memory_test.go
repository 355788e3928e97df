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

		// The test's program counts as shared memory if it's on a tmpfs, as /tmp is on Debian 13.
		total := 0
		for _, match := range regexp.MustCompile(`Rss(?:File|Shmem):\s+(\d+) kB`).FindAllStringSubmatch(string(status), -1) {
			kB, err := strconv.Atoi(match[1])
			if err != nil {
				t.Fatal(err)
			}
			total += kB
		}
		return total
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
	}{
		{0, 0, 60}, {10, 1, 60}, {10, 40, 100}, {100, 1, 24}, {100, 40, 40}, {200, 5000, 50}, {1000, 1, 15},
		{10, 100, 200}, {10, 500, 400}, {32, 5000, 200}, // small and under load
	} {
		if got := gcPercent(tt.liveMB<<20, tt.recentMB<<20); got != tt.want {
			t.Errorf("%+v: got %d", tt, got)
		}
	}
}

func TestIsWorthFreeing(t *testing.T) {
	for name, tt := range map[string]struct {
		freeMB, liveMB, recentMB uint64
		want                     bool
	}{
		"little":                   {4, 10, 0, false},
		"after a burst":            {40, 10, 60, true},
		"little for a large heap":  {40, 400, 0, false},
		"needed again":             {40, 10, 500, false},
		"more than the load needs": {100, 10, 5000, true},
	} {
		if got := isWorthFreeing(tt.freeMB<<20, tt.liveMB<<20, tt.recentMB<<20); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

package agent

import (
	"fmt"
	"testing"
	"time"
)

func TestDiskQuota(t *testing.T) {
	for _, c := range []struct {
		used    int64
		limitMB int
		want    string
	}{
		{1 << 40, 0, "<nil>"},
		{128 << 20, 128, "<nil>"},
		{128<<20 + 1, 128, "used 129 MiB of disk, the limit is 128 MiB"},
		{130 << 20, 128, "used 130 MiB of disk, the limit is 128 MiB"},
	} {
		if got := fmt.Sprint(checkDiskQuota(c.used, c.limitMB)); got != c.want {
			t.Errorf("checkDiskQuota(%d, %d) = %s, want %s", c.used, c.limitMB, got, c.want)
		}
	}
}

func TestNextDiskScan(t *testing.T) {
	for _, c := range []struct {
		took    time.Duration
		limited bool
		want    time.Duration
	}{
		{0, true, 2 * time.Second}, {5 * time.Millisecond, true, 5 * time.Second}, {time.Second, true, time.Minute},
		{0, false, 30 * time.Second}, {100 * time.Millisecond, false, 100 * time.Second}, {time.Second, false, 5 * time.Minute},
	} {
		if got := nextDiskScan(c.took, c.limited, false); got != c.want {
			t.Errorf("nextDiskScan(%v, %v) = %v, want %v", c.took, c.limited, got, c.want)
		}
	}
}

// A figure that is only displayed is measured less often while it stays the same. A limit is always enforced as quickly.
func TestUnchangedDisksAreScannedLessOften(t *testing.T) {
	for limited, want := range map[bool]time.Duration{false: 5 * time.Minute, true: 2 * time.Second} {
		if got := nextDiskScan(0, limited, true); got != want {
			t.Errorf("limited %v: got %v, want %v", limited, got, want)
		}
	}
}

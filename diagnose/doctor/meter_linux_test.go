package doctor

import (
	"testing"
	"time"
)

func TestMeter(t *testing.T) {
	const cores = "\ncpu0 1 1\ncpu1 1 1\nintr 5\n"
	before := parseTicks("cpu  100 0 50 1000 10 0 0 0 7 0" + cores)
	after := parseTicks("cpu  130 5 60 1140 20 2 3 0 9 0" + cores)
	if got := after.percentSince(before); got != 50 {
		t.Errorf("a quarter of two cores: got %v %%, want 50", got)
	}
	if got := before.percentSince(after) + after.percentSince(after); got != 0 {
		t.Errorf("no time has passed: got %v %%", got)
	}

	u := new(Meter).Measure(time.Now())
	if u.Cores < 1 || u.MemoryBytes <= 0 || u.MemoryBytes > u.MemoryTotalBytes || u.CPUPercent > float64(100*u.Cores) {
		t.Errorf("this machine: got %+v", u)
	}
}

package doctor

import (
	"strings"
	"testing"

	"lattice/app"
)

func TestALargeDiskInItsReserveIsReported(t *testing.T) {
	if f := Disk("disk", "it", 40_000, 1_000_000, -1); f.State != app.FindingWarning || !strings.Contains(f.Message, "refused") {
		t.Errorf("4 %% free: got %+v", f)
	}
	if f := Disk("disk", "it", 60_000, 1_000_000, -1); f.State != app.FindingOK {
		t.Errorf("6 %% free: got %+v", f)
	}
}

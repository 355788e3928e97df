package diskspace

import (
	"errors"
	"testing"
)

func TestDecide(t *testing.T) {
	for _, tt := range []struct {
		name              string
		free, total, held int64 // MiB
		want              error
	}{
		{"the only owner can use most of the disk", 10_000, 100_000, 80_000, nil},
		{"but not the last tenth", 9_999, 100_000, 80_000, ErrFull},
		{"which is for the others", 5_000, 100_000, 4_000, nil},
		{"the reserve is for nobody", 255, 100_000, 0, ErrFull},
		{"a small disk has a small reserve", 20, 1_000, 0, nil},
		{"a file system without a size", 0, 0, 1, nil},
	} {
		if got := decide(tt.free<<20, tt.total<<20, tt.held<<20); !errors.Is(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

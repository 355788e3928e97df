package containerd

import (
	"math"
	"slices"
	"testing"

	"lattice/cells"
)

func TestOOMScoresKeepTheirOrder(t *testing.T) {
	for _, mayProtect := range []bool{true, false} {
		database := oomScore(-900, mayProtect)
		ordinary := oomScore(0, mayProtect)
		fork := oomScore(1000, mayProtect)
		if database >= ordinary || ordinary >= fork || database <= shimOOMScore || (database < 0 && !mayProtect) {
			t.Errorf("with mayProtect=%v: got %d, %d and %d", mayProtect, database, ordinary, fork)
		}
		if got := oomScore(1, mayProtect); got <= oomScore(-600, mayProtect) {
			t.Errorf("with mayProtect=%v: a user's 1 became %d, which outlasts a database", mayProtect, got)
		}
		if got := oomScore(300, mayProtect); got != 300 {
			t.Errorf("with mayProtect=%v: a user's 300 became %d", mayProtect, got)
		}
	}
}

func TestMemoryBudget(t *testing.T) {
	const wanted, none = 1000, math.MaxInt64 >> 20
	for name, c := range map[string]struct{ limit, used, want int64 }{
		"no containers":             {0, 0, wanted},
		"an upgrade":                {none, 10, wanted},
		"a full cell":               {wanted, 990, wanted},
		"a higher setting":          {500, 490, wanted},
		"an upgrade of a full cell": {none, 1600, 1800},
		"it never rises from there": {1800, 1790, 1800},
		"and falls with the use":    {1800, 800, wanted},
	} {
		now := cells.Memory{Total: c.limit << 20, Free: (c.limit - c.used) << 20}
		if got := memoryBudget(wanted<<20, now) >> 20; got != c.want {
			t.Errorf("%s: got %d MiB, want %d", name, got, c.want)
		}
	}
}

func TestTmpfsGetsHalfOfTheCell(t *testing.T) {
	r := &Runtime{memoryBudget: 600}
	var s cells.Spec
	s.Tmpfs = []string{"/cache"}

	for _, m := range r.baseMounts(s, nil) {
		isBounded := slices.Contains(m.Options, "size=300")
		if want := m.Destination == "/dev/shm" || m.Destination == "/cache"; isBounded != want {
			t.Errorf("%s has the options %v", m.Destination, m.Options)
		}
	}
}

package forks

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"lattice/app"
)

func TestOnlyTheOldestNamesOfABusyParentAreFreed(t *testing.T) {
	removed := []app.Project{{Name: "staging", Fork: &app.Fork{Parent: "blog"}}}
	for i := range maxReservedNames + 2 {
		removed = append(removed, app.Project{Name: fmt.Sprint("ci", i), Fork: &app.Fork{Parent: "shop", ExpiresAt: time.Unix(int64(i), 0)}})
	}
	if got := surplusNames(removed); !slices.Equal(got, []string{"ci1", "ci0"}) {
		t.Errorf("got %q", got)
	}
}

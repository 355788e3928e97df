package floating

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"lattice/app"
)

func TestDecide(t *testing.T) {
	var (
		unable  = condition{}
		standby = condition{able: true}
		reserve = condition{able: true, draining: true}
		held    = condition{able: true, holds: true}
		alone   = condition{able: true, holds: true, alone: true}
		drained = condition{able: true, holds: true, draining: true}
		leaving = condition{holds: true}
	)
	for _, tt := range []struct {
		name    string
		routers []condition // in the order of their names
		want    []action
	}{
		{"one router", []condition{standby}, []action{claim}},
		{"one that isn't ready", []condition{unable}, []action{wait}},
		{"the first that can", []condition{unable, reserve, standby, standby}, []action{wait, wait, claim, wait}},
		{"the holder stays when another returns", []condition{standby, held}, []action{wait, keep}},
		{"a drain begins", []condition{drained, standby, standby}, []action{offer, takeOver, wait}},
		{"its successor has it", []condition{drained, held}, []action{release, keep}},
		{"all are draining", []condition{reserve, drained}, []action{wait, keep}},
		{"a draining router is better than none", []condition{leaving, reserve}, []action{offer, takeOver}},
		{"the only one restarts", []condition{leaving, unable}, []action{keep, wait}},
		{"a partition ends", []condition{held, held}, []action{keep, release}},
		{"the one that was cut off yields", []condition{alone, held}, []action{release, keep}},
	} {
		var got []action
		for i := range tt.routers {
			got = append(got, decide(view(tt.routers, i)))
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

// view returns the arguments of decide for one of the routers.
func view(all []condition, self int) (router, []router) {
	var routers []router
	for i, c := range all {
		routers = append(routers, router{fmt.Sprint(i), c.state()})
	}
	me := routers[self]
	return me, slices.Delete(routers, self, self+1)
}

// From any state and in any order, the routers end up with one holder, and never let go of the address on the way.
func TestRoutersAgreeWithoutAGap(t *testing.T) {
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 0))
		all := make([]condition, 1+r.IntN(5))
		for i := range all {
			all[i] = condition{holds: r.IntN(2) == 0, able: r.IntN(4) > 0, draining: r.IntN(3) == 0, alone: r.IntN(3) == 0}
		}

		holders := func() []condition {
			return slices.DeleteFunc(slices.Clone(all), func(c condition) bool { return !c.holds })
		}
		for range 4 {
			for _, i := range r.Perm(len(all)) {
				switch decide(view(all, i)) {
				case claim:
					all[i].holds = len(holders()) == 0
				case takeOver:
					all[i].holds = true
				case release:
					all[i].holds = false
					if len(holders()) == 0 {
						t.Fatalf("seed %d: the last holder let go: %+v", seed, all)
					}
				}
			}
		}

		best := slices.MaxFunc(all, func(a, b condition) int { return int(fitness(a) - fitness(b)) })
		if got := holders(); len(got) > 1 || (best.able && (len(got) == 0 || fitness(got[0]) != fitness(best))) {
			t.Fatalf("seed %d: ended with %+v", seed, all)
		}
	}
}

func fitness(c condition) app.FloatingState {
	c.holds = false
	return c.state()
}

func TestOnlyTheFirstStandbyTakesOverAtOnce(t *testing.T) {
	self := router{"b", app.FloatingStandby}
	for rival, want := range map[router]bool{
		{"a", app.FloatingLeaving}: false,
		{"a", app.FloatingStandby}: true,
		{"a", app.FloatingUnable}:  true,
		{"c", app.FloatingStandby}: false,
	} {
		if got := mayHaveRival(self, []router{rival}); got != want {
			t.Errorf("beside %v: got %v", rival, got)
		}
	}
}

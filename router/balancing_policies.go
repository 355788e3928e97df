package router

import (
	"hash/fnv"
	"math"
	"slices"
	"strconv"
	"time"

	"lattice/app"
)

const (
	slowStartMinWeight = 0.1  // initial weight of a new instance
	hashBalanceFactor  = 1.25 // hashing skips instances with more than this times the average load
)

// choose returns the index of the instance for the next attempt, or -1 if all were tried. The default policy is round
// robin. If the next instance is ejected or was tried, that instance's requests are spread evenly over the others.
// Ejected instances are only used if there are no others.
func (a *Assignment) choose(from []*Upstream, now time.Duration) int {
	if a.balance != nil {
		return a.chooseByPolicy(from, now)
	}

	n := uint64(len(from))
	if i := int(a.turn % n); a.eligible(from[i], now, false) {
		return i
	}

	for _, includeEjected := range []bool{false, true} {
		var count uint64
		for _, up := range from {
			if a.eligible(up, now, includeEjected) {
				count++
			}
		}
		if count == 0 {
			continue
		}
		if i := a.nthEligible(from, a.turn/n%count, now, includeEjected); i >= 0 {
			return i
		}
	}

	return -1
}

// nthEligible returns the index of the nth eligible instance, or of the last
// one if some were ejected meanwhile.
func (a *Assignment) nthEligible(from []*Upstream, nth uint64, now time.Duration, includeEjected bool) int {
	last := -1
	for i, up := range from {
		if !a.eligible(up, now, includeEjected) {
			continue
		}
		last = i
		if nth == 0 {
			break
		}
		nth--
	}

	return last
}

// eligible reports whether the request may be sent to up: it wasn't tried before and is
// not ejected, unless includeEjected is true.
func (a *Assignment) eligible(up *Upstream, now time.Duration, includeEjected bool) bool {
	return (includeEjected || up.available(now)) && !slices.Contains(a.Tried, up)
}

// chooseByPolicy is choose for routes with options.
func (a *Assignment) chooseByPolicy(from []*Upstream, now time.Duration) int {
	for _, includeEjected := range []bool{false, true} {
		targets := make([]balancerTarget, len(from))
		for i, up := range from {
			targets[i] = balancerTarget{
				a.eligible(up, now, includeEjected), up.inFlight.Load(), slowStartWeight(now-up.addedAt, a.balance.slowStart),
			}
		}

		if i := a.stickyInstance(from); i >= 0 && targets[i].eligible {
			return i
		}
		if i := a.applyPolicy(from, targets); i >= 0 {
			return i
		}
	}

	return -1
}

// applyPolicy chooses one of targets with the policy of the route, or
// returns -1.
func (a *Assignment) applyPolicy(from []*Upstream, targets []balancerTarget) int {
	switch {
	case a.balance.Algorithm == app.LeastConnections:
		return leastConnections(targets, a.turn)
	case a.balance.Algorithm == app.HashBalance && a.hashKey != "":
		return boundedHash(targets, rendezvousOrder(a.hashKey, from))
	}
	return roundRobin(targets, a.turn)
}

// A balancerTarget is an instance as seen by a balancing policy.
type balancerTarget struct {
	eligible bool    // may get the request
	inFlight int64   // open requests
	weight   float64 // greater than 0, at most 1; less than 1 during slow start
}

// slowStartWeight returns the weight of an instance of the given age. It grows from
// slowStartMinWeight to 1.
func slowStartWeight(age, slowStart time.Duration) float64 {
	if slowStart <= 0 || age >= slowStart {
		return 1
	}
	return slowStartMinWeight + (1-slowStartMinWeight)*max(0, age.Seconds()/slowStart.Seconds())
}

// roundRobin returns the index of the next target. If the weights differ, the turns are spread with the golden ratio,
// which distributes turns as evenly as possible. Like all policies, roundRobin returns -1 if no target is eligible.
func roundRobin(targets []balancerTarget, turn uint64) int {
	total := 0.0
	even := true
	count := 0
	for _, t := range targets {
		if t.eligible {
			count++
			total += t.weight
			even = even && t.weight == 1
		}
	}
	if count == 0 {
		return -1
	}

	at := math.Mod(float64(turn%(1<<40))*(math.Phi-1), 1) * total
	if even {
		at = float64(turn % uint64(count))
	}

	last := -1
	for i, t := range targets {
		if !t.eligible {
			continue
		}
		last = i
		if at < t.weight {
			break
		}
		at -= t.weight
	}

	return last
}

// leastConnections returns the index of the target with the fewest open requests in
// relation to its weight. Ties are resolved with round robin.
func leastConnections(targets []balancerTarget, turn uint64) int {
	best := math.Inf(1)
	leastLoaded := slices.Clone(targets)
	for _, t := range targets {
		if t.eligible {
			best = min(best, t.weightedLoad())
		}
	}

	for i, t := range targets {
		leastLoaded[i].eligible = t.eligible && t.weightedLoad() == best
		leastLoaded[i].weight = 1
	}
	return roundRobin(leastLoaded, turn)
}

// weightedLoad returns the load of the target with one more request.
func (t balancerTarget) weightedLoad() float64 { return float64(t.inFlight+1) / t.weight }

// boundedHash implements consistent hashing with bounded loads, and returns the first index in order whose target is
// eligible and not overloaded, or the first eligible target if all are overloaded.
func boundedHash(targets []balancerTarget, order []int) int {
	var load int64
	weights := 0.0
	for _, t := range targets {
		if t.eligible {
			load += t.inFlight
			weights += t.weight
		}
	}

	first := -1
	for _, i := range order {
		t := targets[i]
		if !t.eligible {
			continue
		}
		if float64(t.inFlight) < math.Ceil(hashBalanceFactor*float64(load+1)*t.weight/weights) {
			return i
		}
		if first < 0 {
			first = i
		}
	}

	return first
}

// rendezvousOrder returns the order in which instances are preferred for a key
// (rendezvous hashing). It is the same in all routers, and most keys keep their
// instance when others are added or removed.
func rendezvousOrder(key string, ups []*Upstream) []int {
	score := make([]uint64, len(ups))
	order := make([]int, len(ups))
	for i, up := range ups {
		h := fnv.New64a()
		h.Write([]byte(key + "\x00" + up.backend.App + "\x00" + strconv.Itoa(up.backend.Index)))
		score[i] = mixBits(h.Sum64())
		order[i] = i
	}

	slices.SortFunc(order, func(a, b int) int {
		if score[a] > score[b] {
			return -1
		}
		return 1
	})
	return order
}

// mixBits improves the distribution of FNV, which returns similar hashes for texts that
// differ only at the end.
func mixBits(h uint64) uint64 {
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}

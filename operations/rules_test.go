package operations

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

var (
	noon      = time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	allClaims = []Claim{Deploy, Planned, Edit, Data, Copy, Capture, Stop, Removal}
)

func held(claim Claim, family string, age time.Duration) ticket {
	return ticket{claim: claim, family: family, since: noon.Add(-age)}
}

func waiting(claim Claim, family string) ticket { return ticket{claim: claim, family: family} }

func TestEveryPairOfClaimsHasAnOutcome(t *testing.T) {
	for _, arriving := range allClaims {
		for _, first := range allClaims {
			if _, ok := meetings[arriving][first]; !ok {
				t.Errorf("the table lacks claim %d after claim %d", arriving, first)
			}
		}
	}
}

func TestDecide(t *testing.T) {
	for name, tt := range map[string]struct {
		queue []ticket // the last one is decided
		want  verdict
	}{
		"alone": {
			[]ticket{waiting(Deploy, "a")},
			verdict{outcome: proceed},
		},
		"a second deploy waits": {
			[]ticket{held(Deploy, "a", time.Hour), waiting(Deploy, "b")},
			verdict{outcome: wait},
		},
		"captures share": {
			[]ticket{held(Capture, "a", 0), waiting(Capture, "b")},
			verdict{outcome: proceed},
		},
		"captures don't starve a deploy": {
			[]ticket{held(Capture, "a", 0), waiting(Deploy, "b"), waiting(Capture, "c")},
			verdict{outcome: wait, because: 1},
		},
		"the second cell of a backup doesn't wait for a deploy that waits for the first": {
			[]ticket{held(Capture, "a", 0), waiting(Deploy, "b"), waiting(Capture, "a")},
			verdict{outcome: proceed},
		},
		"a capture waits for a migration": {
			[]ticket{held(Deploy, "a", StuckAfter-time.Second), waiting(Capture, "b")},
			verdict{outcome: wait},
		},
		"a stuck deploy and those behind it don't starve a capture": {
			[]ticket{held(Deploy, "a", StuckAfter), waiting(Deploy, "b"), waiting(Capture, "c")},
			verdict{outcome: proceed, overtakes: []int{0}},
		},
		"nor does a restore that waits for a stuck deploy": {
			[]ticket{held(Deploy, "a", StuckAfter), waiting(Data, "b"), waiting(Capture, "c")},
			verdict{outcome: proceed, overtakes: []int{0}},
		},
		"a removal never overtakes a backup": {
			[]ticket{held(Copy, "a", 100*time.Hour), waiting(Removal, "b")},
			verdict{outcome: wait},
		},
		"a deploy overtakes a long upload": {
			[]ticket{held(Copy, "a", time.Minute), waiting(Deploy, "b")},
			verdict{outcome: proceed, overtakes: []int{0}},
		},
		"but not the restore that waits for it": {
			[]ticket{held(Copy, "a", time.Minute), waiting(Data, "b"), waiting(Deploy, "c")},
			verdict{outcome: wait, because: 1, overtakes: []int{0}},
		},
		"a backup's moment doesn't wait for those that wait for the backup": {
			[]ticket{held(Copy, "a", 0), waiting(Data, "b"), waiting(Capture, "a")},
			verdict{outcome: proceed},
		},
		"but for a deploy that has overtaken it": {
			[]ticket{held(Copy, "a", time.Hour), held(Deploy, "b", 0), waiting(Capture, "a")},
			verdict{outcome: wait, because: 1},
		},
		"a capture never overtakes a restore": {
			[]ticket{held(Data, "a", 100*time.Hour), waiting(Capture, "b")},
			verdict{outcome: wait},
		},
		"a rollback doesn't queue behind a deploy, which would change its target": {
			[]ticket{held(Capture, "a", 0), waiting(Deploy, "b"), waiting(Planned, "c")},
			verdict{outcome: refuse, because: 1},
		},
		"edits share": {
			[]ticket{held(Edit, "a", 0), {claim: Edit, family: "b", isPlanned: true}},
			verdict{outcome: proceed},
		},
		"an edit waits for a deploy": {
			[]ticket{held(Deploy, "a", 0), waiting(Edit, "b")},
			verdict{outcome: wait},
		},
		"unless it has read its app already": {
			[]ticket{held(Deploy, "a", 0), {claim: Edit, family: "b", isPlanned: true}},
			verdict{outcome: refuse},
		},
		"which a capture doesn't change": {
			[]ticket{held(Capture, "a", 0), {claim: Edit, family: "b", isPlanned: true}},
			verdict{outcome: wait},
		},
		"a stop cancels all deploys, but no restore": {
			[]ticket{held(Deploy, "a", 0), waiting(Data, "b"), waiting(Deploy, "c"), waiting(Stop, "d")},
			verdict{outcome: wait, cancels: []int{0, 2}},
		},
	} {
		if got := decide(tt.queue, len(tt.queue)-1, noon); fmt.Sprint(got) != fmt.Sprint(tt.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}

// Whatever arrives, the queue drains, and nothing that replaces or removes data ever runs beside anything else.
func TestQueuesDrainWithoutOverlaps(t *testing.T) {
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		now := noon
		var queue []ticket

		for round := 0; round < 12 || len(queue) > 0; round++ {
			if round < 12 {
				queue = append(queue, waiting(allClaims[random.IntN(len(allClaims))], fmt.Sprint(round)))
			}
			now = now.Add(time.Duration(random.IntN(4)) * StuckAfter / 3)
			queue = grantAll(queue, now)
			checkHolders(t, seed, queue, now)

			holder := slices.IndexFunc(queue, ticket.isHeld)
			if holder < 0 && len(queue) > 0 {
				t.Fatalf("seed %d: everybody waits in %+v", seed, queue)
			}
			if holder >= 0 && random.IntN(2) == 0 {
				queue = slices.Delete(queue, holder, holder+1)
			}
		}
	}
}

// grantAll grants the claims that may proceed, and removes those that are refused.
func grantAll(queue []ticket, now time.Time) []ticket {
	for i := 0; i < len(queue); i++ {
		if queue[i].isHeld() {
			continue
		}
		switch decide(queue, i, now).outcome {
		case proceed:
			queue[i].since = now
		case refuse:
			queue = slices.Delete(queue, i, i+1)
			i--
		}
	}
	return queue
}

func mayOverlap(a, b ticket, now time.Time) bool {
	reads := func(t ticket) bool { return t.claim == Copy || t.claim == Capture }
	changesApps := b.claim == Deploy || b.claim == Planned || b.claim == Edit
	isStuck := changesApps && now.Sub(b.since) >= StuckAfter
	areEdits := a.claim == Edit && b.claim == Edit
	return areEdits || (reads(a) && (reads(b) || isStuck)) || (a.claim == Copy && (changesApps || b.claim == Stop))
}

func checkHolders(t *testing.T, seed uint64, queue []ticket, now time.Time) {
	t.Helper()
	for i, a := range queue {
		for _, b := range queue[i+1:] {
			isAllowed := mayOverlap(a, b, now) || mayOverlap(b, a, now)
			if a.isHeld() && b.isHeld() && !isAllowed {
				t.Fatalf("seed %d: %+v runs beside %+v", seed, b, a)
			}
		}
	}
}

package sequences

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"

	"lattice/test/needs"
	"lattice/test/tier"
)

// deploySteps has a step for each way to deploy. Each of them makes a new version.
var deploySteps = []step{
	{"variable", "up"},
	{"variable", "apply"},
	{"variable", "push"},
	{"variable", "deploy"},
	{"variable", "follow"},
	{"variable", "dashboard"},
	{"auto-update", ""},
}

// allPairs returns a shortest list of numbers below n in which each follows each, including itself: a de Bruijn sequence.
func allPairs(n int) (order []int) {
	for i := range n {
		order = append(order, i)
		for k := i + 1; k < n; k++ {
			order = append(order, i, k)
		}
	}
	return append(order, 0)
}

// TestEveryPairOfWays takes one project through every ordered pair of ways to deploy. After each step, it has the same apps,
// routes, variables and volumes, and the witness finds all of its records.
func TestEveryPairOfWays(t *testing.T) {
	tier.Integration(t)
	needs.Root(t)
	t.Parallel()

	start, err := parseSequence("1 named shared checks: up env by-hand/domain by-hand/memory protect/password")
	must(t, err)
	r := newCluster(t, start.machines).newRun(start.traits)
	defer r.close()
	for _, s := range start.steps {
		must(t, r.take(s, total))
	}

	want := r.withoutVersion()
	previous := deploySteps[0]
	pairs := map[[2]step]bool{}
	for _, i := range allPairs(len(deploySteps))[1:] {
		next := deploySteps[i]
		if err := r.take(next, total); err != nil {
			t.Fatalf("%s after %s: %v\n%s", next, previous, err, r.printed())
		}
		if got := r.withoutVersion(); !slices.Equal(got, want) {
			t.Fatalf("%s after %s: got\n%s\nwant\n%s", next, previous, got, want)
		}

		pairs[[2]step{previous, next}] = true
		previous = next
	}

	if want := len(deploySteps) * len(deploySteps); len(pairs) != want {
		t.Errorf("%d pairs have run, want %d", len(pairs), want)
	}
}

// withoutVersion describes the project's apps and volumes, except for what deploySteps change.
func (r *run) withoutVersion() (lines []string) {
	apps, err := r.api.Apps(r.ctx)
	must(r.t, err)
	for _, listed := range apps {
		st, err := r.api.App(r.ctx, listed.App.Name) // lists hide the variables
		must(r.t, err)

		spec := st.App.Spec
		spec.Digest = ""
		spec.Env = maps.Clone(spec.Env)
		delete(spec.Env, "VARIABLE")
		text, err := json.Marshal([]any{spec, st.App.Scale, st.App.Routing})
		must(r.t, err)
		lines = append(lines, fmt.Sprintf("%s: %s\n", st.App.Name, text))
	}
	for _, v := range r.volumes() {
		lines = append(lines, fmt.Sprintln(v.VolumeKey, v.ID))
	}

	slices.Sort(lines)
	return lines
}

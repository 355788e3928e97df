// Package sequences tries Lattice's features in combination. It takes projects through sequences of what users do, with the real
// binary and real containers, and checks after each step that their data is safe. Start with README.md.
package sequences

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"lattice/test/lab"
	"lattice/test/needs"
	"lattice/test/tier"
)

var (
	latticeFlag = flag.String("lattice", "", "the binary to test (default: bin/lattice)")
	minutesFlag = flag.Float64("minutes", 0, "try random sequences for this long")
	seedFlag    = flag.Uint64("seed", uint64(rand.Uint32()), "the seed of the random choices")
	workersFlag = flag.Int("workers", 4, "how many clusters run at once")
	shrinkFlag  = flag.Duration("shrink", time.Minute, "how long to look for a shorter sequence with the same violation")
	replayFlag  = flag.String("replay", "", "run these sequences, separated by semicolons, instead of random ones")
	traceFlag   = flag.Bool("trace", false, "print every step")
)

// total is the tally of this process.
var total = newTally()

func TestMain(m *testing.M) {
	flag.Parse()
	if err := errors.Join(flag.Set("rapid.nofailfile", "true"), flag.Set("rapid.shrinktime", shrinkFlag.String())); err != nil {
		panic(err)
	}

	lab.CatchInterrupt()
	code := m.Run()
	if *minutesFlag > 0 {
		fmt.Println(total.summary())
	}
	os.Exit(code)
}

// fixedSequences has a list for each cluster. A step that Lattice may refuse must be the last of its sequence.
var fixedSequences = [][]string{
	{
		"1 host-nested checks: up protect/password protect/allow-list up variable/apply rename/up",
		"1 project-dir project-file checks: up auto-update follow",
		"1 namesakes: apply redirect variable/apply logs/kill pause",
		"1 named checks: up dashboard-form dashboard-edit dashboard-stop dashboard-remove delete-data",
		"1 named project-dir snapshots checks: up fork/create fork/deploy fork/dev fork/remove",
		"1 named checks: up overlap/up overlap/backup database/bind rename/push migrate database/import",
		"1 members: apply crash variable/dashboard",
		"1 namesakes checks: up sleep/stop kill/brain sleep/stop migrate",
	},
	{
		"3 host-dir checks: up drain image/up lose/home apply",
		"3 named snapshots checks: push backup colleague/removed rename/push restore",
		"1 project-dir: up follow rollback/revision",
		"1 project-dir: deploy choose/follow env choose/push",
		"1 anonymous: deploy profile/push git-content/lfs-push git-content/submodule-follow env site/deploy",
		"1 named snapshots: up broken/follow scale env stop-project import ci-token",
		"1 named: up late-crash/push variable/push rollback/project run-as copy/behind copy/renamed bind",
	},
}

func TestFixedSequences(t *testing.T) {
	tier.Integration(t)
	needs.Root(t)
	t.Parallel()
	inParallel(t, len(fixedSequences), func(t *testing.T, i int) { replayAll(t, fixedSequences[i], true) })
}

// TestSequences is 'make sequences'.
func TestSequences(t *testing.T) {
	tier.Manual(t, "make sequences")
	t.Parallel()
	if *replayFlag != "" {
		replayAll(t, strings.Split(*replayFlag, ";"), false)
		return
	}
	if *minutesFlag == 0 {
		t.Skip("run 'make sequences'")
	}

	deadline := time.Now().Add(time.Duration(*minutesFlag * float64(time.Minute)))
	total.sequences = int(*seedFlag % uint64(len(mounts)))
	inParallel(t, *workersFlag, func(t *testing.T, i int) {
		seeds := rand.New(rand.NewPCG(*seedFlag, uint64(i)))
		machines := []int{3, 1}[i%2]
		for again := true; again && time.Now().Before(deadline); {
			again = false
			t.Run("cluster", func(t *testing.T) {
				c := newCluster(t, machines)
				again = true
				c.search(seeds, deadline)
			})
		}
	})
}

// inParallel runs n subtests at once, however few cores there are: they mostly wait.
func inParallel(t *testing.T, n int, test func(t *testing.T, i int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { t.Run(fmt.Sprint(i), func(t *testing.T) { test(t, i) }) })
	}
	all.Wait()
}

// replayAll runs sequences one after the other. If strict is set, only the last step of each may be refused.
func replayAll(t *testing.T, texts []string, strict bool) {
	var c *cluster
	for _, text := range texts {
		s, err := parseSequence(text)
		must(t, err)
		if c == nil || c.spoiled || len(c.machines) != s.machines {
			c = newCluster(t, s.machines)
		}

		v, refusals := c.replay(s, total)
		if v != nil {
			c.report(v, 0)
		} else if strict && refusals != nil {
			t.Errorf("%s: %v", s, refusals)
		}
	}
}

// replay runs a sequence up to its first violation. It also returns why steps were left out or refused, except for a refusal at the end.
func (c *cluster) replay(s sequence, counts *tally) (v *violation, refusals error) {
	r := c.newRun(s.traits)
	defer r.close()

	for i, next := range s.steps {
		if !r.can(next) {
			refusals = errors.Join(refusals, fmt.Errorf("%s isn't possible", next))
			continue
		}

		err := r.take(next, counts)
		if errors.As(err, &v) {
			return v, refusals
		}
		if i == 0 || i < len(s.steps)-1 {
			refusals = errors.Join(refusals, err)
		}
	}

	v, _ = errors.AsType[*violation](r.finish())
	return v, refusals
}

// search tries random sequences until the deadline, or until the cluster is spoiled.
func (c *cluster) search(seeds *rand.Rand, deadline time.Time) {
	for !c.spoiled && time.Now().Before(deadline) {
		if v, ok := errors.AsType[*violation](c.explore(seeds, deadline)); ok {
			c.report(v, *shrinkFlag)
		}
	}
}

// maxSteps is the length of a random sequence.
const maxSteps = 25

// explore draws a project, and then one step after the other, up to the first violation.
func (c *cluster) explore(seeds *rand.Rand, deadline time.Time) error {
	project := projects(total.nextMount(), len(c.machines)).Example(seeds.Int())
	r := c.newRun(project)
	defer r.close()

	refusals := map[string]int{}
	for len(r.done.steps) < maxSteps && time.Now().Before(deadline) {
		var candidates []step
		for _, op := range operations() {
			for _, s := range op.steps() {
				if max(refusals[s.family()], refusals[s.variant]) < 2 && r.can(s) {
					candidates = append(candidates, s)
				}
			}
		}
		if len(candidates) == 0 {
			return r.explain(violated(noRest, "the project can't be deployed in any way"))
		}
		if r.way != "" {
			candidates = total.best(project, r.previous, candidates)
		}

		next := rapid.SampledFrom(candidates).Example(seeds.Int())
		if err := r.take(next, total); errors.Is(err, errRefused) {
			refusals[next.family()]++
			if r.way == "" { // shrink expects the first step to deploy the project
				r.done.steps = nil
			}
		} else if err != nil {
			return err
		}
	}

	err := r.finish()
	if err == nil && len(r.done.steps) > 0 {
		fmt.Printf("ok %s\n   %s\n", r.done, total.summary())
	}
	return err
}

// report prints a violation, and fails the test unless it's known. The first with each symptom is shrunk and printed in full.
func (c *cluster) report(v *violation, shrinkTime time.Duration) {
	first := total.countViolation(v)
	if reason := v.known(); reason != "" {
		fmt.Printf("known: %s in '%s': %s\n", v.symptom(), v.sequence, reason)
		return
	}

	c.t.Fail()
	fmt.Printf("VIOLATION in '%s': %v\n", v.sequence, v)
	if !first {
		fmt.Printf("The last step printed:\n%s\n\n", lastLines(v.output, 10))
		return
	}

	v = shrink(c.t, v, time.Now().Add(shrinkTime), func(s sequence) *violation {
		if c.spoiled {
			return nil
		}
		found, _ := c.replay(s, newTally())
		return found
	})
	fmt.Printf("\n=== %s\n", v.instructions())
}

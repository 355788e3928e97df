package clustertest_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/fakehost"
	"lattice/test/needs"
	"lattice/test/tier"
)

// A simulation gives a cluster random orders and faults in virtual time. After each round it repairs all machines and waits
// for the cluster to converge. simulation_steps_test.go has what can happen, simulation_checks_test.go what must hold after
// a round, and simulation_witness_test.go what must hold at every moment.

const (
	stepsPerRound = 10
	roundsPerSeed = 15
)

var (
	simulateMinutes = flag.Float64("simulate.minutes", 0, "simulate with new seeds for this long")
	simulateSeed    = flag.Uint64("simulate.seed", 0, "the first of these seeds; 0: a random one")
	simulateSummary = flag.String("simulate.summary", "", "the file that gets the result, as JSON")
)

//test:race
func TestSimulation(t *testing.T) { simulateSeeds(t, 1) }

//test:race
func TestSimulationWithMoreSeeds(t *testing.T) {
	tier.Integration(t)
	simulateSeeds(t, 2, 3, 4, 5, 6)
}

func simulateSeeds(t *testing.T, seeds ...uint64) {
	t.Parallel()
	for _, seed := range seeds {
		t.Run(fmt.Sprint("SEED=", seed), func(t *testing.T) {
			t.Parallel()
			simulate(t, seed, &summary{Kinds: map[string]int{}})
		})
	}
}

// A summary is the result of 'make simulate'.
type summary struct {
	mu         sync.Mutex     // guards what follows
	Seed       uint64         `json:"seed"`
	Steps      int            `json:"steps"`      // faults, and orders that the brain has accepted
	Violations int            `json:"violations"` // a seed ends with its first
	Failed     []uint64       `json:"failed_seeds,omitempty"`
	Minutes    int            `json:"simulated_minutes"`
	Kinds      map[string]int `json:"kinds"`
}

// TestSimulationWithNewSeeds is 'make simulate'.
func TestSimulationWithNewSeeds(t *testing.T) {
	tier.Manual(t, "make simulate")
	if *simulateSummary == "" {
		t.Skip("run it with make simulate")
	}
	total := &summary{Seed: cmp.Or(*simulateSeed, rand.Uint64N(1e9)), Kinds: map[string]int{}}
	end := time.Now().Add(time.Duration(*simulateMinutes * float64(time.Minute)))

	var begun atomic.Uint64
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for n := begun.Add(1); n == 1 || time.Now().Before(end); n = begun.Add(1) {
				seed := total.Seed + n - 1
				name := fmt.Sprint("SEED=", seed)
				fmt.Println(name)
				if !t.Run(name, func(t *testing.T) { simulate(t, seed, total) }) {
					total.mu.Lock()
					total.Violations++
					total.Failed = append(total.Failed, seed)
					total.mu.Unlock()
				}
			}
		})
	}
	workers.Wait()

	line := append(must(json.Marshal(total))(t), '\n')
	must(0, os.WriteFile(*simulateSummary, line, 0o644))(t)
}

// simulate runs the rounds of one seed on a new cluster, and adds them to total.
func simulate(t *testing.T, seed uint64, total *summary) {
	clustertest.VirtualWithSeed(t, seed, func(t *testing.T) {
		began := time.Now()
		s := newSimulation(t, seed)
		for round := 0; round < roundsPerSeed && !t.Failed(); round++ {
			s.round()
		}

		total.mu.Lock()
		defer total.mu.Unlock()
		total.Minutes += int(time.Since(began).Minutes())
		for kind, n := range s.taken {
			total.Kinds[kind] += n
			total.Steps += n
		}
	})
}

// A simulation is one cluster under test. Only the test's goroutine changes it.
type simulation struct {
	*clustertest.Cluster
	t         *testing.T
	random    *rand.Rand
	witness   *witness
	cells     []*clustertest.Node
	hasImages bool // volumes have snapshots, copies and leases, which needs root and btrfs
	workloads []app.App
	snapshots sync.WaitGroup
	requests  sync.WaitGroup
	taken     map[string]int // steps, by kind

	accepted map[string]app.App           // what the brain has last acknowledged; missing: the app is removed
	repairs  map[*clustertest.Node]func() // for each machine that has a fault
	drained  string                       // a cell, or empty
	tasks    []string                     // of this round
}

func newSimulation(t *testing.T, seed uint64) *simulation {
	s := &simulation{
		Cluster: clustertest.New(t), t: t, random: rand.New(rand.NewPCG(seed, 0)), witness: newWitness(t),
		taken: map[string]int{}, accepted: map[string]app.App{}, repairs: map[*clustertest.Node]func(){},
	}
	clustertest.HTTPClient(t).Timeout = 30 * time.Second // the router would wait much longer for a paused container
	s.Program("hook", s.witness.hook)
	s.Program("writer", s.witness.writer)
	for _, id := range []string{"a", "b", "c"} {
		n := s.AddCell(id, clustertest.WithPeerPort)
		n.Observe(func(e fakehost.Event) { s.witness.observe(id, e) })
		s.cells = append(s.cells, n)
	}
	t.Cleanup(s.witness.leave)

	s.hasImages = seed%2 == 0 && needs.HasBtrfs() // images cost more time than all the rest
	s.workloads = simulatedApps(s.hasImages)
	for _, a := range s.workloads {
		s.accepted[a.Name] = must(s.CreateApp(t.Context(), a))(t)
	}
	s.settle()
	return s
}

// simulatedApps returns an app and a Compose service without volumes, and one of each with volumes.
func simulatedApps(hasImages bool) []app.App {
	service := composeSpec("")
	service.PostStart = []app.Hook{{Command: []string{"hook", "post_start"}}}
	service.PreStop = []app.Hook{{Command: []string{"hook", "pre_stop"}}}
	service.Readiness = &app.Check{Type: app.CheckCommand, Exec: []string{"sleep", "0.2"}, Failures: 1}
	plain := app.Spec{Image: clustertest.Image, Check: app.Check{Type: app.CheckHTTP, Path: "/sleep/200ms", Failures: 1}}

	withVolumes := func(name string, spec app.Spec, settings app.VolumeSettings) app.App {
		a := app.App{Name: name, Spec: spec, Scale: app.Scale{Instances: 1}}
		a.Command = []string{"writer"}
		a.Volumes = []app.Volume{{Source: "data", Path: "/data"}}
		if hasImages {
			a.VolumeSettings = map[string]app.VolumeSettings{app.AllVolumes: settings}
		}
		return a
	}

	return []app.App{
		{Name: "web", Spec: plain, Scale: app.Scale{Instances: 2}},
		{Name: "worker", Spec: service, Scale: app.Scale{Instances: 1}},
		withVolumes("store", plain, app.VolumeSettings{Copies: new(1), AutoFailover: new(true)}),
		withVolumes("db", service, app.VolumeSettings{Snapshots: new(true)}),
	}
}

// round takes some steps, repairs everything, and checks the result. A round has at most two kinds of faults, and leaves some
// apps alone, because every step excuses something that would otherwise be a violation.
func (s *simulation) round() {
	steps := simulatedOrders
	if s.random.IntN(4) > 0 {
		faults := []step{pick(s, simulatedFaults...), pick(s, simulatedFaults...)}
		steps = slices.Concat(simulatedOrders, faults, faults)
	}
	targets := []app.App{pick(s, s.workloads...), pick(s, s.workloads...), pick(s, s.workloads...)}

	for left := stepsPerRound; left > 0 && !s.t.Failed(); {
		next := pick(s, steps...)
		on := target{app: pick(s, targets...), cell: s.pickCell()}
		err := next.take(s, on)
		if errors.Is(err, errNotNow) {
			s.repair(func() bool { return s.random.IntN(50) == 0 }) // without the brain, there may be nothing else to do
			continue
		}

		s.witness.logf("STEP %s (app %s, cell %s): %v", next.kind, on.app.Name, on.cell.Name, err)
		if err == nil {
			s.taken[next.kind]++
			left--
		}
		s.wait()
		s.repair(func() bool { return s.random.IntN(3) == 0 })
	}

	s.repair(func() bool { return true })
	if s.drained != "" {
		must(0, s.Undrain(s.t.Context(), s.drained))(s.t)
		s.drained = ""
	}
	s.requests.Wait()
	s.snapshots.Wait()
	s.settle()
}

// pickCell prefers the cells where a fault has the most to break: cells with a task or with the volume that fails over.
func (s *simulation) pickCell() *clustertest.Node {
	among := slices.Clone(s.cells)
	for _, n := range s.cells {
		for _, p := range n.Processes() {
			if p.App == "store" || strings.HasPrefix(p.App, taskPrefix) {
				among = append(among, n, n, n)
			}
		}
	}
	return pick(s, among...)
}

// wait lets time pass: mostly so little that the next step meets the last one, and sometimes enough for a cell to count as
// dead or an app to fall asleep.
func (s *simulation) wait() {
	longest := pick(s, 20*time.Millisecond, 300*time.Millisecond, 2*time.Second)
	oneIn := 15
	if len(s.repairs) > 0 {
		oneIn = 3
	}
	if s.random.IntN(oneIn) == 0 {
		longest = 40 * time.Second
	}
	time.Sleep(time.Duration(s.random.Int64N(int64(longest))))
}

// repair ends the fault of each machine for which chosen returns true.
func (s *simulation) repair(chosen func() bool) {
	for _, n := range append([]*clustertest.Node{s.Brain}, s.cells...) {
		if repair := s.repairs[n]; repair != nil && chosen() {
			s.witness.logf("REPAIR %s", n.Name)
			delete(s.repairs, n)
			repair()
		}
	}
}

func pick[T any](s *simulation, among ...T) T { return among[s.random.IntN(len(among))] }

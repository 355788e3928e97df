package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/node/replica/quorum"
	"lattice/store"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// An access reads or writes the quota of a project, which serves as a register. Each value is written only once.
type access struct {
	project string
	write   int // 0: it's a read
}

var registers = porcupine.Model{
	Partition: func(all []porcupine.Operation) (parts [][]porcupine.Operation) {
		byProject := map[string][]porcupine.Operation{}
		for _, op := range all {
			byProject[op.Input.(access).project] = append(byProject[op.Input.(access).project], op)
		}
		for _, part := range byProject {
			parts = append(parts, part)
		}
		return parts
	},
	Init: func() any { return 0 },
	Step: func(state, input, output any) (bool, any) {
		if value := input.(access).write; value != 0 {
			return true, value
		}
		return output == state, state
	},
}

// A history records what concurrent clients have done.
type history struct {
	began  time.Time
	values atomic.Int64

	mu      sync.Mutex // guards what follows
	known   []porcupine.Operation
	unknown []porcupine.Operation // writes that may or may not have been made
}

// access makes one random access. One that is refused with ErrNoLeader isn't recorded, so it must have had no effect.
func (h *history) access(ctx context.Context, cl *client.Client) {
	in := access{project: fmt.Sprint("p", rand.IntN(2))}
	read := 0
	op := porcupine.Operation{Call: int64(time.Since(h.began))}

	var err error
	if rand.IntN(3) == 0 {
		in.write = int(h.values.Add(1))
		_, err = cl.ChangeProject(ctx, in.project, api.ProjectChange{Quota: &api.QuotaChange{Instances: &in.write}})
	} else {
		var all []app.Project
		all, err = cl.Projects(ctx)
		for _, p := range all {
			if p.Name == in.project && p.Quota.Instances != nil {
				read = *p.Quota.Instances
			}
		}
	}

	op.Input = in
	op.Output = read
	op.Return = int64(time.Since(h.began))

	h.mu.Lock()
	defer h.mu.Unlock()

	switch {
	case err == nil:
		h.known = append(h.known, op)
	case in.write != 0 && !errors.Is(err, app.ErrNoLeader):
		op.Return = math.MaxInt64
		h.unknown = append(h.unknown, op)
	}
}

// awaitAccesses waits until some more accesses have succeeded.
func (h *history) awaitAccesses(c *clustertest.Cluster) {
	count := func() int {
		h.mu.Lock()
		defer h.mu.Unlock()
		return len(h.known)
	}
	goal := count() + 30
	c.Wait("the clients get on", func() bool { return count() >= goal })
}

// check must be called after the last access.
func (h *history) check(t *testing.T) {
	t.Logf("%d accesses succeeded, and the result of %d writes is unknown", len(h.known), len(h.unknown))
	all := slices.Clone(h.known)
	for _, write := range h.unknown { // one that nobody has read fits at the end, and only slows the search down
		if slices.ContainsFunc(h.known, func(op porcupine.Operation) bool { return op.Output == write.Input.(access).write }) {
			all = append(all, write)
		}
	}

	if result, info := porcupine.CheckOperationsVerbose(registers, all, time.Minute); result != porcupine.Ok {
		path := filepath.Join(t.ArtifactDir(), "history.html")
		t.Errorf("the history is %s: see %s, which -artifacts keeps (%v)", result, path, porcupine.VisualizePath(registers, info, path))
	}
}

// startCounter counts how often each task has started.
type startCounter struct {
	tasks  atomic.Int64
	starts sync.Map // *atomic.Int64 by name
}

func countStarts(c *clustertest.Cluster) *startCounter {
	s := new(startCounter)
	c.Program("count", func(p *clustertest.Process) int {
		n, _ := s.starts.LoadOrStore(p.Getenv("NAME"), new(atomic.Int64))
		n.(*atomic.Int64).Add(1)
		return 0
	})
	return s
}

// create creates a task, and returns its name if that was acknowledged.
func (s *startCounter) create(ctx context.Context, cl *client.Client) (name string, ok bool) {
	name = fmt.Sprint("job", s.tasks.Add(1))
	_, err := cl.CreateTask(ctx, app.Task{Name: name, App: app.App{Spec: app.Spec{
		Image: clustertest.Image, Command: []string{"count"}, Env: map[string]string{"NAME": name},
	}}})
	return name, err == nil
}

// check waits until the acknowledged tasks have ended, and fails if any task has started twice.
func (s *startCounter) check(t *testing.T, c *clustertest.Cluster, acknowledged []string) {
	t.Helper()
	for _, name := range acknowledged {
		task := waitForTask(t, c, name)
		if _, started := s.starts.Load(name); !started && !task.Failed {
			t.Errorf("%s has succeeded without a start", name)
		}
	}

	for name, n := range s.starts.Range {
		if n := n.(*atomic.Int64).Load(); n != 1 {
			t.Errorf("%s has started %d times", name, n)
		}
	}
}

// HISTORY_FAULTS sets the number of faults; by default, there is one of each kind. See `make linearizability`.
func TestHistoriesAreLinearizable(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.NewThree(t)
	h := &history{began: time.Now()}
	tasks := countStarts(c)
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()

	repeat := func(pause time.Duration, fn func()) {
		clients.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(rand.N(pause)) {
				fn()
			}
		})
	}

	for _, n := range c.BrainNodes() { // they stay with their brain, also when it's cut off
		for range 2 {
			cl := c.ClientOf(n)
			repeat(60*time.Millisecond, func() { h.access(ctx, cl) })
		}
	}

	repeat(60*time.Millisecond, func() { h.access(ctx, c.Client) })
	var acknowledged []string
	repeat(time.Second, func() {
		if name, ok := tasks.create(ctx, c.Client); ok {
			acknowledged = append(acknowledged, name)
		}
	})

	faults := brainFaults(t, c)
	count, _ := strconv.Atoi(os.Getenv("HISTORY_FAULTS"))
	for i := range max(count, len(faults)) {
		if i%len(faults) == 0 {
			rand.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
		}
		h.awaitAccesses(c)
		t.Log("fault:", faults[i%len(faults)].name)
		heal := faults[i%len(faults)].cause()
		c.Leader()
		h.awaitAccesses(c)
		heal()
		c.WaitVoters(3)
	}

	h.awaitAccesses(c)
	stop()
	clients.Wait()
	h.check(t)
	tasks.check(t, c, acknowledged)
}

// A brainFault leaves a majority, or restores it before cause returns.
type brainFault struct {
	name  string
	cause func() (heal func())
}

func brainFaults(t *testing.T, c *clustertest.Cluster) []brainFault {
	return []brainFault{
		{"the leader is cut off", func() func() {
			n := c.Leader()
			cl := c.ClientOf(n)
			n.Disconnect()
			if _, err := cl.Apps(t.Context()); !errors.Is(err, app.ErrUnavailable) { // long before it can notice by itself
				t.Errorf("a leader that is cut off must not answer: got %v", err)
			}
			return n.Reconnect
		}},
		{"the leader stops", func() func() {
			n := c.Leader()
			n.Stop()
			return n.Start
		}},
		{"both followers are cut off, and one returns", func() func() {
			followers := c.Standbys()
			followers[0].Disconnect()
			followers[1].Disconnect()
			time.Sleep(rand.N(3 * time.Second))
			followers[0].Reconnect()
			return followers[1].Reconnect
		}},
		{"a write fails after it was made", func() func() {
			c.FailAfterWrite()
			return func() {}
		}},
	}
}

// After a task is created, the next write is that of its attempt, its start or its end.
func TestUnknownResultsStartNothingTwice(t *testing.T) {
	clustertest.Virtual(t, testUnknownResultsStartNothingTwice)
}

func testUnknownResultsStartNothingTwice(t *testing.T) {
	c := clustertest.NewWithCell(t)
	tasks := countStarts(c)
	var acknowledged []string
	for i := range 12 {
		c.Wait("a task is created", func() bool {
			name, ok := tasks.create(t.Context(), c.Client)
			if ok {
				acknowledged = append(acknowledged, name)
			}
			return ok
		})

		time.Sleep(time.Duration(i) * time.Millisecond)
		c.FailAfterWrite()
		if task := waitForTask(t, c, acknowledged[i]); task.Failed || len(task.Attempts) != 1 {
			t.Errorf("got %+v, want one attempt that has succeeded", task)
		}
	}
	tasks.check(t, c, acknowledged)
}

func TestCellsRefuseASupersededBrain(t *testing.T) {
	clustertest.Virtual(t, testCellsRefuseASupersededBrain)
}

func testCellsRefuseASupersededBrain(t *testing.T) {
	c := clustertest.New(t)
	a := c.AddCell("a")
	c.Create("web", 1, app.Spec{})
	c.Brain.Stop()
	path := filepath.Join(c.Brain.DataDir, "brain", quorum.StoreFile)
	former, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	s, err := store.Open(path)
	if err == nil {
		err = errors.Join(s.Supersede(), s.Close())
	}
	if err != nil {
		t.Fatal(err)
	}

	c.Brain.Start()
	c.WaitServing()
	c.Create("later", 1, app.Spec{})

	c.Brain.Stop()
	a.Stop() // it must also know after a restart
	if err := os.WriteFile(path, former, 0o600); err != nil {
		t.Fatal(err)
	}

	c.Brain.Start()
	c.WaitServing()
	if _, err := c.Scale(t.Context(), "web", 5); err != nil {
		t.Fatal(err)
	}

	a.Start()
	c.Wait("the former brain has placed them, and heard from the cell", func() bool {
		all := c.Status("web").Instances
		return len(all) == 5 && all[0].State == app.Running && all[4].Cell == "a"
	})

	time.Sleep(time.Second) // a cell that obeys needs a few milliseconds
	if n := a.Containers(); n != 2 {
		t.Errorf("got %d containers, want the 2 of the recovered brain", n)
	}
}

// The new leader has never had a report from the old one's cell.
func TestInstancesOfAStoppedLeaderKeepTheirRoutes(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.NewThree(t)
	old := c.Leader()
	others := c.Standbys()
	c.Create("web", 3, app.Spec{})
	c.Create("seen", 1, app.Spec{})
	waitRouted(c, "seen", others...) // so they have all of web, too
	old.Stop()
	c.Leader()
	c.Create("late", 1, app.Spec{}) // so the routes are the new leader's
	routes, err := c.Routes(t.Context())
	i := slices.IndexFunc(routes, func(r app.RouteStatus) bool { return slices.Contains(r.Apps, "web") })
	if err != nil || i < 0 || len(routes[i].Backends) != 3 {
		t.Errorf("got %+v, %v, want all 3 instances of web", routes, err)
	}
}

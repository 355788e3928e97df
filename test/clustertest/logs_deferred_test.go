package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
)

// A parrot is an app on the brain's own machine that prints what a test tells it to.
type parrot struct {
	*clustertest.Cluster
	t    *testing.T
	says chan string
}

// newParrot returns once the app runs, and the delivery of its lines is deferred for the next minutes.
func newParrot(t *testing.T) *parrot {
	p := &parrot{Cluster: clustertest.NewWithCell(t), t: t, says: make(chan string)}
	p.Program("parrot", func(process *clustertest.Process) int {
		for {
			select {
			case text := <-p.says:
				for line := range strings.SplitSeq(text, "\n") {
					process.Println(line)
				}
			case <-process.Stopped:
				process.Println("last words")
				return 0
			}
		}
	})

	p.create()
	p.say("awake")
	p.awaitDelivery("awake")
	p.say("after a delivery")
	p.awaitDelivery("after a delivery")
	return p
}

// awaitDelivery waits until a line is stored although nobody reads.
func (p *parrot) awaitDelivery(text string) {
	p.t.Helper()
	for deadline := time.Now().Add(5*time.Minute + time.Second); !p.isStored(text); time.Sleep(time.Second) {
		if time.Now().After(deadline) {
			p.t.Fatalf("%q wasn't delivered within five minutes", text)
		}
	}
}

func (p *parrot) create() {
	p.Create("web", 1, app.Spec{Command: []string{"parrot"}, Check: app.Check{Type: app.CheckNone}})
}

// say prints a line, and leaves the cell enough time to deliver it.
func (p *parrot) say(text string) {
	p.says <- text
	time.Sleep(time.Second)
}

// isStored looks for a recent line in the brain's files, which doesn't count as reading.
func (p *parrot) isStored(text string) bool {
	heads, _ := filepath.Glob(filepath.Join(p.Brain.DataDir, "brain", "logs", "web.log", "*.head"))
	return slices.ContainsFunc(heads, func(path string) bool {
		data, _ := os.ReadFile(path)
		return strings.Contains(string(data), text)
	})
}

// search returns the app's own lines.
func (p *parrot) search() (texts []string) {
	p.t.Helper()
	err := p.LogsOfApps(p.t.Context(), []string{"web"}, api.LogOptions{Lines: -1}, func(l app.LogLine) error {
		if l.Source == app.SourceApp || l.IsDropNotice() {
			texts = append(texts, l.Text)
		}
		return nil
	})
	if err != nil {
		p.t.Fatal(err)
	}
	return texts
}

func TestASearchFindsDeferredLines(t *testing.T) {
	clustertest.Virtual(t, testASearchFindsDeferredLines)
}

func testASearchFindsDeferredLines(t *testing.T) {
	p := newParrot(t)
	want := []string{"awake", "after a delivery"}
	for i := range 3 {
		text := fmt.Sprint("unread ", i)
		want = append(want, text)
		p.say(text)
		if p.isStored(text) {
			t.Errorf("%q was delivered, although nobody reads", text)
		}
		if got := p.search(); !slices.Equal(got, want) {
			t.Errorf("a search found %q, want %q", got, want)
		}
	}

	p.say("before a restart")
	p.Brain.Stop()
	p.Brain.Start()
	want = append(want, "before a restart")
	if got := p.search(); !slices.Equal(got, want) {
		t.Errorf("after a restart, a search found %q, want %q", got, want)
	}
}

func TestLinesArentDeferredForAFollower(t *testing.T) {
	clustertest.Virtual(t, testLinesArentDeferredForAFollower)
}

func testLinesArentDeferredForAFollower(t *testing.T) {
	p := newParrot(t)
	ctx, leave := context.WithCancel(t.Context())
	defer leave()

	var seen sync.Map
	go p.LogsOfApps(ctx, []string{"web"}, api.LogOptions{Follow: true}, func(l app.LogLine) error {
		seen.Store(l.Text, true)
		return nil
	})
	time.Sleep(time.Second)

	for i := range 3 {
		text := fmt.Sprint("followed ", i)
		p.say(text)
		if _, ok := seen.Load(text); !ok {
			t.Errorf("the follower didn't get %q", text)
		}
	}

	leave()
	time.Sleep(2 * time.Second)
	p.say("alone again")
	if p.isStored("alone again") {
		t.Error("a line was delivered at once after the follower had left")
	}
}

// The cell would drop lines if it let them pile up for minutes.
func TestManyLinesArentDeferred(t *testing.T) { clustertest.Virtual(t, testManyLinesArentDeferred) }

func testManyLinesArentDeferred(t *testing.T) {
	p := newParrot(t)
	for range 5 {
		p.say(strings.Repeat(strings.Repeat("x", 1023)+"\n", 1024))
	}

	if segments, _ := filepath.Glob(filepath.Join(p.Brain.DataDir, "brain", "logs", "web.log", "*.seg")); len(segments) == 0 {
		t.Error("5 MB of lines weren't delivered")
	}
	if got, want := len(p.search()), 2+5*1025; got != want {
		t.Errorf("a search found %d lines, want %d", got, want)
	}
}

// The next app with a name may belong to somebody else.
func TestDeferredLinesArentInherited(t *testing.T) {
	clustertest.Virtual(t, testDeferredLinesArentInherited)
}

func testDeferredLinesArentInherited(t *testing.T) {
	p := newParrot(t)
	p.say("a secret")
	if err := p.RemoveApp(t.Context(), "web", false); err != nil {
		t.Fatal(err)
	}
	time.Sleep(5 * time.Second)

	p.create()
	p.say("new")
	if got := p.search(); !slices.Equal(got, []string{"new"}) {
		t.Errorf("the new app has the lines %q", got)
	}
}

func TestDeletedTasksLeaveNoLines(t *testing.T) { clustertest.Virtual(t, testDeletedTasksLeaveNoLines) }

func testDeletedTasksLeaveNoLines(t *testing.T) {
	p := newParrot(t)
	p.Program("tell", func(process *clustertest.Process) int {
		process.Sleep(5 * time.Second)
		process.Println("a secret")
		return 0
	})
	task := app.Task{Name: "job", App: app.App{Spec: app.Spec{Image: clustertest.Image, Command: []string{"tell"}}}}
	must(p.CreateTask(t.Context(), task))(t)
	waitForTask(t, p.Cluster, "job")
	time.Sleep(time.Second)
	must(0, p.DeleteTask(t.Context(), "job"))(t)

	err := p.LogsOfApps(t.Context(), []string{"job"}, api.LogOptions{Lines: -1}, func(l app.LogLine) error {
		t.Errorf("the deleted task still has the line %q", l.Text)
		return nil
	})
	if !errors.Is(err, app.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
}

func TestDatabasesInheritNoLines(t *testing.T) { clustertest.Virtual(t, testDatabasesInheritNoLines) }

func testDatabasesInheritNoLines(t *testing.T) {
	c := addDatabasePrograms(t, clustertest.NewWithCell(t))
	c.Program("tell", func(process *clustertest.Process) int {
		<-process.Stopped
		process.Println("a secret")
		return 0
	})
	c.Create("db.shop", 1, app.Spec{Command: []string{"tell"}, Check: app.Check{Type: app.CheckNone}})
	must(0, c.RemoveApp(t.Context(), "db.shop", false))(t)
	time.Sleep(5 * time.Second)

	c.create("db.shop")
	if hasLine(t, c.Cluster, "db.shop", "a secret") {
		t.Error("the database has a line of the app that had its name")
	}
}

// Lines on another machine would be lost with it.
func TestOtherCellsDeferNoLines(t *testing.T) { clustertest.Virtual(t, testOtherCellsDeferNoLines) }

func testOtherCellsDeferNoLines(t *testing.T) {
	p := &parrot{Cluster: clustertest.New(t), t: t}
	p.Program("parrot", func(process *clustertest.Process) int {
		process.Println("first")
		process.Sleep(10 * time.Second)
		process.Println("last")
		<-process.Stopped
		return 0
	})

	cell := p.AddCell("a")
	p.create()
	time.Sleep(11 * time.Second)
	cell.PowerOff()
	if got := p.search(); !slices.Equal(got, []string{"first", "last"}) {
		t.Errorf("the brain has %q", got)
	}
}

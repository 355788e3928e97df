package clustertest_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
)

func TestCreateAndScale(t *testing.T) { clustertest.Virtual(t, testCreateAndScale) }

func testCreateAndScale(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	c.AddCell("b")
	c.Create("web", 1, app.Spec{Env: map[string]string{"GREETING": "hello"}})
	if status, body := c.Get("web", "/"); status != 200 || body != "hello from web/0" {
		t.Errorf("got %d %q", status, body)
	}

	for _, n := range []int{4, 2, 0} {
		if _, err := c.Scale(t.Context(), "web", n); err != nil {
			t.Fatal(err)
		}
		c.WaitRunning("web", n)
	}
}

// containers returns the GUIDs of an app's containers, by placement.
func containers(c *clustertest.Cluster, name string) map[string]string {
	all := map[string]string{}
	for _, in := range c.Status(name).Instances {
		all[in.ID] = in.GUID
	}
	return all
}

func TestBrainWithCell(t *testing.T) { clustertest.Virtual(t, testBrainWithCell) }

func testBrainWithCell(t *testing.T) {
	c := clustertest.NewWithCell(t)
	c.AddCell("a")
	c.Create("web", 2, app.Spec{})
	before := containers(c, "web")
	c.Brain.Stop()
	c.Brain.Start()
	c.WaitRunning("web", 2)
	if now := containers(c, "web"); !maps.Equal(now, before) {
		t.Errorf("after a restart: got containers %v, want %v", now, before)
	}
	if status, _ := c.Get("web", "/"); status != 200 {
		t.Errorf("got status %d", status)
	}
}

// All instances of all apps that name a volume of their project find the same files.
func TestAppsShareAVolume(t *testing.T) { clustertest.Virtual(t, testAppsShareAVolume) }

func testAppsShareAVolume(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	c.AddCell("b")

	c.Program("sign", func(p *clustertest.Process) int {
		dir := p.Mounts[0].Dir
		if err := os.WriteFile(filepath.Join(dir, p.Getenv("INSTANCE_INDEX")), nil, 0o600); err != nil {
			p.Println(err)
			return 1
		}
		<-p.Stopped
		return 0
	})

	c.Program("list", func(p *clustertest.Process) int {
		for last := "none"; ; {
			files, err := filepath.Glob(filepath.Join(p.Mounts[0].Dir, "*"))
			if now := fmt.Sprint(len(files), err); now != last {
				p.Println("files:", now)
				last = now
			}

			select {
			case <-p.Stopped:
				return 0
			case <-time.After(10 * time.Millisecond):
			}
		}
	})

	spec := func(program string, readOnly bool) app.Spec {
		return app.Spec{Command: []string{program}, Check: app.Check{Type: app.CheckNone}, Volumes: []app.Volume{
			{Source: "data", Path: "/data", ReadOnly: readOnly, Shared: true},
		}}
	}

	c.Create("db.shop", 2, spec("sign", false))
	c.Create("web.shop", 1, spec("list", true))
	c.Create("web", 1, spec("list", true))
	c.Wait("the other app sees the files", func() bool { return hasLine(t, c, "web.shop", "files: 2 <nil>") })
	c.Wait("another project doesn't", func() bool { return hasLine(t, c, "web", "files: 0 <nil>") })

	on := map[string]bool{}
	for _, name := range []string{"db.shop", "web.shop"} {
		for cell := range runningOn(c, name) {
			on[cell] = true
		}
	}

	if len(on) != 1 {
		t.Errorf("they run on %v, want one cell", on)
	}
}

func TestVolumeKeepsInstanceOnItsCell(t *testing.T) {
	clustertest.Virtual(t, testVolumeKeepsInstanceOnItsCell)
}

func testVolumeKeepsInstanceOnItsCell(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	c.AddCell("b")

	c.Program("count", func(p *clustertest.Process) int {
		file := filepath.Join(p.Mounts[0].Dir, "starts")
		starts, _ := os.ReadFile(file) // it doesn't exist yet at the first start
		if err := os.WriteFile(file, append(starts, 'x'), 0o600); err != nil {
			p.Println(err)
			return 1
		}
		p.Println("starts:", len(starts)+1)
		<-p.Stopped
		return 0
	})

	c.Create("db", 2, app.Spec{
		Command: []string{"count"}, Check: app.Check{Type: app.CheckNone}, Volumes: []app.Volume{{Source: "data", Path: "/data"}},
	})
	before := runningOn(c, "db")
	for _, stopped := range []bool{true, false} {
		if _, err := c.SetStopped(t.Context(), "db", stopped); err != nil {
			t.Fatal(err)
		}
		c.WaitRunning("db", map[bool]int{true: 0, false: 2}[stopped])
	}

	if now := runningOn(c, "db"); !maps.Equal(now, before) {
		t.Errorf("got %v, want %v", now, before)
	}

	c.Wait("the data is still there", func() bool { return hasLine(t, c, "db", "starts: 2") })
	if err := c.RemoveApp(t.Context(), "db", true); err != nil {
		t.Fatal(err)
	}

	c.Wait("the volumes are deleted", func() bool {
		left, err := c.Volumes(t.Context())
		return err == nil && len(left) == 0
	})
}

// An app and a task that ignore the stop signal are killed after their grace, and an event says
// so, with what helps.
func TestKilledAfterItsGrace(t *testing.T) { clustertest.Virtual(t, testKilledAfterItsGrace) }

func testKilledAfterItsGrace(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	c.Program("stubborn", func(p *clustertest.Process) int {
		<-p.Killed
		return 0
	})

	grace := app.Scale{Instances: 1, StopGrace: app.Duration(time.Millisecond)}
	spec := app.Spec{Image: clustertest.Image, Command: []string{"stubborn"}, Check: app.Check{Type: app.CheckNone}}
	if _, err := c.CreateApp(t.Context(), app.App{Name: "web", Spec: spec, Scale: grace}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.CreateTask(t.Context(), app.Task{Name: "job", App: app.App{Spec: spec, Scale: grace}}); err != nil {
		t.Fatal(err)
	}

	c.WaitRunning("web", 1)
	c.Wait("the task runs", func() bool {
		job, err := c.Task(t.Context(), "job")
		return err == nil && job.State == app.Running
	})

	if _, err := c.Scale(t.Context(), "web", 0); err != nil {
		t.Fatal(err)
	}
	if _, err := c.CancelTask(t.Context(), "job"); err != nil {
		t.Fatal(err)
	}

	for _, q := range []app.EventQuery{
		{App: "web", Kind: app.EventInstanceKilled, Limit: -1}, {Task: "job", Kind: app.EventTaskKilled, Limit: -1},
	} {
		c.Wait(q.Kind, func() bool {
			var found []app.Event
			err := c.Events(t.Context(), q, false, func(e app.Event) error {
				found = append(found, e)
				return nil
			})
			return err == nil && len(found) == 1 && strings.Contains(found[0].Message,
				"still running 1ms after SIGTERM") && strings.Contains(found[0].Message, "--stop-grace")
		})
	}
}

// A command that failed can be repeated with the mistake corrected, and nothing of the first try is left.
func TestFailedCreateCanBeRepeated(t *testing.T) {
	clustertest.Virtual(t, testFailedCreateCanBeRepeated)
}

func testFailedCreateCanBeRepeated(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	create := func(command ...string) error {
		_, err := c.CreateApp(t.Context(), app.App{
			Name: "web", Spec: app.Spec{Image: clustertest.Image, Command: command}, Scale: app.Scale{Instances: 1},
		})
		return err
	}

	var first sync.Once // lines of later attempts could arrive after the app was replaced
	c.Program("fail", func(p *clustertest.Process) int {
		first.Do(func() { p.Println("typo") })
		return 1
	})

	if err := create("fail"); err != nil {
		t.Fatal(err)
	}

	c.Wait("it has crashed", func() bool { return hasLine(t, c, "web", "typo") && c.Status("web").Instances[0].Crashes > 0 })
	if err := create(); err != nil {
		t.Fatal(err)
	}

	c.WaitRunning("web", 1)
	if hasLine(t, c, "web", "typo") || c.Status("web").Instances[0].Crashes != 0 {
		t.Errorf("the new app has the past of the failed one: %+v", c.Status("web").Instances)
	}
	if err := create(); !errors.Is(err, app.ErrExists) {
		t.Errorf("an app that runs was created again: %v", err)
	}
}

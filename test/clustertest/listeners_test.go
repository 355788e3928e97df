package clustertest_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
)

// TestClosedPort checks that a port on which an app should listen and doesn't is reported, until
// it does.
func TestClosedPort(t *testing.T) { clustertest.Virtual(t, testClosedPort) }

func testClosedPort(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	open := make(chan struct{})
	c.Program("half", func(p *clustertest.Process) int {
		ports := p.Attachment.Ports
		if err := p.Serve(&http.Server{}, ports[0].Container); err != nil {
			p.Println(err)
			return 1
		}

		select {
		case <-open:
		case <-p.Stopped:
			return 0
		}

		if err := p.Serve(&http.Server{}, ports[1].Container); err != nil {
			p.Println(err)
			return 1
		}

		<-p.Stopped
		return 0
	})

	port := clustertest.Port(t)
	if _, err := c.CreateApp(t.Context(),
		app.App{
			Name:  "deaf",
			Spec:  app.Spec{Image: clustertest.Image, Ports: []int{port}, Command: []string{"sleep"}, StartTimeout: app.Duration(time.Second)},
			Scale: app.Scale{Instances: 1},
		}); err != nil {
		t.Fatal(err)
	}

	c.Create("web", 1, app.Spec{Ports: []int{clustertest.Port(t), clustertest.Port(t)}, Command: []string{"half"}})
	instance := func() app.Instance { return c.Status("web").Instances[0] }
	c.Wait("the closed port is reported", func() bool {
		in := instance()
		return in.Cause == app.CauseClosedPort && in.State == app.Running && len(in.Listeners) == 1 && len(in.ClosedPorts) == 1
	})
	c.Wait("there is an event", func() bool {
		found := false
		err := c.Events(t.Context(), app.EventQuery{App: "web", Kind: app.EventInstanceUnreachable, Limit: 1}, false, func(app.Event) error {
			found = true
			return nil
		})
		return err == nil && found
	})

	want := fmt.Sprintf("not healthy within 1s: nothing listens on port %d", port)
	c.Wait("an app that listens nowhere has the reason "+want, func() bool { return c.Status("deaf").Instances[0].Reason == want })
	close(open)
	c.Wait("it is no longer reported", func() bool {
		in := instance()
		return in.Cause == "" && in.Reason == "" && len(in.Listeners) == 2 && len(in.ClosedPorts) == 0
	})
}

// TestLateListenerIsNamed starts an app that opens the wrong port shortly before its start timeout.
func TestLateListenerIsNamed(t *testing.T) { clustertest.Virtual(t, testLateListenerIsNamed) }

func testLateListenerIsNamed(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	right, wrong := clustertest.Port(t), clustertest.Port(t)
	c.Program("late", func(p *clustertest.Process) int {
		p.Sleep(850 * time.Millisecond)
		p.Bind(wrong)
		<-p.Stopped
		return 0
	})

	spec := app.Spec{Image: clustertest.Image, Ports: []int{right}, Command: []string{"late"}, StartTimeout: app.Duration(time.Second)}
	if _, err := c.CreateApp(t.Context(), app.App{Name: "late", Spec: spec, Scale: app.Scale{Instances: 1}}); err != nil {
		t.Fatal(err)
	}

	want := fmt.Sprintf("not healthy within 1s: nothing listens on port %d, but late does on port %d", right, wrong)
	c.Wait("the reason is "+want, func() bool {
		instances := c.Status("late").Instances
		return len(instances) == 1 && instances[0].Reason == want
	})
}

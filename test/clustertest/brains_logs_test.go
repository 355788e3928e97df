package clustertest_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/wire"
	"lattice/auth"
	"lattice/logs"
	"lattice/logs/drain"
	"lattice/logs/logstest"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// The first app's cell is gone when the leader dies, so only a brain can have its lines.
func TestLogsAndEventsSurviveFailovers(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.New(t)
	c.AddBrain("brain-b")
	c.AddBrain("brain-c")
	c.WaitVoters(3)
	say := make(chan string)

	c.Program("talk", func(p *clustertest.Process) int {
		for {
			select {
			case text := <-say:
				p.Println(text)
			case <-p.Stopped:
				return 0
			}
		}
	})

	printed := func() string {
		var all []string
		_ = c.Logs(t.Context(), "web", api.LogOptions{Lines: -1}, func(l app.LogLine) error { // the caller waits for the result
			if l.Source == app.SourceApp {
				all = append(all, l.Text)
			}
			return nil
		})
		return strings.Join(all, " ")
	}

	events := func() (all []app.Event) {
		c.Wait("events can be read", func() bool {
			all = nil
			err := c.Events(t.Context(), app.EventQuery{Limit: 10_000}, false, func(e app.Event) error {
				all = append(all, e)
				return nil
			})
			return err == nil
		})
		return all
	}

	receiver := newLogReceiver(t)
	to := app.LogReceiver{URL: receiver.URL, Headers: map[string]string{"X-Key": "s3cret-key"}}
	must(c.PutLogDrain(t.Context(), app.LogDrain{Name: "all", AllProjects: true, LogReceiver: to}, false))(t)
	receiver.setAway(true)
	lost := c.AddCell("lost")
	c.Create("web", 1, app.Spec{Command: []string{"talk"}, Check: app.Check{Type: app.CheckNone}})
	say <- "0"
	before := events()
	for _, n := range c.Standbys() {
		c.Wait(n.Name+" has the line and the drain's position", func() bool { return hasCopy(t, n, "0") })
	}

	lost.PowerOff()
	c.AddCell("other")
	c.Wait("the instance has moved", func() bool {
		return slices.ContainsFunc(c.Status("web").Instances, func(in app.Instance) bool { return in.Cell == "other" && in.State == app.Running })
	})

	want, forwarded := "0", "web: 0"
	for i := 1; i <= 2; i++ {
		leader := c.Leader()
		leader.PowerOff()
		say <- fmt.Sprint(i)
		want = fmt.Sprint(want, " ", i)
		forwarded = fmt.Sprint(forwarded, "\nweb: ", i)
		receiver.setAway(false)
		c.Wait("the log is "+want, func() bool { return printed() == want })
		c.Wait("the receiver has all lines", func() bool { return receiver.texts() == forwarded })
		leader.Start()
		c.WaitVoters(3)
	}

	after := events()
	if len(after) <= len(before) || !slices.EqualFunc(after[:len(before)], before, func(a, b app.Event) bool { return a.Seq == b.Seq }) {
		t.Errorf("got the events %v, want %v and then more", after, before)
	}
}

// hasCopy reports whether a brain's files have a line of the app web, and the position of the log drain.
func hasCopy(t *testing.T, n *clustertest.Node, text string) bool {
	dir := t.TempDir()
	if os.CopyFS(dir, os.DirFS(filepath.Join(n.DataDir, "brain", "logs"))) != nil {
		return false
	}
	states, _ := drain.ReadStates(filepath.Join(n.DataDir, "brain", "log-drains.json"))
	lines := logstest.All(t, logstest.OpenDir(t, dir, logs.Retention{}), "web")
	return len(states) == 1 && slices.ContainsFunc(lines, func(l app.LogLine) bool { return l.Text == text })
}

func TestOnlyRoutersGetSharedCertificates(t *testing.T) {
	clustertest.Virtual(t, testOnlyRoutersGetSharedCertificates)
}

func testOnlyRoutersGetSharedCertificates(t *testing.T) {
	c := clustertest.New(t)
	for id, flags := range map[string][]string{"router": {"--router"}, "plain": nil} {
		n := c.AddCell(id, flags...)
		credentials := must(auth.OpenCredentials(filepath.Join(n.DataDir, "cell", "join.json")))(t)
		cell := must(client.New(client.Config{
			Net: clustertest.Net(t), URL: c.Ready.API, CA: c.Ready.CA, Certificate: credentials.Certificate,
		}))(t)
		defer cell.Close()

		_, err := cell.ShareACME(t.Context(), id, wire.ACMERequest{Operation: wire.ACMEList})
		if (id == "router" && err != nil) || (id == "plain" && !errors.Is(err, app.ErrUnauthorized)) {
			t.Errorf("the cell %s got %v", id, err)
		}
	}
}

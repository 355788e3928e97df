package clustertest_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

func waitRouted(c *clustertest.Cluster, name string, routers ...*clustertest.Node) {
	for _, n := range routers {
		c.Wait(n.Name+" routes to "+name, func() bool { status, _ := n.Get(name, "/"); return status == http.StatusOK })
	}
}

func TestAnotherBrainTakesOver(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewThree(t, "--receptor")
	c.Create("web", 3, app.Spec{})
	waitRouted(c, "web", c.BrainNodes()...)

	for _, n := range c.BrainNodes() {
		if _, err := c.RevokeCell(t.Context(), n.Name); !errors.Is(err, app.ErrInvalid) {
			t.Errorf("revoke the cell of the brain %s: got %v", n.Name, err)
		}
	}

	first := c.Leader()
	others := c.Standbys()
	if status, text := others[0].Get("receptor", "/v1/cells"); status != http.StatusUnauthorized {
		t.Errorf("the Receptor API at a standby should ask for a password: got status %d: %s", status, text)
	}

	for _, target := range []string{"a:http://x/images/list", "/../images/list"} { // only brains may ask for that
		resp, err := http.DefaultTransport.RoundTrip(&http.Request{
			URL: &url.URL{Scheme: "http", Host: others[0].HTTP, Opaque: target}, Host: "receptor." + c.Ready.Domain, Header: http.Header{},
		})
		if err != nil {
			t.Fatal(err)
		}

		resp.Body.Close()
		if resp.StatusCode == http.StatusOK {
			t.Errorf("a stranger gets %s through the Receptor API of a standby", target)
		}
	}

	first.Disconnect()
	c.Leader()
	c.Wait("the client reaches the new leader", func() bool { _, err := c.Apps(t.Context()); return err == nil })
	c.Create("early", 3, app.Spec{Volumes: []app.Volume{{Source: "data", Path: "/data"}}}) // gossip still has first as alive
	c.Wait("the instances have moved", func() bool {
		return !slices.ContainsFunc(c.Status("web").Instances, func(in app.Instance) bool { return in.Cell == first.Name })
	})
	c.WaitRunning("web", 3)
	c.Create("late", 1, app.Spec{})
	waitRouted(c, "late", others...)
	if _, err := c.ClientOf(first).Apps(t.Context()); !errors.Is(err, app.ErrNoLeader) {
		t.Errorf("the brain that is cut off: got %v", err)
	}

	first.Reconnect()
	c.WaitVoters(3)
	waitRouted(c, "late", first)
}

// Without any leader, a brain starts with the routes, certificates and gossip keys that it had as a standby. Those
// that have lost their own certificate get a new one.
func TestBrainWithoutCellStartsAlone(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	c := clustertest.New(t)
	c.SetTunnels(true)
	c.AddBrain("brain-second")
	c.AddBrain("brain-third")
	c.WaitVoters(3)
	c.AddCell("a")
	c.Create("web", 1, app.Spec{})
	c.Wait("all brains use the tunnel", func() bool { return c.Status("web").Instances[0].Ports[0].Host == 0 })

	rotation, err := c.RotateGossipKey(t.Context())
	if err != nil || len(rotation.Cells) != 3 || len(rotation.Missing) > 0 {
		t.Errorf("the cell and both standbys should confirm the new key: got %+v, %v", rotation, err)
	}

	info, err := c.Info(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	standby := c.Standbys()[0]
	waitRouted(c, "web", c.BrainNodes()...)
	checkUnreachableEvent(t, c, standby)
	for _, n := range c.BrainNodes() {
		n.Stop()
	}

	standby.Start()
	if status, text := standby.Get("web", "/"); status != http.StatusOK {
		t.Errorf("got status %d: %s", status, text)
	}

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(info.AppsCA))
	conn, err := tls.Dial("tcp", standby.HTTPS, &tls.Config{RootCAs: roots, ServerName: "web." + info.Domain})
	if err != nil {
		t.Fatal(err)
	}

	conn.Close()
	for _, n := range c.BrainNodes() {
		if n != standby {
			if err := os.WriteFile(filepath.Join(n.DataDir, "cell", "join.json"), []byte("damaged"), 0o600); err != nil {
				t.Fatal(err)
			}
			n.Start()
		}
	}

	c.WaitVoters(3)
	c.WaitAlive("a")
	c.Create("late", 1, app.Spec{})
	waitRouted(c, "late", c.BrainNodes()...)
}

// checkUnreachableEvent checks that the leader reports an instance to which the router of a standby can't connect.
func checkUnreachableEvent(t *testing.T, c *clustertest.Cluster, standby *clustertest.Node) {
	c.Program("half", func(p *clustertest.Process) int {
		if err := p.Serve(&http.Server{}, p.Attachment.Ports[0].Container); err != nil {
			return 1
		}
		<-p.Stopped
		return 0
	})

	closed := clustertest.Port(t)
	c.Create("half", 1, app.Spec{Ports: []int{clustertest.Port(t), closed}, Command: []string{"half"}})
	c.Wait("an event names the standby's router", func() (found bool) {
		standby.Get(app.App{Name: "half"}.DefaultHost(closed), "/")
		err := c.Events(t.Context(), app.EventQuery{Kind: app.EventInstanceUnreachable, Limit: 10}, false, func(e app.Event) error {
			found = found || strings.HasPrefix(e.Message, "the router of "+standby.Name)
			return nil
		})
		return err == nil && found
	})
}

// It isn't parallel, so that all goroutines are its own.
func TestHundredTermsInOneProcess(t *testing.T) { clustertest.Virtual(t, testHundredTermsInOneProcess) }

func testHundredTermsInOneProcess(t *testing.T) {
	c := clustertest.NewWithCell(t)
	c.Create("web", 2, app.Spec{})
	before := c.Status("web").Instances
	done := make(chan struct{})
	var load sync.WaitGroup
	defer load.Wait()
	defer close(done)

	load.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(5 * time.Millisecond):
			}
			if status, text := c.Get("web", "/"); status != http.StatusOK {
				t.Errorf("got status %d: %s", status, text)
				return
			}
		}
	})

	endTerms := func(n int) {
		for range n {
			c.FailAfterWrite()
			if _, err := c.CreateJoinToken(t.Context(), api.JoinTokenRequest{}); err != nil && !errors.Is(err, app.ErrUnavailable) {
				t.Fatal(err)
			}
			c.Status("web") // waits for the next term
		}
		c.WaitRunning("web", 2)
	}

	endTerms(5)
	goroutines := clustertest.Goroutines(t)
	endTerms(95)
	const spare = 30 // for idle connections; a leak adds at least one in each term
	defer func() {
		if t.Failed() {
			_ = pprof.Lookup("goroutine").WriteTo(t.Output(), 1)
		}
	}()
	c.Wait("the goroutines of past terms have ended", func() bool { return clustertest.Goroutines(t) < goroutines+spare })
	if !slices.EqualFunc(before, c.Status("web").Instances, func(a, b app.Instance) bool { return a.GUID == b.GUID }) {
		t.Error("instances were replaced")
	}
	if tokens, err := c.JoinTokens(t.Context()); err != nil || len(tokens) < 90 { // other writes may have failed instead
		t.Errorf("the writes that seemed to fail should all be there: got %d, %v", len(tokens), err)
	}
}

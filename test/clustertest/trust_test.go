package clustertest_test

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/app/wire"
	"lattice/auth"
	"lattice/test/clustertest"
)

func TestRevokedCell(t *testing.T) { clustertest.Virtual(t, testRevokedCell) }

func testRevokedCell(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	b := c.AddCell("b", "--router")
	c.Create("web", 2, app.Spec{})
	mallory, _ := enroll(t, c, "mallory")
	ended := make(chan error, 1)
	streaming := make(chan struct{}, 1)

	go func() {
		ended <- mallory.WatchDesiredState(t.Context(), "mallory", func(wire.CellDesiredState) error {
			select {
			case streaming <- struct{}{}:
			default:
			}
			return nil
		})
	}()

	<-streaming
	for _, id := range []string{"b", "mallory"} {
		if _, err := c.RevokeCell(t.Context(), id); err != nil {
			t.Fatal(err)
		}
	}

	if err := <-ended; !errors.Is(err, app.ErrUnauthorized) {
		t.Errorf("the open stream ended with %v", err)
	}
	if err := mallory.SendReport(t.Context(), wire.CellReport{Cell: "mallory"}); !errors.Is(err, app.ErrUnauthorized) {
		t.Errorf("a report after the revocation: got %v", err)
	}

	c.Wait("the instances run on the other cell", func() bool { return runningOn(c, "web")["a"] == 2 })
	if _, err := c.UpdateApp(t.Context(), withGreeting(c, "new"), app.RolloutOptions{}, false); err != nil {
		t.Fatal(err)
	}

	c.Wait("the update is done", func() bool { return c.Status("web").App.Rollout.Ended() })
	if _, body := b.Get("web", "/"); body == "new from web/0" || body == "new from web/1" {
		t.Error("the revoked cell's router still receives routes")
	}
}

func TestJoinTokens(t *testing.T) { clustertest.Virtual(t, testJoinTokens) }

func testJoinTokens(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	once, err := c.CreateJoinToken(t.Context(), api.JoinTokenRequest{Uses: 1})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.ClientWithToken(once.Token).Join(t.Context(), request(t, "a")); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("joining with the ID of a running cell: got %v", err)
	}
	if _, err := c.ClientWithToken(once.Token).Join(t.Context(), request(t, "b")); err != nil {
		t.Error(err)
	}
	if _, err := c.ClientWithToken(once.Token).Join(t.Context(), request(t, "c")); !errors.Is(err, app.ErrUnauthorized) {
		t.Errorf("the second use of a token for one: got %v", err)
	}

	other := clustertest.New(t)
	if _, err := other.ClientWithToken(once.Token).Join(t.Context(), request(t, "d")); !errors.Is(err, app.ErrUnauthorized) {
		t.Errorf("joining another cluster: got %v", err)
	}
}

func request(t *testing.T, cell string) api.JoinRequest {
	t.Helper()
	csr, _, err := auth.NewRequest(cell)
	if err != nil {
		t.Fatal(err)
	}
	return api.JoinRequest{Cell: cell, CSR: string(csr)}
}

func TestGossipKeyRotation(t *testing.T) { clustertest.Virtual(t, testGossipKeyRotation) }

func testGossipKeyRotation(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	c.AddCell("b")
	if _, err := c.RotateGossipKey(t.Context()); err != nil {
		t.Fatal(err)
	}

	c.AddCell("c")
	for _, id := range []string{"a", "b", "c"} {
		c.WaitAlive(id)
	}
}

func TestCertificateRenewal(t *testing.T) { clustertest.Virtual(t, testCertificateRenewal) }

func testCertificateRenewal(t *testing.T) {
	const life = 24 * time.Second // the cell has the last third of it for the renewal
	c := clustertest.New(t, "--certificate-life", life.String())
	a := c.AddCell("a")
	joined := time.Now()
	c.Wait("the first certificate has expired", func() bool { return time.Since(joined) > life })
	a.Disconnect() // so that the cell has to log in again
	a.Reconnect()
	c.Create("web", 1, app.Spec{})
}

func TestCellReturnsAfterItsCertificateHasExpired(t *testing.T) {
	clustertest.Virtual(t, testCellReturnsAfterItsCertificateHasExpired)
}

func testCellReturnsAfterItsCertificateHasExpired(t *testing.T) {
	c := clustertest.New(t, "--certificate-life", "6s")
	stopped, cutOff := c.AddCell("stopped"), c.AddCell("cut-off")
	stopped.Stop()
	cutOff.Disconnect()
	began := time.Now()
	c.Wait("the certificates have expired", func() bool { return time.Since(began) > 7*time.Second })

	expired, err := auth.OpenCredentials(filepath.Join(stopped.DataDir, "cell", "join.json"))
	if err != nil {
		t.Fatal(err)
	}
	thief, err := client.New(client.Config{Net: clustertest.Net(t), URL: c.Ready.API, CA: c.Ready.CA, Certificate: expired.Certificate})
	if err != nil {
		t.Fatal(err)
	}
	defer thief.Close()

	cutOff.Reconnect()
	stopped.Start()
	for _, id := range []string{"stopped", "cut-off"} {
		c.WaitAlive(id)
		c.Wait("there is an event about "+id, func() (found bool) {
			err := c.Events(t.Context(), app.EventQuery{Kind: app.EventCellRenewed, Cell: id, Limit: -1}, false, func(app.Event) error {
				found = true
				return nil
			})
			return err == nil && found
		})
	}

	if thief.SendReport(t.Context(), wire.CellReport{Cell: "stopped"}) == nil {
		t.Error("the expired certificate is good for a report")
	}
}

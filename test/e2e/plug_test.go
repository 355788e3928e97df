package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	testlab "lattice/test/lab"
	"lattice/test/tier"
)

// bodyAt requests a URL at an address, on a new connection. Any status but 200 is an error.
func (h *host) bodyAt(addr, url string) (string, error) {
	client := http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) { return h.dial(ctx, network, addr) }}}
	resp, err := client.Get(url)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return strings.TrimSpace(string(body)), err
}

// awaitVolume waits until the cluster's only volume is as ok wants it.
func (h *host) awaitVolume(token, what string, ok func(app.VolumeStatus) bool) app.VolumeStatus {
	h.t.Helper()
	var all []app.VolumeStatus
	eventually(h.t, 2*time.Minute, what, func() string {
		all = nil
		why := h.fetch("/volumes", token, &all)
		text, _ := json.Marshal(all)
		return either(len(all) == 1 && ok(all[0]), why+" "+string(text))
	})
	return all[0]
}

// awaitProtected waits until the cluster's only volume would fail over, and both copies have all that was written so far.
func (h *host) awaitProtected(token string) app.VolumeStatus {
	h.t.Helper()
	now := time.Now()
	return h.awaitVolume(token, "the volume is ready for a failover", func(v app.VolumeStatus) bool {
		behind := slices.ContainsFunc(v.CopyStatus, func(c app.CopyStatus) bool { return c.CurrentAt.Before(now) })
		return len(v.CopyStatus) == 2 && !behind && v.Handover.Leased && v.Problem == "" && v.Fence == 0
	})
}

// A guestbook is a web app and PostgreSQL from a Compose file that knows nothing of Lattice, on three machines.
type guestbook struct {
	*trio
	file string
}

func newGuestbook(t *testing.T) guestbook {
	c := newTrio(t)
	img, err := testlab.PostgresImage()
	if err != nil {
		t.Fatal(err)
	}

	c.client.registry()
	c.client.pushImage(c.client.addr+":5000/library/postgres:15", img)
	c.client.pushImage(c.client.addr+":5000/acme/guestbook:1", img)
	c.machines[0].ltc("registry", "add", "docker.io", "--mirror", "http://"+c.client.addr+":5000")

	file, err := filepath.Abs("testdata/plug/compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	return guestbook{c, file}
}

// sign adds a name unless it's empty, as soon as the site works at the floating address, and returns all names.
func (g guestbook) sign(name string) []string {
	g.t.Helper()
	names := make(chan string, 1)
	var last sync.Map
	var attempts sync.WaitGroup // they overlap, because one may hang until it times out

	eventually(g.t, 2*time.Minute, "the site works", func() string {
		attempts.Go(func() {
			body, err := g.client.bodyAt(floating4+":8080", "http://guestbook/cgi-bin/index.cgi?"+name)
			last.Store("err", err)
			if err == nil {
				select {
				case names <- body:
				default:
				}
			}
		})

		time.Sleep(250 * time.Millisecond)
		err, _ := last.Load("err")
		return either(len(names) > 0, fmt.Sprint(err))
	})
	g.t.Cleanup(attempts.Wait)
	return strings.Fields(<-names)
}

// Each of three machines loses its power while it has the database, the first one as the leader.
func TestPullAnyPlug(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	g := newGuestbook(t)
	first := g.machines[0]
	first.ltc("compose", "-f", g.file, "up", "--detach", "--wait")
	g.grow()
	first.ltc("volumes", "set", "--cluster", "--copies", "2", "--failover", "auto")

	var want []string
	for left := slices.Clone(g.machines); len(left) > 0; {
		leader, _, _ := g.whole()
		victim := g.host(first.awaitVolume(g.token, "the volume is listed", func(app.VolumeStatus) bool { return true }).Cell)
		if !slices.Contains(left, victim) {
			victim = left[0]
			first.ltc("volumes", "move", "data.guestbook", "--to", victim.name)
		}
		left = slices.DeleteFunc(left, func(h *host) bool { return h == victim })
		want = append(want, "before-"+victim.name)
		g.sign("before-" + victim.name)
		first.awaitProtected(g.token)

		last := "last-" + victim.name
		g.sign(last)
		cut := time.Now()
		g.powerOff(victim)
		have := g.sign("")
		t.Logf("%s lost its power (leader: %v), and the site works again after %.1f s", victim.name, victim == leader, time.Since(cut).Seconds())
		for _, name := range want {
			if !slices.Contains(have, name) {
				t.Fatalf("the guestbook has %v, and lacks %s", have, name)
			}
		}

		g.powerOn(victim)
		first.awaitVolume(g.token, "the last write is live or stranded", func(v app.VolumeStatus) bool {
			return slices.Contains(have, last) || hasStranded(v, victim.name)
		})
	}
}

func hasStranded(v app.VolumeStatus, cell string) bool {
	return slices.ContainsFunc(v.Stranded, func(s app.StrandedSnapshot) bool { return s.Cell == cell })
}

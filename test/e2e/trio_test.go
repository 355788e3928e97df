package e2e

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"lattice/app"
)

// A trio is three machines, each a brain and a cell on a disk of its own. A client keeps requesting an app at the floating
// address, and keeps making changes through all brains.
type trio struct {
	*lab
	machines []*host
	client   *host
	disks    map[*host]*disk
	procs    map[*host]*proc
	token    string

	mu           sync.Mutex // guards what follows
	acknowledged []string   // apps that the client has created
}

var trioOptions = []string{"--floating-address", floating4, "--disk-mb", "10000"}

// newTrio starts the first machine and the client. Call grow for the other two.
func newTrio(t *testing.T) *trio { return newTrioOf(t, "") }

// newTrioOf is newTrio with another binary than the one under test, unless binary is empty.
func newTrioOf(t *testing.T, binary string) *trio {
	t.Helper()
	disks := []*disk{newDisk(t, 1024), newDisk(t, 1024), newDisk(t, 1024)}
	l := newLab(t, "m1", "m2", "m3", "client")
	l.binary = cmp.Or(binary, l.binary)
	c := &trio{lab: l, machines: l.hosts[:3:3], client: l.hosts[3], disks: map[*host]*disk{}, procs: map[*host]*proc{}}
	for i, h := range c.machines {
		c.disks[h] = disks[i]
		disks[i].hold(h)
	}
	first := c.machines[0]
	c.procs[first] = first.up(trioOptions...)
	c.token = first.token()
	first.ltc("create", "web", "lattice/hello", "-i", "3", "--memory-mb", "32")
	c.client.awaitHolder(floating4)

	var writers sync.WaitGroup
	t.Cleanup(writers.Wait)
	for _, h := range c.machines {
		writers.Go(func() {
			for i := 0; t.Context().Err() == nil; i++ {
				c.create(h, fmt.Sprint(h.name, "-", i))
				time.Sleep(500 * time.Millisecond)
			}
		})
	}
	return c
}

// grow adds the other two machines, and spreads the app over all three.
func (c *trio) grow() *trio {
	c.t.Helper()
	first := c.machines[0]
	before := guids(first.status("web"))

	c.undisturbed("two brains join", func() {
		for _, h := range c.machines[1:] {
			file := h.write("token-"+h.name, first.ltc("token", "create", "--brain"))
			c.procs[h] = h.start(append([]string{"up", "--join", first.addr, "--token-file", file}, trioOptions...)...)
			eventually(c.t, 2*time.Minute, h.name+" has joined", func() string {
				log, _ := os.ReadFile(c.procs[h].log)
				return either(strings.Contains(string(log), "is ready"), "its log: "+string(log))
			})
		}
		c.whole()
	})

	if after := guids(first.status("web")); !maps.Equal(before, after) {
		c.t.Errorf("containers before the others joined: %v, after: %v", before, after)
	}

	c.spread()
	return c
}

// spread gives each machine one instance of the app.
func (c *trio) spread() {
	c.t.Helper()

	// The command's name differs between the releases that a trio can begin with.
	if code, body := c.machines[0].api("POST", "/api/v1/rebalance", "{}", true); code/100 != 2 {
		c.t.Fatalf("rebalance: %d %s", code, body)
	}
	eventually(c.t, time.Minute, "each machine has an instance", func() string {
		st := c.machines[0].status("web")
		isMoving := query[app.RebalanceStatus](c.machines[0], "/rebalance").Running
		return either(!isMoving && len(perCell(st)) == 3 && len(st.Instances) == 3, fmt.Sprint(perCell(st)))
	})
}

// create makes a change through a brain, and returns why that failed, or "".
func (c *trio) create(through *host, name string) string {
	from := *c.client
	from.addr = through.addr
	code, body, err := from.request("POST", "/api/v1/apps", fmt.Sprintf(`{"name":%q,"image":"lattice/hello","instances":0}`, name), c.token)
	if err != nil || code/100 != 2 {
		return fmt.Sprint(code, " ", body, err)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.acknowledged = append(c.acknowledged, name)
	return ""
}

// fetch decodes a brain's answer to a GET, and returns why that failed, or "".
func (h *host) fetch(path, token string, v any) string {
	code, body, err := h.request("GET", "/api/v1"+path, "", token)
	if err == nil && code == 200 {
		err = json.Unmarshal([]byte(body), v)
	}
	return either(err == nil && code == 200, fmt.Sprint(h.name, ": ", code, " ", body, err))
}

// brainsAreWell returns the leader's name, or what keeps the brain on h from seeing n healthy brains that vote.
func (h *host) brainsAreWell(token string, n int) (leader, why string) {
	var all []app.Brain
	if why := h.fetch("/brains", token, &all); why != "" {
		return "", why
	}

	for _, b := range all {
		if b.Role == app.BrainLeader {
			leader = b.Name
		}
	}

	unwell := slices.ContainsFunc(all, func(b app.Brain) bool { return !b.Healthy || b.Role == app.BrainLearner })
	return leader, either(len(all) == n && leader != "" && !unwell, fmt.Sprintf("%s sees %+v", h.name, all))
}

// whole waits until all three machines work, and returns the leader and the followers.
func (c *trio) whole() (leader, follower, other *host) {
	c.t.Helper()
	var name, why string
	for _, h := range c.machines {
		eventually(c.t, time.Minute, "there are three healthy brains and cells", func() string {
			var cells []app.Cell
			if name, why = h.brainsAreWell(c.token, 3); why == "" {
				why = h.fetch("/cells", c.token, &cells)
			}
			alive := slices.DeleteFunc(cells, func(c app.Cell) bool { return c.State != app.CellAlive })
			return either(why == "" && len(alive) == 3, fmt.Sprint(why, ", cells alive: ", len(alive)))
		})
	}

	c.works(c.machines...)
	rest := c.without(c.host(name))
	return c.host(name), rest[0], rest[1]
}

func (c *trio) without(gone ...*host) []*host {
	return slices.DeleteFunc(slices.Clone(c.machines), func(h *host) bool { return slices.Contains(gone, h) })
}

// accepts waits until changes work through each of the machines, and checks that no acknowledged one is lost.
func (c *trio) accepts(machines ...*host) {
	c.t.Helper()
	for _, h := range machines {
		eventually(c.t, time.Minute, "changes work through "+h.name, func() string {
			return c.create(h, fmt.Sprint("at-", time.Now().UnixNano()))
		})
	}

	c.mu.Lock()
	want := slices.Clone(c.acknowledged)
	c.mu.Unlock()

	var have []app.Status
	eventually(c.t, time.Minute, "apps can be listed", func() string { return machines[0].fetch("/apps", c.token, &have) })
	for _, name := range want {
		if !slices.ContainsFunc(have, func(s app.Status) bool { return s.App.Name == name }) {
			c.t.Fatalf("the app %s was acknowledged, and is lost", name)
		}
	}
}

// works waits until the machines accept changes, run all instances and serve the floating address.
func (c *trio) works(machines ...*host) {
	c.t.Helper()
	c.accepts(machines...)
	eventually(c.t, time.Minute, "all instances run", func() string {
		var st app.Status
		why := machines[0].fetch("/apps/web", c.token, &st)
		running := 0
		for _, h := range machines {
			running += perCell(st)[h.name]
		}
		return either(running == 3 && len(st.Instances) == 3, fmt.Sprintf("%s %+v", why, st.Instances))
	})

	eventually(c.t, time.Minute, "the floating address answers", func() string {
		code, err := c.client.getAt(floating4+":80", "web."+domain, time.Second)
		return either(code == 200, fmt.Sprint(code, err))
	})
}

// undisturbed runs f under load, and fails the test if a request fails.
func (c *trio) undisturbed(what string, f func()) {
	c.t.Helper()
	requests := c.client.requests(floating4, "web."+domain, 20, true)
	defer requests.end(c.t, what)
	f()
}

// handingOver is undisturbed for times in which the floating address moves.
func (c *trio) handingOver(what string, f func()) {
	c.t.Helper()
	requests := c.client.loadAcrossHandovers(floating4, "web."+domain)
	defer requests.end(c.t, what)
	f()
}

// loadAcrossHandovers requests a host at a floating address. It repeats a request once if its connection is reset, which
// happens to those that are open when the address moves.
func (h *host) loadAcrossHandovers(addr, hostname string) *traffic {
	return load(20, func() (int, error) {
		code, err := h.getAt(addr+":80", hostname, 20*time.Second)
		if errors.Is(err, syscall.ECONNRESET) {
			return h.getAt(addr+":80", hostname, 20*time.Second)
		}
		return code, err
	})
}

// survives runs a fault under load, waits until the other machines work, and checks that no request fails from then on.
func (c *trio) survives(what string, victim *host, fault func()) {
	c.t.Helper()
	requests := load(20, func() (int, error) { return c.client.getAt(floating4+":80", "web."+domain, time.Second) })
	end := sync.OnceFunc(func() { close(requests.stop); requests.done.Wait() })
	defer end()

	began := time.Now()
	fault()
	c.works(c.without(victim)...)
	took := time.Since(began)
	end()
	c.t.Logf("%s: all is well after %v; %d of %d requests failed", what, took.Round(time.Millisecond), requests.failures(), requests.sent)
	c.undisturbed("after that", func() { time.Sleep(time.Second) })
}

// refuses waits until the brain on h says that it has no majority.
func (c *trio) refuses(h *host) {
	c.t.Helper()
	eventually(c.t, time.Minute, h.name+" says why nothing can be changed", func() string {
		code, _, errs := h.lattice("scale", "web", "3")
		if code == 0 {
			c.t.Fatalf("%s accepts a change without a majority", h.name)
		}
		return either(strings.Contains(errs, "majority"), "it says: "+errs)
	})
}

// powerOff cuts the power of machines, all at once. What they haven't synced is lost.
func (c *trio) powerOff(machines ...*host) {
	for _, h := range machines {
		h.setPort("down")
		c.disks[h].cutOff()
	}
	for _, h := range machines {
		c.procs[h].kill()
		(&powerTest{host: h, disk: c.disks[h]}).powerOff()
	}
}

func (c *trio) powerOn(machines ...*host) {
	for _, h := range machines {
		h.setPort("up")
		c.procs[h] = h.start(append([]string{"up"}, trioOptions...)...)
	}
}

// drop makes h drop all IP packets from other machines, until heal is called.
func (h *host) drop(from ...*host) (heal func()) {
	h.nft("add table ip cut; add chain ip cut in { type filter hook prerouting priority -300; }")
	for _, other := range from {
		h.nft("add rule ip cut in iifname eth0 ip saddr", other.addr, "drop")
	}
	return func() { h.nft("delete table ip cut") }
}

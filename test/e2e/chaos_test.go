package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	"lattice/node/config"
	"lattice/test/tier"
)

// chaos is a random run against one or three brains, and three cells.
type chaos struct {
	*lab
	t      *testing.T
	r      *rand.Rand
	brain  *host // the first of brains, on which commands run
	brains []*host
	router atomic.Pointer[host] // the brain that gets the load
	cells  []*host
	procs  map[string]*proc
	load   *traffic
	alerts *alertLog

	want   int // instances of web
	colour int
	faults map[string]*tally
	broken []string
	excuse int // requests that failed while the only brain, and with it the router, was away, or the host of all instances
}

// tally is what is known of one kind of fault.
type tally struct {
	Faults  int
	Failed  int
	Longest time.Duration
}

// A fault does something bad, or something that a user may do at any time. It
// says which instances may be replaced by it, and returns what undoes it.
type fault struct {
	name string
	do   func() (mayChange func(app.Instance) bool, heal func())
}

// healLimit is how long desired and actual may differ after a fault has healed.
const healLimit = 30 * time.Second

// detection is how long gossip takes to find a node dead, and a bit.
const detection = 4 * time.Second

// soonestDeath is how long a killed cell keeps its instances at least: gossip's suspicion, and the time to refute its death.
const soonestDeath = 2 * time.Second

// TestChaos injects faults at random for CHAOS_MINUTES (default 0.4) and checks
// after each that everything is as wanted again and that nothing else was
// touched. CHAOS_BRAINS is 3 (default) or 1. CHAOS_SEED repeats a run;
// CHAOS_OUT is a file for the JSON result. With CHAOS_QUIET, lasting faults follow, and that many minutes without any.
func TestChaos(t *testing.T) {
	tier.Long(t, "faults")
	minutes, err := strconv.ParseFloat(envOr("CHAOS_MINUTES", "0.4"), 64)
	if err != nil {
		t.Fatal(err)
	}

	seed, err := strconv.ParseUint(envOr("CHAOS_SEED", fmt.Sprint(rand.Uint64())), 10, 64)
	if err != nil {
		t.Fatal(err)
	}

	t.Logf("seed %d (CHAOS_SEED repeats it)", seed)
	c := &chaos{t: t, r: rand.New(rand.NewPCG(seed, 0)), procs: map[string]*proc{}, want: 3, faults: map[string]*tally{}}
	c.startCluster(envOr("CHAOS_BRAINS", "3") != "1")
	c.brain.ltc("create", "web", "lattice/hello", "-i", fmt.Sprint(c.want))
	if _, why := c.settled(); why != "" {
		t.Fatal(why)
	}

	c.receiveAlerts()
	c.load = load(50, func() (int, error) { // the brain's other address changes
		return c.router.Load().getAt("127.0.0.1:80", "web."+domain, 10*time.Second)
	})
	for end := time.Now().Add(time.Duration(minutes * float64(time.Minute))); time.Now().Before(end) && len(c.broken) == 0; {
		all := c.catalogue()
		c.inject(all[c.r.IntN(len(all))])
	}

	c.checkAlerts(os.Getenv("CHAOS_QUIET"))
	close(c.load.stop)
	c.load.done.Wait()
	c.finish()
}

func (c *chaos) startCluster(threeBrains bool) {
	c.lab = newLab(c.t, "brain", "c1", "c2", "c3")
	c.brain, c.cells = c.hosts[0], slices.Clone(c.hosts[1:])
	c.brains = []*host{c.brain}
	c.router.Store(c.brain)
	c.launch(c.brain, "brain")
	for _, h := range c.cells {
		c.launch(h, "cell", "--join", c.brain.addr, "--token", strings.TrimSpace(c.brain.ltc("token")))
	}

	for i := 2; threeBrains && i <= 3; i++ {
		h := c.addHost(fmt.Sprint("brain", i), "10.99.0."+fmt.Sprint(3+i))
		c.launch(h, "brain", "--join", c.brain.addr, "--token-file", h.write("token", c.brain.ltc("token", "create", "--brain")))
		c.brains = append(c.brains, h)
	}
}

// launch starts a brain or cell, and waits until it's ready.
func (c *chaos) launch(h *host, args ...string) {
	if args[0] == "brain" {
		if err := (config.Names{Brain: h.name}).Save(h.data()); err != nil { // all hosts have the same host name
			c.t.Fatal(err)
		}
		args = append(args, "--floating-address", floating4)
	}
	c.procs[h.name] = h.start(args...)
	h.waitReady(c.procs[h.name])
}

func envOr(name, or string) string {
	if s := os.Getenv(name); s != "" {
		return s
	}
	return or
}

// catalogue lists the faults there are.
func (c *chaos) catalogue() []fault {
	victim := c.cells[c.r.IntN(len(c.cells))]
	short := c.between(0, time.Second)
	long := c.between(time.Second, 7*time.Second)
	return append(c.brainFaults(short, long), []fault{
		{"cell killed, back soon", func() (func(app.Instance) bool, func()) { return c.killBriefly(victim, short) }},
		{"cell killed, back late", func() (func(app.Instance) bool, func()) { return onCell(victim), c.kill(victim, long, "cell") }},
		{"host's cable out", func() (func(app.Instance) bool, func()) { return onCell(victim), c.unplug(victim, long) }},
		{"partition", func() (func(app.Instance) bool, func()) { return onCell(victim), c.cut(victim, long) }},
		{"flushed rules", func() (func(app.Instance) bool, func()) { return none, c.flush(victim) }},
		{"cell stalls", func() (func(app.Instance) bool, func()) { return none, c.stall(victim, 2*long) }},
		{"cell's new address", func() (func(app.Instance) bool, func()) { return none, c.renumber(victim) }},
		{"app crashes", c.crash},
		{"scale", c.scale},
		{"rolling update", c.update},
		{"restart of one", c.restart},
		{"drain and undrain", func() (func(app.Instance) bool, func()) {
			c.brain.ltc("cell", "drain", victim.name)
			return onCell(victim), func() { c.brain.ltc("cell", "undrain", victim.name) }
		}},
	}...)
}

// brainFaults lists the faults of brains, none of which may replace an instance. Half of them hit the leader.
func (c *chaos) brainFaults(short, long time.Duration) (all []fault) {
	role, order := "brain", slices.Clone(c.brains) // the victim is first, and the last one gets the load
	if len(order) > 1 {
		c.r.Shuffle(len(order), reflect.Swapper(order))
		leader, _ := c.brain.brainsAreWell(c.brain.token(), len(order))
		i := max(0, slices.IndexFunc(order, func(h *host) bool { return h.name == leader }))
		to := c.r.IntN(2)
		role = []string{"leader", "follower"}[to]
		order[to], order[i] = order[i], order[to]
	}

	victim := order[0]
	add := func(name string, do func() (heal func())) {
		all = append(all, fault{role + name, func() (func(app.Instance) bool, func()) {
			c.router.Store(order[len(order)-1])
			time.Sleep(200 * time.Millisecond) // for the requests to the last router
			return none, do()
		}})
	}

	add(" killed", func() func() { return c.kill(victim, short, "brain") })
	add(" stalls", func() func() { return c.stall(victim, long) })
	add("'s new address", func() func() { return c.renumber(victim) })
	if len(order) == 1 {
		return all
	}

	add(" killed, back late", func() func() { return c.kill(victim, long, "brain") })
	add(" restarts", func() func() { c.procs[victim.name].stop(); return c.kill(victim, 0, "brain") })
	add("'s cable out", func() func() { return c.unplug(victim, long) })
	add(" deaf to brains", func() func() {
		heal := victim.drop(order[1:]...)
		return func() { time.Sleep(long); heal() }
	})

	add(" and another killed", func() func() {
		first := c.kill(victim, long, "brain")
		second := c.kill(order[1], 0, "brain")
		return func() { first(); second() }
	})
	return all
}

func none(app.Instance) bool     { return false }
func everyone(app.Instance) bool { return true }

func onCell(h *host) func(app.Instance) bool {
	return func(in app.Instance) bool { return in.Cell == h.name }
}

func (c *chaos) between(min, max time.Duration) time.Duration {
	return min + time.Duration(c.r.Int64N(int64(max-min)))
}

func (c *chaos) kill(h *host, away time.Duration, role string) func() {
	c.procs[h.name].kill()
	return func() {
		time.Sleep(away)
		c.launch(h, role)
	}
}

// killBriefly kills a cell, whose instances must stay if it's back in time. On a busy machine, its start alone takes longer.
func (c *chaos) killBriefly(h *host, away time.Duration) (func(app.Instance) bool, func()) {
	killed := time.Now()
	start := c.kill(h, away, "cell")
	late := false
	return func(in app.Instance) bool { return late && in.Cell == h.name }, func() {
		start()
		if late = time.Since(killed) > soonestDeath; late {
			c.t.Logf("%s was back only after %v", h.name, time.Since(killed).Round(time.Millisecond))
		}
	}
}

func (c *chaos) stall(h *host, away time.Duration) func() {
	resume := c.procs[h.name].stall()
	return func() { time.Sleep(away); resume() }
}

func (c *chaos) unplug(h *host, away time.Duration) func() {
	c.run("ip", "-n", h.ns, "link", "set", "eth0", "down")
	return func() {
		time.Sleep(away)
		c.run("ip", "-n", h.ns, "link", "set", "eth0", "up")
		c.run("ip", "-n", h.ns, "route", "replace", "default", "via", "10.99.0.254")
	}
}

// renumber gives a host an address that no other has, which another may have had before.
func (c *chaos) renumber(h *host) func() {
	addr := h.addr
	for slices.ContainsFunc(c.hosts, func(other *host) bool { return other.addr == addr }) {
		addr = fmt.Sprint("10.99.0.", 1+c.r.IntN(20))
	}

	h.setAddress(addr)
	return func() {
		eventually(c.t, healLimit, "the cells are at their addresses", func() string {
			if _, why := c.brain.brainsAreWell(c.brain.token(), len(c.brains)); why != "" {
				return why
			}
			return c.brain.atTheirAddresses(c.cells...)
		})
	}
}

func (c *chaos) cut(h *host, away time.Duration) func() {
	h.nft("add", "table", "ip", "cut")
	for i, hook := range []string{"input", "output"} {
		if way := c.r.IntN(3); way == 2 || way == i {
			h.nft("add", "chain", "ip", "cut", hook, fmt.Sprintf("{ type filter hook %s priority -300; policy accept; }", hook))
			h.nft("add", "rule", "ip", "cut", hook, "ip", []string{"saddr", "daddr"}[i], c.brain.addr, "drop")
		}
	}
	return func() { time.Sleep(away); h.nft("delete", "table", "ip", "cut") }
}

// flush deletes all firewall rules of a host, as a restart of nftables.service does.
func (c *chaos) flush(h *host) func() {
	h.nft("flush", "ruleset")
	return func() {
		eventually(c.t, healLimit, "the rules are back", func() string {
			return either(strings.Contains(h.nft("list", "ruleset"), "chain boundaries"), "they are missing")
		})
	}
}

func (c *chaos) crash() (func(app.Instance) bool, func()) {
	index := c.r.IntN(c.want)
	before := guids(c.brain.status("web"))[index]
	cmd := c.brain.command("curl", "-s", "-m", "5", "-H", fmt.Sprintf("X-Cf-App-Instance: web:%d", index), "http://web."+domain+"/exit")
	cmd.Run() // the answer may be cut off

	gone := func() { // it answers before it dies
		eventually(c.t, healLimit, "the crash is noticed", func() string {
			if now := guids(c.brain.status("web"))[index]; now == before {
				return "still container " + now
			}
			return ""
		})
	}
	return func(in app.Instance) bool { return in.Index == index }, gone
}

func (c *chaos) scale() (func(app.Instance) bool, func()) {
	before := c.want
	c.want = 2 + c.r.IntN(4)
	c.brain.ltc("scale", "web", fmt.Sprint(c.want))
	return func(in app.Instance) bool { return in.Index >= min(before, c.want) }, nil
}

func (c *chaos) update() (func(app.Instance) bool, func()) {
	c.colour++
	c.brain.ltc("update", "web", "-e", fmt.Sprint("COLOUR=", c.colour))
	return everyone, nil
}

func (c *chaos) restart() (func(app.Instance) bool, func()) {
	index := c.r.IntN(c.want)
	c.brain.ltc("restart", fmt.Sprint("web/", index))
	return func(in app.Instance) bool { return in.Index == index }, nil
}

// inject does one fault, lets it heal, and checks what must hold.
func (c *chaos) inject(f fault) {
	before := c.brain.status("web")
	failed := c.load.failures()
	mayChange, heal := f.do()
	if heal != nil {
		heal()
	}

	healed := time.Now()
	after, why := c.settled()
	took := time.Since(healed)
	if heal != nil && why == "" { // a fault that was short may show late: gossip takes its time to find a node dead
		time.Sleep(detection)
		after, why = c.settled()
	}

	c.t.Logf("%-28s healed in %v", f.name, took.Round(time.Millisecond))
	if c.faults[f.name] == nil {
		c.faults[f.name] = &tally{}
	}

	y := c.faults[f.name]
	y.Faults++
	y.Longest = max(y.Longest, took)

	// Nobody can answer while the brain is away, or the host of all instances.
	alone := len(before.Instances) > 0 && !slices.ContainsFunc(before.Instances, func(in app.Instance) bool { return !mayChange(in) })
	now := c.load.failures() - failed
	if f.name == "brain killed" || (f.name == "host's cable out" && alone) {
		c.excuse += now
	} else {
		y.Failed += now
	}
	if why != "" {
		c.broken = append(c.broken, fmt.Sprintf("%s: not as wanted %v later: %s", f.name, healLimit, why))
		return
	}

	for _, old := range before.Instances {
		if old.Index < c.want && !mayChange(old) &&
			!slices.ContainsFunc(after.Instances, func(in app.Instance) bool { return in.GUID == old.GUID }) {
			c.broken = append(c.broken, fmt.Sprintf("%s: web/%d on %s was replaced, and should not have been:\nbefore %+v\nafter %+v",
				f.name, old.Index, old.Cell, before.Instances, after.Instances))
		}
	}
}

// settled waits until the app is as wanted: one running instance for each index,
// and no container more on any cell.
func (c *chaos) settled() (st app.Status, why string) {
	for deadline := time.Now().Add(healLimit); ; time.Sleep(50 * time.Millisecond) {
		if st, why = c.look(); why == "" || time.Now().After(deadline) {
			return st, why
		}
	}
}

func (c *chaos) look() (app.Status, string) {
	var st app.Status
	for name, p := range c.procs {
		if stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid)); strings.Contains(string(stat), ") Z ") {
			c.t.Fatalf("%s has exited with code %d, and no fault asked for it (0: it got a signal from elsewhere)", name, p.stop())
		}
	}

	code, out, errs := c.brain.lattice("status", "web", "-o", "json")
	if code != 0 {
		return st, errs
	}
	if err := json.Unmarshal([]byte(out), &st); err != nil {
		return st, err.Error()
	}
	if len(st.Instances) != c.want || count(st, app.Running) != c.want {
		return st, fmt.Sprintf("want %d running instances, have %+v", c.want, st.Instances)
	}

	containers := 0
	for _, h := range c.cells {
		containers += len(h.containers())
	}
	if containers != c.want {
		return st, fmt.Sprintf("want %d containers, got %d", c.want, containers)
	}
	if _, out, _ := c.brain.lattice("cells", "-o", "json"); strings.Count(out, `"state": "ALIVE"`) != len(c.cells) {
		return st, "not all cells are alive: " + out
	}

	for _, h := range c.brains {
		if _, why := h.brainsAreWell(c.brain.token(), len(c.brains)); why != "" {
			return st, why
		}
	}

	code, err := c.cells[0].getAt(floating4+":80", "web."+domain, time.Second)
	holders := len(c.holders(floating4))
	return st, either(code == 200 && holders == 1, fmt.Sprintf("%d brains have the floating address, which answers %d %v", holders, code, err))
}

// failures returns how many requests have failed so far.
func (tr *traffic) failures() int {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	n := 0
	for _, k := range tr.failed {
		n += k
	}
	return n
}

// finish prints the table and the JSON, and fails the test when something broke.
func (c *chaos) finish() {
	var result struct {
		Faults   int     `json:"faults"`
		Requests int     `json:"requests"`
		Failed   int     `json:"failed_requests"`
		Excused  int     `json:"failed_while_nobody_could_answer"`
		Alerts   int     `json:"alerts"`
		Clears   int     `json:"all_clears"`
		Broken   int     `json:"broken_invariants"`
		Longest  float64 `json:"longest_heal_s"`
	}

	var table strings.Builder
	fmt.Fprintf(&table, "%-30s %7s %16s %14s\n", "fault", "times", "failed requests", "longest heal")
	for _, name := range sortedKeys(c.faults) {
		y := c.faults[name]
		fmt.Fprintf(&table, "%-30s %7d %16d %14v\n", name, y.Faults, y.Failed, y.Longest.Round(time.Millisecond))
		result.Faults += y.Faults
		result.Failed += y.Failed
		result.Longest = max(result.Longest, y.Longest.Seconds())
	}

	result.Requests = c.load.sent
	result.Excused = c.excuse
	result.Broken = len(c.broken)
	result.Alerts = c.alerts.count("firing")
	result.Clears = c.alerts.count("resolved")

	line, err := json.Marshal(result)
	if err != nil {
		c.t.Fatal(err)
	}

	c.t.Logf("\n%s%s", table.String(), line)
	if path := os.Getenv("CHAOS_OUT"); path != "" {
		if err := os.WriteFile(path, fmt.Appendf(nil, "%s%s\n", table.String(), line), 0o644); err != nil {
			c.t.Error(err)
		}
	}

	for _, b := range c.broken {
		c.t.Errorf("broken: %s", b)
	}
	if result.Failed > 0 {
		c.t.Errorf("%d of %d requests failed: %v", result.Failed, result.Requests, c.load.failed)
	}
}

func sortedKeys[V any](m map[string]V) []string {
	var keys []string
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"lattice/test/tier"
)

// firewallsTree is machineTree with Docker, ufw and firewalld, all turned off.
const firewallsTree = "../../build/firewalls/tree"

// An otherFirewall is operated with shell commands.
type otherFirewall struct {
	start   string
	reloads []string
	list    string // prints its rules
	guards  bool   // it closes the machine's ports
	docker  string // the rule that keeps apps off Docker's bridge; empty: Docker doesn't run
	role    string // of the first machine
}

func TestBesideDocker(t *testing.T) {
	tier.Long(t, "machines")
	beside(t, otherFirewall{
		// Docker only sets its policy if forwarding is off, as it is after a boot.
		start:   "sysctl -qw net.ipv4.ip_forward=0; systemctl start docker; iptables -S FORWARD | grep -q 'FORWARD DROP'",
		reloads: []string{"systemctl restart docker"}, list: "iptables -S | sort", role: "up",
		docker: "-o docker0 -j RETURN",
	})
}

func TestBesideUFW(t *testing.T) {
	tier.Long(t, "machines")
	beside(t, otherFirewall{
		start: "ufw allow 22/tcp; ufw --force enable", reloads: []string{"ufw reload", "systemctl start docker"},
		list: "ufw show added; iptables -S | grep -vi docker | sort", guards: true, role: "brain",
		docker: "-o docker0 -j DROP",
	})
}

func TestBesideFirewalld(t *testing.T) {
	tier.Long(t, "machines")
	beside(t, otherFirewall{
		start: "systemctl start firewalld; firewall-cmd --state", reloads: []string{"firewall-cmd --reload", "systemctl restart firewalld"},
		list: "firewall-cmd --list-all-zones", guards: true, role: "up",
	})
}

// beside installs a cluster on machines with a real firewall, which starts before Lattice on all but the last one.
func beside(t *testing.T, fw otherFirewall) {
	t.Parallel()
	names := []string{"m1", "m2"}
	if fw.role == "brain" {
		names = append(names, "m3")
	}

	l := newLab(t, append(names, "outside")...)
	outside := l.host("outside")
	machines := make([]*machine, len(names))
	var boots sync.WaitGroup
	for i, name := range names {
		boots.Go(func() { machines[i] = l.host(name).bootTree(firewallsTree) })
	}
	boots.Wait()
	if t.Failed() {
		return
	}

	brain := machines[0]
	near := machines[len(machines)-2]
	last := machines[len(machines)-1]
	for _, m := range machines[:len(machines)-1] {
		m.sh(fw.start)
	}

	theirs := brain.sh(fw.list)
	for _, m := range machines {
		t.Cleanup(func() { m.try("ip", "link", "delete", "docker0") }) // if there is one; the lab's network outlives the machine
	}

	said := brain.sh("/root/lattice install " + fw.role)
	if fw.guards {
		outside.isKeptOut(brain.addr + ":7443")
		brain.sh(advice(t, said, `(?m)^  (.*)  # for ltc and new cells$`))
	}

	token := brain.sh("ltc cell token --uses 2 2>/dev/null")
	for _, m := range machines[1:] {
		m.write("/root/token", token)
		m.sh("/root/lattice install cell --join " + brain.addr + " --token-file /root/token")
	}

	box := filepath.Join(brain.root, "root/box.tar")
	if err := tarball.WriteToFile(box, name.MustParseReference("box:1"), boxImage(t)); err != nil {
		t.Fatal(err)
	}

	brain.sh("ltc image push /root/box.tar; ltc create hello lattice/hello -i 2")
	site := t.TempDir()
	if err := os.WriteFile(filepath.Join(site, "index.html"), nil, 0o644); err != nil {
		t.Fatal(err)
	}

	server := outside.command("busybox", "httpd", "-f", "-p", "8080", "-h", site)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Process.Kill(); server.Wait() })
	brain.sh("ltc create box cluster/box:1 -i 2 --no-routes --no-monitor; ltc create spy.other cluster/box:1 --no-routes --no-monitor")
	last.sh(fw.start)

	works := func(when string) {
		t.Helper()
		fetch := "for to in 0.hello 1.hello " + outside.addr + "; do busybox timeout 5 busybox wget -qO /dev/null http://$to:8080 || exit; done"
		eventually(t, time.Minute, "apps connect "+when, func() string {
			out, err := brain.try("sh", "-ec", fmt.Sprintf("ltc ssh box/0 -- '%s'; ltc ssh box/1 -- '%[1]s'; ltc doctor || true", fetch))
			return either(err == nil && strings.Contains(out, "connects all cells") && strings.Contains(out, "2 of 2 are available"), out)
		})

		for _, m := range machines {
			eventually(t, time.Minute, "ufw and firewalld have added our rules themselves", func() string {
				out := m.sh("nft list chains")
				return either(!fw.guards || !strings.Contains(out, "chain lattice-"), out)
			})
		}
	}

	works("at first")
	for _, reload := range fw.reloads {
		for _, m := range machines {
			m.sh(reload)
		}
		works("after " + reload)
	}

	target := regexp.MustCompile(`"ip": "(.*)"`).FindStringSubmatch(brain.sh("ltc status hello -o json"))[1]
	if out := brain.sh("ltc ssh spy.other -- 'nc -w 5 " + target + " 8080 </dev/null 2>&1' || true"); !strings.Contains(out, "refused") {
		t.Errorf("an app of another project is not refused: %s", out)
	}

	if fw.guards {
		outside.isKeptOut(brain.addr+":80", brain.addr+":7946", near.addr+":7946", last.addr+":7946")
		brain.sh(advice(t, brain.sh("ltc doctor || true"), `ports for apps are closed.*\n.*as root: (.*)`))
		brain.sh(fw.reloads[0])
		eventually(t, time.Minute, "doctor sees that the ports are open", func() string {
			out := brain.sh("ltc doctor || true")
			return either(!strings.Contains(out, "ports for apps are closed"), out)
		})
	}
	eventually(t, time.Minute, "Docker's bridge is excluded", func() string {
		rules := near.sh("iptables -S")
		return either(strings.Contains(rules, fw.docker), rules)
	})
	outside.reachesAllInstances(brain.addr)

	for _, m := range machines {
		m.sh("lattice uninstall --delete-data")
	}
	sameLines(t, "the firewall after uninstall", strings.Split(theirs, "\n"), strings.Split(last.sh(fw.list), "\n"))
	if left := brain.sh(fw.list + "; nft list ruleset"); regexp.MustCompile(`(?i)lattice|lat-|lwg-|7946`).MatchString(left) {
		t.Errorf("left on the brain's machine:\n%s", left)
	}
}

// TestBrainsBesideUFW opens only the ports that Lattice names. The floating address is on a brain that doesn't lead at first.
func TestBrainsBesideUFW(t *testing.T) {
	tier.Long(t, "machines")
	t.Parallel()
	l := newLab(t, "m1", "m2", "m3", "outside")
	outside := l.host("outside")
	var m [3]*machine
	var boots sync.WaitGroup

	for i := range m {
		boots.Go(func() {
			m[i] = l.hosts[i].bootTree(firewallsTree)
			m[i].sh("ufw --force enable")
		})
	}
	boots.Wait()
	if t.Failed() {
		return
	}

	shows := func(on *machine, command, want string) {
		t.Helper()
		eventually(t, time.Minute, command+" shows "+want, func() string {
			out := on.sh(command + " 2>&1 || true")
			return either(strings.Contains(out, want), out)
		})
	}

	const forClients = `(?m)^  (.*)  # for ltc and new cells$`
	m[0].sh(advice(t, m[0].sh("/root/lattice install up"), forClients))
	join := func(on *machine, options string) string {
		on.write("/root/token", m[0].sh("ltc brain token 2>/dev/null"))
		return on.sh("/root/lattice install " + options + " --join " + m[0].addr + " --token-file /root/token")
	}

	join(m[1], "brain")
	said := join(m[2], "up --floating-address "+floating4)
	shows(m[1], "ltc brains", "Any 1 brain may fail")
	outside.isKeptOut(m[0].addr+":7444", m[1].addr+":7443", m[2].addr+":7443")
	m[2].sh(advice(t, said, forClients))
	ca := outside.write("ca.crt", m[0].sh("cat /var/lib/lattice/brain/ca.crt"))
	eventually(t, time.Minute, "the API has a certificate for the floating address", func() string {
		out, err := outside.command("curl", "-fsS", "-m", "5", "--cacert", ca, "https://"+floating4+":7443/healthz").CombinedOutput()
		return either(err == nil, string(out))
	})

	// A cell joins through a follower, and must be let in by the brain whose API is closed, too.
	outside.waitReady(outside.start("cell", "--join", m[2].addr, "--token", strings.TrimSpace(m[0].sh("ltc cell token 2>/dev/null"))))
	m[1].sh("ltc create hello lattice/hello -i 3")
	shows(m[1], "ltc doctor", "connects all cells")

	m[0].setPort("down")
	shows(m[1], "ltc events --kind cell", "cell.dead m1")
	m[1].sh("ltc scale hello 4")
	shows(m[1], "ltc status hello", "outside")

	events := m[1].sh("ltc events --kind cell,floating")
	for _, once := range []string{"cell.joined m3", "cell.joined outside", "floating.moved"} {
		if strings.Count(events, once) != 1 {
			t.Errorf("want %s once:\n%s", once, events)
		}
	}

	m[0].setPort("up")
	shows(m[0], "ltc brains", "Any 1 brain may fail")
	for _, each := range m {
		each.sh("lattice uninstall --delete-data")
		if left := each.sh("ufw show added"); strings.Contains(left, "lattice") {
			t.Errorf("left on %s:\n%s", each.name, left)
		}
	}
}

// advice returns the command that the pattern's group finds in what Lattice has printed.
func advice(t *testing.T, printed, pattern string) string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(printed)
	if found == nil {
		t.Fatalf("nothing matches %s in:\n%s", pattern, printed)
	}
	t.Log(found[1])
	return found[1]
}

func (h *host) isKeptOut(addrs ...string) {
	h.t.Helper()
	for _, addr := range addrs {
		ctx, stop := context.WithTimeout(h.t.Context(), time.Second)
		if c, err := h.dial(ctx, "tcp", addr); err == nil {
			c.Close()
			h.t.Errorf("%s can connect to %s", h.name, addr)
		}
		stop()
	}
}

// reachesAllInstances asks a router for both instances of hello.
func (h *host) reachesAllInstances(router string) {
	h.t.Helper()
	for i := range 2 {
		out, err := h.command("curl", "-fsS", "-m", "20", "-H", "Host: hello."+domain, "-H", fmt.Sprint("X-Cf-App-Instance: hello:", i),
			"http://"+router).CombinedOutput()
		if err != nil {
			h.t.Errorf("instance %d through the router: %v: %s", i, err, out)
		}
	}
}

// TestBesideADropPolicy runs a cluster on hosts that drop whatever they have no rule for. A cell gets a new address,
// and the brain restarts while its API is closed to all but members.
func TestBesideADropPolicy(t *testing.T) {
	tier.Long(t, "machines")
	t.Parallel()
	l := newLab(t, "brain", "c1", "outside")
	h := l.host("brain")
	c1 := l.host("c1")
	outside := l.host("outside")
	const wall = `add table inet wall; delete table inet wall; table inet wall {
		chain in { type filter hook input priority 0; policy drop; iif lo accept; ct state established,related accept; }
		chain through { type filter hook forward priority 0; policy drop; }
	}`
	h.nft(wall)
	c1.nft(wall)
	theirs := h.nft("list", "ruleset")
	said := h.ltc("up", "--detach")
	outside.isKeptOut(h.addr+":7443", h.addr+":80")
	if out, err := h.command("sh", "-c", advice(t, said, `(?m)^  (.*)  # for ltc and new cells$`)).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	cell := c1.start("cell", "--join", h.addr, "--token", strings.TrimSpace(h.ltc("token")))
	c1.waitReady(cell)
	doctorSays := func(what string) {
		t.Helper()
		eventually(t, time.Minute, "doctor says: "+what, func() string {
			_, out, _ := h.lattice("doctor")
			return either(strings.Contains(out, what) && strings.Contains(out, "2 of 2 are available"), out)
		})
	}
	doctorSays("connects all cells")
	outside.isKeptOut(h.addr+":7946", c1.addr+":7946")

	cell.stop()
	l.run("ip", "-n", c1.ns, "addr", "flush", "dev", "eth0")
	l.run("ip", "-n", c1.ns, "addr", "add", "10.99.0.77/24", "dev", "eth0")
	l.run("ip", "-n", c1.ns, "route", "replace", "default", "via", "10.99.0.254")
	c1.waitReady(c1.start("cell"))
	doctorSays("connects all cells")
	eventually(t, time.Minute, "the old address is no member", func() string {
		rules := h.nft("list", "table", "inet", "wall")
		return either(!strings.Contains(rules, c1.addr+" "), rules)
	})

	c1.nft("insert", "rule", "inet", "wall", "through", "iifname", "lwg-*", "drop")
	doctorSays("test connections failed from brain to c1")
	c1.nft("flush ruleset; " + wall)

	h.ltc("down")
	if left := h.nft("list", "ruleset"); strings.Contains(left, "attice") {
		t.Errorf("left after down:\n%s\nbefore:\n%s", left, theirs)
	}
	h.nft(wall)
	h.ltc("up", "--detach")
	doctorSays("connects all cells")
	outside.isKeptOut(h.addr + ":7443")
}

package firewall

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/network"
	"lattice/internal/sockets"
	"lattice/test/needs"
	"lattice/test/tier"
)

// The tests in this file change real firewalls, in a network namespace that the test binary starts itself in.
// The end-to-end tests have ufw, firewalld and Docker.
const hostEnv = "LATTICE_TEST_HOST"

const (
	testName = "0123abcd"
	memberIP = "192.0.2.2"
	otherIP  = "192.0.2.3"
	member6  = "2001:db8::2"
)

func onHost(t *testing.T, body func(*testing.T, *testHost)) {
	t.Helper()
	if os.Getenv(hostEnv) != "" {
		body(t, newTestHost(t))
		return
	}
	needs.Root(t)

	t.Parallel()
	pattern := "-test.run=^" + strings.ReplaceAll(t.Name(), "/", "$/^") + "$"
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", pattern, "-test.v", "-test.timeout=3m")
	cmd.Env = append(os.Environ(), hostEnv+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Fatalf("on the simulated host: %v\n%s", err, out)
	}
}

// A testHost is a cell at 192.0.2.1 with a cluster port, 7946, a public one, 80, and one of another program, 81.
type testHost struct {
	*testing.T
	log     *slog.Logger
	net     *network.Network
	outside *os.File // network namespace with the other addresses
	member  atomic.Value
}

func newTestHost(t *testing.T) *testHost {
	h := &testHost{T: t, log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	h.member.Store(memberIP)
	own, err := os.Open("/proc/thread-self/ns/net")
	h.check(err)
	defer own.Close()

	h.check(sockets.InNamespace(own, func() (err error) {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			h.outside, err = os.Open("/proc/thread-self/ns/net")
		}
		return err
	}))

	h.sh(fmt.Sprintf(`ns=/proc/%d/fd/%d; ip link set lo up; ip link add eth0 type veth peer name eth0 netns $ns; ip link set eth0 up
		ip addr add 192.0.2.1/24 dev eth0; ip addr add 2001:db8::1/64 dev eth0 nodad; ip route add default via 192.0.2.2
		nsenter --net=$ns sh -ec 'ip link set eth0 up; ip addr add 192.0.2.2/24 dev eth0; ip addr add 192.0.2.3/24 dev eth0
			ip addr add 2001:db8::2/64 dev eth0 nodad'`, os.Getpid(), h.outside.Fd()))
	for _, port := range []string{":7946", ":80", ":81"} {
		ln, err := net.Listen("tcp", port)
		h.check(err)
		t.Cleanup(func() { ln.Close() })
	}

	h.net, err = network.Open(network.Config{Name: testName, Dir: t.TempDir()})
	h.check(err)
	h.check(h.net.Restore(t.Context(), nil))
	h.check(h.net.SetPrivateNetwork(t.Context(), cells.PrivateNetwork{
		Range: netip.MustParsePrefix("10.128.0.0/10"), Subnet: netip.MustParsePrefix("10.128.1.0/24"),
	}))
	names, err := net.ListenPacket("udp4", "169.254.1.1:53")
	h.check(err)

	go func() {
		for b := make([]byte, 512); ; {
			if n, from, err := names.ReadFrom(b); err == nil {
				names.WriteTo(b[:n], from)
			}
		}
	}()
	return h
}

func (h *testHost) check(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

func (h *testHost) sh(script string) string {
	h.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		h.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// rules returns all rules that aren't in Lattice's own table.
func (h *testHost) rules() string {
	return h.sh(`nft list tables | grep -v lattice- | while read table; do nft -s list $table 2>/dev/null; done
		! grep -qs . /proc/net/ip_tables_names || iptables-legacy --wait -S`)
}

func (h *testHost) needs() Needs {
	return Needs{
		Containers: true, Cluster: []Port{TCP(7946), UDP(7946), {"tcp", 61000, 64999}}, Public: []Public{{"apps", []Port{TCP(80)}}},
		Members: []netip.Addr{netip.MustParseAddr(h.member.Load().(string)), netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr(member6)},
	}
}

// run runs a Keeper until the function is called or the test ends.
func (h *testHost) run(k *Keeper) (stop func()) {
	ctx, cancel := context.WithCancel(h.Context())
	var running sync.WaitGroup
	running.Go(func() { k.Run(ctx) })
	stop = func() { cancel(); running.Wait() }
	h.Cleanup(stop)
	return stop
}

func (h *testHost) keeper(name string) (k *Keeper, stop func()) {
	k = New(Config{Name: name, Dir: h.TempDir(), Log: h.log})
	k.Add(h.needs)
	return k, h.run(k)
}

func (h *testHost) connects(from string, port int, timeout time.Duration) bool {
	to := "192.0.2.1"
	if from == member6 {
		to = "2001:db8::1"
	}

	return nil == sockets.InNamespace(h.outside, func() error {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}, Timeout: timeout}
		c, err := d.Dial("tcp", net.JoinHostPort(to, fmt.Sprint(port)))
		if err == nil {
			c.Close()
		}
		return err
	})
}

func (h *testHost) eventually(what string, ok func() bool) {
	h.Helper()
	for end := time.Now().Add(30 * time.Second); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			h.Fatalf("not true: %s\n%s", what, h.rules())
		}
	}
}

func (h *testHost) open(from string, port int) {
	h.Helper()
	h.eventually(fmt.Sprintf("%s reaches port %d", from, port), func() bool { return h.connects(from, port, 200*time.Millisecond) })
}

func (h *testHost) closed(from string, port int) {
	h.Helper()
	if h.connects(from, port, 200*time.Millisecond) {
		h.Errorf("%s reaches port %d:\n%s", from, port, h.rules())
	}
}

func (h *testHost) appsConnect() {
	h.Helper()
	h.check(h.net.CheckConnections(h.Context(), func(try func(map[string]netip.Prefix) app.ConnectionCheck) error {
		if got := try(nil); !reflect.DeepEqual(got, app.ConnectionCheck{}) {
			return fmt.Errorf("%+v with\n%s", got, h.rules())
		}
		return nil
	}))
}

func TestPlainFirewalls(t *testing.T) {
	tier.Integration(t)
	// The flush is one transaction, because a busy machine can stall for any time between -F and -X.
	const flush = `printf '*filter\nCOMMIT\n' | `
	const policy = flush + `$T-restore --wait; for c in INPUT FORWARD OUTPUT; do $T --wait -P $c DROP; done
		for c in INPUT OUTPUT; do $T --wait -A $c -m conntrack --ctstate ESTABLISHED -j ACCEPT; done; $T --wait -A INPUT -j LOG`
	for name, load := range map[string]string{
		"Iptables": strings.ReplaceAll(policy, "$T", "iptables") + "; " + flush + "ip6tables-restore; ip6tables -P INPUT DROP" +
			"; ip6tables -A INPUT -p icmpv6 -j ACCEPT",
		"Legacy": strings.ReplaceAll(policy, "$T", "iptables-legacy"),
		"LastRules": flush + `iptables-restore; iptables -N LOGDROP; iptables -A LOGDROP -m limit --limit 1/s -j LOG --log-prefix "a -j b"
			iptables -A LOGDROP -j DROP; iptables -A INPUT -m state --state ESTABLISHED -j ACCEPT
			iptables -A INPUT -i eth0 -p tcp --syn -j REJECT; iptables -A INPUT -p udp -j LOGDROP; iptables -A FORWARD -j LOGDROP`,
		"Nftables": `nft 'add table inet wall; delete table inet wall; table inet wall {
			set bad { type ipv4_addr; }
			chain world { tcp dport { 22, 8000-8100 } accept; counter drop; }
			chain in { type filter hook input priority 0; policy drop
				ct state vmap { established : accept, related : accept, invalid : drop }
				meta l4proto ipv6-icmp accept; ip saddr @bad drop; iifname vmap { "lo" : accept, "eth0" : jump world }
			}
			chain through { type filter hook forward priority 10; iifname "docker0" accept; counter reject; }
			chain out { type filter hook output priority 0; }
		}'`,
		"NftablesLikeIptables": `nft 'add table ip filter; delete table ip filter; table ip filter {
			chain INPUT { type filter hook input priority 0; policy drop; ct state vmap { established : accept }; }
			chain FORWARD { type filter hook forward priority 0; policy drop; }
		}'`,
	} {
		t.Run(name, func(t *testing.T) {
			onHost(t, func(t *testing.T, h *testHost) {
				k, stop := h.keeper(testName)
				if got := k.Wait(t.Context()); !reflect.DeepEqual(got, app.Firewall{}) || h.rules() != "" {
					t.Errorf("without a firewall: %+v\n%s", got, h.rules())
				}

				for range 2 { // it starts after Lattice, and reloads
					h.sh(load)
					h.eventually("our rules are there", func() bool { return strings.Contains(h.rules(), "lattice-"+testName+"-forward") })
					k.Wait(t.Context())
					h.open(memberIP, 7946)
					h.appsConnect()
				}

				h.open(member6, 7946)
				h.closed(otherIP, 7946)
				h.closed(memberIP, 81)
				h.closed(otherIP, 80)

				h.member.Store(otherIP)
				h.open(otherIP, 7946)
				h.closed(memberIP, 7946)

				stop()
				h.check(Remove(t.Context(), testName, h.log))
				left := h.rules()
				h.sh(load)
				if left != h.rules() {
					t.Errorf("left:\n%s\nthe firewall's own rules:\n%s", left, h.rules())
				}

				k, _ = h.keeper(testName) // now it was there first
				status := k.Wait(t.Context())
				if len(status.Closed) != 1 || status.Problem != "" || len(status.Names) == 0 {
					t.Fatalf("status %+v", status)
				}
				h.open(otherIP, 7946)
				h.sh(status.Closed[0].Command)
				h.open(memberIP, 80)
				if status := k.Wait(t.Context()); status.Closed != nil {
					t.Errorf("after the command: %+v", status)
				}
			})
		})
	}
}

func TestRulesThatBlockSomethingStillApply(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T, h *testHost) {
		h.sh("iptables -P INPUT DROP")
		k, _ := h.keeper(testName)
		h.open(memberIP, 7946)
		h.sh("iptables -A INPUT -s " + memberIP + " -j DROP")
		k.Wait(t.Context())
		h.closed(memberIP, 7946)
	})
}

func TestTwoInstallationsAgree(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T, h *testHost) {
		h.sh("iptables -A INPUT -j REJECT; nft 'table inet t { chain c { type filter hook forward priority 0; policy drop; }; }'")
		a := host{name: testName, log: h.log}
		b := host{name: "ffffffff", log: h.log}
		var handles []string

		for range 2 {
			for _, x := range []host{a, b} {
				_, _, err := x.allow(t.Context(), merge(h.needs()))
				h.check(err)
			}
			handles = append(handles, h.sh("nft -s -a list ruleset"))
		}
		if handles[0] != handles[1] {
			t.Errorf("the second round changed\n%s\nto\n%s", handles[0], handles[1])
		}

		h.check(Remove(t.Context(), b.name, h.log))
		if rules := h.rules(); strings.Contains(rules, b.name) {
			t.Errorf("left:\n%s", rules)
		}
		h.open(memberIP, 7946)
	})
}

func TestAFirewallThatCannotBeChangedIsAProblem(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T, h *testHost) {
		owner := exec.Command("nft", "--interactive") // only it may change its table, which ends with it
		in, err := owner.StdinPipe()
		h.check(err)
		h.check(owner.Start())
		fmt.Fprintln(in, "table ip theirs { flags owner; chain c { type filter hook forward priority 0; policy drop; }; }")
		k, _ := h.keeper(testName)
		h.eventually("there is a problem", func() bool { return strings.Contains(k.Status().Problem, "not permitted") })
		in.Close()
		h.check(owner.Wait())
		h.eventually("the problem is gone", func() bool { return k.Status().Problem == "" })
	})
}

func TestDelegate(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T, h *testHost) {
		h.sh("iptables -P INPUT DROP")
		cfg := Config{Name: testName, Dir: filepath.Join(t.TempDir(), "state"), Log: h.log}
		service := New(cfg)
		service.ServeDelegate()
		h.run(service)
		cfg.Delegate = true
		brain := New(cfg)
		brain.Add(h.needs)
		h.run(brain)

		for _, member := range []string{memberIP, otherIP} {
			h.member.Store(member)
			if status := brain.Wait(t.Context()); len(status.Closed) != 1 || !h.connects(member, 7946, 10*time.Second) {
				t.Errorf("%s is not admitted: %+v\n%s", member, status, h.rules())
			}
		}
	})
}

package firewall

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestWhereAChainDrops(t *testing.T) {
	const open = -1
	for _, tt := range []struct {
		rules string // of INPUT, whose policy is ACCEPT unless one of them is "policy"
		want  int
	}{
		{"", open},
		{"policy", 0},
		{"policy; -i lo -j ACCEPT; -s 10.0.0.1/32 -j DROP", 2},
		{"policy; -i lo -j ACCEPT; -m limit --limit 3/min -j LOG", 1},
		{"policy; -j ACCEPT", open},
		{"-i lo -j ACCEPT; -j REJECT --reject-with icmp-host-prohibited", 1},
		{"-p tcp -j ACCEPT; -p udp -j DROP", 1},
		{"! -s 192.168.0.0/16 -j DROP", 0},
		{"-i eth0 -j DROP", 0},
		{"-i eth1 -j DROP; -i lat-+ -j DROP; -p icmp -j DROP", open},
		{"-m conntrack --ctstate INVALID -j DROP; -p udp -m udp --dport 51820 -j DROP; -f -j DROP", open},
		{"-p tcp -m tcp ! --tcp-flags FIN,SYN,RST,ACK SYN -j DROP; -m mark --mark 0x8000 -j DROP", open},
		{"-m recent --rcheck --name x -j DROP; -j flood", open},
		{`-m comment --comment "-j DROP" -j flood; -m conntrack --ctstate NEW -j DROP`, 1},
	} {
		text := "-P INPUT ACCEPT\n-N flood\n-A flood -m limit --limit 1/sec -j RETURN\n-A flood -j DROP\n"
		for r := range strings.SplitSeq(tt.rules, "; ") {
			if r == "policy" {
				text = strings.Replace(text, "ACCEPT", "DROP", 1)
			} else if r != "" {
				text += "-A INPUT " + r + "\n"
			}
		}

		filter := table{chains: parseIptables(text)}
		got, drops := filter.dropsAt(filter.chain("INPUT"), []string{"eth0"})
		if !drops {
			got = open
		}
		if got != tt.want {
			t.Errorf("%s: got %d, want %d", tt.rules, got, tt.want)
		}
	}
}

func TestUFWChanges(t *testing.T) {
	n := Needs{Containers: true, Members: []netip.Addr{netip.MustParseAddr("10.0.0.2")}, Cluster: []Port{TCP(7946), {"tcp", 61000, 64999}}}
	const added = `Added user rules (see 'ufw status' for running firewall):
ufw allow 22/tcp
ufw allow in on lat-a+ comment 'the user needs it, too'
ufw allow out on lat-a+ comment 'lattice-a'
ufw allow in on lwg-a
ufw allow out on lwg-a
ufw allow in on lat-b+ comment 'lattice-b'
ufw route allow in on lat-a+ comment 'lattice-a'
ufw route allow out on lat-a+ comment 'lattice-a'
ufw route deny in on lat-a+ out on br-1 comment 'lattice-a'
ufw allow from 10.0.0.9 to any port 7946 proto udp comment 'lattice-a'
`

	want := []string{
		"route prepend deny in on lat-a+ out on docker0 comment lattice-a",
		"allow from 10.0.0.2 to any port 7946,61000:64999 proto tcp comment lattice-a",
		"route delete deny in on lat-a+ out on br-1",
		"delete allow from 10.0.0.9 to any port 7946 proto udp",
	}

	if got := ufwChanges(added, "a", ufwRules(n.exceptions("a", []string{"docker0"}))); !slices.Equal(got, want) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}

func TestZoneOfAMember(t *testing.T) {
	z := zones{fallback: "public", bound: map[string]map[string][]string{
		"home": {"interfaces": {"wl+"}}, "work": {"sources": {"10.1.0.0/16", "10.2.0.1", "ipset:x"}},
	}}
	for at, want := range map[string]string{
		"10.1.2.3 wlan0": "work", "10.2.0.1 eth0": "work", "10.3.0.1 wlan0": "home", "::2 eth0": "public",
	} {
		ip, link, _ := strings.Cut(at, " ")
		if got := z.of(netip.MustParseAddr(ip), link); got != want {
			t.Errorf("%s: got %s, want %s", at, got, want)
		}
	}
}

func TestNeedsOfADelegateAreChecked(t *testing.T) {
	if err := (Needs{Cluster: []Port{{"tcp -j ACCEPT", 1, 1}}}).validate(); err == nil {
		t.Error("an option passes as a protocol")
	}
	if n := merge(Needs{Members: []netip.Addr{netip.MustParseAddr("fe80::1%a b")}}); n.Members[0].String() != "fe80::1" {
		t.Errorf("got the member %v", n.Members[0])
	}
}

func FuzzTables(f *testing.F) {
	f.Add("-P INPUT DROP\n-N a\n-A INPUT ! -i lo -p tcp --dport 1:2 -g a\n-A a -j a\n-A INPUT -j lattice-a-input\n")
	f.Add(`{"nftables": [{"chain": {"name": "c", "type": "filter", "hook": "input", "policy": "drop"}}, {"rule": {"chain": "c", "expr": [
		{"vmap": {"key": {"payload": {"protocol": "tcp", "field": "dport"}}, "data": {"set": [[{"range": [1, 2]}, {"drop": null}]]}}}]}}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		fromNft, _ := parseNft([]byte(text))
		for _, chains := range [][]*chain{parseIptables(text), fromNft} {
			filter := table{chains: chains}
			places := map[*chain]int{}
			for _, c := range chains {
				places[c], _ = filter.dropsAt(c, nil)
			}
			filter.changes(nftSyntax("ip t"), "a", Needs{Containers: true}.exceptions("a", filter.dockerBridges()), places)
		}
	})
}

package install

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"

	"lattice/app"
)

// A Firewall blocks all incoming connections except to the ports that lattice needs and the ports in Open.
type Firewall struct {
	Ports Ports
	Open  []int          // additional ports open to everyone by TCP and UDP, such as sshd's port
	Nodes []netip.Prefix // addresses of the other nodes; empty: any
}

// Ports are the ports that lattice listens on; 0 means that a port is unused.
type Ports struct {
	API, Gossip int
	Peer        int // for other brains, which may join at any time
	Layers      int // serves image layers to other cells
	Tunnel      int // UDP; connects containers and routers of different machines
	Router      []int
	SSH         []int  // ssh into containers
	Apps        [2]int // first and last port at which routers on other nodes reach instances
}

func (f Firewall) check() error {
	if _, err := exec.LookPath("nft"); err != nil {
		return app.Invalid("the firewall needs nft: install it (Debian: apt-get install nftables), or omit --firewall")
	}
	return nil
}

// rules returns the rules as a file for nft. The rules have a separate table, and so can be reloaded and removed
// without affecting other tables.
func (f Firewall) rules(role string) string {
	p := f.Ports
	var in, forward []string
	allow := func(list *[]string, from, what string) { *list = append(*list, strings.TrimSpace(from+" "+what)) }
	if len(f.Open) > 0 {
		allow(&in, "", "meta l4proto { tcp, udp } th dport "+nftSet(f.Open)+" accept")
	}
	if routers := slices.Sorted(slices.Values(p.Router)); len(routers) > 0 {
		allow(&in, "", "tcp dport "+nftSet(routers)+` accept comment "router"`)
	}
	if role != RoleCell {
		if len(p.SSH) > 0 {
			allow(&in, "", "tcp dport "+nftSet(p.SSH)+` accept comment "ssh into containers"`)
		}
		allow(&in, "", fmt.Sprintf(`tcp dport %d accept comment "API"`, p.API))
	}
	if role != RoleBrain {
		allow(&in, `iifname "lat-*"`, `meta l4proto { tcp, udp } th dport 53 accept comment "names, for containers"`)
	}

	for _, from := range f.nodeMatches() {
		allow(&in, from, fmt.Sprintf(`meta l4proto { tcp, udp } th dport %d accept comment "gossip"`, p.Gossip))
		allow(&in, from, fmt.Sprintf(`udp dport %d accept comment "private network"`, p.Tunnel))
		if p.Peer > 0 {
			allow(&in, from, fmt.Sprintf(`tcp dport %d accept comment "other brains"`, p.Peer))
		}

		if role != RoleBrain {
			allow(&in, from, fmt.Sprintf(`tcp dport %d-%d accept comment "apps, for routers"`, p.Apps[0], p.Apps[1]))
			if p.Layers > 0 {
				allow(&in, from, fmt.Sprintf(`tcp dport %d accept comment "layers of images, for cells"`, p.Layers))
			}
			allow(&forward, from, fmt.Sprintf("meta l4proto tcp ct original proto-dst %d-%d accept", p.Apps[0], p.Apps[1]))
		}
	}

	text := `# Written by ` + "`lattice install`" + `. Open more ports with --open.
table inet lattice_firewall
delete table inet lattice_firewall
table inet lattice_firewall {
	chain input {
		type filter hook input priority filter; policy drop;
		ct state established,related accept
		ct state invalid drop
		iif lo accept
		meta l4proto { 1, 58 } accept comment "ICMP"
		udp sport 67 udp dport 68 accept comment "DHCP"
		udp sport 547 udp dport 546 accept comment "DHCPv6"
		` + strings.Join(in, "\n\t\t") + `
	}
`

	if len(forward) > 0 {
		text += `	# Containers can be reached only through the ports of apps, and only by other nodes.
	chain forward {
		type filter hook forward priority filter; policy accept;
		ct state established,related accept
		` + strings.Join(forward, "\n\t\t") + `
		oifname "lat-*" iifname != "lat-*" ct status dnat drop
	}
`
	}

	return text + "}\n"
}

// nodeMatches returns an nft match for each address range in Nodes, or a single match for any address.
func (f Firewall) nodeMatches() []string {
	if len(f.Nodes) == 0 {
		return []string{""}
	}

	var all []string
	for _, p := range f.Nodes {
		family := "ip"
		if p.Addr().Is6() {
			family = "ip6"
		}
		all = append(all, family+" saddr "+p.Masked().String())
	}
	return all
}

// nftSet returns an nft set of ports.
func nftSet(ports []int) string {
	var b strings.Builder
	b.WriteString("{ ")
	for i, p := range ports {
		if i > 0 {
			b.WriteString(", ")
		}
		fmt.Fprint(&b, p)
	}
	return b.String() + " }"
}

func (f Firewall) unit() string {
	nft, err := exec.LookPath("nft")
	if err != nil {
		nft = "/usr/sbin/nft" // check reports the error before this is used
	}

	return `# Written by ` + "`lattice install --firewall`" + `.
[Unit]
Description=Firewall of lattice
DefaultDependencies=no
Wants=network-pre.target
Before=network-pre.target shutdown.target
# It begins by flushing all rules.
After=nftables.service
Conflicts=shutdown.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=` + nft + ` -f ` + firewallFile + `
ExecReload=` + nft + ` -f ` + firewallFile + `
ExecStop=-` + nft + ` delete table inet lattice_firewall

[Install]
WantedBy=sysinit.target
`
}

// RestoreFirewall loads the rules of the installed firewall again after a flush by another program. Nothing happens if
// no firewall is installed, or the firewall's service was stopped.
func RestoreFirewall(ctx context.Context) error {
	if _, err := os.Stat(firewallFile); err != nil {
		return nil
	}
	rules, _ := exec.CommandContext(ctx, "nft", "list", "chain", "inet", "lattice_firewall", "input").Output() // fails if it is gone
	if strings.Contains(string(rules), "ct state") {
		return nil
	}
	return systemctl(ctx, "try-reload-or-restart", firewallUnit)
}

package firewall

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Needs describes the traffic that a machine's firewalls must allow for Lattice.
type Needs struct {
	Containers bool         // the machine runs containers
	Members    []netip.Addr // the addresses of the cluster's machines, which may include this machine
	Cluster    []Port       // the ports to open for Members
	Public     []Public     // the ports that are left for the user to open
}

// Public ports are for clients outside of the cluster.
type Public struct {
	For   string // such as "apps"
	Ports []Port
}

// A Port is a range of ports.
type Port struct {
	Protocol    string // tcp or udp
	First, Last uint16
}

var protocols = []string{"tcp", "udp"}

// TCP returns a TCP port. Port 0 is ignored in Needs.
func TCP(port int) Port { return Port{"tcp", uint16(port), uint16(port)} }

// UDP returns a UDP port. Port 0 is ignored in Needs.
func UDP(port int) Port { return Port{"udp", uint16(port), uint16(port)} }

// numbers returns the port, or the first and last port separated by dash.
func (p Port) numbers(dash string) string {
	if p.First == p.Last {
		return strconv.Itoa(int(p.First))
	}
	return fmt.Sprint(p.First, dash, p.Last)
}

func (p Port) String() string { return p.numbers("-") + "/" + p.Protocol }

// merge returns all needs in one, sorted and without duplicates.
func merge(all ...Needs) Needs {
	var sum Needs
	for _, n := range all {
		sum.Containers = sum.Containers || n.Containers
		sum.Cluster = append(sum.Cluster, n.Cluster...)
		for _, ip := range n.Members {
			if ip = ip.Unmap().WithZone(""); ip.IsValid() && !ip.IsUnspecified() {
				sum.Members = append(sum.Members, ip)
			}
		}

		for _, p := range n.Public {
			p.Ports = sortedPorts(p.Ports)
			if len(p.Ports) > 0 {
				sum.Public = append(sum.Public, p)
			}
		}
	}

	slices.SortFunc(sum.Members, netip.Addr.Compare)
	sum.Members = slices.Compact(sum.Members)
	sum.Cluster = sortedPorts(sum.Cluster)
	return sum
}

func sortedPorts(ports []Port) []Port {
	ports = slices.DeleteFunc(slices.Clone(ports), func(p Port) bool { return p.First == 0 })
	slices.SortFunc(ports, func(a, b Port) int { return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.First, b.First)) })
	return slices.Compact(ports)
}

// validate checks needs that come from a process with fewer rights, because they end up in commands.
func (n Needs) validate() error {
	ports := slices.Clone(n.Cluster)
	for _, p := range n.Public {
		ports = append(ports, p.Ports...)
	}
	if slices.ContainsFunc(ports, func(p Port) bool { return !slices.Contains(protocols, p.Protocol) || p.First > p.Last }) {
		return errors.New("a port is invalid")
	}
	return nil
}

// A portList has ports of one protocol, separated by commas.
type portList struct{ protocol, ports string }

// portLists returns ports in lists that are short enough for iptables and ufw. dash is the separator in a range.
func portLists(ports []Port, dash string) []portList {
	const most = 7 // they take 15, and a range counts twice
	var lists []portList
	for _, protocol := range protocols {
		var numbers []string
		for _, p := range ports {
			if p.Protocol == protocol {
				numbers = append(numbers, p.numbers(dash))
			}
		}
		for some := range slices.Chunk(numbers, most) {
			lists = append(lists, portList{protocol, strings.Join(some, ",")})
		}
	}

	return lists
}

// The hooks at which firewalls drop packets.
const (
	input   = "input"
	forward = "forward"
	output  = "output"
)

// An exception is a rule of ours in another firewall. Empty fields match everything.
type exception struct {
	hook    string
	in, out string // interfaces; a + at the end stands for any ending
	from    netip.Addr
	ports   []Port
	exclude bool // the exceptions after it don't apply to these packets
}

// exceptions returns the rules for an installation. The interfaces are named by cells/network and node/cell.
// Containers get no access to Docker's bridges, where that would expose the ports that Docker doesn't publish.
func (n Needs) exceptions(name string, dockerBridges []string) []exception {
	links, tunnel := "lat-"+name+"+", "lwg-"+name
	var all []exception
	if n.Containers {
		for _, bridge := range dockerBridges {
			all = append(all, exception{hook: forward, in: links, out: bridge, exclude: true})
		}
		all = append(all, exception{hook: forward, in: links}, exception{hook: forward, out: links},
			exception{hook: input, in: links}, exception{hook: output, out: links})
	}

	if len(n.Members) == 0 || len(n.Cluster) == 0 {
		return all
	}
	for _, ip := range n.Members {
		all = append(all, exception{hook: input, from: ip, ports: n.Cluster})
	}
	return append(all, exception{hook: input, in: tunnel}, exception{hook: output, out: tunnel})
}

// fits reports whether the exception belongs in a table of the family ip, ip6 or inet. Containers only have IPv4.
func (e exception) fits(family string) bool {
	return family == "inet" || e.from.Is6() == (family == "ip6")
}

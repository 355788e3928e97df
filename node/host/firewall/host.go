package firewall

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"lattice/app"
)

// commandTimeout limits each call of another firewall, which may be waiting for a lock.
const commandTimeout = 30 * time.Second

// A host changes the firewalls of this machine for an installation, and isn't safe for concurrent use.
type host struct {
	name    string
	log     *slog.Logger
	ufwDone string // the rules that ufw was last given, and ufw's saved state afterwards

	// The rest is set in each call of allow.
	uplink    string                // interface of the default route
	links     map[netip.Addr]string // the outgoing interface for each other member
	ufw       bool                  // ufw has our exceptions
	firewalld string                // zone of the uplink; empty unless firewalld has our exceptions
}

// allow gives all firewalls the exceptions for n, and removes the installation's other exceptions. found is false if
// the machine has no other filter table. After an error, the rest is still done.
func (h *host) allow(ctx context.Context, n Needs) (status app.Firewall, found bool, err error) {
	tables, err := readTables(ctx)
	if len(tables) == 0 {
		return status, err != nil, err
	}

	n.Members = h.findLinks(n.Members)
	var bridges []string
	for _, t := range tables {
		bridges = append(bridges, t.dockerBridges()...)
	}

	all := n.exceptions(h.name, slices.Compact(slices.Sorted(slices.Values(bridges))))
	h.askManagers(ctx, tables, all)
	errs := []error{err}
	for _, t := range tables {
		places := map[*chain]int{}
		for _, c := range t.chains {
			if at, drops := t.dropsAt(c, h.uplinks()); drops && c.hook != "" {
				status.Names = append(status.Names, cmp.Or(h.manager(t, c), t.tool))
				if h.manager(t, c) == "" {
					places[c] = at
				}
			}
		}
		errs = append(errs, h.change(ctx, t, all, places))
	}

	status.Names = slices.Compact(slices.Sorted(slices.Values(status.Names)))
	status.Closed = h.closedPorts(tables, n)
	return status, true, errors.Join(errs...)
}

// readTables returns the filter tables that aren't Lattice's. No program is started if there are no such tables. A
// table that no program can read is only an error with a policy that drops packets.
func readTables(ctx context.Context) (tables []*table, err error) {
	chains, err := new(nftables.Conn).ListChains()
	if err != nil {
		return nil, fmt.Errorf("list the chains of nftables: %w", err)
	}

	var errs []error
	add := func(t *table, err error, drops bool) {
		if t != nil {
			tables = append(tables, t)
		} else if drops || !errors.Is(err, exec.ErrNotFound) {
			errs = append(errs, err)
		}
	}

	for _, id := range filterTables(chains) {
		var t *table
		if id.ofIptables {
			t, err = readIptables(ctx, id.family, backEndNft)
		}
		if t == nil {
			t, err = readNft(ctx, id.family, id.name)
		}
		add(t, err, id.dropPolicy)
	}

	for _, family := range []string{"ip", "ip6"} {
		if hasLegacyTable(family) {
			state, _ := readLegacyState() // only needed if the program is missing
			t, err := readIptables(ctx, family, backEndLegacy)
			add(t, err, family == "ip" && state.dropPolicy)
		}
	}
	return tables, errors.Join(errs...)
}

// A tableInfo describes an nftables table, based on the list of all chains.
type tableInfo struct {
	family, name string
	ofIptables   bool // the chains have the names that iptables uses
	dropPolicy   bool
}

// filterTables returns the tables that can drop our packets. Among the tables of iptables, only "filter" is meant to.
func filterTables(chains []*nftables.Chain) (tables []tableInfo) {
	families := map[nftables.TableFamily]string{
		nftables.TableFamilyIPv4: "ip", nftables.TableFamilyIPv6: "ip6", nftables.TableFamilyINet: "inet",
	}
	hooks := []nftables.ChainHook{*nftables.ChainHookInput, *nftables.ChainHookForward, *nftables.ChainHookOutput}
	for _, c := range chains {
		family, name := families[c.Table.Family], c.Table.Name
		ofIptables := family != "inet" && slices.Contains([]string{"INPUT", "FORWARD", "OUTPUT"}, c.Name)
		if family == "" || c.Type != nftables.ChainTypeFilter || c.Hooknum == nil || !slices.Contains(hooks, *c.Hooknum) ||
			strings.HasPrefix(name, ownPrefix) || name == InstalledTable || (ofIptables && (name == "mangle" || name == "raw")) {
			continue
		}

		i := slices.IndexFunc(tables, func(t tableInfo) bool { return t.family == family && t.name == name })
		if i < 0 {
			i = len(tables)
			tables = append(tables, tableInfo{family: family, name: name, ofIptables: name == "filter"})
		}

		tables[i].ofIptables = tables[i].ofIptables && ofIptables
		tables[i].dropPolicy = tables[i].dropPolicy || (c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop)
	}

	return tables
}

// findLinks looks up the outgoing interfaces for other machines, and returns the members without this machine.
func (h *host) findLinks(members []netip.Addr) []netip.Addr {
	route := func(to netip.Addr) (link string, local bool) {
		routes, err := netlink.RouteGet(to.AsSlice())
		if err != nil || len(routes) == 0 {
			return "", false // unreachable for now
		}
		if l, err := netlink.LinkByIndex(routes[0].LinkIndex); err == nil {
			link = l.Attrs().Name
		}
		return link, routes[0].Type == unix.RTN_LOCAL
	}

	h.uplink, _ = route(netip.MustParseAddr("203.0.113.1")) // reserved for examples, so it takes the default route
	h.links = map[netip.Addr]string{}
	return slices.DeleteFunc(slices.Clone(members), func(ip netip.Addr) bool {
		link, local := route(ip)
		if !local {
			h.links[ip] = link
			h.uplink = cmp.Or(h.uplink, link)
		}
		return local
	})
}

func (h *host) uplinks() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq([]string{h.uplink}, maps.Values(h.links)))))
}

// askManagers has ufw and firewalld add the exceptions, if the tables show that these managers are in charge. If a
// manager fails, that manager's tables are changed directly, like any other.
func (h *host) askManagers(ctx context.Context, tables []*table, all []exception) {
	h.ufw = false
	h.firewalld = ""
	if i := slices.IndexFunc(tables, func(t *table) bool { return t.chain("ufw-user-input") != nil }); i >= 0 && ufwEnabled() {
		t := tables[i]
		needed := all
		if c := t.chain("OUTPUT"); c != nil {
			if _, drops := t.dropsAt(c, nil); !drops {
				needed = slices.DeleteFunc(slices.Clone(all), func(e exception) bool { return e.hook == output })
			}
		}

		err := h.setUFW(ctx, needed)
		h.ufw = err == nil
		if !h.ufw {
			h.log.Warn("ufw didn't accept the rules, so they are added with iptables", "err", err)
		}
	}

	if slices.ContainsFunc(tables, func(t *table) bool { return t.name == "firewalld" || t.chain("INPUT_ZONES") != nil }) {
		if zone, err := h.setFirewalld(ctx, all); err == nil {
			h.firewalld = zone
		} else {
			h.log.Warn("firewalld didn't accept the rules, so they are added to its table directly", "err", err)
		}
	}
}

// manager returns "ufw" or "firewalld" if that has our exceptions, and its rules come before the chain drops packets.
func (h *host) manager(t *table, c *chain) string {
	if h.firewalld != "" && t.name == "firewalld" {
		return "firewalld"
	}

	rules := c.foreign()
	at, _ := t.dropsAt(c, h.uplinks())
	for _, r := range rules[:min(at+1, len(rules))] {
		switch {
		case h.ufw && strings.HasPrefix(r.jump, "ufw"):
			return "ufw"
		case h.firewalld != "" && strings.HasSuffix(r.jump, "_ZONES"):
			return "firewalld"
		}
	}
	return ""
}

// change writes the exceptions into a table, in one transaction.
func (h *host) change(ctx context.Context, t *table, all []exception, places map[*chain]int) (err error) {
	var s syntax = iptablesSyntax{}
	if t.tool == "nft" {
		s = nftSyntax(t.family + " " + t.name)
	}

	commands := t.changes(s, h.name, all, places)
	switch {
	case len(commands) == 0:
		return nil
	case t.tool == "nft":
		_, err = command(ctx, strings.Join(commands, "\n")+"\n", "nft", "--file", "-")
	default:
		err = writeIptables(ctx, t, commands)
	}

	if err == nil {
		h.log.Info("changed a firewall", "addr", t.tool+" "+t.family+" "+t.name)
	}
	return err
}

// closedPorts returns the public ports that firewalls close to everybody outside of the cluster.
func (h *host) closedPorts(tables []*table, n Needs) (all []app.ClosedPorts) {
	for _, public := range n.Public {
		var closed []Port
		var commands []string
		for _, t := range tables {
			for _, c := range t.chains {
				if c.hook != input || t.family == "ip6" {
					continue
				}

				ports := slices.DeleteFunc(slices.Clone(public.Ports), func(p Port) bool {
					v, _ := t.walk(c, packet{in: h.uplink, protocol: p.Protocol, port: p.First, invited: true, members: n.Members})
					return v != drop
				})
				if len(ports) > 0 {
					closed = append(closed, ports...)
					commands = append(commands, h.openCommands(t, c, ports)...)
				}
			}
		}

		if len(closed) > 0 {
			c := app.ClosedPorts{For: public.For, Command: strings.Join(commands, " && ")}
			for _, p := range sortedPorts(closed) {
				c.Ports = append(c.Ports, p.String())
			}
			all = append(all, c)
		}
	}

	return all
}

func (h *host) openCommands(t *table, c *chain, ports []Port) []string {
	switch manager := h.manager(t, c); {
	case manager == "ufw":
		return ufwOpen(ports)
	case manager == "firewalld":
		return firewalldOpen(h.firewalld, ports)
	case t.tool == "nft":
		return nftOpen(t, c, ports)
	}
	return iptablesOpen(t, c, ports)
}

// command runs a program and returns the standard output. The error is exec.ErrNotFound if the program is missing.
func command(ctx context.Context, stdin, program string, args ...string) (string, error) {
	path := os.Getenv("PATH") + ":/usr/sbin:/sbin" // these are missing after su, and in cron
	for _, name := range []string{program, "/usr/sbin/" + program, "/sbin/" + program} {
		if _, err := exec.LookPath(name); err != nil {
			continue
		}

		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTimeout) // killing ufw could damage its files
		defer cancel()

		var out, errs bytes.Buffer
		cmd := exec.CommandContext(ctx, name, args...)
		cmd.Env = []string{"PATH=" + path, "LC_ALL=C"}
		cmd.Stdin = strings.NewReader(stdin)
		cmd.Stdout = &out
		cmd.Stderr = &errs
		if err := cmd.Run(); err != nil {
			said := strings.Join(strings.Fields(cmp.Or(errs.String(), out.String())), " ")
			return "", fmt.Errorf("%s %s: %w: %.300s", program, strings.Join(args, " "), err, said)
		}
		return out.String(), nil
	}

	return "", fmt.Errorf("install %s: %w", program, exec.ErrNotFound)
}

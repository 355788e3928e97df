//go:build linux

package network

import (
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// A firewallConflict is a chain of another firewall that drops packets of our
// containers: forwarded ones, or those to the host.
type firewallConflict struct {
	family, table, chain string
	input                bool // drops packets to the host
	legacy               bool // iptables-legacy, whose rules are invisible to nft
}

func (c firewallConflict) String() string {
	if c.legacy {
		return "chain FORWARD of iptables-legacy"
	}
	return fmt.Sprintf("chain %s of nftables table %s %s", c.chain, c.family, c.table)
}

// fixCommand returns the command that adds an exception for our links. The
// rules in our own table still block access from other hosts to unpublished
// ports.
func (c firewallConflict) fixCommand(links string) string {
	tool := "iptables"
	switch {
	case c.input && c.family == "ip" && c.table == "filter" && c.chain == "INPUT": // created by iptables-nft
		rule := "iptables -I INPUT -i " + links + "+ -p %s --dport 53 -j ACCEPT"
		return fmt.Sprintf(rule+" && "+rule, "udp", "tcp")
	case c.input:
		return fmt.Sprintf(`nft 'insert rule %s %s %s iifname "%s*" meta l4proto { tcp, udp } th dport 53 accept'`,
			c.family, c.table, c.chain, links)
	case c.legacy:
		tool = "iptables-legacy"
	case c.family != "ip" || c.table != "filter" || c.chain != "FORWARD": // not created by iptables-nft
		rule := "insert rule " + c.family + " " + c.table + " " + c.chain
		return fmt.Sprintf(`nft '%s iifname "%s*" accept; %s oifname "%s*" accept'`, rule, links, rule, links)
	}
	return fmt.Sprintf("%s -I FORWARD -i %s+ -j ACCEPT && %s -I FORWARD -o %s+ -j ACCEPT", tool, links, tool, links)
}

// ForwardBlocked reports whether another firewall on the host drops packets to
// and from containers. In that case proxies serve the host ports, which hides
// the client's address from the container. Restore, Attach and Repair update
// the result.
func (n *Network) ForwardBlocked() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.conflicts) > 0
}

// NamesBlocked reports whether another firewall on the host drops packets from
// containers to a name server at 169.254.1.1. Restore, Attach and Repair update
// the result. Rules of iptables-legacy are not considered.
func (n *Network) NamesBlocked() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.inputConflicts) > 0
}

// Warning returns a message for the operator if there is a firewall conflict,
// otherwise "".
func (n *Network) Warning() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	var warnings []string
	if len(n.conflicts) > 0 {
		chains, fixes := n.describe(n.conflicts)
		warnings = append(warnings,
			fmt.Sprintf("containers are reachable but can't open connections to each other or to other hosts, "+
				"because %s drops forwarded packets; to allow them, run: %s",
				chains, fixes))
	}
	if len(n.inputConflicts) > 0 && n.private.Range.IsValid() {
		chains, fixes := n.describe(n.inputConflicts)
		warnings = append(warnings,
			fmt.Sprintf(
				"apps can't find each other by name, because %s drops packets to this host; to allow them, restart the apps after you ran: %s",
				chains, fixes))
	}
	return strings.Join(warnings, "; also, ")
}

// describe returns the names of chains, and the commands that resolve the
// conflicts with them.
func (n *Network) describe(conflicts []firewallConflict) (chains, fixes string) {
	var names, commands []string
	for _, b := range conflicts {
		names = append(names, b.String())
		commands = append(commands, b.fixCommand(n.prefix))
	}
	return strings.Join(names, " and "), strings.Join(commands, " && ")
}

// checkFirewalls determines whether forwarding is blocked, and reports whether
// that has changed.
func (n *Network) checkFirewalls() (changed bool, err error) {
	err = n.nftBatch(func(conn *nftables.Conn) error {
		found, input, err := findConflicts(conn, n.table.Name, n.prefix)
		if err != nil {
			return fmt.Errorf("look for firewalls that drop packets: %w", err)
		}
		legacy, err := legacyBlocksForwarding(n.prefix)
		if err != nil {
			return fmt.Errorf("read the rules of iptables-legacy: %w", err)
		}
		if legacy {
			found = append(found, firewallConflict{legacy: true})
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		changed = (len(n.conflicts) > 0) != (len(found) > 0)
		n.conflicts, n.inputConflicts = found, input
		return nil
	})
	switch {
	case changed && n.ForwardBlocked():
		n.log.Warn("host ports are now served by proxies", "reason", n.Warning())
	case changed:
		n.log.Info("host ports are now served by nftables")
	}
	return changed, err
}

// findConflicts returns the nftables chains that block forwarding, and those that
// block packets to the host, except those in our own table. Accepting the
// packets in our table would not help: a packet has to pass every chain of a
// hook.
func findConflicts(conn *nftables.Conn, own, links string) (forward, input []firewallConflict, err error) {
	chains, err := conn.ListChains()
	if err != nil {
		return nil, nil, err
	}
	families := map[nftables.TableFamily]string{nftables.TableFamilyIPv4: "ip", nftables.TableFamilyINet: "inet"}
	for _, c := range chains {
		family, ok := families[c.Table.Family]
		if !ok || c.Table.Name == own || c.Type != nftables.ChainTypeFilter || c.Hooknum == nil {
			continue
		}
		conflict := firewallConflict{family: family, table: c.Table.Name, chain: c.Name}
		switch *c.Hooknum {
		case *nftables.ChainHookForward:
			if dropsByDefault(conn, c) && !allowsLinks(conn, c.Table, chains, links) {
				forward = append(forward, conflict)
			}
		case *nftables.ChainHookInput:
			if dropsByDefault(conn, c) && !allowsSomeInput(conn, c, chains, links) {
				conflict.input = true
				input = append(input, conflict)
			}
		}
	}
	return forward, input, nil
}

// allowsSomeInput reports whether the chain of the input hook, or one without a
// hook in the same table, accepts any packets from our links. The author of such
// a rule has thought of containers.
func allowsSomeInput(conn *nftables.Conn, input *nftables.Chain, chains []*nftables.Chain, links string) bool {
	for _, c := range chains {
		if c.Table.Name != input.Table.Name || c.Table.Family != input.Table.Family || c.Hooknum != nil && c.Name != input.Name {
			continue
		}
		rules, err := conn.GetRules(c.Table, c)
		if err == nil && slices.ContainsFunc(rules, func(r *nftables.Rule) bool {
			return accepts(r.Exprs) && beginsWithInterface(conditions(r.Exprs), expr.MetaKeyIIFNAME, links)
		}) {
			return true
		}
	}
	return false
}

// dropsByDefault reports whether c drops unmatched packets, by its policy or by
// an unconditional rule.
func dropsByDefault(conn *nftables.Conn, c *nftables.Chain) bool {
	if c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop {
		return true
	}
	rules, err := conn.GetRules(c.Table, c)
	return err == nil && slices.ContainsFunc(rules, func(r *nftables.Rule) bool {
		return len(conditions(r.Exprs)) == 0 && dropsOrRejects(r.Exprs)
	})
}

// allowsLinks reports whether the table has rules that accept all packets from
// our links and all packets to them. Unreadable rules are ignored.
func allowsLinks(conn *nftables.Conn, table *nftables.Table, chains []*nftables.Chain, links string) bool {
	var in, out bool
	for _, c := range chains {
		if c.Table.Name != table.Name || c.Table.Family != table.Family {
			continue
		}
		rules, err := conn.GetRules(c.Table, c)
		if err != nil {
			continue
		}
		for _, r := range rules {
			in = in || acceptsInterface(r.Exprs, expr.MetaKeyIIFNAME, links)
			out = out || acceptsInterface(r.Exprs, expr.MetaKeyOIFNAME, links)
		}
	}
	return in && out
}

// acceptsInterface reports whether a rule accepts all packets of interfaces
// whose name begins with prefix.
func acceptsInterface(rule []expr.Any, key expr.MetaKey, prefix string) bool {
	cond := conditions(rule)
	return accepts(rule) && len(cond) == 2 && beginsWithInterface(cond, key, prefix)
}

func accepts(rule []expr.Any) bool {
	if len(rule) == 0 {
		return false
	}
	v, ok := rule[len(rule)-1].(*expr.Verdict)
	return ok && v.Kind == expr.VerdictAccept
}

// beginsWithInterface reports whether the first condition matches interfaces
// whose name begins with prefix.
func beginsWithInterface(cond []expr.Any, key expr.MetaKey, prefix string) bool {
	if len(cond) < 2 {
		return false
	}
	meta, ok1 := cond[0].(*expr.Meta)
	cmp, ok2 := cond[1].(*expr.Cmp)
	// a whole name ends with a zero byte
	return ok1 && ok2 && meta.Key == key && cmp.Op == expr.CmpOpEq && strings.HasPrefix(prefix, string(cmp.Data))
}

// conditions returns the expressions of a rule that decide whether it matches.
func conditions(rule []expr.Any) []expr.Any {
	var cs []expr.Any
	for _, e := range rule {
		switch e.(type) {
		case *expr.Counter, *expr.Log, *expr.Verdict, *expr.Reject:
		default:
			cs = append(cs, e)
		}
	}
	return cs
}

// dropsOrRejects reports whether a rule drops or rejects matching packets.
func dropsOrRejects(rule []expr.Any) bool {
	return slices.ContainsFunc(rule, func(e expr.Any) bool {
		if v, ok := e.(*expr.Verdict); ok {
			return v.Kind == expr.VerdictDrop
		}
		_, ok := e.(*expr.Reject)
		return ok
	})
}

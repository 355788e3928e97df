package firewall

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"slices"
	"strings"
)

// A table is a filter table of iptables or nftables, as far as we understand its rules.
type table struct {
	tool         string // the program that changes it: nft, or a variant of iptables
	family, name string // family is ip, ip6 or inet
	chains       []*chain
}

type chain struct {
	name   string
	hook   string  // empty unless the kernel calls it
	policy verdict // of a chain with a hook
	rules  []rule
}

// A verdict is a rule's decision about a packet. Rejecting counts as dropping.
type verdict int

const (
	next verdict = iota
	accept
	drop
	leave // return from the chain
)

// A rule has conditions, and a verdict or a jump. An empty condition matches everything.
type rule struct {
	id      string // identifies it for the tool
	comment string

	in, out  interfaces
	protocol string
	ports    []Port   // of the destination, without a protocol
	sources  []string // addresses or ranges
	limited  bool     // only matches up to a rate
	obscure  bool     // has another condition, which ordinary new connections are assumed not to meet

	verdict verdict
	jump    string // name of a chain
	final   bool   // the jump doesn't come back
}

// interfaces is a condition on the name of an interface.
type interfaces struct {
	names []string // a + at the end stands for any ending
	not   bool
}

func (c interfaces) match(name string) bool {
	return len(c.names) == 0 || c.not != slices.ContainsFunc(c.names, func(pattern string) bool {
		prefix, open := strings.CutSuffix(pattern, "+")
		return name == pattern || (open && strings.HasPrefix(name, prefix))
	})
}

// A packet opens a connection. It comes from an address that no rule names.
type packet struct {
	in, out  string // interfaces; empty for an interface that no rule names
	protocol string
	port     uint16 // 0 for a port that no rule names

	// With invited, the packet also matches rules that accept certain sources, unless the sources are all members. So a
	// port counts as open if the user has opened the port for somebody.
	invited bool
	members []netip.Addr
}

func (r rule) matches(p packet) bool {
	if len(r.sources) > 0 && (!p.invited || r.verdict != accept || !slices.ContainsFunc(r.sources, p.isOutsider)) {
		return false
	}
	return !r.obscure && !(r.limited && r.verdict == drop) && r.in.match(p.in) && r.out.match(p.out) &&
		(r.protocol == "" || r.protocol == p.protocol) &&
		(r.ports == nil || slices.ContainsFunc(r.ports, func(to Port) bool { return p.port != 0 && to.First <= p.port && p.port <= to.Last }))
}

func (p packet) isOutsider(source string) bool {
	address, _, _ := strings.Cut(source, "/")
	ip, err := netip.ParseAddr(address)
	return err != nil || (!ip.IsLoopback() && !slices.Contains(p.members, ip))
}

// ownPrefix begins the names of the tables and chains of all installations.
const ownPrefix = "lattice-"

// foreign returns the rules of a chain that no installation of Lattice has added.
func (c *chain) foreign() []rule {
	return slices.DeleteFunc(slices.Clone(c.rules), func(r rule) bool { return strings.HasPrefix(r.jump, ownPrefix) })
}

func (t *table) chain(name string) *chain {
	if i := slices.IndexFunc(t.chains, func(c *chain) bool { return c.name == name }); i >= 0 {
		return t.chains[i]
	}
	return nil
}

// walk returns a chain's verdict on a packet, and the index of the deciding foreign rule, or the number of foreign
// rules if no rule decides. visiting has the chains that led here.
func (t *table) walk(c *chain, p packet, visiting ...*chain) (verdict, int) {
	rules := c.foreign()
	for i, r := range rules {
		if !r.matches(p) {
			continue
		}

		v := r.verdict
		if to := t.chain(r.jump); to != nil && to != c && !slices.Contains(visiting, to) {
			if v, _ = t.walk(to, p, append(visiting, c)...); v == next && r.final {
				v = leave
			}
		}

		switch v {
		case accept, drop:
			return v, i
		case leave:
			return c.policy, i
		}
	}

	return c.policy, len(rules)
}

// dropsAt reports whether a chain drops packets by default, and how many of the foreign rules can stay before our
// exceptions. uplinks are the interfaces through which other machines connect.
func (t *table) dropsAt(c *chain, uplinks []string) (at int, drops bool) {
	from := []string{""}
	if c.hook == input {
		from = append(from, uplinks...)
	}

	rules := c.foreign()
	at = len(rules)
	for _, in := range from {
		for _, protocol := range protocols {
			if v, i := t.walk(c, packet{in: in, protocol: protocol}); v == drop {
				at = min(at, i)
				drops = true
			}
		}
	}

	for ; at > 0; at-- {
		before := rules[at-1]
		logs := before.verdict == next && t.chain(before.jump) == nil // it would report our packets as dropped
		sameMap := at < len(rules) && before.id == rules[at].id
		if !logs && !sameMap {
			break
		}
	}
	return at, drops
}

// dockerBridges returns the bridges that Docker has rules for.
func (t *table) dockerBridges() (names []string) {
	for _, c := range t.chains {
		for _, r := range c.rules {
			if r.jump == "DOCKER" && !r.out.not {
				names = append(names, r.out.names...)
			}
		}
	}
	return names
}

// A syntax writes the commands of a tool, which takes them all at once.
type syntax interface {
	rules(e exception) []string
	setChain(name string, rules []string) []string
	deleteChain(name string) []string
	insertJump(c *chain, before int, to, comment string) string // before is an index in c.rules
	deleteRule(c *chain, r rule) string
}

// changes returns the commands that give the table the exceptions of the installation with that name, or nil if the
// table is up to date. places says which chains need the exceptions, and after how many of their foreign rules.
func (t *table) changes(s syntax, name string, all []exception, places map[*chain]int) (commands []string) {
	for _, hook := range []string{input, forward, output} {
		var rules []string
		for _, e := range all {
			if e.hook == hook && e.fits(t.family) {
				rules = append(rules, s.rules(e)...)
			}
		}
		commands = append(commands, t.changesOfHook(s, hook, ownPrefix+name+"-"+hook, rules, places)...)
	}
	return commands
}

// changesOfHook is changes for a single chain of ours. Tools don't list rules as written, so the jump to the chain
// carries a checksum of the rules.
func (t *table) changesOfHook(s syntax, hook, own string, rules []string, places map[*chain]int) []string {
	comment := fmt.Sprintf("added by Lattice, %08x", crc32.ChecksumIEEE([]byte(strings.Join(rules, "\n"))))
	var inserts, deletes []string
	have := t.chain(own)
	right := have != nil && len(have.rules) == len(rules)

	for _, c := range t.chains {
		place, wanted := places[c]
		wanted = wanted && c.hook == hook && len(rules) > 0
		before := 0
		foreign := 0
		jumps := 0

		for i, r := range c.rules {
			switch {
			case r.jump == own:
				jumps++
				right = right && wanted && foreign == place && r.comment == comment
				deletes = append(deletes, s.deleteRule(c, r))
			case !strings.HasPrefix(r.jump, ownPrefix):
				foreign++
				if foreign <= place {
					before = i + 1 - jumps
				}
			}
		}

		if wanted {
			right = right && jumps == 1
			rest := &chain{name: c.name, rules: slices.DeleteFunc(slices.Clone(c.rules), func(r rule) bool { return r.jump == own })}
			inserts = append(inserts, s.insertJump(rest, before, own, comment))
		}
	}

	switch {
	case len(inserts) > 0 && !right:
		return slices.Concat(s.setChain(own, rules), deletes, inserts)
	case len(inserts) == 0 && have != nil:
		return append(deletes, s.deleteChain(own)...)
	}
	return nil
}

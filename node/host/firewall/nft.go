package firewall

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// readNft reads a table of nftables, without the elements of its named sets. The error is exec.ErrNotFound if nft
// is missing.
func readNft(ctx context.Context, family, name string) (*table, error) {
	out, err := command(ctx, "", "nft", "--json", "--terse", "list", "table", family, name)
	if err != nil {
		return nil, err
	}
	chains, err := parseNft([]byte(out))
	if err != nil {
		return nil, fmt.Errorf("read nftables table %s %s: %w", family, name, err)
	}
	return &table{tool: "nft", family: family, name: name, chains: chains}, nil
}

var nftVerdicts = map[string]verdict{"accept": accept, "drop": drop, "reject": drop, "return": leave}

// parseNft parses a table in the format of libnftables-json(5).
func parseNft(text []byte) ([]*chain, error) {
	var list struct {
		Nftables []struct {
			Chain *struct{ Name, Type, Hook, Policy string }
			Rule  *struct {
				Chain, Comment string
				Handle         int
				Expr           []map[string]any
			}
		}
	}

	if err := json.Unmarshal(text, &list); err != nil {
		return nil, err
	}

	var t table
	for _, item := range list.Nftables {
		if c := item.Chain; c != nil && c.Type == "filter" {
			t.chains = append(t.chains, &chain{name: c.Name, hook: c.Hook, policy: nftVerdicts[c.Policy]})
		} else if c != nil {
			t.chains = append(t.chains, &chain{name: c.Name})
		}
		if item.Rule == nil || t.chain(item.Rule.Chain) == nil {
			continue
		}

		r := rule{id: strconv.Itoa(item.Rule.Handle), comment: item.Rule.Comment}
		c := t.chain(item.Rule.Chain)
		c.rules = append(c.rules, parseNftRule(r, item.Rule.Expr)...)
	}

	return t.chains, nil
}

// parseNftRule adds statements to r. A verdict map turns into a rule for each of its elements.
func parseNftRule(r rule, statements []map[string]any) []rule {
	for _, s := range statements {
		for kind, arg := range s { // there is one
			switch kind {
			case "accept", "drop", "reject", "return":
				r.verdict = nftVerdicts[kind]
			case "jump", "goto":
				r.jump = fmt.Sprint(field(arg, "target"))
				r.final = kind == "goto"
			case "match":
				r.addNftCondition(field(arg, "left"), field(arg, "right"), field(arg, "op") == "!=")
			case "limit":
				r.limited = true
			case "vmap":
				return parseNftMap(r, arg)
			case "counter", "log":
			default:
				r.obscure = true
			}
		}
	}

	return []rule{r}
}

func parseNftMap(r rule, vmap any) (rules []rule) {
	for _, element := range values(field(vmap, "data")) {
		one := r
		pair, _ := element.([]any)
		if len(pair) != 2 { // a named map
			one.obscure = true
			return []rule{one}
		}
		one.addNftCondition(field(vmap, "key"), pair[0], false)
		then, _ := pair[1].(map[string]any)
		rules = append(rules, parseNftRule(one, []map[string]any{then})...)
	}

	return rules
}

func (r *rule) addNftCondition(left, right any, not bool) {
	var names []string
	for _, v := range values(right) {
		names = append(names, strings.Replace(fmt.Sprint(v), "*", "+", 1))
	}

	payload := field(left, "payload")
	switch meta, header := field(field(left, "meta"), "key"), field(payload, "field"); {
	case meta == "iifname" || meta == "iif":
		r.in = interfaces{names, not}
	case meta == "oifname" || meta == "oif":
		r.out = interfaces{names, not}
	case field(payload, "protocol") == "ip6":
		r.obscure = true
	case not:
		r.obscure = r.obscure || (header != "saddr" && header != "daddr")
	case header == "saddr":
		r.sources = names
	case meta == "l4proto" || header == "protocol":
		if !slices.Contains(names, "tcp") || !slices.Contains(names, "udp") {
			r.protocol = strings.Join(names, ",")
		}
	case header == "dport":
		if protocol := fmt.Sprint(field(payload, "protocol")); protocol != "th" {
			r.protocol = protocol
		}
		r.ports = nftPorts(right)
	case field(field(left, "ct"), "key") == "state":
		r.obscure = r.obscure || !slices.Contains(names, "new")
	case meta == "nfproto":
		r.obscure = r.obscure || !slices.Contains(names, "ipv4")
	default:
		r.obscure = true
	}
}

// nftPorts returns the ports of a condition. A named set may have any.
func nftPorts(right any) []Port {
	ports := []Port{}
	for _, v := range values(right) {
		first, last := v, v
		if ends := values(field(v, "range")); len(ends) == 2 {
			first, last = ends[0], ends[1]
		}

		a, isNumber := first.(float64)
		b, _ := last.(float64)
		if !isNumber {
			a, b = 1, 65535
		}
		ports = append(ports, Port{First: uint16(a), Last: uint16(b)})
	}

	return ports
}

// field returns a field of a JSON object, or nil.
func field(object any, name string) any {
	fields, _ := object.(map[string]any)
	return fields[name]
}

// values returns the elements of a set or list, or else v itself.
func values(v any) []any {
	if set := field(v, "set"); set != nil {
		v = set
	}
	if list, ok := v.([]any); ok {
		return list
	}
	return []any{v}
}

// nftSyntax is the syntax of nft, for the table with that family and name.
type nftSyntax string

func (nftSyntax) rules(e exception) (rules []string) {
	var match string
	if e.in != "" {
		match += fmt.Sprintf("iifname %q ", strings.Replace(e.in, "+", "*", 1))
	}
	if e.out != "" {
		match += fmt.Sprintf("oifname %q ", strings.Replace(e.out, "+", "*", 1))
	}

	switch {
	case e.exclude:
		return []string{match + "return"}
	case !e.from.IsValid():
		return []string{match + "accept"}
	}

	family := "ip"
	if e.from.Is6() {
		family = "ip6"
	}

	for _, l := range portLists(e.ports, "-") {
		rules = append(rules, fmt.Sprintf("%s saddr %v %s dport { %s } accept", family, e.from, l.protocol, l.ports))
	}
	return rules
}

func (s nftSyntax) setChain(name string, rules []string) []string {
	commands := []string{fmt.Sprintf("add chain %s %s", s, name), fmt.Sprintf("flush chain %s %s", s, name)}
	for _, r := range rules {
		commands = append(commands, fmt.Sprintf("add rule %s %s %s", s, name, r))
	}
	return commands
}

func (s nftSyntax) deleteChain(name string) []string {
	return []string{fmt.Sprintf("flush chain %s %s", s, name), fmt.Sprintf("delete chain %s %s", s, name)}
}

func (s nftSyntax) insertJump(c *chain, before int, to, comment string) string {
	if before == len(c.rules) {
		return fmt.Sprintf("add rule %s %s jump %s comment %q", s, c.name, to, comment)
	}
	return fmt.Sprintf("insert rule %s %s handle %s jump %s comment %q", s, c.name, c.rules[before].id, to, comment)
}

func (s nftSyntax) deleteRule(c *chain, r rule) string {
	return fmt.Sprintf("delete rule %s %s handle %s", s, c.name, r.id)
}

// nftOpen returns the commands with which a user opens ports.
func nftOpen(t *table, c *chain, ports []Port) (commands []string) {
	for _, l := range portLists(ports, "-") {
		commands = append(commands,
			fmt.Sprintf("nft 'insert rule %s %s %s %s dport { %s } accept'", t.family, t.name, c.name, l.protocol, l.ports))
	}
	return commands
}

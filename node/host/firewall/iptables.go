package firewall

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The kernel has two back ends for iptables, and both may have rules.
const (
	backEndNft    = "nft"
	backEndLegacy = "legacy"
)

// iptablesTool returns the program for a family and a back end, by its usual name if that works.
func iptablesTool(ctx context.Context, family, backEnd string) string {
	tool := map[string]string{"ip": "iptables", "ip6": "ip6tables"}[family]
	version, err := command(ctx, "", tool, "--version")
	if err == nil && strings.Contains(version, "nf_tables") == (backEnd == backEndNft) {
		return tool
	}
	return tool + "-" + backEnd
}

// readIptables reads the filter table. The error is exec.ErrNotFound if the program is missing.
func readIptables(ctx context.Context, family, backEnd string) (*table, error) {
	tool := iptablesTool(ctx, family, backEnd)
	out, err := command(ctx, "", tool, "--wait", "--list-rules")
	if err != nil {
		return nil, err
	}
	if strings.Contains(out, "is incompatible, use 'nft'") {
		return nil, fmt.Errorf("%s can't read its table: %w", tool, exec.ErrNotFound)
	}
	return &table{tool: tool, family: family, name: "filter", chains: parseIptables(out)}, nil
}

var (
	iptablesWord     = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\S+`)
	iptablesVerdicts = map[string]verdict{"ACCEPT": accept, "DROP": drop, "REJECT": drop, "RETURN": leave}
)

// parseIptables parses the output of iptables --list-rules.
func parseIptables(text string) []*chain {
	var t table
	for line := range strings.Lines(text) {
		switch w := iptablesWord.FindAllString(line, -1); {
		case len(w) == 3 && w[0] == "-P":
			t.chains = append(t.chains, &chain{name: w[1], hook: strings.ToLower(w[1]), policy: iptablesVerdicts[w[2]]})
		case len(w) == 2 && w[0] == "-N":
			t.chains = append(t.chains, &chain{name: w[1]})
		case len(w) >= 2 && w[0] == "-A":
			if c := t.chain(w[1]); c != nil {
				c.rules = append(c.rules, parseIptablesRule(w[2:]))
			}
		}
	}

	return t.chains
}

func parseIptablesRule(words []string) rule {
	r := rule{id: strings.Join(words, " ")}
	for len(words) > 0 {
		not := words[0] == "!"
		if not {
			words = words[1:]
		}
		if len(words) < 2 {
			r.obscure = true
			break
		}

		option, value := words[0], words[1]
		words = words[2:]
		switch {
		case option == "-j" || option == "-g": // the rest are options of the target
			r.verdict = iptablesVerdicts[value]
			if r.verdict == next {
				r.jump = value
				r.final = option == "-g"
			}
			return r
		case option == "--tcp-flags" && !not && len(words) > 0 && words[0] == "SYN":
			words = words[1:]
		case strings.HasPrefix(value, "-") || value == "!": // an option without a value
			r.obscure = true
			words = slices.Insert(slices.Clone(words), 0, value)
		default:
			r.addIptablesCondition(option, value, not)
		}
	}

	return r
}

func (r *rule) addIptablesCondition(option, value string, not bool) {
	switch {
	case option == "-i":
		r.in = interfaces{[]string{value}, not}
	case option == "-o":
		r.out = interfaces{[]string{value}, not}
	case not:
		r.obscure = r.obscure || (option != "-s" && option != "-d")
	case option == "-s":
		r.sources = []string{value}
	case option == "-p":
		r.protocol = value
	case option == "--dport" || option == "--dports":
		for ports := range strings.SplitSeq(value, ",") {
			first, last, isRange := strings.Cut(ports, ":")
			if !isRange {
				last = first
			}
			a, _ := strconv.ParseUint(first, 10, 16) // 0 matches nothing
			b, _ := strconv.ParseUint(last, 10, 16)
			r.ports = append(r.ports, Port{First: uint16(a), Last: uint16(b)})
		}
	case option == "--comment":
		r.comment = strings.Trim(value, `"`)
	case option == "--ctstate" || option == "--state":
		r.obscure = r.obscure || !strings.Contains(value, "NEW")
	case option == "--limit" || option == "--limit-burst":
		r.limited = true
	case option == "-m", option == "--dst-type" && value == "LOCAL":
	default:
		r.obscure = true
	}
}

// iptablesSyntax is the syntax of iptables-restore.
type iptablesSyntax struct{}

func (iptablesSyntax) rules(e exception) (rules []string) {
	var match string
	if e.in != "" {
		match += "-i " + e.in + " "
	}
	if e.out != "" {
		match += "-o " + e.out + " "
	}

	switch {
	case e.exclude:
		return []string{match + "-j RETURN"}
	case !e.from.IsValid():
		return []string{match + "-j ACCEPT"}
	}

	for _, l := range portLists(e.ports, ":") {
		rules = append(rules, fmt.Sprintf("-s %v -p %s -m multiport --dports %s -j ACCEPT", e.from, l.protocol, l.ports))
	}
	return rules
}

func (iptablesSyntax) setChain(name string, rules []string) []string {
	commands := []string{":" + name + " - [0:0]"} // creates or empties it
	for _, r := range rules {
		commands = append(commands, "-A "+name+" "+r)
	}
	return commands
}

func (iptablesSyntax) deleteChain(name string) []string { return []string{"-F " + name, "-X " + name} }

func (iptablesSyntax) insertJump(c *chain, before int, to, comment string) string {
	return fmt.Sprintf("-I %s %d -m comment --comment %q -j %s", c.name, before+1, comment, to)
}

func (iptablesSyntax) deleteRule(c *chain, r rule) string { return "-D " + c.name + " " + r.id }

// writeIptables runs commands in one transaction.
func writeIptables(ctx context.Context, t *table, commands []string) error {
	_, err := command(ctx, "*filter\n"+strings.Join(commands, "\n")+"\nCOMMIT\n", t.tool+"-restore", "--wait", "--noflush")
	return err
}

// iptablesOpen returns the commands with which a user opens ports.
func iptablesOpen(t *table, c *chain, ports []Port) (commands []string) {
	for _, l := range portLists(ports, ":") {
		commands = append(commands, fmt.Sprintf("%s -I %s -p %s -m multiport --dports %s -j ACCEPT", t.tool, c.name, l.protocol, l.ports))
	}
	return commands
}

package doctor

import (
	"fmt"
	"slices"
	"strings"

	"lattice/app"
)

// Connections are the results of test connections on all cells that are alive.
type Connections []CellConnections

// CellConnections are the test results of a single cell.
type CellConnections struct {
	Cell string
	Err  error // why the cell didn't take part, or nil
	app.ConnectionCheck
	FromBrainFails bool // the router of a brain without a cell can't reach this cell's containers
}

// Findings reports the connections that failed. The network is only reported as working if all cells took part in the
// test.
func (all Connections) Findings() (fs []app.Finding) {
	const check = "private network"
	const rules = "look for a firewall rule there that drops packets of the interfaces lat-* or lwg-*: nft list ruleset; iptables-legacy-save"
	var pairs, untested []string
	var why error

	for _, c := range all {
		if c.Err != nil {
			untested = append(untested, c.Cell)
			why = c.Err
			continue
		}

		var fails []string
		for what, failed := range map[string]bool{
			"apps can't connect to each other": c.LocalFails, "apps get no answer from the name server": c.NamesFail,
			"routers and health checks can't connect to apps": c.FromHostFails,
		} {
			if failed {
				fails = append(fails, what)
			}
		}

		slices.Sort(fails)
		if len(fails) > 0 {
			fs = append(fs, broken("network of "+c.Cell, rules, "test connections failed: %s", strings.Join(fails, "; ")))
		}

		for _, other := range c.Unreached {
			pairs = append(pairs, "from "+c.Cell+" to "+other)
		}
	}

	switch {
	case len(pairs) > 0:
		fix := fmt.Sprintf("open UDP port %d between these machines, also in the firewalls of your network or provider; "+
			"if it is open, %s", app.TunnelPort, rules)
		fs = append(fs, warning(check, fix, "test connections failed %s", JoinSome(pairs)))
	case len(untested) > 0:
		fs = append(fs, unknown(check, "wasn't tested on %s, which may be busy, disconnected or outdated: %v", JoinSome(untested), why))
	case len(fs) == 0 && len(all) > 0:
		fs = append(fs, ok(check, "connects all cells: test connections between apps, from routers and to the name server succeeded"))
	}

	return fs
}

// Firewall reports on the other firewalls of a machine, if any. Reporting f.Problem is left to the caller.
func Firewall(check string, f app.Firewall) (fs []app.Finding) {
	for _, c := range f.Closed {
		fs = append(fs, warning(check, "to open them, run there as root: "+c.Command,
			"ports for %s are closed to other machines: %s", c.For, strings.Join(c.Ports, ", ")))
	}
	if len(fs) == 0 && len(f.Names) > 0 && f.Problem == "" {
		fs = append(fs, ok(check, "Lattice has added its rules to %s", strings.Join(f.Names, " and ")))
	}
	return fs
}

// FirewallProblem returns a sentence about a firewall to which Lattice couldn't add rules, or "".
func FirewallProblem(f app.Firewall) string {
	if f.Problem == "" {
		return ""
	}
	return "another firewall may block apps and the cluster, because Lattice can't add its rules: " + f.Problem
}

// OwnFirewall is Firewall, with a finding for the Problem.
func OwnFirewall(check string, f app.Firewall) []app.Finding {
	fs := Firewall(check, f)
	if problem := FirewallProblem(f); problem != "" {
		fs = append(fs, warning(check, "Lattice keeps trying, and adds them once the cause is fixed", "%s", problem))
	}
	return fs
}

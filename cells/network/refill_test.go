//go:build linux

package network

import (
	"os/exec"
	"strings"
	"testing"

	"lattice/app"
	"lattice/cells"
	"lattice/test/tier"
)

// A table that is replaced can refuse a connection that both versions allow. A new table would have another handle.
func TestOtherProjectsRulesKeepTheTable(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{})
		p := privateNetwork()
		check(t, n.SetPrivateNetwork(t.Context(), p))
		web, db := newAppContainer(t, n, "web", "web.shop"), newAppContainer(t, n, "db", "db.shop")
		p.Services = []cells.Service{service("db.shop", 1, db)}

		list := func() (heading string, chainsAndSets int) {
			out, err := exec.Command("nft", "--handle", "--terse", "list", "table", "ip", n.table.Name).Output()
			check(t, err)
			heading, body, _ := strings.Cut(string(out), "\n")
			return heading, strings.Count(body, "{ # handle")
		}
		first, _ := list()

		for _, limits := range []map[string]app.Egress{{"a": egress(t, "public:443"), "b": egress(t, "dns")}, {"b": {}}, nil} {
			p.Egress = limits
			check(t, n.SetPrivateNetwork(t.Context(), p))
			check(t, n.checkTable())
			web.reaches(at(p.Services[0]), "db", web.attachment.IP.String())

			want := len(n.chains()) + len(n.setNames())
			if heading, count := list(); heading != first || count != want {
				t.Errorf("with %v, %q has %d chains and sets; want %q with %d", limits, heading, count, first, want)
			}
		}
	})
}

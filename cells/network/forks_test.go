//go:build linux

package network

import (
	"testing"

	"lattice/app"
	"lattice/cells"
	"lattice/test/tier"
)

func newForkContainer(t *testing.T, n *Network, name string, role app.ForkRole) testContainer {
	t.Helper()
	l, err := n.Reserve(name, name+".staging", []int{8080})
	check(t, err)
	l.Fork = role

	c := newNode(t, name, 0)
	check(t, n.Attach(t.Context(), l, c.pid))
	c.listen(":8080")
	return testContainer{c, l}
}

func TestForksAreClosedUnlessListed(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		_, err := newOutside(t).ask("echo", ":7")
		check(t, err)
		hostListens(t, ":80")
		dir := t.TempDir()
		n := newNetwork(t, Config{Dir: dir})
		p := privateNetwork()
		check(t, n.SetPrivateNetwork(t.Context(), p))

		parent := newAppContainer(t, n, "parent", "db.shop")
		web := newForkContainer(t, n, "web", app.ForkWorkload)
		db := newForkContainer(t, n, "db", app.ForkWorkload)
		build := newForkContainer(t, n, "build", app.ForkBuild)
		p.Services = []cells.Service{service("db.shop", 1, parent), service("db.staging", 2, db)}
		setEgress := func(key string) {
			p.Egress = map[string]app.Egress{key: egress(t, "any")}
			check(t, n.SetPrivateNetwork(t.Context(), p))
		}
		isClosed := func() {
			t.Helper()
			web.reaches(at(p.Services[1]), "db", web.attachment.IP.String())
			for _, addr := range []string{
				outsideIP + ":80", hostIP + ":80", "169.254.1.1:80", "10.128.1.1:80",
				at(p.Services[0]), parent.direct(), parent.at(hostIP), build.direct(), build.at(hostIP),
			} {
				web.refused(addr)
			}
		}

		setEgress(app.ForkBuild.EgressKey("staging"))
		isClosed()
		build.reaches(outsideIP+":80", "outside", hostIP)
		for _, addr := range []string{at(p.Services[1]), db.direct(), db.at(hostIP), parent.direct()} {
			build.refused(addr)
		}

		setEgress(app.ForkWorkload.EgressKey("staging"))
		web.holds("tcp", outsideIP+":7", "outside")
		web.refused(parent.direct())

		setEgress("staging") // the fork is gone, and an ordinary project has its name
		web.lost("tcp", outsideIP+":7")
		isClosed()

		all := []cells.Attachment{parent.attachment, web.attachment, db.attachment, build.attachment}
		check(t, n.Close())
		n = newNetwork(t, Config{Dir: dir}, all...)
		isClosed()

		check(t, n.Close())
		n = newNetwork(t, Config{Subnet: p.Subnet}, all...) // the saved network is lost
		parent.reaches(outsideIP+":80", "outside", hostIP)
		web.cannotReach(parent.direct())
		newForkContainer(t, n, "late", app.ForkWorkload).cannotReach(outsideIP + ":80")
		check(t, n.checkTable())

		check(t, n.SetPrivateNetwork(t.Context(), p))
		isClosed()
	})
}

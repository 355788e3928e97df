package e2e

import (
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/test/tier"
)

// TestInstalledBrainsComeAndGo has systemd and firewalls take part: a cell is promoted and removed again, and a brain
// without a cell is recovered, with new keys.
func TestInstalledBrainsComeAndGo(t *testing.T) {
	tier.Long(t, "machines")
	t.Parallel()
	lab := newLab(t, "m1", "m2", "m3")
	var m [3]*machine
	var boots sync.WaitGroup
	for i, name := range []string{"m1", "m2", "m3"} {
		boots.Go(func() { m[i] = lab.host(name).boot() })
	}
	boots.Wait()
	if t.Failed() {
		return
	}

	shows := func(on *machine, command, want string) {
		t.Helper()
		eventually(t, time.Minute, command+" shows "+want, func() string {
			out := on.sh(command + " 2>&1 || true")
			return either(strings.Contains(out, want), out)
		})
	}

	const joins = " --firewall --join 10.99.0.1 --token-file /root/token"
	install := func(on *machine, role, kind string) {
		t.Helper()
		on.write("/root/token", m[0].sh("ltc cell token "+kind+" 2>/dev/null"))
		on.sh("/root/lattice install " + role + joins)
	}

	m[0].sh("/root/lattice install brain --firewall")
	install(m[1], "cell", "")
	m[0].sh("ltc create hello lattice/hello")
	const container = `ltc status hello -o json | grep '"guid"'`
	before := m[0].sh(container)

	install(m[1], "up", "--brain")
	install(m[2], "brain", "--brain")
	shows(m[2], "ltc brains", "Any 1 brain may fail")
	shows(m[1], "/root/lattice install up"+joins, "Nothing to change")

	m[2].sh("ltc brain remove m2")
	shows(m[1], "journalctl -u lattice", "Lattice is ready (cell m2 and router)")
	shows(m[1], "curl -s --resolve hello.lattice.localhost:80:127.0.0.1 http://hello.lattice.localhost", "Hello from")
	shows(m[0], container, before)

	shows(m[2], "ltc brains | grep -c healthy", "2")
	shows(m[2], "lattice brain recover --yes", "the cluster has a leader")
	m[0].sh("systemctl stop lattice")
	shows(m[2], "lattice brain recover --yes", "This is now the only brain")
	shows(m[2], container, before)
	m[0].sh("systemctl start lattice")
	shows(m[0], "systemctl is-active lattice", "inactive")

	old := m[2].sh("cat /etc/lattice/token")
	m[2].sh("lattice brain recover --rotate-keys --yes; ltc list")
	shows(m[2], "LATTICE_TOKEN="+strings.TrimSpace(old)+" ltc list", "doesn't know your token")
	for _, each := range m {
		each.sh("lattice uninstall --delete-data")
	}
}

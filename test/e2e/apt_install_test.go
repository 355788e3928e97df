package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"lattice/test/tier"
)

// threeServers makes an apt repository with the packages server1 to server3, each of which depends on the one before. They enable and
// start their services with Debian's helpers. server2 first runs the commands in /root/accident, once.
const threeServers = `
mkdir -p /srv/repo /var/lib/apt/lists/partial
cd /srv/repo
previous=systemd
for name in server1 server2 server3; do
	mkdir -p -m 755 $name/DEBIAN $name/lib/systemd/system
	printf '%s\n' "Package: $name" 'Version: 1' 'Architecture: all' 'Maintainer: Ann' "Depends: $previous" 'Description: server' \
		>$name/DEBIAN/control
	printf '%s\n' [Service] 'ExecStart=sleep infinity' [Install] WantedBy=multi-user.target >$name/lib/systemd/system/$name.service
	printf '%s\n' '#!/bin/sh' "[ $name = server2 ] && mv /root/accident /root/happened && . /root/happened" \
		"deb-systemd-helper enable $name.service; systemctl daemon-reload; deb-systemd-invoke start $name.service || true" >$name/DEBIAN/postinst
	chmod 755 $name/DEBIAN/postinst
	dpkg-deb --build $name >&2

	cat $name/DEBIAN/control
	printf 'Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n' $name.deb $(stat -c %s $name.deb) "$(sha256sum $name.deb)"
	previous=$name
done >Packages
echo 'deb [trusted=yes] file:/srv/repo ./' >/etc/apt/sources.list
`

func TestAptInstallLeavesServersOff(t *testing.T) {
	tier.Long(t, "machines")
	t.Parallel()
	m := newLab(t, "m1").host("m1").boot()
	m.run("cp", "../../tool/apt-install", filepath.Join(m.root, "root"))
	m.run("cp", "-a", filepath.Join(machineTree, "var/lib/dpkg"), filepath.Join(m.base, "mem/lib")) // the machine has its own /var/lib
	m.sh(threeServers)

	const (
		install     = "setsid --wait /root/apt-install server3"
		interrupted = install + " && exit 1; rm /root/happened; "
		allOff      = "disabled inactive disabled inactive disabled inactive"
	)
	for _, c := range []struct{ name, script, want string }{
		{"no accident", install, allOff},
		{"the user's own server", "apt-get install -y server1; " + install, "enabled active disabled inactive disabled inactive"},
		{"a failure", "echo 'exit 1' >/root/accident; " + interrupted, allOff},
		{"SIGTERM", "echo 'kill -TERM 0' >/root/accident; " + interrupted, allOff},
		{"SIGKILL and a retry", "echo 'kill -KILL 0' >/root/accident; " + interrupted + install, allOff},
	} {
		out := m.sh(c.script)
		m.sh("dpkg --configure -a; test ! -e /var/lib/misc/lattice-new-packages")
		got := m.sh("for n in 1 2 3; do echo $(systemctl is-enabled server$n) $(systemctl is-active server$n); done | xargs")
		if strings.TrimSpace(got) != c.want {
			t.Errorf("%s: the servers are %q, want %q\n%s", c.name, got, c.want, out)
		}

		m.sh(`systemctl disable --now server1 server2 server3; dpkg --purge server1 server2 server3
			rm -rf /var/lib/systemd/deb-systemd-helper-enabled`)
	}
}

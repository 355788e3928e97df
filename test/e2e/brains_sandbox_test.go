package e2e

import (
	"strings"
	"testing"
	"time"

	"lattice/test/tier"
)

// A brain without a cell has the strictest unit, and the bundled etcd has to run in it, as do git and the deploy engine.
func TestEtcdRunsInTheSandbox(t *testing.T) {
	tier.Long(t, "machines")
	t.Parallel()
	lab := newLab(t, "m1", "m2")
	first, second := lab.host("m1").boot(), lab.host("m2").boot()
	first.sh("/root/lattice install brain")
	first.write("/root/lattice.yaml",
		"name: web\nimage: lattice/hello\ninstances: 0\nconfig_files: [{path: /zone, source: /etc/localtime}]\n")

	pushed := first.sh(`cd /root; ssh-keygen -q -t ed25519 -N '' -f key; ltc ssh-key add key.pub
		git init -q -b main; git add lattice.yaml; git update-index --add --cacheinfo 160000,1111111111111111111111111111111111111111,nested
		git -c user.name=Ann -c user.email=ann@lab commit -qm One
		GIT_SSH_COMMAND='ssh -i key -o StrictHostKeyChecking=no' git push ssh://git@10.99.0.1:2222/default/web main`)
	if !strings.Contains(pushed, "web created.") {
		t.Errorf("git push has printed:\n%s", pushed)
	}

	const members = "pgrep --count --exact lattice-etcd || true"
	if got := strings.TrimSpace(first.sh(members)); got != "0" {
		t.Errorf("a single brain runs %s members of etcd", got)
	}

	const memory = "ps -o comm,rss,ni -C lattice,lattice-etcd"
	t.Logf("a single brain:\n%s", first.sh(memory))
	second.write("/root/token", first.sh("ltc brain token 2>/dev/null"))
	second.sh("/root/lattice install brain --join 10.99.0.1 --token-file /root/token")
	bothHealthy := func() string {
		out := second.sh("ltc brains -o json || true")
		return either(strings.Count(out, `"healthy": true`) == 2, out)
	}
	eventually(t, time.Minute, "both brains are healthy", bothHealthy)
	t.Logf("one of two:\n%s", first.sh(memory))

	first.sh("systemctl stop lattice")
	if got := strings.TrimSpace(first.sh(members)); got != "0" {
		t.Errorf("%s members of etcd have outlived their brain", got)
	}
	first.sh("systemctl start lattice")
	eventually(t, time.Minute, "both brains are healthy again", bothHealthy)
}

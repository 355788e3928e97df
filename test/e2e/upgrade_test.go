package e2e

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/releases"
	"lattice/test/tier"
)

// olderBinary returns the absolute path of the last release, unless $LATTICE_E2E_BASE names another build to upgrade from.
func olderBinary(t *testing.T) string {
	t.Helper()
	return builtBinary(t, cmp.Or(os.Getenv("LATTICE_E2E_BASE"), releases.Last().Binary("../..")))
}

// releaseBinary returns the absolute path of a release's build.
func releaseBinary(t *testing.T, r releases.Release) string {
	t.Helper()
	return builtBinary(t, r.Binary("../.."))
}

func builtBinary(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		t.Fatalf("%v: run `make test-long-deps` first", err)
	}
	return path
}

// TestUpgradeFromAnOlderBuild installs a revision that people run, uses it, and
// installs the binary under test over it: data, containers, logins and cells
// stay, and no request fails.
//
// It runs alone. The old router, when it stops, waits 300 ms for the request on a new connection, and
// on an overloaded machine the test's own client takes longer than that to send it.
func TestUpgradeFromAnOlderBuild(t *testing.T) {
	tier.Long(t, "upgrades")
	base := olderBinary(t)
	lab := newLab(t, "m1", "m2", "client")
	machines := make([]*machine, 2)
	var boots sync.WaitGroup
	for i, name := range []string{"m1", "m2"} {
		boots.Go(func() { machines[i] = lab.host(name).boot() })
	}
	boots.Wait()
	if t.Failed() {
		return
	}

	brain, cell := machines[0], machines[1]
	orders := []string{"/root/lattice install brain", "/root/lattice install cell --join 10.99.0.1 --token-file /root/token"}
	for _, m := range machines {
		m.copyBinary(base, "")
	}

	brain.sh(orders[0])
	cell.write("/root/token", brain.sh("ltc token create 2>/dev/null"))
	cell.sh(orders[1])

	brain.sh(`ltc create hello lattice/hello -i 2 -e GREETING=one
		ltc update hello -e GREETING=two
		ltc create notes lattice/hello -u root -v data:/data
		echo kept > /root/note && ltc cp /root/note notes:/data/note
		ltc schedule nightly "30 3 * * *" lattice/hello -- /bin/hello task
		ltc user add ann --role viewer > /root/ann`)

	state := func() []string {
		out := brain.sh(`ltc app export hello notes --show-env
			for list in "revisions hello" schedules "user list" "target list"; do ltc $list -o json; done
			ltc status notes -o json | grep guid
			ltc volumes -o json | grep -E '"(app|name|index|id|cell|state|folder)"' | tr -d ,
			ltc cp notes:/data/note /root/back; cat /root/back; rm /root/back`)
		return strings.Split(out, "\n")
	}

	before := state()
	var printed string
	eventually(t, time.Minute, "the old version has a line of the app", func() string {
		if printed = strings.TrimSpace(brain.sh(`ltc logs hello --no-follow -n -1 | grep -F '[APP|' || true`)); printed == "" {
			return "none yet"
		}
		return ""
	})

	upgrade(t, lab.host("client"), machines, orders, "")

	sameLines(t, "after the upgrade", before, state())
	eventually(t, time.Minute, "the lines from before the upgrade are found", func() string {
		found := brain.sh("ltc logs hello --no-follow --since 1d --source APP --grep .")
		for line := range strings.SplitSeq(printed, "\n") {
			if !strings.Contains(found, line) {
				return "missing: " + line
			}
		}
		return ""
	})

	// The new version goes on with what the old one made.
	out := brain.sh(`ltc logs hello --no-follow -n 1
		ltc scale hello 3
		ltc rollback hello
		ltc restart notes
		ltc cp notes:/data/note - | tar -xO
		ltc remove hello notes --volumes`)
	if !strings.Contains(out, "kept") {
		t.Errorf("the volume's file is not there after a restart:\n%s", out)
	}

	cell.sh("lattice uninstall --delete-data")
	brain.sh("lattice uninstall --delete-data")
}

// TestUpgradeKeepsImageVolumes: what an app has written to a volume of its image under the last release is still there
// after the upgrade and a restart, and its TCP route still works.
func TestUpgradeKeepsImageVolumes(t *testing.T) {
	tier.Long(t, "upgrades")
	t.Parallel()
	base := olderBinary(t)
	l := newLab(t, "brain", "c1")
	h, c := l.host("brain"), l.host("c1")
	h.registry()
	h.pushImage("10.99.0.1:5000/redis:7", redisImage(t))
	now := l.binary
	l.binary = base
	boss := h.start("brain")
	h.waitReady(boss)
	node := c.start("cell", "--join", h.addr, "--token", strings.TrimSpace(h.ltc("token")))
	c.waitReady(node)
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	h.ltc("create", "redis", "10.99.0.1:5000/redis:7", "--no-routes", "-T", "6379")
	if got := h.redis("6379", "set", "colour", "blue"); got != "OK" {
		t.Fatalf("set: %s", got)
	}
	before := h.status("redis").Instances[0].GUID

	boss.stop()
	node.stop()
	l.binary = now
	boss = h.start("brain")
	h.waitReady(boss)
	node = c.start("cell")
	c.waitReady(node)

	eventually(t, time.Minute, "the app has a volume", func() string {
		for _, v := range h.volumes() {
			if v.VolumeKey.String() == "redis/path_data/0" {
				return ""
			}
		}
		return "none yet"
	})

	eventually(t, time.Minute, "the cell has reported it", func() string {
		if st := h.status("redis"); count(st, app.Running) != 1 {
			return fmt.Sprintf("%+v", st.Instances)
		}
		return ""
	})

	if in := h.status("redis").Instances[0]; in.GUID != before {
		t.Errorf("the upgrade has restarted it: %+v", in)
	}

	h.ltc("restart", "redis")
	eventually(t, time.Minute, "the data are there after the restart", func() string {
		if got := h.redis("6379", "get", "colour"); got != "blue" {
			return got
		}
		return ""
	})
}

package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api/client"
	"lattice/test/releases"
	"lattice/test/tier"
)

func forEachRelease(t *testing.T, test func(*testing.T, releases.Release)) {
	for _, r := range releases.All() {
		t.Run(r.String(), func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// A machine is stopped with 'lattice down', and started with today's program. Afterwards, its old backups are restored on empty machines.
func TestUpgradeOfEveryRelease(t *testing.T) {
	tier.Long(t, "upgrades")
	forEachRelease(t, func(t *testing.T, r releases.Release) {
		c := newUsedCluster(t, r, "spare", "other")
		h := c.brain
		node := h.up()
		c.fill()
		node.stop()
		h.ltc("down")
		if r >= releases.V01 {
			c.run("cp", "-a", filepath.Join(h.data(), "volume-backups"), c.files)
		}

		c.binary = c.current
		node = h.up()
		c.checkEverything()
		c.goOnWorking(h.name)
		node.stop()
		h.ltc("down")

		c.restoreBrain(c.host("spare"))
		if r >= releases.V02 {
			c.restoreCluster(c.host("other"))
		}
	})
}

// The containers still run when first the brain and then its cell get today's program. The cell has no token to join again.
func TestUpgradeOfEveryReleaseWithACell(t *testing.T) {
	tier.Long(t, "upgrades")
	forEachRelease(t, func(t *testing.T, r releases.Release) {
		c := newUsedCluster(t, r, "cell", "late")
		h := c.brain
		cell, late := c.host("cell"), c.host("late")
		brainNode := h.start("brain")
		h.waitReady(brainNode)
		cellNode := cell.start("cell", "--join", h.addr, "--token", strings.TrimSpace(h.ltc("token", "create")))
		cell.waitReady(cellNode)
		c.fill()
		before := c.containers()

		c.binary = c.current
		brainNode.stop()
		h.waitReady(h.start("brain"))
		cellNode.stop()
		cell.waitReady(cell.start("cell"))
		c.checkEverything()
		if r == releases.Last() {
			h.ltc("remove", "private-"+h.name)
			c.deploy()
			sameLines(t, "the containers after the upgrade and a deploy", before, c.containers())
		}
		c.goOnWorking(cell.name)

		late.waitReady(late.start("cell", "--join", h.addr, "--token-file", filepath.Join(c.files, "join-token")))
	})
}

// containers returns the lines with the containers' IDs.
func (c *usedCluster) containers() []string {
	lines := strings.Split(c.brain.script(c.files, "ltc list -o json | grep '\"guid\"' | tr -d ' ,'"), "\n")
	return slices.Sorted(slices.Values(lines))
}

// on returns the checks for the brain on a machine.
func (c *usedCluster) on(h *host) releases.Cluster {
	api, err := h.in.Relay(h.addr + ":7443")
	check(c.t, err)

	return releases.Cluster{
		T:       c.t,
		Release: c.release,
		Files:   c.files,
		Connect: func(token, ca string) *client.Client {
			cl, err := client.New(client.Config{URL: "https://" + api, Token: token, CA: ca})
			check(c.t, err)
			c.t.Cleanup(cl.Close)
			return cl
		},
		Get: h.statusWith,
		Read: func(name, path string) string {
			_, out, errs := h.lattice("exec", name, "--", "box", "cat", path)
			return out + errs
		},
	}
}

// statusWith returns the router's status for a host's front page, or 0. header has names and values in turn.
func (h *host) statusWith(hostname string, header ...string) int {
	req, err := http.NewRequest(http.MethodGet, "http://"+hostname, nil)
	check(h.t, err)
	for field := range slices.Chunk(header, 2) {
		req.Header.Set(field[0], field[1])
	}

	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return h.dial(ctx, network, h.addr+":80")
	}
	resp, err := (&http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}).Do(req)
	if err != nil {
		return 0
	}
	resp.Body.Close()
	return resp.StatusCode
}

func (c *usedCluster) checkEverything() {
	checks := c.on(c.brain)
	checks.CheckRecords()
	checks.CheckApps()
	checks.CheckDisk()
	c.checkClients()
	c.checkServices(c.brain)
	if c.release >= releases.V01 {
		c.awaitFile(c.brain, "vault", "/etc/settings.conf", "size = 7")
		c.brain.script(c.files, "curl -fsS --retry 10 --retry-all-errors http://"+c.brain.addr+":8081/")
	}
	if c.release >= releases.V02 {
		c.awaitFile(c.brain, "album", "/data/photo", "after the snapshot")
	}
	if c.release >= releases.V03 {
		c.awaitDatabase(c.brain)
	}
}

func (c *usedCluster) awaitFile(h *host, name, path, want string) {
	c.t.Helper()
	c.awaitOutput(h, want, "exec", name, "--", "box", "cat", path)
}

func (c *usedCluster) awaitDatabase(h *host) {
	c.t.Helper()
	c.awaitOutput(h, "purple", "database", "shell", "cache", "--", "get", "colour")
}

func (c *usedCluster) awaitOutput(h *host, want string, args ...string) {
	c.t.Helper()
	eventually(c.t, 2*time.Minute, fmt.Sprintf("ltc %s prints %q", strings.Join(args, " "), want), func() string {
		_, out, errs := h.lattice(args...)
		return either(strings.Contains(out, want), "it prints: "+out+errs)
	})
}

// checkClients uses what the release has left on a user's computer: ltc's login, the SSH key and host key, and the CA of the apps.
func (c *usedCluster) checkClients() {
	out := c.brain.script(c.files, `mkdir -p laptop/.lattice; cp config.json laptop/.lattice
		LATTICE_CLI_HOME=$PWD/laptop ltc list
		ltc domain ca | cmp - apps-ca.crt
		(printf 'GET / HTTP/1.0\r\n\r\n'; sleep 1) | ssh -F none -i ssh-key -o IdentitiesOnly=yes -o BatchMode=yes \
			-o UserKnownHostsFile=known-hosts -o StrictHostKeyChecking=yes -p 2222 -W 127.0.0.1:8080 web@`+c.brain.addr)
	has(c.t, out, "locked", "200 OK")
}

// checkServices makes the cluster use the secrets that the API never shows: the registry's password, and the receivers' addresses.
func (c *usedCluster) checkServices(h *host) {
	h.ltc("create", "private-"+h.name, releases.Services+":5000/private:1")
	if c.release < releases.V01 {
		return
	}

	line := "printed-on-" + h.name
	h.mustGet("www.example.com", "/say/"+line)
	c.awaitRequest("/logs drain-key ", line)
	if c.release >= releases.V02 {
		h.ltc("alert", "test", "team")
		c.awaitRequest("/alerts ", "")
	}
}

func (c *usedCluster) awaitRequest(prefix, text string) {
	c.t.Helper()
	eventually(c.t, 2*time.Minute, "the receiver gets "+prefix+text, func() string {
		c.mu.Lock()
		defer c.mu.Unlock()
		found := slices.ContainsFunc(c.received, func(r string) bool { return strings.HasPrefix(r, prefix) && strings.Contains(r, text) })
		return either(found, fmt.Sprint(len(c.received), " other requests"))
	})
}

// deploy deploys the Compose project with the command that the release had for that.
func (c *usedCluster) deploy() {
	command := "ltc compose -f shop/compose.yaml up -d"
	if c.release == releases.First {
		command = "ltc apply -f shop/compose.yaml --project default"
	}
	c.brain.script(c.files, command)
}

// goOnWorking changes what the release has stored. cell has the volumes.
func (c *usedCluster) goOnWorking(cell string) {
	h, checks := c.brain, c.on(c.brain)
	has(c.t, h.script(c.files, `ltc restart web locked notes
		ltc scale web 3
		ltc rollback web 1
		ltc start idle
		ltc create more cluster/unused:v1
		ltc schedule run yearly`), "hello from the schedule")
	has(c.t, checks.Read("web", releases.Environment), "COLOUR=red")
	has(c.t, checks.Read("idle", releases.Environment), "COLOUR=grey")

	h.write("files/shop/compose.yaml", strings.Replace(h.read(filepath.Join(c.files, "shop", "compose.yaml")), "blue", "black", 1))
	c.deploy()
	has(c.t, checks.Read(c.release.Service("front"), releases.Environment), "COLOUR=black")
	checks.CheckDisk()
	checks.CheckVolumeBackup(cell)

	if c.release >= releases.V02 {
		h.script(c.files, `ltc volume rollback album "$(ltc volume snapshots album -q | grep -o '[0-9t]*z-manual')"`)
		c.awaitFile(h, "album", "/data/photo", "in the snapshot")
	}
	if c.release >= releases.V03 {
		h.ltc("rollback", "--project", "shop", "1")
		has(c.t, checks.Read("front.shop", releases.Environment), "COLOUR=yellow")
		h.ltc("fork", "refresh", "staging", "--yes")
		h.ltc("restart", "cache")
		c.awaitDatabase(h)
	}
}

// restoreBrain restores the release's backup of the brain on an empty machine, and then the backup of a volume.
func (c *usedCluster) restoreBrain(h *host) {
	script := "ltc brain restore brain.backup"
	if c.release >= releases.V01 {
		script += " --passphrase-file passphrase; cp -a volume-backups " + h.data()
	}
	h.script(c.files, script)
	node := h.up()

	checks := c.on(h)
	checks.CheckRecords()
	checks.CheckApps()
	c.checkServices(h)
	checks.CheckVolumeBackup(h.name)
	node.stop()
	h.ltc("down")
}

// restoreCluster restores the release's backup of the whole cluster on an empty machine.
func (c *usedCluster) restoreCluster(h *host) {
	h.script(c.files, `ltc brain restore "$PWD/volume-backups" --passphrase-file passphrase`)

	checks := c.on(h)
	checks.CheckRecords()
	checks.CheckApps()
	c.awaitFile(h, "notes", "/data/note", "in the backup")
	c.awaitFile(h, "stock.shop", "/data/items", "three hats")
	c.awaitFile(h, "album", "/data/photo", "after the snapshot")
	if c.release >= releases.V03 {
		c.awaitDatabase(h)
	}
}

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/node/config"
	"lattice/test/tier"
)

// TestClientsFollowTheLeader has ltc, its streams, a cell, OpenSSH and a browser use three brains while one and then
// two of them are cut off. They were only ever told the first one's address.
func TestClientsFollowTheLeader(t *testing.T) {
	tier.Long(t, "brains")
	l, first, procs := cluster(t, "cell")
	cell, user := l.host("cell"), l.addHost("user", "10.99.0.9")
	second := l.addHost("second", "10.99.0.3")
	third := l.addHost("third", "10.99.0.4")

	for _, h := range []*host{second, third} { // they need names, because all hosts have the same
		if err := errors.Join(os.MkdirAll(h.data(), 0o700), config.Names{Brain: h.name}.Save(h.data())); err != nil {
			t.Fatal(err)
		}
		token := h.write("brain-token", first.ltc("token", "create", "--brain"))
		h.waitReady(h.start("brain", "--join", first.addr, "--token-file", token, "--metrics", ":9090"))
	}

	ca := filepath.Join(first.data(), "brain", "ca.crt")
	user.ltc("target", first.addr+":7443", "--token-file", user.write("token", first.token()), "--ca", ca)
	spare := func(want int) {
		eventually(t, time.Minute, fmt.Sprintf("%d brains are spare", want), func() string {
			var all []app.Brain
			_, out, errs := user.lattice("brains", "-o", "json")
			_ = json.Unmarshal([]byte(out), &all)
			return either(app.SpareBrains(all) == want, out+errs)
		})
	}

	cable := func(h *host, state string) { l.run("ip", "-n", h.ns, "link", "set", "eth0", state) }
	spare(1)
	firstName := config.ReadNames(first.data()).Brain
	user.ltc("create", "web", "lattice/hello")
	has(t, user.ltc("target"), third.addr)
	_, doctor, _ := user.lattice("doctor")
	has(t, doctor, "leads 3 brains")

	logs := user.start("logs", "-f", "web")
	events := user.start("events", "-f")
	printed := func(p *proc, text string) {
		t.Helper()
		eventually(t, time.Minute, "a stream has "+text, func() string {
			out, _ := os.ReadFile(p.log)
			return either(strings.Contains(string(out), text), string(out))
		})
	}

	known := "lattice " + query[api.Info](first, "/info").SSH.HostKey + "\n"
	if err := os.WriteFile(filepath.Join(l.dir, "known_hosts"), []byte(known), 0o600); err != nil {
		t.Fatal(err)
	}

	ssh := func(h *host) (int, string, string) {
		return user.openSSH(nil, first.token(), "ssh", "-o", "HostKeyAlias=lattice", "-p", "2222", "web@"+h.addr, "true")
	}
	printed(logs, "index 0")
	if code, out, errs := ssh(third); code == 255 {
		t.Errorf("ssh through a standby: %s%s", out, errs)
	}

	b := newBrowser(l.addHost("browser", "10.99.0.10"), "https://"+third.addr+":7443")
	look := func(name string) {
		if dir := os.Getenv("SCREENSHOTS"); dir != "" {
			b.picture(filepath.Join(dir, name+".png"))
		}
	}

	b.open("/cells")
	b.fill("input[type=password]", first.token())
	b.click("Log in")
	b.see("follower")

	cable(first, "down")
	began := time.Now()
	user.ltc("create", "after", "lattice/hello", "--no-wait")
	t.Logf("a change took %v after the first brain's cable was pulled", time.Since(began))
	user.ltc("scale", "web", "2")
	t.Logf("an instance ran after %v", time.Since(began))
	printed(logs, "index 1, listens")
	printed(events, "after")
	spare(0)
	_, doctor, _ = user.lattice("doctor")
	has(t, doctor, "one more failure would stop changes", "brain remove "+firstName)
	has(t, user.ltc("explain", firstName), "its brain is not healthy")
	metrics, err := user.command("curl", "-sS", "http://"+third.addr+":9090/metrics").CombinedOutput()
	has(t, fmt.Sprint(string(metrics), err), "lattice_brains_spare 0\n", "lattice_brains_have_leader 1\n")
	b.see("one more failure would stop changes")
	look("brains-at-risk")

	cable(second, "down")
	const why = "the brains have no majority"
	printed(logs, why)
	printed(events, why)

	for _, command := range []string{
		"list", "scale web 3", "create new lattice/hello", "doctor", "exec web true", "logs web", "debug-logs", "events -f",
	} {
		code, _, errs := user.lattice(strings.Fields(command)...)
		if code == 0 || !strings.Contains(errs, why) {
			t.Errorf("ltc %s: exit code %d: %s", command, code, errs)
		}
	}

	if _, _, errs := ssh(third); !strings.Contains(errs, why) {
		t.Errorf("ssh: %s", errs)
	}

	b.see("The brains have no majority")
	look("brains-no-majority")
	third.mustGet("web."+domain, "/")
	procs["cell"].stop()
	cell.waitReady(cell.start("cell"))
	b.open("/apps")
	b.see("The cluster has no leader")
	look("brains-no-leader-page")

	cable(second, "up")
	spare(0)
	user.ltc("scale", "web", "3")
	printed(logs, "index 2, listens")
	b.see("after") // it has reloaded by itself, and is still logged in
	b.mustHaveNoErrors()
}

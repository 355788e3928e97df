package e2e

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/test/tier"
)

// script runs a shell script on a host, and returns all that it printed.
func (h *host) script(dir, text string) string {
	h.t.Helper()
	cmd := h.command("timeout", "300", "sh", "-ec", `ltc() { "$0" "$@"; }; `+text, filepath.Join(filepath.Dir(h.binary), "ltc"))
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		h.t.Fatalf("%s: %s: %v\n%s", h.name, text, err, out)
	}
	return string(out)
}

func expectText(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			t.Errorf("%q is missing in:\n%s", text, got)
		}
	}
}

// TestAColleagueDeploysADirectory begins with nothing but an invitation.
func TestAColleagueDeploysADirectory(t *testing.T) {
	tier.Long(t, "deploys")
	t.Parallel()
	l := newLab(t, "brain", "laptop")
	brain, laptop := l.host("brain"), l.host("laptop")
	brain.up("--advertise", brain.addr)
	brain.bring("cluster/shop/box:1", boxImage(t))
	dir := laptop.folder("shop", map[string]string{
		"index.html": "one", "secret.txt": "hush", ".gitignore": "secret.*\n",
		"Dockerfile": "FROM cluster/shop/box:1\nCOPY . /www/\nEXPOSE 8080\nCMD exec /bin/busybox httpd -f -p 8080 -h /www\n",
		"compose.yaml": "services: {web: {build: ., user: root, x-lattice: {routes: [web-shop]}, volumes: ['data:/www/data']}}\n" +
			"volumes: {data: {}}\n",
	})

	login := strings.TrimSpace(brain.ltc("user", "invite", "ann", "--project", "shop", "-q"))
	expectText(t, laptop.script(dir, login+"; ltc whoami"), "ann (an editor of shop)")
	expectText(t, laptop.script(dir, "if "+login+"; then exit 1; fi"), "already used")

	expectText(t, laptop.script(dir, "ltc deploy; ltc open"), "shop is deployed", "http://web-shop."+domain)
	if status, _, _ := brain.get("web-shop."+domain, "/secret.txt"); status != http.StatusNotFound {
		t.Errorf("an ignored file has the status %d", status)
	}
	if limit := brain.status("web.shop").App.MemoryMB; limit != 0 {
		t.Errorf("the app has a limit of %d MiB that nobody chose", limit)
	}

	expectText(t, brain.script(dir, "ltc domain add web.shop www.example.com 2>&1"), brain.addr, "Certificate: none")
	laptop.script(dir, `ltc exec web -- /bin/busybox sh -c 'printf kept >/www/data/file'; printf two >index.html
		export LATTICE_TOKEN="$(ltc token add ci --ttl 1h -q)" LATTICE_TARGET=https://`+brain.addr+`:7443 LATTICE_CLI_HOME=$PWD/../ci
		ltc deploy`)
	if got := brain.mustGet("www.example.com", "/"); got != "two" {
		t.Errorf("after the deploy from CI, the domain answers %q", got)
	}

	laptop.script(dir, "ltc project stop shop")
	if s := brain.status("web.shop"); !s.App.Stopped {
		t.Errorf("the project was stopped, and web is %+v", s)
	}
	expectText(t, laptop.script(dir, "ltc project start shop; ltc project remove shop --yes; ltc deploy"), "Kept 1 volume")

	expectText(t, brain.script(dir, `"$(dirname "$0")/lattice" up --detach --domain apps.test`), "apps.test")
	eventually(t, long, "the data is at the new domain", func() string {
		_, body, _ := brain.get("web-shop.apps.test", "/data/file")
		return either(body == "kept", body)
	})
}

// TestUpOnARunningMachine repeats `lattice up`, which must not ignore an option in silence, nor refuse one that is in force.
func TestUpOnARunningMachine(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	h := newLab(t, "one").host("one")
	h.up("--config", filepath.Join(h.folder("config", map[string]string{"lattice.yaml": "max-starts: 7\n"}), "lattice.yaml"))

	if code, _, errs := h.lattice("up", "--detach", "--max-starts", "7"); code != 0 {
		t.Errorf("an option that is in force is refused: %s", errs)
	}
	h.refuses("--max-starts only takes effect at a start", "up", "--detach", "--max-starts", "8")
}

// acceptInvitation follows a link as its recipient, who then manages her account.
func (b *browser) acceptInvitation(brain *host) {
	b.t.Helper()
	var invitation struct{ Code string }
	if err := json.Unmarshal([]byte(brain.ltc("user", "invite", "carol", "--role", "editor", "-o", "json")), &invitation); err != nil {
		b.t.Fatal(err)
	}
	picture := func(name string) {
		if dir := os.Getenv("SCREENSHOTS"); dir != "" {
			b.picture(filepath.Join(dir, name+".png"))
		}
	}

	b.open("/apps#invite=" + invitation.Code)
	b.fill("label:nth-of-type(1) input", "her own password")
	b.fill("label:nth-of-type(2) input", "her own password")
	picture("invitation")
	b.click("Accept the invitation")
	b.see("Welcome, carol")
	picture("welcome")
	b.click("Done")
	b.click("carol")

	b.click("Change your password")
	b.fill("dialog [autocomplete=current-password]", "her own password")
	b.fill("dialog [autocomplete=new-password]", "her second password")
	b.confirm()
	b.see("Your password was changed")

	b.click("Create a token")
	b.fill("dialog input", "ci")
	b.confirm()
	b.see("lat1.")
	picture("account")
	expectText(b.t, brain.ltc("token", "list"), "carol")

	b.click("Domains")
	b.see("Lattice's CA")
}

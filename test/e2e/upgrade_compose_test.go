package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"lattice/test/tier"
)

// Compose projects of version 0.3.0 keep their data and their images, whether they run during the upgrade or are down.
func TestUpgradeKeepsComposeProjects(t *testing.T) {
	tier.Long(t, "upgrades")
	t.Parallel()
	base := olderBinary(t)
	l := newLab(t, "brain")
	top := t.TempDir()
	h := l.host("brain")
	now := l.binary

	const db = "  db: {image: '10.99.0.1:5000/box:1', user: root, command: sleep 1d, stop_grace_period: 1ms, volumes: "
	for name, text := range map[string]string{
		"shop/Dockerfile": "FROM 10.99.0.1:5000/box:1\n",
		"shop/compose.yaml": "volumes: {named: }\nservices:\n" + db + "[named:/named, /anonymous, ./copied:/copied]}\n" + `
  migrate: {image: '10.99.0.1:5000/box:1', command: sleep 0}
  web: {build: ., command: sleep 1d, stop_grace_period: 1ms, depends_on: {migrate: {condition: service_completed_successfully}}}`,
		"blog/compose.yaml": "volumes: {named: }\nservices:\n" + db + "[named:/named]}",
		"wiki/compose.yaml": "services:\n" + db + "[./mounted:/mounted]}",
	} {
		name = filepath.Join(top, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	in := func(project string, args ...string) []string {
		return append([]string{"compose", "-f", filepath.Join(top, project, "compose.yaml")}, args...)
	}
	h.registry()
	h.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	l.binary = base
	old := h.up()

	l.binary = now
	refusal, _ := h.withInput("a long password\n", "login", "--user", "ann", "--password-stdin")
	has(t, refusal, "too old to take a password")
	l.binary = base

	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	h.ltc(in("shop", "up", "-d", "--directories", "copy")...)
	h.ltc(in("shop", "exec", "-T", "db", "sh", "-c", "for d in named anonymous copied; do echo $d >/$d/file; done")...)
	h.ltc(in("blog", "up", "-d")...)
	h.ltc(in("wiki", "up", "-d")...)
	h.ltc(in("wiki", "exec", "-T", "db", "sh", "-c", "echo mounted >/mounted/file")...)

	h.ltc("update", "db.wiki", "--memory-mb", "200", "-e", "HAND=1")

	before := map[string]string{}
	for _, name := range []string{"db.shop", "web.shop", "db.blog"} {
		before[name] = h.status(name).App.Digest
	}

	h.ltc(in("blog", "down")...)
	newer, err := mutate.Append(boxImage(t), mutate.Addendum{History: v1.History{EmptyLayer: true, Comment: "newer"}})
	if err != nil {
		t.Fatal(err)
	}
	h.pushImage("10.99.0.1:5000/box:1", newer)

	l.binary = now
	h.ltc(in("wiki", "up", "-d")...) // the new client works with the old brain

	old.stop()
	h.up()
	h.running("db.shop", 1, func(string) bool { return true })
	has(t, h.ltc(in("shop", "cp", "db:/named/file", "-")...), "named\n")
	has(t, h.ltc(in("shop", "volumes")...), "shop_named")
	for _, command := range []string{"top", "stop", "start", "up -d", "up -d"} {
		h.ltc(in("shop", strings.Fields(command)...)...)
	}

	h.ltc(in("blog", "up", "-d")...)
	for name, want := range before {
		if got := h.status(name).App.Digest; got != want {
			t.Errorf("%s has the image %s, want %s", name, got, want)
		}
	}
	has(t, h.ltc(in("shop", "exec", "-T", "db", "cat", "/named/file", "/anonymous/file", "/copied/file")...), "named\nanonymous\ncopied\n")

	h.ltc(in("wiki", "up", "-d")...)
	has(t, h.ltc(in("wiki", "exec", "-T", "db", "cat", "/mounted/file")...), "mounted")
	if a := h.status("db.wiki").App; a.MemoryMB != 200 || a.Env["HAND"] != "1" {
		t.Errorf("what was set by hand is gone: got %d MiB and %v", a.MemoryMB, a.Env)
	}

	// The old client's deploy keeps a route and its protection, and its update can still remove that.
	h.ltc("update", "db.blog", "--add-route", "blog.example.com:80", "--route-option", "allow=192.0.3.0/24")
	l.binary = base
	h.ltc(in("blog", "up", "-d")...)
	h.ltc(in("blog", "up", "-d")...)
	if a := h.status("db.blog").App; !a.HasManualProtections() {
		t.Errorf("got the routes %v, want an allow list", a.Routes)
	}
	h.ltc("update", "db.blog", "--route-option", "allow=")
	if h.status("db.blog").App.HasManualProtections() {
		t.Error("the allow list is still there")
	}
	l.binary = now
}

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"lattice/test/releases"
	"lattice/test/tier"
)

// dbService lacks its list of volumes, and the closing brace.
const dbService = "  db: {image: '10.99.0.1:5000/box:1', user: root, command: sleep 1d, stop_grace_period: 1ms, volumes: "

// oldProjects is a machine with the directories of Compose projects, on which a past release runs until upgrade is called.
type oldProjects struct {
	*host
	top, now string
	old      *proc
}

func newOldProjects(t *testing.T, r releases.Release, files map[string]string) *oldProjects {
	base := releaseBinary(t, r)
	p := &oldProjects{host: newLab(t, "brain").host("brain"), top: t.TempDir()}
	for name, text := range files {
		name = filepath.Join(p.top, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	p.registry()
	p.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	p.now, p.binary = p.binary, base
	p.old = p.up()
	p.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	return p
}

func (p *oldProjects) file(project string) string {
	return filepath.Join(p.top, project, "compose.yaml")
}

func (p *oldProjects) compose(project, args string) string {
	p.t.Helper()
	return p.ltc(append([]string{"compose", "--file", p.file(project)}, strings.Fields(args)...)...)
}

// fill writes a file into each of an app's directories, which have no slash.
func (p *oldProjects) fill(name, directories string) {
	p.t.Helper()
	p.running(name, 1, anywhere)
	p.ltc("exec", name, "--", "sh", "-c", "for d in "+directories+"; do echo $d >/$d/file; done")
}

// checkFilled fails unless an app has the files from fill. It waits, because an upgrade may replace the container.
func (p *oldProjects) checkFilled(name, directories string) {
	p.t.Helper()
	eventually(p.t, long, name+" has its files", func() string {
		_, out, errs := p.lattice("exec", name, "--", "sh", "-c", "for d in "+directories+"; do cat /$d/file; done")
		if slices.Equal(strings.Fields(out), strings.Fields(directories)) {
			return ""
		}
		return "got " + out + errs
	})
}

func (p *oldProjects) upgrade() {
	p.binary = p.now
	p.old.stop()
	p.up()
}

// Compose projects keep their data and their images, whether they run during the upgrade or are down.
func TestUpgradeKeepsComposeProjects(t *testing.T) {
	tier.Long(t, "upgrades")
	t.Parallel()
	for _, r := range releases.All()[releases.V01:] {
		t.Run(r.String(), func(t *testing.T) { testUpgradeKeepsComposeProjects(t, r) })
	}
}

func testUpgradeKeepsComposeProjects(t *testing.T, r releases.Release) {
	p := newOldProjects(t, r, map[string]string{
		"shop/Dockerfile": "FROM 10.99.0.1:5000/box:1\n",
		"shop/compose.yaml": "volumes: {named: }\nservices:\n" + dbService + "[named:/named, /anonymous, ./copied:/copied]}\n" + `
  migrate: {image: '10.99.0.1:5000/box:1', command: sleep 0}
  web: {build: ., command: sleep 1d, stop_grace_period: 1ms, depends_on: {migrate: {condition: service_completed_successfully}}}`,
		"blog/compose.yaml": "volumes: {named: }\nservices:\n" + dbService + "[named:/named, ./copied:/copied]}",
		"wiki/compose.yaml": "services:\n" + dbService + "[./local:/local]}",
	})

	// Version 0.1.0 has copied all directories.
	upWithCopies := "up -d --directories copy"
	if r == releases.V01 {
		upWithCopies = "up -d"
	}
	p.compose("shop", upWithCopies)
	p.fill("db.shop", "named anonymous copied")
	p.compose("blog", upWithCopies)
	p.fill("db.blog", "named copied")
	p.compose("wiki", "up -d")
	p.fill("db.wiki", "local")
	p.ltc("update", "db.wiki", "--memory-mb", "200", "-e", "HAND=1")

	images := map[string]string{"db.shop": p.status("db.shop").App.Digest, "web.shop": p.status("web.shop").App.Digest}
	if r >= releases.V02 {
		images["db.blog"] = p.status("db.blog").App.Digest
	}
	containers := guids(p.status("db.shop"))
	hostname := p.ltc("exec", "db.shop", "--", "cat", "/proc/sys/kernel/hostname")
	p.compose("blog", "down")

	newer, err := mutate.Append(boxImage(t), mutate.Addendum{History: v1.History{EmptyLayer: true, Comment: "newer"}})
	if err != nil {
		t.Fatal(err)
	}
	p.pushImage("10.99.0.1:5000/box:1", newer)

	base := p.binary
	if r == releases.Last() {
		p.binary = p.now
		p.compose("wiki", "up -d")
	}

	p.upgrade()
	p.checkFilled("db.shop", "named anonymous copied")
	has(t, p.compose("shop", "volumes"), "shop_named")
	if r == releases.Last() {
		p.compose("shop", "up -d")
		if got := guids(p.status("db.shop")); got[0] != containers[0] {
			t.Errorf("the first deploy has replaced the container %s by %s", containers[0], got[0])
		}
	}

	for _, command := range []string{"top", "stop", "start", "up -d", "up -d"} {
		p.compose("shop", command)
	}
	p.checkFilled("db.shop", "named anonymous copied")
	if r == releases.V01 {
		has(t, p.ltc("exec", "db.shop", "--", "cat", "/proc/sys/kernel/hostname"), hostname)
	}

	p.compose("blog", "up -d")
	p.checkFilled("db.blog", "named copied")
	for name, want := range images {
		if got := p.status(name).App.Digest; got != want {
			t.Errorf("%s has the image %s, want %s", name, got, want)
		}
	}

	p.compose("shop", "down")
	p.compose("shop", "up -d")
	p.checkFilled("db.shop", "named copied")

	p.compose("wiki", "up -d")
	if a := p.status("db.wiki").App; a.MemoryMB != 200 || a.Env["HAND"] != "1" {
		t.Errorf("what was set by hand is gone: got %d MiB and %v", a.MemoryMB, a.Env)
	}
	p.compose("wiki", "down --volumes")
	p.compose("wiki", "up -d")
	p.checkFilled("db.wiki", "local")

	if r == releases.Last() {
		p.checkClientKeepsProtections(base)
	}
}

// checkClientKeepsProtections checks that another ltc's deploy keeps a route and its allow list, and that its update can remove that.
func (p *oldProjects) checkClientKeepsProtections(binary string) {
	p.ltc("update", "db.blog", "--add-route", "blog.example.com:80", "--route-option", "allow=192.0.3.0/24")
	p.binary = binary
	defer func() { p.binary = p.now }()

	p.compose("blog", "up -d")
	p.compose("blog", "up -d")
	if a := p.status("db.blog").App; !a.HasManualProtections() {
		p.t.Errorf("got the routes %v, want an allow list", a.Routes)
	}

	p.ltc("update", "db.blog", "--route-option", "allow=")
	if p.status("db.blog").App.HasManualProtections() {
		p.t.Error("the allow list is still there")
	}
}

// The first release had no projects, and gave each service its own volumes.
func TestUpgradeKeepsComposeServicesWithoutAProject(t *testing.T) {
	tier.Long(t, "upgrades")
	t.Parallel()
	p := newOldProjects(t, releases.First, map[string]string{
		"shop/compose.yaml": "volumes: {named: }\nservices:\n" + dbService + "[named:/named]}",
	})
	p.ltc("apply", "-f", p.file("shop"))
	p.fill("db", "named")

	p.upgrade()
	p.checkFilled("db", "named")
	if !p.status("db").App.Address.IsValid() {
		t.Error("db has no address in the private network")
	}

	_, _, refusal := p.lattice("compose", "--file", p.file("shop"), "up", "-d")
	has(t, refusal, "update them with --project default")
	p.compose("shop", "--project default up -d")
	p.checkFilled("db", "named")

	p.compose("shop", "--project default down")
	p.compose("shop", "--project default up -d")
	p.checkFilled("db", "named")
}

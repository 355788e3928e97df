package e2e

import (
	"os"
	"path/filepath"
	"time"
)

// aPage is a page of the dashboard as the tests look at it.
type aPage struct{ name, path, wait string }

func dashboardPages() []aPage {
	return []aPage{
		{"projects", "/", "default"}, {"cluster", "/cluster", "Memory"},
		{"apps", "/apps", "running"}, {"app", "/apps/hello", "Instances"}, {"logs", "/apps/hello/logs", "lines"},
		{"revisions", "/apps/hello/revisions", "Revision 1"},
		{"settings", "/apps/hello/settings", "Environment"}, {"create", "/create", "What to run"},
		{"terminal", "/apps/box/terminal/0", "~ $"}, {"tasks", "/tasks", "succeeded"},
		{"task", "/tasks/once", "Attempts"}, {"schedules", "/schedules", "nightly"},
		{"cells", "/cells", "alive"}, {"cell", "/cells/c1", "Instances"}, {"routes", "/routes", "hello"}, {"images", "/images", "cluster/box"},
		{"volumes", "/volumes", "keeper/data/0"}, {"quotas", "/quotas", "default"},
		{"events", "/events", "app.created"}, {"people", "/people", "ann"}, {"operations", "/operations", "long work"},
		{"alerts", "/alerts", "Receivers"}, {"account", "/account", "Named tokens"}, {"catalog", "/catalog", "No catalogue"},
	}
}

// furnish makes something to see on each page.
func furnish(brain *host) {
	brain.ltc("run", "lattice/hello", "--name", "once", "--", "/bin/hello", "task")
	brain.ltc("schedule", "nightly", "30 3 * * *", "lattice/hello", "--", "/bin/hello", "task")
	brain.ltc("user", "add", "ann", "--role", "viewer")
	brain.ltc("create", "keeper", "lattice/hello", "-v", "data:/data", "-v", "spare:/spare")
	brain.ltc("registry", "add", "registry.lan:5000", "--plain-http", "--no-check")
}

// axe is the accessibility checker; `make test-long-deps` puts it there.
const axe = "../../build/axe/package/axe.min.js"

// accessible fails the test for each serious finding on a page, in both colours.
func (b *browser) accessible() {
	b.t.Helper()
	b.loadAxe()
	for _, p := range dashboardPages() {
		eval[bool](b, "import('/assets/ui.js').then((ui) => !ui.go("+js(p.path)+"))") // a reload would have to load axe again
		b.drawn()
		b.see(p.wait)
		for _, colours := range []string{"dark", "light"} {
			b.look(1440, 900, colours)
			b.drawn()
			b.mustPassAxe(p.name + ", " + colours)
		}
	}
}

func (b *browser) loadAxe() {
	b.t.Helper()
	if eval[bool](b, "'axe' in window") {
		return
	}

	script, err := os.ReadFile(axe)
	if err != nil {
		b.t.Fatalf("%v: run `make test-long-deps`", err)
	}
	eval[bool](b, "(() => {"+string(script)+"\n})(); true")
}

// mustPassAxe checks the page. The dark theme only differs in its colours, so only the rules about those are checked there.
func (b *browser) mustPassAxe(page string) {
	b.t.Helper()
	const run = `axe.run(document, {runOnly: matchMedia('(prefers-color-scheme: dark)').matches ?
		['color-contrast', 'link-in-text-block'] : ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'best-practice'],
		resultTypes: ['violations']}).then((r) =>
		r.violations.filter((v) => ['serious', 'critical'].includes(v.impact)).map((v) => v.id + ': ' + v.help + ': ' +
		v.nodes.slice(0, 3).map((n) => n.html.slice(0, 160) + ' ' + (n.any[0]?.message ?? '')).join(' | ')))`
	for _, finding := range eval[[]string](b, run) {
		b.t.Errorf("%s: %s", page, finding)
	}
}

// busy gives the charts something to show.
func (b *browser) busy(brain *host) {
	brain.ltc("create", "api", "lattice/hello", "-i", "3", "-e", "LEVEL=debug")
	brain.ltc("create", "worker", "lattice/hello", "-i", "2", "--no-routes")
	for end := time.Now().Add(90 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) { // pictures need a history
		for _, name := range []string{"hello", "api"} {
			brain.mustGet(name+"."+domain, "/")
		}
	}
}

// pictures saves each page as README and docs show them.
func (b *browser) pictures(dir string) {
	b.t.Helper()
	for _, p := range dashboardPages() {
		for _, v := range []struct {
			kind          string
			width, height int
			colours       string
		}{{"light", 1120, 700, "light"}, {"dark", 1120, 700, "dark"}, {"phone", 390, 844, "light"}} {
			b.look(v.width, v.height, v.colours)
			b.open(p.path)
			b.see(p.wait)
			b.drawn()
			b.picture(filepath.Join(dir, p.name+"-"+v.kind+".png"))
		}
	}
	b.look(1440, 900, "light")
}

// drawn waits until the page has drawn what it was told.
func (b *browser) drawn() {
	b.t.Helper()
	b.until("the page is live", "document.querySelector('.live')?.textContent.trim() === 'Live'")
	eval[bool](b, "new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => done(true))))")
}

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"lattice/test/tier"
)

// recordRequests makes the page note the paths that it requests from now on, and lets a test hide it and run its timers at once.
const recordRequests = `(() => {
	const { fetch, setTimeout } = window;
	window.requested = [];
	window.streams = [];
	window.fetch = (url, options) => {
		requested.push(url.replace('/api/v1', ''));
		if (/\/live|follow=true|watch=true/.test(url)) streams.push(options.signal);
		return fetch(url, options);
	};
	window.setTimeout = (fn, ms) => setTimeout(fn, ms / (window.speed ?? 1));
	window.hide = (hidden) => {
		Object.defineProperty(document, 'hidden', { value: hidden, configurable: true });
		return document.dispatchEvent(new Event('visibilitychange'));
	};
	window.pause = (ms) => new Promise((done) => setTimeout(() => done(true), ms));
	return true;
})()`

// TestDashboardAsksForWhatItShows checks that a project's pages cost nothing for other projects, and nothing in a hidden tab.
func TestDashboardAsksForWhatItShows(t *testing.T) {
	tier.Long(t, "dashboard")
	t.Parallel()
	l := newLab(t, "brain", "browser")
	brain := l.host("brain")
	brain.up()
	brain.ltc("create", "web.shop", "lattice/hello", "--volume", "data:/data")
	brain.ltc("create", "other.blog", "lattice/hello")
	b := newBrowser(l.host("browser"), "https://"+brain.addr+":7443")
	b.logIn(brain.token())
	b.open("/apps")
	b.see("other.blog")

	eval[bool](b, recordRequests)
	pages := [][2]string{
		{"/apps/web.shop", "Volumes"}, {"/projects/shop", "Data has no backup"}, {"/projects/shop/deploys", "Releases"},
		{"/projects/shop/variables", "Add a secret"}, {"/projects/shop/domains", "web-shop."}, {"/projects/shop/data", "passphrase"},
		{"/projects/shop/metrics", "of which"}, {"/projects/shop/forks", "No forks"},
		{"/projects/shop/settings", "No extra permissions"},
	}
	for _, page := range pages {
		b.goTo(page[0])
		b.see(page[1])
	}

	ofTheCluster := []string{"/brains", "/backup-status"}
	for _, path := range eval[[]string](b, "requested") {
		if !strings.Contains(path, "shop") && !slices.Contains(ofTheCluster, path) {
			t.Errorf("a page of one project asks for %s", path)
		}
	}

	b.goTo("/apps")
	b.see("other.blog") // the other projects are back

	eval[bool](b, "(window.speed = 100) > 0")
	for path, polled := range map[string]string{"/projects/shop": "/services?project=shop", "/routes": "/routes", "/images": "/images"} {
		isPolled := fmt.Sprintf("requested.filter((path) => path === %s).length > 2", js(polled))
		b.goTo(path)
		b.until("the page polls "+polled, isPolled)

		eval[bool](b, "hide(true), !(requested.length = 0), pause(1000)") // 100 s for its timers
		if got := eval[[]string](b, "requested"); len(got) > 0 {
			t.Errorf("%s is hidden, and asks for %q", path, got)
		}
		eval[bool](b, "hide(false)")
		b.until("the page polls again", isPolled)
	}

	// Streams in hidden tabs would use up the browser's six connections.
	const openStreams = "streams.filter((signal) => !signal.aborted).length"
	b.goTo("/apps/web.shop/logs")
	b.until("the page follows the cluster and the log", openStreams+" >= 2 && requested.some((path) => path.includes('follow=true'))")
	eval[bool](b, "!!(window.search = document.querySelector('input.search'))")
	if open := eval[int](b, "hide(true), "+openStreams); open > 0 {
		t.Errorf("a hidden tab has %d streams", open)
	}

	brain.ltc("scale", "web.shop", "2")
	eval[bool](b, "hide(false)")
	b.see("2 of 2 instances")
	b.until("the log has caught up", "[...document.querySelectorAll('option')].some((o) => o.text === 'Instance 1')")
	if !eval[bool](b, "search.isConnected") {
		t.Error("the page was built again, and has lost what the user typed")
	}

	const coloured = `import('/assets/log-lines.js').then((m) =>
		m.textOf({ text: '\x1b[35m\x1b[1;4mGET\x1b(B\x1b[m \x1b]8;;http://a\x1b\\[a]\x1b]8;;\x07\x1b[K' }))`
	if got := eval[string](b, coloured); got != "GET [a]" {
		t.Errorf("a coloured line is shown as %q", got)
	}
	b.mustHaveNoErrors()
}

// goTo follows a link to a path, without loading the dashboard again.
func (b *browser) goTo(path string) {
	b.t.Helper()
	eval[bool](b, fmt.Sprintf("import('/assets/ui.js').then(({ go }) => (go(%s), true))", js(path)))
}

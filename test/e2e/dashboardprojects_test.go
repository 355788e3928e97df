package e2e

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"lattice/app"
	"lattice/test/tier"
)

// TestDashboardProjects deploys and looks after a project in a browser, as an editor who is limited to it.
func TestDashboardProjects(t *testing.T) {
	tier.Long(t, "dashboard")
	t.Parallel()
	l := newLab(t, "brain", "browser", "git")
	brain := l.host("brain")
	brain.up()
	brain.bring("shop/box:v1", boxImage(t))
	brain.bring("blog/box:v1", boxImage(t))
	brain.ltc("create", "other.private", "lattice/hello")
	brain.ltc("projects", "allow", "shop", "ports")
	b := newBrowser(l.host("browser"), "https://"+brain.addr+":7443")

	b.logIn(brain.ltc("user", "add", "eve", "--project", "shop", "--project", "blog"))
	b.deployPastedFile(brain)
	b.projectPages(brain)
	b.changeVariables(brain)
	b.failAndCancel()
	b.deployRepository(brain, l.host("git"))
	b.graphLayout()

	b.logIn(brain.ltc("user", "add", "vic", "--role", "viewer", "--project", "shop"))
	b.open("/projects/shop")
	b.see("Recent releases")
	b.until("a viewer is offered no changes", `!document.querySelector('main button, main a[href^="/deploy"]')`)
	for tab, words := range map[string]string{"deploys": "succeeded", "variables": "password", "settings": "Publish ports"} {
		b.open("/projects/shop/" + tab)
		b.see(words)
		b.until("a viewer is offered no changes", `!document.querySelector('main button, main a[href^="/deploy"]')`)
	}
	b.open(deployPage(brain, "shop"))
	b.see("Viewers can't see the output")
	b.open("/projects/private")
	b.see("Project not found")
	b.open("/projects/shop%3Breboot") // it would be part of a command to copy
	b.see("Page not found")
	b.mustHaveNoErrors()
}

func (b *browser) logIn(token string) {
	b.t.Helper()
	b.open("/")
	eval[bool](b, "delete localStorage.session")
	b.open("/")
	b.fill("input[type=password]", strings.TrimSpace(token))
	b.click("Log in")
	b.see("Log out")
}

// paste replaces the text of a field at once.
func (b *browser) paste(selector, text string) {
	b.t.Helper()
	b.run(chromedp.WaitVisible(chromedp.CSS(selector)))
	eval[bool](b, fmt.Sprintf(`(() => { const f = document.querySelector(%s); f.focus(); f.select(); `+
		`return document.execCommand('insertText', false, %s); })()`, js(selector), js(text)))
}

// mustFitTables checks that no table scrolls sideways if it's stacked, or if that would hide the buttons in its last column.
func (b *browser) mustFitTables(name string) {
	b.t.Helper()
	tooWide := eval[[]string](b, `[...document.querySelectorAll('.stacked, table:has(td:last-child button)')]
		.filter(t => t.scrollWidth > t.parentNode.clientWidth).map(t => t.parentNode.ariaLabel)`)
	if len(tooWide) > 0 {
		b.t.Errorf("%s: these tables scroll sideways on a phone: %q", name, tooWide)
	}
}

// review checks the page as it is now in light, in dark and on a phone, and saves pictures for `make screenshots`.
func (b *browser) review(name string) {
	b.t.Helper()
	b.loadAxe()
	dir := os.Getenv("SCREENSHOTS")
	for _, v := range []struct {
		kind, colours string
		width, height int
	}{{"phone", "light", 390, 1500}, {"dark", "dark", 1120, 1100}, {"light", "light", 1120, 1100}} {
		b.look(v.width, v.height, v.colours)
		b.drawn()
		if v.kind != "phone" {
			b.mustPassAxe(name + ", " + v.kind)
		}
		if eval[bool](b, "document.documentElement.scrollWidth > innerWidth") {
			b.t.Errorf("%s, %s: the page is wider than the window", name, v.kind)
		}
		if v.kind == "phone" {
			b.mustFitTables(name)
		}
		if dir != "" {
			b.picture(filepath.Join(dir, name+"-"+v.kind+".png"))
		}
	}
}

// deployPage returns the address of a project's newest deploy.
func deployPage(brain *host, project string) string {
	return "/projects/" + project + "/deploys/" + query[[]app.Release](brain, "/deploys?project="+project)[0].ID
}

// The services repeat their lines, because the log page only shows the newest ones.
const shopFile = `x-box: &box {image: "cluster/shop/box:v1", init: true}
services:
  web:
    image: lattice/hello
    ports: ["8080:8080"]
    environment: {LEVEL: "${LEVEL:-info}", KEPT: as it was, OLD: x}
    depends_on: [api, db]
  api:
    <<: *box
    command: [sh, -c, "while echo api is listening; do sleep 2; done"]
    depends_on: [db]
  db:
    <<: *box
    command: [sh, -c, "while echo db is ready; do sleep 2; done"]
    environment: {OWNER: "${OWNER:?}"}
    volumes: [data:/data]
    secrets: [password]
volumes: {data: {}}
secrets: {password: {external: true}}
`

func (b *browser) deployPastedFile(brain *host) {
	b.t.Helper()
	set := brain.command(brain.binary, "secret", "set", "password.shop")
	set.Stdin = strings.NewReader("correct horse")
	if out, err := set.CombinedOutput(); err != nil {
		b.t.Fatalf("secret set: %v\n%s", err, out)
	}

	b.open("/deploy?project=shop")
	b.replaceInEditor(shopFile)
	b.click("Show the plan")
	b.until("the missing variable is reported", "document.querySelector('[role=alert]')?.innerText.includes('OWNER')")
	b.until("a default is shown", `document.querySelector('[aria-label="Value of LEVEL"]').placeholder === 'default: info'`)
	const canApply = "[...document.querySelectorAll('button')].some((e) => e.textContent === 'Apply')"
	b.until("a plan with an error can't be applied", "!"+canApply)
	b.paste(`[aria-label="Value of OWNER"]`, "somebody")
	b.click("Show the plan")
	b.see("api.shop")
	b.paste(`[aria-label="Value of OWNER"]`, "Eve's $5\nshop")
	b.until("an edit drops the plan", "!"+canApply)
	b.click("Show the plan")
	b.see("api.shop")
	b.review("deploy")
	if apps := query[[]app.Status](brain, "/apps"); len(apps) != 1 {
		b.t.Fatalf("there are %d apps after the plan, want only the other project's", len(apps))
	}

	b.click("Apply")
	b.see("succeeded")
	b.until("the output is shown", "document.querySelector('.output').innerText.includes('web')")
	b.review("deploy-output")
	if owner, level := brain.status("db.shop").App.Env["OWNER"], brain.status("web.shop").App.Env["LEVEL"]; owner != "Eve's $5\nshop" ||
		level != "info" {
		b.t.Errorf("got OWNER=%q and LEVEL=%q, want what was typed and the default", owner, level)
	}
}

func (b *browser) projectPages(brain *host) {
	b.t.Helper()
	brain.ltc("update", "--project", "shop", "--sleep-after", "24h")
	b.open("/quotas")
	b.see("Its apps sleep after 24h without use.")
	brain.ltc("update", "--project", "shop", "--sleep-after", "0")
	b.click("shop")
	for _, words := range []string{"3 instances running", "port 8080/tcp", "Recent releases"} {
		b.see(words)
	}
	b.until("each service is above those that it needs", `[...document.querySelectorAll('.graph a')].`+
		`sort((x, y) => x.offsetTop - y.offsetTop).map((a) => a.innerText).join() === 'web,api,db' && `+
		`document.querySelectorAll('.graph path').length === 3`)
	b.review("project")

	b.click("Logs")
	b.see("api is listening")
	b.see("db is ready")
	b.review("project-logs")
	b.open("/projects/shop/logs?app=db.shop")
	b.see("db is ready")
	b.until("only that service is shown", "!document.body.innerText.includes('api is listening')")

	brain.ltc("compose", "-p", "shop", "pause", "api")
	b.open("/apps/api.shop")
	b.click("Unpause")
	b.until("it runs again", "document.querySelector('main .tag').textContent === 'running'")
}

func (b *browser) changeVariables(brain *host) {
	b.t.Helper()
	b.open("/apps/web.shop/settings")
	b.click("Change variables")
	b.paste(`[aria-label="Value of LEVEL"]`, "debug")
	b.click("Remove OLD")
	b.click("Add a variable")
	b.paste(`[aria-label="Name of a variable"]`, "NEW")
	b.seeFolded("ltc update web.shop -e LEVEL=… -e NEW=… --unset-env OLD")
	b.review("variables")
	brain.ltc("update", "web.shop", "-e", "KEPT=changed meanwhile")
	b.confirm()
	if got, want := fmt.Sprint(brain.status("web.shop").App.Env), "map[KEPT:changed meanwhile LEVEL:debug NEW:]"; got != want {
		b.t.Errorf("got the variables %s, want %s", got, want)
	}
}

func (b *browser) failAndCancel() {
	b.t.Helper()
	migrate := func(command string) {
		b.open("/deploy?project=shop&from=file")
		b.replaceInEditor(`services:
  migrate: {image: "cluster/shop/box:v1", init: true, command: ` + command + `}
  report: {image: "cluster/shop/box:v1", depends_on: {migrate: {condition: service_completed_successfully}}}
`)
		b.click("Show the plan")
		b.click("Apply")
	}

	migrate(`"false"`)
	b.until("it fails and says why", "document.querySelector('[role=status] .tag.bad') && document.querySelector('[role=alert]')")
	b.click("Edit and try again")
	b.seeInEditor("migrate")
	b.open("/projects/shop")
	b.see("the deploy of shop failed")
	migrate("sleep 9999")
	b.until("output arrives while it runs", "document.querySelector('.output')?.innerText.includes('migrate')")
	b.click("Cancel deploy")
	b.confirm()
	b.see("cancelled")
	b.click("Releases")
	b.see("succeeded")
	b.see("failed")
	b.review("project-deploys")
}

// serveRepositoryIn serves a new repository in dir with git's own HTTP backend. commit replaces its Compose file, and returns the hash.
func (h *host) serveRepositoryIn(dir string) (url, ca string, commit func(subject, file string) string) {
	h.t.Helper()
	git := func(args ...string) string {
		return strings.TrimSpace(h.run("git", append([]string{"-C", dir, "-c", "user.name=Eve", "-c", "user.email=e@example.com"}, args...)...))
	}
	git("init", "-b", "main")
	server := httptest.NewUnstartedServer(&cgi.Handler{
		Path: filepath.Join(git("--exec-path"), "git-http-backend"), Env: []string{"GIT_PROJECT_ROOT=" + dir, "GIT_HTTP_EXPORT_ALL=1"},
	})
	server.Listener.Close()

	var err error
	if server.Listener, err = h.in.Listen(h.addr + ":443"); err != nil {
		h.t.Fatal(err)
	}

	certFile, keyFile := h.certificate()
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		h.t.Fatal(err)
	}

	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	server.StartTLS()
	h.t.Cleanup(server.Close)

	ca = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]}))
	return server.URL + "/.git", ca, func(subject, file string) string {
		if err := os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(file), 0o644); err != nil {
			h.t.Fatal(err)
		}
		git("add", ".")
		git("commit", "-m", subject)
		return git("rev-parse", "--short=7", "HEAD")
	}
}

func (b *browser) deployRepository(brain, server *host) {
	b.t.Helper()
	const file = `services: {site: {image: "cluster/blog/box:v1", init: true, environment: {TITLE: "${TITLE:?}", V: "%d"}, ` +
		`x-lattice: {follow: true}}}`
	dir := b.t.TempDir()
	url, ca, commit := server.serveRepositoryIn(dir)
	const jobs = `services: {jobs: {image: "cluster/blog/box:v1", init: true, profiles: [jobs]}}`
	if err := os.WriteFile(filepath.Join(dir, "with jobs.yaml"), []byte(jobs), 0o644); err != nil {
		b.t.Fatal(err)
	}
	first := commit("Start the <b>blog</b>", fmt.Sprintf(file, 1))
	b.open("/deploy?project=blog")
	b.click("Repository")
	b.paste("input[name=url]", url)
	b.paste("textarea[name=ca]", ca)
	b.click("Show the plan")
	b.paste(`[aria-label="Value of TITLE"]`, "Notes")
	b.click("Show the plan")
	b.see("site.blog")
	b.review("deploy-repository")
	b.click("Apply")
	b.see(first + " Start the <b>blog</b>")
	b.click("Overview")
	b.see("follows its tag")
	b.click("Settings")
	b.see(first + " deployed")

	second := commit("Fix a typo", fmt.Sprintf(file, 2))
	b.click("Check now")
	b.see(second + " deployed")
	b.click("Show webhook")
	b.see(app.WebhookPath + "blog")
	b.review("project-repository")
	b.open("/apps/site.blog/revisions")
	b.see(first)
	b.see(second)

	b.open("/deploy?project=blog") // the stored CA and variable are kept
	b.click("Show the plan")
	b.until("nothing would change", "document.querySelector('.step .tag')?.textContent === 'keep'")
	b.open("/projects/blog/variables")
	b.click("Edit variables")
	b.paste(`[aria-label="Value of TITLE"]`, "Essays")
	b.seeFolded("ltc env set --project blog TITLE=…")
	b.confirm()
	b.see("change TITLE")
	b.see("succeeded")
	if got := query[app.Status](brain, "/apps/site.blog").App.Env["TITLE"]; got != "Essays" {
		b.t.Errorf("got the title %q, want the new value", got)
	}

	b.chooseFiles(brain)
	b.open("/projects/blog/settings")
	b.click("Stop following")
	b.confirm()
	if left := query[[]app.RepositoryStatus](brain, "/repositories"); len(left) > 0 {
		b.t.Errorf("the project still follows %+v", left)
	}
}

// chooseFiles changes what the project blog deploys from its repository, at first with mistakes.
func (b *browser) chooseFiles(brain *host) {
	b.t.Helper()
	b.open("/deploy?project=blog")
	b.paste("input[name=files]", "compose.yaml, <b>typo</b>.yaml")
	b.click("Show the plan")
	b.see("<b>typo</b>.yaml")

	b.paste("input[name=files]", "compose.yaml, with jobs.yaml")
	b.paste("input[name=profiles]", "jobs")
	b.paste("input[name=target]", "runtime")
	b.click("Show the plan")
	b.see("stage runtime")

	b.paste("input[name=target]", " ")
	b.click("Show the plan")
	b.see("jobs.blog")
	b.review("deploy-choice")
	b.click("Apply")
	b.see("succeeded")
	b.see("with jobs.yaml with the profile jobs")
	if got := query[app.Status](brain, "/apps/jobs.blog"); got.RunningCount() != 1 {
		b.t.Errorf("the profile's service doesn't run: %+v", got.Instances)
	}

	b.open("/deploy?project=blog")
	b.until("the form has the choice", `document.querySelector('input[name=files]')?.value === 'compose.yaml, with jobs.yaml' &&
		document.querySelector('input[name=profiles]').value === 'jobs'`)
}

// graphLayout lays out random graphs, which have cycles, too.
func (b *browser) graphLayout() {
	b.t.Helper()
	const check = `import('/assets/graph.js').then(({ layout }) => {
		let seed = 1;
		const random = () => (seed = (seed * 16807) % 2147483647) / 2147483647;
		for (let i = 0; i < 500; i++) {
			const names = Array.from({ length: 1 + (i % 12) }, (_, n) => 's' + n), cycles = i % 5 === 0;
			const needs = new Map(names.map((a) => [a, names.filter((b) => (cycles || a < b) && random() < 0.3)]));
			const { nodes, arrows, width } = layout(needs), all = [...new Set([...nodes, ...arrows.flat()])];
			const half = (n) => (n.name ? 68 : 1);
			if (nodes.length !== names.length || (!cycles && arrows.length !== [...needs.values()].flat().length) ||
				arrows.some((path) => path.slice(1).some((n, k) => n.row !== path[k].row + 1)) ||
				all.some((a) => !(a.x >= half(a) && a.x + half(a) <= width) ||
					all.some((b) => a !== b && a.y === b.y && Math.abs(a.x - b.x) < half(a) + half(b))))
				return JSON.stringify([...needs]);
		}
		return '';
	})`

	if graph := eval[string](b, check); graph != "" {
		b.t.Errorf("something is missing, overlaps or points upwards in the diagram of %s", graph)
	}
}

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"lattice/app"
	"lattice/test/tier"
)

// TestDashboard is what somebody does in a browser, on a real cluster.
func TestDashboard(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	useDashboard(t, func(*browser) {})
}

// TestDashboardIsAccessible also checks every page with axe, which takes longer than all the rest.
func TestDashboardIsAccessible(t *testing.T) {
	tier.Long(t, "dashboard")
	t.Parallel()
	useDashboard(t, func(b *browser) {
		b.accessible()
		for _, p := range []aPage{
			{"table-instances", "/apps/keeper", "keeper/data/0"},
			{"table-volumes", "/volumes", "keeper/data/0"},
			{"table-images", "/images", "registry.lan:5000"},
			{"table-quotas", "/quotas", "shop"},
		} {
			b.open(p.path)
			b.see(p.wait)
			b.review(p.name)
		}
	})
}

// useDashboard goes through the dashboard, and calls inspect when every page has something to show.
func useDashboard(t *testing.T, inspect func(*browser)) {
	l, brain, procs := cluster(t, "c1", "c2")
	laptop := l.addHost("browser", "10.99.0.9")
	b := newBrowser(laptop, "https://"+brain.addr+":7443")

	b.open("/")
	b.see("Log in")
	b.fill("input[type=password]", "a wrong token")
	b.click("Log in")
	b.see("This cluster doesn't know your token")
	b.fill("input[type=password]", brain.token())
	b.click("Log in")
	b.see("Deploy your first app")
	b.gaugesShowRealUse(brain)
	b.click("2 cells")
	b.see("no instances")

	b.createSample()
	b.followLog(brain)
	b.scaleAndKill(procs["c2"])
	b.rollBack(brain)
	b.mustHaveNoErrors()

	furnish(brain)
	b.terminal(brain)
	b.pruneImages(brain)
	b.deleteVolume(brain)
	b.setQuota(brain)
	b.addDomain(brain)
	b.projects(brain)
	b.projectCards()
	for _, p := range dashboardPages() {
		b.open(p.path)
		b.see(p.wait)
	}

	inspect(b)
	if dir := os.Getenv("SCREENSHOTS"); dir != "" {
		c2 := l.host("c2")
		c2.waitReady(c2.start("cell"))
		b.busy(brain)
		b.pictures(dir)
	}

	b.failingSchedule(brain)
	b.composeServices(brain, l.host("c1"))
	b.mustHaveNoErrors()
	b.sessionStaysPrivate(brain, laptop)
	b.viewer(brain)
	b.acceptInvitation(brain)
}

func (b *browser) failingSchedule(brain *host) {
	b.t.Helper()
	brain.ltc("schedule", "broken", "@every 2s", "lattice/hello", "--", "/nothing")
	eventually(b.t, time.Minute, "the schedule fails", func() string {
		return either(len(query[[]app.Problem](brain, "/problems")) > 0, "there is no problem")
	})
	b.open("/")
	b.see("run the schedule broken")
	brain.ltc("schedule", "remove", "broken")
}

// composeServices checks how the dashboard shows what only Compose services have. It runs ltc on the machine of a cell, which
// then mounts the project's directory.
func (b *browser) composeServices(brain, cell *host) {
	b.t.Helper()
	dir := b.t.TempDir()
	const file = `
name: blog
x-box: &box {image: "cluster/box:v1"}
services:
  halted: *box
  frozen: *box
  editor: {<<: *box, volumes: [./posts:/posts]}
  ill: {<<: *box, healthcheck: {test: "echo no database; false", interval: 1s, retries: 1}}
`

	if err := os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(file), 0o644); err != nil {
		b.t.Fatal(err)
	}

	compose := func(args ...string) {
		b.t.Helper()
		cmd := cell.command(cell.binary, append([]string{"compose", "--project-directory", dir}, args...)...)
		cmd.Env = append(cmd.Env, "LATTICE_TARGET="+brain.addr+":7443", "LATTICE_TOKEN="+brain.token(),
			"LATTICE_CA="+filepath.Join(brain.data(), "brain/ca.crt"))
		if out, err := cmd.CombinedOutput(); err != nil {
			b.t.Fatalf("ltc compose %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}

	picture := func(name string) {
		b.t.Helper()
		if dir := os.Getenv("SCREENSHOTS"); dir != "" {
			b.drawn()
			b.picture(filepath.Join(dir, "compose-"+name+".png"))
		}
	}

	shows := func(service, ofApp, ofInstance string) {
		b.t.Helper()
		b.open("/apps/" + service + ".blog")
		b.until(fmt.Sprintf("%s is %s, and its instance %s", service, ofApp, ofInstance), fmt.Sprintf(
			"document.querySelector('main .tag')?.textContent === %s && document.querySelector('tr[data-index] .tag')?.textContent === %s",
			js(ofApp), js(ofInstance)))
		picture(service + "-" + ofInstance)
	}

	compose("up", "-d")
	compose("stop", "halted")
	compose("pause", "frozen")

	shows("frozen", "paused", "paused")
	b.until("a paused container offers no terminal", "!document.querySelector('tr[data-index]').innerText.includes('Terminal')")
	shows("ill", "not ready", "unhealthy")
	b.see("no database")
	b.open("/apps/editor.blog/settings")
	b.see(filepath.Join(dir, "posts") + ":/posts")
	picture("mount")
	b.open("/cluster")
	b.until("the cells show the stopped and the paused container",
		"document.querySelector('.cellbox .inst.stopped') && document.querySelector('.cellbox .inst.paused')")
	picture("cluster")
	shows("halted", "stopped", "stopped")
	b.click("Start")
	b.see("1 of 1 instance")
	compose("down")
}

func (b *browser) createSample() {
	b.t.Helper()
	b.click("Projects")
	b.click("A container image")
	b.fill("input[name=name]", "hello")
	b.fill("input[name=image]", "lattice/hello")
	b.until("the command is shown", "document.body.innerText.includes('ltc create hello lattice/hello')")
	b.click("Create")
	began := time.Now()
	b.see("1 of 1 instance")
	b.t.Logf("from the click to running in the page: %v", time.Since(began).Round(time.Millisecond))
}

func (b *browser) followLog(brain *host) {
	b.t.Helper()
	b.click("Logs")
	b.until("the log has lines", "document.querySelector('.log .line')")
	brain.mustGet("hello."+domain, "/port")
	b.see("GET /port → 200")
	b.fill("input[aria-label='Filter lines']", "no line has this")
	b.see("0 lines")

	// A scroll event can arrive after the user has left the log.
	eval[bool](b, "!!(window.formerLog = document.querySelector('.logview > div'))")
	b.click("Overview")
	b.until("the log is gone", "!formerLog.isConnected")
	eval[bool](b, "formerLog.dispatchEvent(new Event('scroll'))")
}

func (b *browser) scaleAndKill(c2 *proc) {
	b.t.Helper()
	b.click("Scale")
	b.fill("dialog input[type=number]", "4")
	b.see("3 new instances will start")
	b.confirm()
	b.see("4 of 4 instances")
	b.click("Cluster")
	b.until("both cells have two", "[...document.querySelectorAll('.cellbox')].every((c) => c.querySelectorAll('.inst.running').length === 2)")
	began := time.Now()
	c2.kill()
	b.until("all four are seen on the other cell",
		"Math.max(...[...document.querySelectorAll('.cellbox')].map((c) => c.querySelectorAll('.inst.running').length)) === 4")
	b.t.Logf("kill of a cell to all seen elsewhere: %v", time.Since(began).Round(time.Millisecond))
}

func (b *browser) rollBack(brain *host) {
	b.t.Helper()
	brain.ltc("update", "hello", "-e", "LEVEL=a-secret-value", "-m", "96M")
	b.open("/apps/hello/revisions")
	b.see("Revision 2")
	b.see("+ Memory: 96M")
	if text := eval[string](b, "document.body.innerText"); strings.Contains(text, "a-secret-value") {
		b.t.Error("a value of the environment is shown with the revisions")
	}

	b.click("Settings")
	b.see("connect to the primary port") // worded by the brain
	b.see("••••••")
	b.click("Reveal values")
	b.see("a-secret-value")
	b.click("Revisions")
	b.click("Roll back to 1")
	b.see("goes back to revision 1")
	b.confirm()

	eventually(b.t, 60*time.Second, "the app is back", func() string {
		st := brain.status("hello")
		if st.App.Env["LEVEL"] == "" && st.App.MemoryMB == 0 {
			return ""
		}
		return fmt.Sprintf("%+v", st.App.Rollout)
	})
	b.click("Overview")
	b.see("4 of 4 instances")
}

// projects checks how the dashboard shows apps of several projects.
func (b *browser) projects(brain *host) {
	b.t.Helper()
	brain.ltc("--project", "shop", "create", "hello", "lattice/hello", "--no-routes")
	b.open("/apps")
	b.see("keeper")
	b.see("hello.shop")
	eval[bool](b, `(() => { const s = document.querySelector('select[aria-label=Project]'); `+
		`s.value = 'shop'; return s.dispatchEvent(new Event('change')); })()`)
	b.until("only that project is shown", "document.body.innerText.includes('hello.shop') && !document.body.innerText.includes('keeper')")
	b.open("/apps/hello.shop")
	b.see("1 of 1 instance")
}

func (b *browser) setQuota(brain *host) {
	b.t.Helper()
	b.open("/quotas")
	b.click("Quota of default")
	b.fill("dialog input[name=instances]", "1000")
	b.fill("dialog input[name=build_memory_mb]", "2048")
	b.seeFolded("ltc project quota default --memory none --instances 1000 --volumes none")
	b.confirm()
	b.see(" of 1000")
	b.see("Memory for each build: 2")
	brain.ltc("projects", "quota", "default", "--instances", "none", "--build-memory", "none")
}

func (b *browser) addDomain(brain *host) {
	b.t.Helper()
	b.open("/quotas")
	b.click("Domains of default")
	b.fill("dialog input[name=domains]", "example.com")
	b.seeFolded("ltc project add-domain default example.com")
	b.confirm()
	b.see("example.com")
	brain.ltc("projects", "remove-domain", "default", "example.com")
}

func (b *browser) deleteVolume(brain *host) {
	b.t.Helper()
	b.open("/apps/keeper")
	b.see("keeper/data/0")
	brain.ltc("update", "keeper", "--remove-volume", "spare")
	b.open("/volumes")
	b.see("orphan")
	b.click("Delete keeper/spare/0")
	b.fill("dialog input", "keeper/spare/0")
	b.confirm()
	b.see("keeper/spare/0 was deleted.")
	b.until("it is gone from the list", "!document.querySelector('table').innerText.includes('keeper/spare/0')")
	b.see("in use")
}

// pruneImages deletes the one image that no app needs.
func (b *browser) pruneImages(brain *host) {
	b.t.Helper()
	brain.pushBox("spare")
	b.open("/images")
	b.see("cluster/spare")
	b.see("registry.lan:5000")
	b.click("Prune")
	b.fill("dialog input[type=number]", "0")
	b.see("This would delete 0 images")
	b.run(chromedp.Click(chromedp.CSS("dialog input[type=checkbox]")))
	b.see("This would delete 1 image,")
	b.seeFolded("ltc image prune --unused 0h --pushed")
	b.confirm()
	b.see("Deleted 1 image,")
	b.until("only the image that is used is left",
		"!document.querySelector('table').innerText.includes('cluster/spare') "+
			"&& document.querySelector('table').innerText.includes('cluster/box')")
}

// terminal types into the shell of an instance.
func (b *browser) terminal(brain *host) {
	b.t.Helper()
	brain.pushBox("box")
	brain.ltc("create", "box", "cluster/box:v1", "-m", "64M", "--no-monitor", "--no-routes")
	b.open("/apps/box")
	b.click("Terminal")
	b.see("~ $")
	b.typeLine("echo $((6*7))")
	b.seeLine("42")
	b.typeLine(`echo -e '\e[38;2;1;200;3mgreen'`)
	b.until("a colour of its own", `[...document.querySelectorAll('.xterm-rows span')].some((s) => s.style.color === 'rgb(1, 200, 3)')`)
	rows := eval[int](b, termRows+".length")
	b.typeLine("(while sleep 1; do stty size; done)") // without the subshell, a Ctrl-C between two commands can get lost
	eval[bool](b, "!!(document.querySelector('.term').style.height = '340px')")
	b.until("the shell knows the new size",
		fmt.Sprintf("%[1]s.length !== %[2]d && %[1]s.some((r) => r.startsWith(%[1]s.length + ' '))", termRows, rows))
	b.run(chromedp.KeyEvent("c", chromedp.KeyModifiers(chromedp.ModifierCtrl)))
	b.typeLine("exit 3")
	b.see("The shell exited with 3")
	b.click("Reconnect")
	b.typeLine("echo $((6*8))")
	b.seeLine("48")
}

// termRows is the lines of the terminal that is shown, in the page.
const termRows = `[...document.querySelectorAll('.xterm-rows > div')].map((r) => r.textContent.replace(/\u00a0/g, ' ').trim())`

func (b *browser) typeLine(line string) {
	b.t.Helper()
	b.until("the terminal takes keys", "document.activeElement?.classList.contains('xterm-helper-textarea')")
	b.run(chromedp.KeyEvent(line + "\r"))
}

// seeLine waits until a line of the terminal is just that.
func (b *browser) seeLine(line string) {
	b.t.Helper()
	b.until(fmt.Sprintf("the terminal shows the line %q", line), termRows+".includes("+js(line)+")")
}

// pushBox pushes an image with a shell as cluster/NAME:v1.
func (h *host) pushBox(repo string) {
	h.t.Helper()
	file := filepath.Join(h.dir, repo+".tar")
	tag, err := name.NewTag(repo + ":v1")
	if err != nil {
		h.t.Fatal(err)
	}
	if err := tarball.WriteToFile(file, tag, boxImage(h.t)); err != nil {
		h.t.Fatal(err)
	}
	h.ltc("push", file)
}

// viewer logs in as somebody who may only look.
func (b *browser) viewer(brain *host) {
	b.t.Helper()
	cmd := brain.command(brain.binary, "user", "add", "vic", "--role", "viewer", "--password-stdin")
	cmd.Stdin = strings.NewReader("correct horse battery\n")

	out, err := cmd.Output()
	if err != nil {
		b.t.Fatalf("user add: %v", err)
	}

	b.click("Log out")
	b.click("Use a name and password")
	b.fill("input[autocomplete=username]", "vic")
	b.fill("input[type=password]", "correct horse battery")
	b.click("Log in")
	b.see("vic (viewer)")
	b.open("/apps/hello")
	b.see("4 of 4 instances")

	for _, words := range []string{"Scale", "Restart", "Remove", "Stop", "Replace", "Terminal", "Create an app", "Users"} {
		if eval[bool](b, fmt.Sprintf("[...document.querySelectorAll('button, a')].some((e) => e.textContent.trim() === %s)", js(words))) {
			b.t.Errorf("a viewer is offered %q", words)
		}
	}

	b.open("/volumes")
	b.see("keeper/data/0")
	b.until("a viewer is not offered to delete", "!document.querySelector('main button')")
	b.open("/images")
	b.see("cluster/box")
	b.until("a viewer is not offered to prune", "!document.querySelector('main button')")

	const scale = `fetch('/api/v1/apps/hello/instances', {method: 'PUT', headers: ` +
		`{Authorization: 'Bearer ' + localStorage.session}, body: '{"instances":1}'}).then((r) => r.status)`
	if got := eval[int](b, scale); got != 403 {
		b.t.Errorf("a viewer scales by its session: got %d, want 403", got)
	}

	token := strings.TrimSpace(string(out))
	for _, tt := range []struct {
		method, path, body string
		want               int
	}{{"GET", "/api/v1/apps/hello", "", 200}, {"PUT", "/api/v1/apps/hello/instances", `{"instances":1}`, 403},
		{"DELETE", "/api/v1/apps/hello", "", 403}, {"GET", "/api/v1/users", "", 403}} {
		if got, body, err := brain.request(tt.method, tt.path, tt.body, token); err != nil || got != tt.want {
			b.t.Errorf("%s %s as a viewer: got %d %v %s, want %d", tt.method, tt.path, got, err, body, tt.want)
		}
	}

	brain.ltc("user", "remove", "vic")
	b.until("a viewer who was removed must log in", "!!document.querySelector('.login')")
}

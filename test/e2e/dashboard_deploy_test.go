package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/tier"
)

// TestDashboardDeploys takes a project from a template through edits and a rollback to its removal, as an editor who is limited to it.
func TestDashboardDeploys(t *testing.T) {
	tier.Long(t, "dashboard")
	t.Parallel()
	l := newLab(t, "brain", "browser", "git")
	brain := l.host("brain")
	brain.up()
	brain.bring("wiki/box:v1", boxImage(t))
	b := newBrowser(l.host("browser"), "https://"+brain.addr+":7443")
	admin := brain.ltc("user", "add", "ada", "--role", "admin")

	b.logIn(admin)
	b.addWikiCatalog(l.host("git"))
	b.logIn(brain.ltc("user", "add", "eve", "--project", "wiki"))
	b.open("/projects/mail")
	b.see("Project not found")
	b.deployWikiTemplate(brain)
	b.addWikiSecret()
	b.editWikiFile(brain)
	b.changeWikiSecret(brain)
	b.editWikiDuringRollback(brain)
	b.stopAndRemoveWiki(brain)
	b.deployExampleFile(brain)
	b.rollWikiDataBack(brain)
	b.leaveDuringRemoval(brain)

	b.logIn(admin)
	b.chooseAmongSetsAndFiles(brain)
	b.open("/projects/wiki/settings")
	b.click("Change permissions: Editors")
	b.clickOn("the permission", "document.querySelectorAll('dialog [name=ports]')")
	b.confirm()
	if got := brain.ltc("projects"); !strings.Contains(got, "ports") {
		t.Errorf("the project lacks the permission:\n%s", got)
	}

	b.open("/catalog")
	b.click("Remove ours")
	b.confirm()
	b.see("No catalogue yet")
	b.mustHaveNoErrors()
}

const editorRoot = "document.querySelector('.editor')?.shadowRoot"

// replaceInEditor selects all of the editor's text with the keyboard, and pastes another.
func (b *browser) replaceInEditor(text string) {
	b.t.Helper()
	b.until("the editor has loaded", editorRoot)
	eval[bool](b, fmt.Sprintf(`(() => {
		const content = %s.querySelector('.cm-content');
		const clipboardData = new DataTransfer();
		clipboardData.setData('text/plain', %s);
		content.dispatchEvent(new KeyboardEvent('keydown', {key: 'a', ctrlKey: true}));
		return content.dispatchEvent(new ClipboardEvent('paste', {clipboardData}));
	})()`, editorRoot, js(text)))
}

func (b *browser) seeInEditor(text string) {
	b.t.Helper()
	b.until("the editor has "+text, editorRoot+"?.textContent.includes("+js(text)+")")
}

// awaitRelease waits until the page of a release says that it has succeeded.
func (b *browser) awaitRelease(number int) {
	b.t.Helper()
	b.until("the release succeeds", fmt.Sprintf(`/^Release %d.*succeeded/.test(document.querySelector('.release-head')?.textContent)`, number))
}

func (b *browser) addWikiCatalog(server *host) {
	dir := b.t.TempDir()
	url, ca, commit := server.serveRepositoryIn(dir)
	addTemplate := func(name, description string) {
		err := os.CopyFS(dir, fstest.MapFS{
			name + "/compose.yaml":  {Data: []byte("services: {web: {image: lattice/hello, environment: [KEY]}}")},
			name + "/template.toml": {Data: []byte(`config = {env = ["KEY=${password}"], domains = [{serviceName = "web", port = 8080}]}`)},
			name + "/meta.json":     {Data: []byte(`{"description": "` + description + `"}`)},
		})
		if err != nil {
			b.t.Fatal(err)
		}
		commit("Add "+name, "")
	}

	addTemplate("mail", "Sends letters.")
	b.open("/catalog")
	b.click("Add a catalogue")
	b.paste("dialog input", "ours")
	b.paste("dialog input[type=url]", url)
	b.clickOn("the credentials", "document.querySelectorAll('dialog summary')")
	b.paste("dialog textarea", ca)
	b.confirm()
	b.see("Sends letters.")

	addTemplate("wiki", strings.Repeat("Pages that everybody can edit. ", 8))
	b.click("Update ours")
	b.confirm()
	b.see("Pages that")
	b.review("catalog")
}

func (b *browser) deployWikiTemplate(brain *host) {
	b.open("/catalog")
	b.fill("input[type=search]", "pages")
	b.until("one template is left", `document.querySelectorAll('.templates li').length === 1`)
	b.clickOn("the template", "document.querySelectorAll('.templates a')")
	b.click("Show the plan")
	b.see("web.wiki")
	b.review("template")
	b.clickOn("Deploy", "document.querySelectorAll('form .primary')")
	b.awaitRelease(1)

	b.click("Variables")
	b.click("Show values")
	b.see(brain.status("web.wiki").App.Env["KEY"])
}

func (b *browser) addWikiSecret() {
	b.click("Add a secret")
	b.paste("dialog input", "token")
	b.paste("dialog textarea", "first")
	b.confirm()
	b.review("project-variables")
}

const editedWikiFile = `services:
  web:
    image: lattice/hello
    environment: {LEVEL: debug}
  db:
    image: cluster/wiki/box:v1
    init: true
    volumes: [data:/data]
    secrets: [token]
volumes: {data: {}}
secrets: {token: {external: true}}
`

func (b *browser) editWikiFile(brain *host) {
	b.click("Releases")
	b.click("Edit the file")
	b.seeInEditor("lattice/hello")
	for _, mistake := range []string{"init: a: b", "ports: 80", "innit: true"} {
		b.replaceInEditor(strings.Replace(editedWikiFile, "init: true", mistake, 1))
		b.click("Show the plan")
		b.until("the line is marked", editorRoot+".querySelector('.cm-line:has(.cm-lintRange)')?.textContent.trim() === "+js(mistake))
	}
	b.review("editor")

	b.click("wiki")
	b.click("Releases")
	b.click("Edit the file")
	b.seeInEditor("innit")
	b.replaceInEditor(editedWikiFile)
	b.click("Show the plan")
	b.click("Apply")
	b.awaitRelease(2)
	b.see("+ Env LEVEL")
	b.see("+    environment: {LEVEL: debug}")
	b.review("release-changes")
	brain.ltc("exec", "db.wiki", "--", "sh", "-c", "cat /run/secrets/token >/data/note")
}

func (b *browser) changeWikiSecret(brain *host) {
	b.click("Variables")
	b.click("Change the secret token")
	b.paste("dialog textarea", "zwölf")
	b.confirm()
	brain.awaitWikiFile("/run/secrets/token", "zwölf")
}

// awaitWikiFile waits until a file of the service db has some content.
func (h *host) awaitWikiFile(path, want string) {
	h.t.Helper()
	eventually(h.t, time.Minute, path+" has "+want, func() string {
		got, err := h.command(h.binary, "exec", "db.wiki", "--", "cat", path).Output()
		if string(got) != want {
			return fmt.Sprintf("got %q, %v", got, err)
		}
		return ""
	})
}

// editWikiDuringRollback removes a service from the file and brings it back, while an edit of the release in between is open.
func (b *browser) editWikiDuringRollback(brain *host) {
	withoutDB, _, _ := strings.Cut(editedWikiFile, "  db:")
	b.click("Releases")
	b.click("Edit the file")
	b.replaceInEditor(withoutDB)
	b.click("Show the plan")
	b.see("Its volumes are kept.")
	b.click("Apply")
	b.awaitRelease(3)
	brain.expectWikiContents(1, 1)
	outdated := query[[]app.Release](brain, "/deploys?project=wiki")[0]

	b.click("Releases")
	b.click("Edit the file")
	b.replaceInEditor(withoutDB + "# mine\n")
	b.click("wiki")
	b.click("Releases")
	b.click("Roll back to release 2")
	b.until("the plan is shown", `/create\s*db.wiki/.test(document.querySelector('dialog')?.textContent)`)
	b.see("release 2 again, and its data stays as it is.")
	b.review("rollback")
	b.confirm()
	b.awaitRelease(4)
	brain.awaitWikiFile("/data/note", "first")

	status := eval[int](b, `import('/assets/api.js').then((api) => api.call('POST', '/deploys/`+outdated.ID+
		`/edit', {files: {'compose.yaml': ''}})).then(() => 0, (err) => err.status)`)
	if status != http.StatusConflict {
		b.t.Errorf("an edit of an outdated release got the status %d, want a conflict", status)
	}

	b.click("Releases")
	b.click("Edit the file")
	b.see("+  db:")
	b.click("Continue with my version")
	b.seeInEditor("# mine")
	b.click("Discard my changes")
	b.seeInEditor("db:")
}

func (h *host) expectWikiContents(apps, volumes int) {
	h.t.Helper()
	if got := query[api.ProjectContents](h, "/projects/wiki/contents"); len(got.Apps) != apps || len(got.Volumes) != volumes {
		h.t.Fatalf("the project has %+v, want %d apps and %d volumes", got, apps, volumes)
	}
}

func (b *browser) stopAndRemoveWiki(brain *host) {
	b.open("/projects/wiki/settings")
	b.click("Stop project")
	b.confirm()
	if !brain.status("db.wiki").App.Stopped || !brain.status("web.wiki").App.Stopped {
		b.t.Error("a service wasn't stopped")
	}
	b.review("project-settings")
	b.click("Start project")
	b.confirm()
	brain.awaitWikiFile("/data/note", "first")

	b.click("Remove project")
	b.paste("dialog input", "wik")
	b.clickOn("Remove", dialogButton)
	b.see("The name doesn't match.")
	brain.expectWikiContents(2, 1)
	b.paste("dialog input", "wiki")
	b.confirm()
	brain.expectWikiContents(0, 1)

	b.open("/projects/wiki/variables")
	b.click("Remove the secret token")
	b.confirm()
	b.see("No secrets")
	b.click("Edit variables")
	b.click("Remove KEY")
	b.confirm()
	b.see("No variables")

	b.click("Settings")
	b.click("Remove project")
	b.paste("dialog input", "wiki")
	b.clickOn("the option to delete the data", "document.querySelectorAll('dialog [type=checkbox]')")
	b.confirm()
	brain.expectWikiContents(0, 0)
}

func (b *browser) deployExampleFile(brain *host) {
	b.open("/deploy")
	b.click("Use an example")
	b.click("Show the plan")
	b.click("Apply")
	b.awaitRelease(5)
	b.see("web-wiki.")
	brain.expectWikiContents(1, 0)

	b.open("/deploy")
	b.see("Open a file")
	eval[bool](b, `(() => {
		const picker = document.querySelector('[type=file]');
		const chosen = new DataTransfer();
		chosen.items.add(new File(['# from the disk'], 'compose.yaml'));
		picker.files = chosen.files;
		return picker.dispatchEvent(new Event('change'));
	})()`)
	b.seeInEditor("# from the disk")
}

// wikiWithSnapshots has a service that takes its whole grace period to stop.
const wikiWithSnapshots = `services:
  db:
    image: cluster/wiki/box:v1
    user: root
    command: [sleep, "9999"]
    stop_grace_period: 2s
    volumes: [data:/data]
volumes: {data: {x-lattice: {snapshots: true}}}
`

// rollWikiDataBack restores the data from before a release, and then from before a failed update.
func (b *browser) rollWikiDataBack(brain *host) {
	deployAndWrite := func(number int, file, note string) {
		b.open("/projects/wiki/deploys")
		b.click("Edit the file")
		b.replaceInEditor(file)
		b.click("Show the plan")
		b.click("Apply")
		b.awaitRelease(number)
		brain.ltc("exec", "db.wiki", "--", "sh", "-c", "printf "+note+" >/data/note")
	}
	deployAndWrite(6, wikiWithSnapshots, "old")
	deployAndWrite(7, strings.Replace(wikiWithSnapshots, "9999", "8888", 1), "new")

	// A dialog that was left open since an earlier failure must not undo this release.
	eval[bool](b, `import('/assets/remedies.js').then((m) => !m.remedyFor('ltc rollback db.wiki --restore-data').open())`)
	dataTour{b, brain}.mustBeRefused("no longer waits")
	b.click("Cancel")
	brain.awaitWikiFile("/data/note", "new")

	b.click("Releases")
	b.click("Roll back to release 6")
	dataTour{b, brain}.toggle("restoreData")
	b.see("The data goes back to before release 7")
	b.review("rollback-with-data")
	b.confirm()
	b.awaitRelease(8)
	brain.awaitWikiFile("/data/note", "old")

	brain.ltc("update", "db.wiki", "--no-wait", "--", "sh", "-c", "printf half >/data/note; exit 1")
	b.open("/apps/db.wiki")
	b.click("Roll back with the data")
	b.confirm()
	brain.awaitWikiFile("/data/note", "old")
}

func (b *browser) leaveDuringRemoval(brain *host) {
	b.open("/projects/wiki/settings")
	b.click("Remove project")
	b.paste("dialog input", "wiki")
	b.clickOn("Remove", dialogButton)
	eventually(b.t, time.Minute, "the removal has begun", func() string {
		isWanted := func(s app.Status) bool { return s.App.Image != "" && !s.App.Stopped }
		return either(!slices.ContainsFunc(query[[]app.Status](brain, "/apps"), isWanted), "the service hasn't been stopped")
	})

	b.open("/")
	eventually(b.t, time.Minute, "only the volume is left", func() string {
		left := query[api.ProjectContents](brain, "/projects/wiki/contents")
		return either(len(left.Apps) == 0 && len(left.Volumes) == 1, fmt.Sprint(left))
	})
}

// chooseAmongSetsAndFiles uses the menus that the deploy page has for a project with two sets of apps, of two files each.
func (b *browser) chooseAmongSetsAndFiles(brain *host) {
	sets := []string{"front", "back"}
	for _, set := range sets {
		first := brain.write(set+"/a.yaml", "{name: "+set+"-a, image: lattice/hello, instances: 0}")
		brain.write(set+"/b.yaml", "{name: "+set+"-b, image: lattice/hello, instances: 0}")
		brain.ltc("apply", "--project", "wiki", "--file", filepath.Dir(first))
	}

	b.open("/projects/wiki/deploys")
	b.click("Edit the file")
	for _, set := range sets {
		b.pickByName("set", set)
		b.seeInEditor(set + "-")
		for _, file := range []string{"a", "b"} {
			b.pickByName("file", file+".yaml")
			b.seeInEditor(set + "-" + file)
		}
	}
}

package e2e

import (
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/tier"
)

// TestDashboardNewProjects starts projects from an image and from source code, and uses their buttons, as an editor.
func TestDashboardNewProjects(t *testing.T) {
	tier.Long(t, "dashboard")
	t.Parallel()
	l := newLab(t, "brain", "browser")
	brain := l.host("brain")
	brain.up()
	brain.bring("site/box:v1", boxImage(t))
	d := dataTour{newBrowser(l.host("browser"), "https://"+brain.addr+":7443"), brain}

	d.logIn(brain.ltc("user", "add", "eve", "--project", "site", "--project", "blog"))
	d.startWithAnImage()
	d.deployFromSource()
	d.pasteVariables()
	d.runAJob()
	d.rollBackToTheFirstCommit()

	d.open("/volumes")
	d.click("Restore a backup")
	d.click("Go to Backups")
	d.until("the link has closed the dialog", "location.pathname === '/backups' && !document.querySelector('dialog[open]')")
	d.mustHaveNoErrors()
}

func (d dataTour) startWithAnImage() {
	d.open("/projects/blog/forks")
	d.click("Deploy something to fork")

	d.open("/")
	d.click("New project")
	d.paste("[name=project]", "blog")
	d.click("Show the plan")
	d.see("Paste a Compose file first")
	d.review("new-project")

	d.click("Image")
	d.paste("[name=name]", "web")
	d.paste("[name=image]", "lattice/hello")
	d.click("Paste a .env file")
	d.paste("[name=env-file]", "TITLE='My blog'")
	d.click("Add these variables")
	d.see("Filled in 1 variable.")
	d.until("the form keeps the focus", "document.activeElement.closest('form')")
	d.review("new-project-image")
	d.click("Create")
	d.see("1 service, 1 instance running")
	if got := d.brain.status("web.blog").App.Env["TITLE"]; got != "My blog" {
		d.t.Errorf("the new app has the title %q", got)
	}
}

func (d dataTour) deployFromSource() {
	dir := d.brain.folder("site", map[string]string{
		"index.html": "one",
		"Dockerfile": "FROM cluster/site/box:v1\nCOPY index.html /www/\nEXPOSE 8080\nCMD exec /bin/busybox httpd -f -p 8080 -h /www\n",
	})
	d.brain.script(dir, `git init -q; git add .; git -c user.name=Eve -c user.email=eve@example.com commit -qm 'Add a front page'`)
	commit := strings.TrimSpace(d.brain.script(dir, "git rev-parse --short=7 HEAD"))
	d.brain.script(dir, "ltc deploy")

	d.open("/projects/site")
	d.see("Release 1 (" + commit + ")")
	d.click("Deploy")
	d.see("This release was built from source code")
	d.until("no button is disabled", "!document.querySelector('main button:disabled')")
	d.review("deploy-built")

	command := eval[string](d.browser, "document.querySelector('main .cmd').textContent")
	d.brain.script(dir, "printf two >index.html; "+command)
	d.click("Connect a repository")
	d.see("Directory or file")

	d.open("/projects/site/deploys")
	d.see("Release 1: " + commit + " Add a front page")
	d.see("Release 2: " + commit + " Add a front page (with uncommitted changes)")
	d.review("releases-with-commits")
	if eval[bool](d.browser, "document.body.innerText.includes('Edit the file')") {
		d.t.Error("the page offers to edit a file that the project doesn't have")
	}
	has(d.t, d.brain.ltc("releases", "--project", "site"), commit+" Add a front page")
}

func (d dataTour) pasteVariables() {
	const file = "# Mail\nexport HOST=mail.example.com\nURL=\"smtp://${HOST}\" # no TLS\nKEY=\"one\ntwo\"\nPRICE=5$USD\n"
	d.open("/projects/site/variables")
	d.click("Add variables")
	d.click("Paste a .env file")
	d.enter("env-file", `KEY="open`)
	d.until("the text keeps the form from being saved", "!document.querySelector('dialog form').checkValidity()")
	d.click("Add these variables")
	d.until("the mistake is shown", "document.querySelector('dialog [role=alert]')")

	eval[bool](d.browser, `(() => {
		const clipboardData = new DataTransfer();
		clipboardData.setData('text/plain', `+js(file)+`);
		return document.querySelector('dialog .variable input').dispatchEvent(new ClipboardEvent('paste', {clipboardData}));
	})()`)
	d.see("Filled in 4 variables.")
	d.see("no value for USD")
	d.review("pasted-variables")
	d.confirm()
	d.awaitRelease(3)
	d.see("change HOST, KEY, PRICE, URL (with uncommitted changes)") // it has the code of release 2
	if env := d.brain.status("site.site").App.Env; env["URL"] != "smtp://mail.example.com" || env["KEY"] != "one\ntwo" {
		d.t.Errorf("the app has the variables %q", env)
	}
}

func (d dataTour) runAJob() {
	d.brain.ltc("schedule", "add", "digest", leapDay, "--as", "site.site", "--", "/bin/busybox", "sh", "-c", "echo sent by $HOST")
	d.brain.ltc("schedule", "add", "other.blog", leapDay, "lattice/hello")
	before := query[app.Schedule](d.brain, "/schedules/digest.site")

	d.open("/projects/site")
	d.click("Run now: digest.site")
	d.review("run-now")
	d.confirm()
	d.see("sent by mail.example.com")
	has(d.t, d.brain.ltc("schedule", "run", "digest.site"), "sent by mail.example.com")

	d.open("/projects/site")
	d.until("only the project's schedule is listed, with both runs", `((rows) => rows.length === 1 &&
		rows[0].querySelectorAll('a.ok').length === 2)(document.querySelectorAll('[aria-label=Schedules] tbody tr'))`)
	d.review("project-with-schedules")
	if after := query[app.Schedule](d.brain, "/schedules/digest.site"); !after.NextAt.Equal(before.NextAt) {
		d.t.Errorf("the next run has moved from %v to %v", before.NextAt, after.NextAt)
	}
}

func (d dataTour) rollBackToTheFirstCommit() {
	d.click("Releases")
	d.click("Roll back to release 1")
	d.see("release 1 again, and its data stays as it is.")
	d.until("the dialog is short", "document.querySelector('dialog').innerText.length < 200")
	d.review("rollback-built")
	d.seeFolded("ltc rollback --project site 1")
	d.review("rollback-built-details")
	d.confirm()
	d.awaitRelease(4)
	if got := d.brain.mustGet("site."+domain, "/"); got != "one" {
		d.t.Errorf("after the rollback, the site answers %q", got)
	}
}

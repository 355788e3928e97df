package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/app/appdiff"
	testlab "lattice/test/lab"
	"lattice/test/tier"
)

// TestDashboardApps changes settings, domains and a database in a browser, as an editor of one project where that role is enough.
func TestDashboardApps(t *testing.T) {
	tier.Long(t, "dashboard")
	t.Parallel()
	l := newLab(t, "brain", "browser")
	brain := l.host("brain")
	brain.up()
	editor := brain.ltc("user", "add", "eve", "--project", "shop")
	b := newBrowser(l.host("browser"), "https://"+brain.addr+":7443")

	b.logIn(editor)
	b.createFromForm(brain)
	b.editAppSettings(brain)
	b.manageDatabase(brain)
	b.manageDomains(brain, editor)
	b.setProjectSleep(brain)

	b.logIn(brain.ltc("user", "add", "vic", "--role", "viewer", "--project", "shop"))
	for path, text := range map[string]string{"/apps/web.shop/settings": "Memory", "/projects/shop/domains": "web-shop."} {
		b.open(path)
		b.see(text)
		b.until("a viewer is offered no changes", `!document.querySelector('main button, main input')`)
	}

	b.logIn(brain.token())
	b.setClusterDomain(brain)
	b.mustHaveNoErrors()
}

// seeFieldError waits for an error in the description of an input.
func (b *browser) seeFieldError(name, text string) {
	b.t.Helper()
	b.until(name+" has an error", fmt.Sprintf(`document.getElementById(document.querySelector('[name=%s][aria-invalid=true]:read-write')
		.getAttribute('aria-describedby')).innerText.includes(%s)`, name, js(text)))
}

// pickByName chooses a value in the select element with a name.
func (b *browser) pickByName(name, value string) {
	b.t.Helper()
	b.until(name+" offers "+value, fmt.Sprintf(`((select) => {
		select.value = %[2]s;
		return select.value === %[2]s && select.dispatchEvent(new Event('change'));
	})(document.querySelector('select[name=%[1]s]'))`, name, js(value)))
}

func (b *browser) createFromForm(brain *host) {
	b.open("/create")
	b.paste("[name=name]", "Api")
	b.paste("[name=image]", "lattice/hello")
	b.paste("[name=memory-mb]", "64M")
	b.click("Create")
	b.seeFieldError("name", "upper-case")

	b.paste("[name=name]", "api")
	b.see("ltc create api.shop lattice/hello --memory-mb 64M")
	b.review("create-form")
	b.click("Create")
	b.see("1 of 1 instance")
	has(b.t, brain.ltc("status", "api.shop"), "64M")
}

func (b *browser) editAppSettings(brain *host) {
	file := brain.write("compose.yaml", "name: shop\nservices: {web: {image: lattice/hello, ports: ['8080:8080']}}")
	brain.ltc("compose", "-f", file, "up", "-d")

	b.open("/apps/web.shop/settings")
	b.paste("[name=memory-mb]", "1M")
	b.paste("[name=instances]", "2")
	b.paste("[name=cpu-limit]", "1.5")
	b.paste("[name=sleep-after]", "2h")
	b.click("Save changes")
	b.seeFieldError("memory-mb", "at least 16")

	brain.ltc("update", "web.shop", "--sleep-after", "3h", "--stop-grace", "7s")
	b.paste("[name=memory-mb]", "96M")
	b.click("Save changes")
	b.seeFieldError("sleep-after", `changed this to "3h"`)
	b.until("an untouched field follows the app", `document.querySelector('[name=stop-grace]').value === '7s'`)
	b.click("Use my value")
	command := "ltc update web.shop --instances 2 --memory-mb 96M --cpu-limit 1.5 --sleep-after 2h"
	b.see(command)
	b.review("app-settings")
	b.click("Save changes")
	b.see("2 of 2 instances")

	has(b.t, brain.ltc(strings.Fields(command)[1:]...), "Nothing to change")
	brain.ltc("compose", "-f", file, "up", "-d")
	has(b.t, fmt.Sprint(appdiff.ByHand(brain.status("web.shop").App)), "96M", "7s")
}

func (b *browser) manageDatabase(brain *host) {
	image, err := testlab.DatabaseImage("/usr/bin/redis-server")
	if err != nil {
		b.t.Fatal(err)
	}
	brain.bring("shop/redis:8", image)
	brain.bring("shop/redis:9", image)
	awaitVersion := func(version string) {
		b.t.Helper()
		b.until("version "+version+" is ready", `document.querySelector('.database:not([aria-busy=true]) header').innerText
			.match(/ready[^]*redis:`+version+`/)`)
	}

	b.open("/projects/shop")
	b.click("Add a database")
	b.click("Cancel")
	b.open("/deploy")
	b.click("Database")
	b.review("new-project-database")
	b.pickByName("template", "redis")
	b.paste("#database-image", "cluster/shop/redis:8")
	b.confirm()
	awaitVersion("8")
	b.see("2 services, 1 database")
	brain.ltc("service", "shell", "db.shop", "--", "SET", "word", "kept")

	b.click("Bind an app")
	b.paste("#database-client", "api")
	b.confirm()
	has(b.t, brain.ltc("service", "show", "db.shop"), "api.shop")
	b.click("Connect")
	b.click("Show the URL")
	b.see(strings.Trim(string(query[app.Service](brain, "/services/db.shop").Credentials["uri"]), `"`))
	b.review("database")

	b.open("/apps/api.shop/settings")
	b.click("Change variables")
	b.click("Add a variable")
	b.paste("dialog[open] .variable input", "REDIS_URL")
	b.clickOn("Save", dialogButton)
	b.see("REDIS_URL replaces the URL that api.shop gets from db.shop")

	b.open("/projects/shop")
	b.click("Unbind api")
	b.confirm()

	b.click("Upgrade")
	b.paste("#database-image", "cluster/shop/redis:9")
	b.confirm()
	awaitVersion("9")
	has(b.t, brain.ltc("service", "shell", "db.shop", "--", "GET", "word"), "kept")
	b.click("Roll back db")
	b.confirm()
	awaitVersion("8")

	b.click("Remove db")
	b.confirm()
	b.see("No databases")
	has(b.t, brain.ltc("volume", "list", "--project", "shop"), "/data")
}

func (b *browser) manageDomains(brain *host, editor string) {
	const name = "www.example.com"
	add := func() {
		b.open("/projects/shop/domains")
		b.click("Add a domain")
		b.pickByName("service", "web.shop")
		b.paste("dialog[open] input", name)
	}
	awaitStatus := func(want int) {
		eventually(b.t, time.Minute, "the router knows the change", func() string {
			got, _, err := brain.get(name, "/")
			return either(got == want, fmt.Sprint(got, err))
		})
	}

	add()
	b.clickOn("Add", dialogButton)
	b.see("is not in a domain of the project")

	b.logIn(brain.token())
	b.open("/projects/shop/domains")
	b.click("Allow a domain")
	b.paste("dialog[open] input", "example.com")
	b.confirm()

	b.logIn(editor)
	add()
	b.confirm()
	awaitStatus(200)
	b.until("the record is shown", `document.querySelector('[aria-label="DNS records"]').innerText.includes(`+js(brain.addr)+`)`)
	b.click("Redirect " + name)
	b.confirm()
	b.see("Redirects to web-shop.")
	b.review("project-domains")
	b.click("Stop redirecting " + name)
	b.confirm()
	b.until("the redirect is gone", `!document.querySelector('main').innerText.includes('Redirects to')`)
	b.click("Remove " + name)
	b.confirm()
	awaitStatus(404)
}

func (b *browser) setProjectSleep(brain *host) {
	b.open("/projects/shop/settings")
	b.click("Change sleep")
	b.paste("dialog[open] input", "45m")
	b.pickByName("mode", "stop")
	b.confirm()

	projects := query[[]app.Project](brain, "/projects")
	isSet := func(p app.Project) bool {
		return p.SleepAfter == app.Duration(45*time.Minute) && p.SleepMode == app.SleepStop
	}
	if !slices.ContainsFunc(projects, isSet) {
		b.t.Errorf("no project has the sleep settings: %+v", projects)
	}
}

func (b *browser) setClusterDomain(brain *host) {
	b.open("/routes")
	b.click("Change the domain")
	b.paste("dialog[open] input", "apps.example.org")
	b.confirm()
	b.see("web-shop.apps.example.org")

	b.click("Set up HTTPS")
	b.pickByName("authority", "other")
	b.paste("dialog[open] [type=url]", "https://acme.invalid/directory")
	b.paste("dialog[open] [type=email]", "eve@example.org")
	b.confirm()
	b.review("cluster-domains")

	b.click("Change proxies")
	b.paste("dialog[open] input", "localhost, 192.0.2.7")
	b.confirm()
	b.see("localhost, 192.0.2.7")
	has(b.t, fmt.Sprint(query[api.Settings](brain, "/settings")), "apps.example.org", "acme.invalid", "eve@example.org", "192.0.2.7")
}

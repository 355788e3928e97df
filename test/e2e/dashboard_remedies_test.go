package e2e

import (
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/tier"
)

// TestDashboardOffersRemedies has a rollback meet a deploy that hangs, and cancels the deploy with the error's button.
func TestDashboardOffersRemedies(t *testing.T) {
	tier.Long(t, "dashboard")
	t.Parallel()
	l := newLab(t, "brain", "browser")
	brain := l.host("brain")
	brain.up()
	brain.bring("shop/box:v1", boxImage(t))

	file := func(version, migration string) string {
		return brain.write("shop/compose.yaml", `services:
  migrate: {image: cluster/shop/box:v1, command: [sh, -c, "`+migration+`"]}
  web:
    image: lattice/hello
    environment: {VERSION: "`+version+`"}
    depends_on: {migrate: {condition: service_completed_successfully}}
`)
	}
	brain.ltc("compose", "-f", file("1", "true"), "up", "-d")
	brain.ltc("compose", "-f", file("2", "true"), "up", "-d")

	b := newBrowser(l.host("browser"), "https://"+brain.addr+":7443")
	b.logIn(brain.token())

	defer brain.start("compose", "-f", file("3", "sleep 600"), "up", "-d").kill()
	awaitThirdRelease := func(state app.OperationState) {
		eventually(t, long, "the third release is "+string(state), func() string {
			matches := func(o app.Operation) bool { return o.Release == 3 && o.State == state }
			if !slices.ContainsFunc(query[[]app.Operation](brain, "/operations"), matches) {
				return "it isn't"
			}
			return ""
		})
	}
	awaitThirdRelease(app.OperationRunning)

	_, _, printed := brain.lattice("rollback", "--project", "shop", "1", "--yes")
	if !strings.Contains(printed, "\nhint: '") || !strings.Contains(printed, " operation cancel ") {
		t.Errorf("ltc has printed %q", printed)
	}

	b.open("/projects/shop/deploys")
	b.click("Roll back to release 1")
	b.see("has to end first")
	b.looks("remedies")
	b.clickOn("the link in the dialog", "document.querySelectorAll('dialog[open] a')")
	b.until("the link has closed the dialog", "location.pathname === '/operations' && !document.querySelector('dialog[open]')")

	b.open("/projects/shop/deploys")
	b.click("Roll back to release 1")
	b.click("Cancel the operation")
	b.see("undoes what it can")
	awaitThirdRelease(app.OperationRunning) // nothing happens without a confirmation
	b.confirm()
	awaitThirdRelease(app.OperationCancelled)
	b.mustHaveNoErrors()
}

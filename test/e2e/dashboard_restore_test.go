package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"lattice/app"
	"lattice/test/tier"
)

// A restoreTour takes the database db.postgres back in time, in a browser whose zone is India's.
type restoreTour struct {
	dataTour
	user rewinder
}

var india = time.FixedZone("", 330*60)

// TestDashboardRestore restores a real PostgreSQL database to the second before a release, as an editor of its project.
func TestDashboardRestore(t *testing.T) {
	tier.Long(t, "dashboard")
	t.Parallel()
	l := newLab(t, "brain", "browser")
	brain := l.host("brain")
	brain.up()
	u := newRewinder(t, brain)
	u.create()
	u.add("db", "good")
	u.mark()
	u.mark()

	const file = "name: postgres\nservices: {web: {image: lattice/hello}}\n"
	if err := os.WriteFile(filepath.Join(u.folder, "compose.yaml"), []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	u.sh("ltc deploy")
	u.add("db", "mistake")
	releases := query[[]app.Release](brain, "/deploys?project=postgres")
	beforeRelease := releases[0].CreatedAt.Add(-time.Second).In(india).Format(time.DateTime)
	has(t, u.sh("ltc doctor || true"), "point-in-time recovery: db.postgres can be restored from ")

	r := restoreTour{dataTour{newBrowser(l.host("browser"), "https://"+brain.addr+":7443"), brain}, u}
	r.logIn(brain.ltc("user", "add", "eve", "--project", "postgres"))
	r.readTimes()
	r.setZone("Asia/Kolkata")
	r.open("/projects/postgres")
	r.see("has point-in-time recovery, but no backup")
	r.see("The archive takes")
	r.restoreBeside(beforeRelease)
	r.restoreInPlace(beforeRelease)
	r.crossTheGap()
	r.forkAt(beforeRelease)

	r.open("/projects/postgres")
	r.click("Turn off recovery for db")
	r.see("history is deleted permanently")
	r.confirm()
	r.see("Point-in-time recovery is off.")
	has(t, u.sh("ltc doctor || true"), "ltc database recovery db.postgres on")
	r.click("Turn on recovery for db")
	r.confirm()
	u.awaitWindow()

	r.logIn(brain.ltc("user", "add", "vic", "--role", "viewer", "--project", "postgres"))
	r.open("/projects/postgres")
	r.see("Restorable from")
	r.until("a viewer is offered no changes", "!document.querySelector('.database button')")
	r.mustHaveNoErrors()
}

func (r restoreTour) setZone(name string) {
	r.run(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: name})
		return err
	}))
}

// readTimes checks the field's parser in a zone that has summer time.
func (r restoreTour) readTimes() {
	r.setZone("America/St_Johns")
	for text, want := range map[string]string{
		"2027-01-05 14:01":          "2027-01-05T14:01:00-03:30",
		" 2027-07-05T14:01:30 ":     "2027-07-05T14:01:30-02:30",
		"2027-01-05T14:01:30Z":      "2027-01-05T10:31:30-03:30",
		"2026-11-01 01:30:00-03:30": "2026-11-01T01:30:00-03:30", // for the second time that night
		"2027-03-14 02:30":          "",                          // the clocks skip it
		"2027-02-30 10:00":          "",
		"2027-02-30 10:00Z":         "",
		"2027-01-05 25:00":          "",
		"2027-01-05":                "",
	} {
		const read = `import('/assets/moments.js').then((m) => [m.parseTime(%s)].map((at) => at === undefined ? '' : m.rfc3339(at))[0])`
		if got := eval[string](r.browser, fmt.Sprintf(read, js(text))); got != want {
			r.t.Errorf("%q was read as %q, want %q", text, got, want)
		}
	}
}

func (r restoreTour) mustHaveTime(want string) {
	r.t.Helper()
	r.until("the field and the timeline have "+want, fmt.Sprintf(`document.querySelector('dialog [name=at]').value === %s &&
		document.querySelector('.timeline input').valueAsNumber * 1000 === new Date(%[1]s).getTime()`, js(want)))
}

func (r restoreTour) mustRefuseTime(words string) {
	r.t.Helper()
	r.see(words)
	r.until("the dialog's button is disabled", dialogButton+"[0].disabled")
}

// awaitOutcome waits longer than see, because a restore starts a server twice.
func (r restoreTour) awaitOutcome(words string) {
	r.t.Helper()
	const log = "document.querySelector('.database [role=log]')?.innerText ?? ''"
	eventually(r.t, 5*time.Minute, "the restore ends", func() string {
		text := eval[string](r.browser, log)
		return either(text != "" && !strings.Contains(text, "If you leave"), text)
	})
	has(r.t, eval[string](r.browser, log), words)
}

func (r restoreTour) restoreBeside(at string) {
	r.click("Restore db")
	r.see("UTC+05:30")
	r.enter("at", "yesterday")
	r.mustRefuseTime("Write it like")
	r.enter("at", "2020-01-05 14:01")
	r.mustRefuseTime("The nearest time that works is")
	first := r.user.recovery().Windows[0].From.In(india)
	r.click(first.Format(time.DateTime))
	r.mustHaveTime(first.Format(time.DateTime))
	r.run(chromedp.SendKeys(chromedp.CSS(".timeline input"), kb.ArrowRight))
	r.mustHaveTime(first.Add(time.Second).Format(time.DateTime))

	r.clickOn("the release's mark", "document.querySelectorAll('.timeline .release')")
	r.mustHaveTime(at)
	r.enter("as", "db")
	r.mustBeRefused("choose another name")
	r.enter("as", "rescue")
	r.confirm()
	r.awaitOutcome("rescue has the data of db as of " + at)
	r.user.expectIn("rescue", "good")
	r.user.expectIn("db", "good mistake")
	r.user.sh("ltc service remove rescue --delete-data --yes")
}

func (r restoreTour) restoreInPlace(at string) {
	r.open("/projects/postgres")
	r.click("Restore db")
	r.until("a release can be chosen", `Object.assign(document.querySelector('dialog [name=release]'), {selectedIndex: 1}).
		dispatchEvent(new Event('change'))`)
	r.mustHaveTime(at)
	r.clickOn("in place", "document.querySelectorAll('dialog [value=in-place]')")
	r.see("its current data is kept")
	r.confirm()
	r.awaitOutcome("db has its data as of " + at)
	r.user.expectIn("db", "good")
}

// crossTheGap looks at the time that the restore in place has taken.
func (r restoreTour) crossTheGap() {
	r.user.awaitWindow()
	r.see("to now (")
	r.see("except in 1 gap")
	r.review("database-recovery")

	windows := r.user.recovery().Windows
	r.click("Restore db")
	r.enter("at", windows[0].Until.Add(time.Second).Format(time.RFC3339))
	r.mustRefuseTime("The nearest times that work are")
	r.until("the timeline has two windows", "document.querySelectorAll('.timeline .windows i').length === 2")
	r.review("database-restore")

	after := windows[1].From.In(india).Format(time.DateTime)
	r.click(after)
	r.mustHaveTime(after)
}

func (r restoreTour) forkAt(at string) {
	r.open("/projects/postgres/forks")
	r.click("Fork this project")
	r.pick("data", "at")
	r.enter("at", at)
	r.review("fork-at")
	r.confirm()
	eventually(r.t, 5*time.Minute, "the fork has the data of "+at, func() string {
		_, out, errs := r.brain.lattice("service", "shell", "db.staging-postgres", "--", "-qAtc", r.user.engine.read)
		return either(strings.TrimSpace(out) == "good", out+errs)
	})
}

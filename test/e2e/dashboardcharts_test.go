package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/tier"
)

// TestDashboardLooksAfter has what somebody does who finds that something is wrong: charts, alerts, and restoring data.
func TestDashboardLooksAfter(t *testing.T) {
	tier.Long(t, "dashboard")
	t.Parallel()
	backups := t.TempDir() // before the lab, so that it's removed after the brain has stopped
	l := newLab(t, "brain")
	h := l.host("brain")
	up := h.up("--volume-backups", backups)
	h.pushBox("box")
	h.ltc("volumes", "set", "--cluster", "--snapshots", "on")
	h.ltc("create", "db", "cluster/box:v1", "--no-routes", "--no-check", "--user", "root", "-v", "data:/data", "--stop-grace", "1s",
		"--", "sleep", "9999")
	h.ltc("update", "db", "-e", "LEVEL=debug")
	b := newBrowser(l.addHost("browser", "10.99.0.9"), "https://"+h.addr+":7443")
	b.open("/")
	b.fill("input[type=password]", h.token())
	b.click("Log in")
	b.see("Cluster")

	h.lattice("run", "cluster/box:v1", "--name", "report", "--", "false")
	b.restoreData(h)
	b.alerts(h)
	b.charts(h)
	b.mustHaveNoErrors()

	// Before the restart, because a brain that has just started holds alerts back.
	_, metrics, err := h.request("GET", "/api/v1/metrics", "", h.token())
	has(t, fmt.Sprint(metrics, err), `lattice_app_revision{app="db",project="default"} 2`, "lattice_router_routes",
		"lattice_brains_have_leader 1", `lattice_alert_open{id="task/report"`)

	before := query[api.MetricsSeries](h, "/history?app=db")
	up.stop()
	h.up("--volume-backups", backups)
	if after := query[api.MetricsSeries](h, "/history?app=db"); len(after.Points) < len(before.Points) ||
		*after.Points[0] != *before.Points[0] || !slices.Equal(after.Deploys, before.Deploys) {
		t.Errorf("after a restart the charts have %+v, and before %+v", after, before)
	}
}

// looks checks the tables of the page on a phone, and saves pictures of the page as it is, if SCREENSHOTS names a directory.
func (b *browser) looks(name string) {
	b.t.Helper()
	defer b.look(1440, 900, "light")
	b.look(390, 800, "light")
	b.drawn()
	b.mustFitTables(name)

	dir := os.Getenv("SCREENSHOTS")
	if dir == "" {
		return
	}

	for kind, width := range map[string]int{"light": 1120, "dark": 1120, "phone": 390} {
		b.look(width, 800, strings.Replace(kind, "phone", "light", 1))
		b.drawn()
		b.drawn() // charts follow a frame later
		b.picture(filepath.Join(dir, name+"-"+kind+".png"))
	}
}

// alerts expects the task report to have failed.
func (b *browser) alerts(h *host) {
	b.t.Helper()
	b.open("/")
	b.see("task report failed")
	b.looks("alerts-first-page")
	b.click("Silence task/report")
	b.confirm()
	b.see("silenced until")

	b.click("Alerts")
	b.click("Add a receiver")
	b.fill("dialog input[name=url]", "http://127.0.0.1:9/hooks/a-secret-token")
	b.confirm()
	b.click("Test webhook")
	b.see("refused")
	b.looks("alerts")
	b.click("Remove webhook")
	b.confirm()
	b.see("No receivers yet")
	b.click("End")
	b.until("the silence ends", "!document.body.innerText.includes('silenced until')")
	if left := query[[]app.Silence](h, "/silences"); len(left) > 0 {
		b.t.Errorf("the silence is still there: %+v", left)
	}
}

func (b *browser) charts(h *host) {
	b.t.Helper()
	// The line of a chart is drawn in the accent colour, which is blue; all else is grey.
	const hasLine = `((c) => c && c.getContext('2d').getImageData(0, 0, c.width, c.height).data.some(
		(v, i, all) => i % 4 == 2 && all[i + 1] > 200 && v - all[i - 2] > 60))(document.querySelector('.plot[aria-label^=Memory] canvas'))`
	b.open("/apps/db")
	b.see("2 deploys, last: revision 2 (update)")

	for _, r := range []struct{ button, words string }{{"30 days", "30 days"}, {"Week", "week"}, {"Day", "day"}, {"Hour", "hour"}} {
		b.click(r.button)
		b.until("the memory of the last "+r.words+" is drawn", fmt.Sprintf(`document.querySelector('.plot[aria-label*="last %s"]') && %s`,
			r.words, hasLine))
		b.looks("charts-" + strings.ReplaceAll(r.words, " ", "-"))
	}

	b.open("/cells/" + h.status("db").Instances[0].Cell)
	b.see("Memory (of ")
	b.until("the machine's memory is drawn", hasLine)
	b.looks("charts-cell")
}

func (b *browser) restoreData(h *host) {
	b.t.Helper()
	write := func(text string) { h.ltc("exec", "db", "--", "sh", "-c", "echo "+text+" >/data/note") }
	mustHave := func(want string) {
		b.t.Helper()
		eventually(b.t, time.Minute, "the volume has "+want, func() string {
			_, out, errs := h.lattice("exec", "db", "--", "cat", "/data/note")
			return either(out == want+"\n", out+errs)
		})
	}

	choose := func(list, words string) {
		b.t.Helper()
		b.until("the choice is there", fmt.Sprintf(`((l) => l && (l.click(), true))([...document.querySelectorAll('fieldset[name=%s] label')]
			.find((l) => l.innerText.includes(%s)))`, list, js(words)))
	}

	h.setPassphrase()
	write("backed-up")
	h.ltc("volumes", "backup", "db")
	write("snapshot")
	h.ltc("volumes", "snapshot", "db")
	write("mistake")

	eventually(b.t, time.Minute, "the snapshot is listed", func() string {
		out := h.ltc("volumes", "snapshots", "db")
		return either(strings.Contains(out, "manual"), out)
	})
	b.open("/volumes")
	b.click("Restore db/data/0")
	choose("Snapshots", "manual")
	b.see("the current data is kept")
	b.looks("restore-snapshot")
	b.confirm()
	mustHave("snapshot")

	b.click("Restore a backup")
	choose("Backups", "db/data/0")
	b.see("its snapshots are kept")
	b.looks("restore-backup")
	b.fill("dialog input[name=typed]", "another")
	b.clickOn("Restore", dialogButton)
	b.see("Type db/data/0 to confirm.")
	mustHave("snapshot")
	b.fill("dialog input[name=typed]", "db/data/0")
	b.confirm()
	mustHave("backed-up")

	b.click("Undo restore")
	b.confirm()
	mustHave("snapshot")
}

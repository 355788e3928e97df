package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/s3test"
	"lattice/test/tier"
)

const notesFile = `services:
  web: {image: lattice/hello, ports: ["8080"]}
  db:
    image: cluster/shop/box:v1
    init: true
    user: root
    command: [sleep, "9999"]
    environment: {KEY: "${KEY:-live}", VERSION: one}
    volumes: [data:/data, uploads:/uploads]
volumes: {data: {}, uploads: {}}
`

// A dataTour uses the tabs Data and Forks of the project shop, which runs notesFile.
type dataTour struct {
	*browser
	brain *host
}

// TestDashboardData protects, restores and forks a project in a browser. After an admin has set up backups, an editor who is
// limited to the project does the rest.
func TestDashboardData(t *testing.T) {
	tier.Long(t, "dashboard")
	t.Parallel()
	location := t.TempDir() // before the lab, so that it's removed after the brain has stopped
	l := newLab(t, "brain", "browser", "other")
	brain := l.host("brain")
	brain.up()
	brain.bring("shop/box:v1", boxImage(t))
	brain.ltc("project", "allow", "shop", "ports")
	editor := strings.TrimSpace(brain.ltc("user", "add", "eve", "--project", "shop"))

	workTree := t.TempDir()
	url, ca, commit := l.host("other").serveRepositoryIn(workTree)
	commit("Start", notesFile)
	brain.run("git", "-C", workTree, "checkout", "-b", "cart")
	commit("Add a cart", strings.Replace(notesFile, "VERSION: one", "VERSION: two", 1))
	repository := fmt.Sprintf(`{"url": %s, "ca": %s, "branch": "main"}`, js(url), js(ca))
	if code, body, err := brain.request("PUT", "/api/v1/repositories/shop", repository, editor); code != 200 {
		t.Fatalf("follow the repository: %d %s %v", code, body, err)
	}

	d := dataTour{newBrowser(l.host("browser"), "https://"+brain.addr+":7443"), brain}
	brain.ltc("repository", "sync", "shop")
	d.logIn(brain.token())
	d.setUpBackups(location)
	d.moveBackupsToS3(l.host("other"))

	d.logIn(editor)
	d.open("/projects/shop/data")
	d.snapshots()
	d.backups()
	d.drills()
	d.review("project-data")
	d.turnProtectionOff()
	d.forkSettings()
	d.fork()
	d.previewFromRepository()
	d.removeForks()
	d.previewWithoutRepository()
	d.failOver(l.host("other"))

	d.logIn(brain.ltc("user", "add", "vic", "--role", "viewer", "--project", "shop"))
	for path, words := range map[string]string{"/projects/shop/data": "Backup from", "/projects/shop/forks": "draft"} {
		d.open(path)
		d.see(words)
		d.until("a viewer is offered no changes", "!document.querySelector('main button')")
	}
	d.mustHaveNoErrors()
}

// mustPrint waits until a script in the service db of a project prints want.
func (d dataTour) mustPrint(project, script, want string) {
	d.t.Helper()
	eventually(d.t, 2*time.Minute, fmt.Sprintf("%q prints %q in %s", script, want, project), func() string {
		_, out, errs := d.brain.lattice("exec", "db."+project, "--", "sh", "-c", script)
		return either(strings.TrimSpace(out) == want, "got "+out+errs)
	})
}

func (d dataTour) writeNote(text string) {
	d.t.Helper()
	d.mustPrint("shop", "echo "+text+" | tee /data/note /uploads/note", text)
}

func (d dataTour) mustHaveNote(text string) {
	d.t.Helper()
	d.mustPrint("shop", "cat /data/note /uploads/note", text+"\n"+text)
}

// clickInRow clicks a button in the first row of a table that has the words.
func (d dataTour) clickInRow(table, words, button string) {
	d.t.Helper()
	d.clickOn(button, fmt.Sprintf(`[...[...document.querySelectorAll('[aria-label=%q] tbody tr')].find((r) => r.innerText.includes(%s))
		.querySelectorAll('button')].filter((e) => e.innerText === %s)`, table, js(words), js(button)))
}

func (d dataTour) enter(field, text string) {
	d.t.Helper()
	d.paste("dialog [name="+field+"]", text)
}

func (d dataTour) toggle(field string) {
	d.t.Helper()
	d.clickOn(field, "document.querySelectorAll('dialog [name="+field+"]')")
}

func (d dataTour) pick(field, value string) {
	d.t.Helper()
	d.until(value+" can be chosen", fmt.Sprintf(`Object.assign(document.querySelector('dialog [name=%s]'), {value: %s}).
		dispatchEvent(new Event('change'))`, field, js(value)))
}

func (d dataTour) mustBeRefused(message string) {
	d.t.Helper()
	d.clickOn("the dialog's button", dialogButton)
	d.until("the dialog says "+message, "document.querySelector('dialog [role=alert]').innerText.includes("+js(message)+")")
}

func (d dataTour) backupStatus() app.BackupStatus {
	return query[app.BackupStatus](d.brain, "/backup-status")
}

func (d dataTour) setUpBackups(location string) {
	d.open("/projects/shop/data")
	d.click("Set up backups")
	d.enter("copy", "I haven't saved it")
	d.mustBeRefused("That isn't the same passphrase")
	d.review("backup-passphrase")
	const shown = "document.querySelector('dialog .copyable .cmd').textContent"
	d.enter("copy", eval[string](d.browser, shown))
	d.click("Continue")
	d.see("Schedule backups of shop")
	d.pick("schedule", "custom")
	d.enter("cron", leapDay)
	d.confirm()

	d.click("Change the location")
	d.click("Turn off the plan for shop")
	d.confirm()
	d.click("Change location")
	d.enter("location", location)
	d.confirm()
	d.click("Change passphrase")
	d.see("Keep both")
	passphrase := eval[string](d.browser, shown)
	d.enter("copy", passphrase)
	d.confirm()
	has(d.t, d.brain.run("env", "RESTIC_PASSWORD="+passphrase, "restic", "--no-cache", "--no-lock",
		"-r", filepath.Join(location, "projects/shop"), "snapshots"), "data.shop")

	d.click("Schedule backups")
	d.pick("schedule", "custom")
	d.enter("cron", leapDay)
	d.toggle("now")
	d.confirm()
	d.see("7 newest")
	d.review("backups")
	if plans := d.backupStatus().Plans; len(plans) != 1 || !plans[0].Cluster {
		d.t.Errorf("got the plans %+v, want only the cluster's", plans)
	}
}

func (d dataTour) moveBackupsToS3(server *host) {
	address := server.serveS3()
	d.click("Change location")
	d.pick("kind", "s3")
	d.enter("location", "s3://lab/backups")
	d.enter("s3_endpoint", "http://"+server.addr+":9000")
	d.enter("s3_access_key_id", s3test.User)
	d.mustBeRefused("both the access key's ID and its secret")
	if s3test.MinIO != "" { // the fake takes any key
		d.enter("s3_secret_key", "wrong")
		d.mustBeRefused("signature")
	}
	d.enter("s3_secret_key", s3test.Secret)
	d.review("backups-to-s3")
	d.confirm()
	if !strings.Contains(s3test.Content(d.t, address), "backups/projects/shop/snapshots/") {
		d.t.Error("the project's backups weren't copied to the bucket")
	}

	shown := eval[string](d.browser, "document.body.outerHTML")
	for _, path := range []string{"/backup-status", "/settings", "/operations", "/events"} {
		_, body, err := d.brain.request("GET", "/api/v1"+path, "", d.brain.token())
		if err != nil {
			d.t.Fatal(err)
		}
		shown += body
	}
	if strings.Contains(shown, s3test.Secret) {
		d.t.Error("the page or the API shows the secret key")
	}
	if files, _ := d.brain.command("grep", "-rlF", "--devices=skip", s3test.Secret, d.brain.dir).Output(); len(files) > 0 {
		d.t.Errorf("these files have the secret key in clear:\n%s", files)
	}
}

// leapDay is a schedule that won't be due during a test.
const leapDay = "30 3 29 2 *"

func (d dataTour) snapshots() {
	d.click("Turn on snapshots")
	d.enter("keep_snapshots", "3")
	d.confirm()
	d.see("Every day and before updates: data.shop, uploads.shop")
	if p := d.brain.volume("data.shop").Policy; p.SnapshotSchedule != "@daily" || p.KeepSnapshots != 3 {
		d.t.Errorf("got the policy %#v, want 3 daily snapshots", p)
	}

	d.writeNote("snapshot")
	d.click("Take a snapshot")
	d.confirm()
	d.writeNote("mistake")
	d.clickInRow("Snapshots", "manual", "Roll back")
	d.confirm()
	d.mustHaveNote("snapshot")

	d.clickInRow("Snapshots", "manual", "Delete")
	d.confirm()
	eventually(d.t, time.Minute, "only that snapshot is deleted", func() string {
		out := d.brain.ltc("volume", "snapshots", "db.shop")
		return either(!strings.Contains(out, "manual") && strings.Contains(out, "replaced"), out)
	})
}

func (d dataTour) backups() {
	d.see("Only an admin can change it.") // the cluster's plan
	d.click("Schedule backups")
	d.toggle("now")
	d.pick("schedule", "custom")
	d.enter("cron", "sometimes")
	d.mustBeRefused("sometimes")
	d.enter("cron", leapDay)
	d.confirm()
	d.click("Change the plan for shop")
	d.enter("keep", "2")
	d.confirm()
	if p := d.backupStatus().Plans[1]; p.Cron != leapDay || p.Keep != 2 || p.KeepWeekly != 4 || !p.ProjectOwned {
		d.t.Errorf("got the plan %#v, want the editor's with one number changed", p)
	}

	d.clickInRow("Backups", "manual", "Delete")
	d.enter("typed", "delete")
	d.confirm()
	d.see("No backups yet")
	d.writeNote("backed-up")
	d.click("Back up now")
	d.confirm()

	d.writeNote("newer")
	d.clickInRow("Backups", "manual", "Restore")
	d.enter("typed", "shop")
	d.confirm()
	d.mustHaveNote("backed-up")
	d.click("Undo restore")
	d.confirm()
	d.mustHaveNote("newer")
}

func (d dataTour) drills() {
	d.click("Schedule drills")
	d.pick("schedule", "custom")
	d.enter("cron", leapDay)
	d.paste("dialog [aria-label=Command]", "grep -q backed-up /data/note")
	d.confirm()
	d.click("Run a drill")
	d.confirm()
	d.see("Last passed")
	if drill := d.backupStatus().Drills[0]; drill.PassedAt.IsZero() || drill.Cron != leapDay || drill.Check == nil {
		d.t.Errorf("got the drill %+v, want one that has passed, with a schedule and a check", drill)
	}
}

func (d dataTour) turnProtectionOff() {
	d.click("Turn off the plan for shop")
	d.confirm()
	if plans := d.backupStatus().Plans; len(plans) != 1 {
		d.t.Errorf("got the plans %+v, want only the cluster's", plans)
	}

	d.click("Snapshots and copies")
	d.toggle("snapshots")
	d.mustBeRefused("this would delete")
	d.toggle("consent")
	d.confirm()
	d.see("Snapshots are off")
	d.mustHaveNote("newer")
}

// failOver adds a second machine with a volume, and loses it.
func (d dataTour) failOver(other *host) {
	home := d.brain.volume("data.shop").Cell
	cell := other.start("cell", "--join", d.brain.addr, "--token", strings.TrimSpace(d.brain.ltc("token")))
	other.waitReady(cell)

	d.open("/projects/shop/data")
	d.click("Settings of data.shop")
	d.toggle("snapshots")
	d.pick("copies", "1")
	d.confirm()
	awaitCopies := func() {
		eventually(d.t, 2*time.Minute, "both volumes have a copy", func() string {
			copies := append(d.brain.volume("data.shop").CompleteCopies(), d.brain.volume("uploads.shop").CompleteCopies()...)
			return either(len(copies) == 2, fmt.Sprint(copies))
		})
	}
	awaitCopies()
	d.brain.ltc("volume", "move", "data.shop", "--to", "other")
	awaitCopies()

	cell.kill()
	d.see("Not listed while the machine is down")
	d.click("Fail over data.shop")
	d.see("everything that was written after")
	d.confirm()
	if got := d.brain.volume("data.shop").Cell; got != home {
		d.t.Errorf("after the failover, the volume is on %s, want %s", got, home)
	}
	d.mustHaveNote("newer")
}

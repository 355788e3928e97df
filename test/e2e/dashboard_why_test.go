package e2e

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/test/tier"
)

// TestDashboardSaysWhy has an admin add a receiver and invite an editor, who finds out what is wrong in her project. Then the
// admin adds a machine.
func TestDashboardSaysWhy(t *testing.T) {
	tier.Long(t, "dashboard")
	t.Parallel()
	l := newLab(t, "brain", "browser", "second")
	brain := l.host("brain")
	brain.up()
	brain.bring("shop/box:v1", boxImage(t))
	const crash = `echo 'Traceback (most recent call last):'; for n in 1 2 3 4 5 6; do echo "  File app.py, line $n"; done; ` +
		`echo 'KeyError: DATABASE_URL'; exit 1`
	brain.ltc("create", "web.shop", "cluster/shop/box:v1", "--no-wait", "--", "sh", "-c", crash)
	brain.ltc("create", "hidden.bank", "lattice/hello", "--no-wait", "--", "/missing")

	b := newBrowser(l.host("browser"), "https://"+brain.addr+":7443")
	b.logIn(brain.token())
	b.alertsHaveRemedies()
	b.manageReceiver(brain, l.host("second"))
	editor := b.inviteToShop()
	b.findOutWhy(brain, editor)
	b.manageCredentials(brain)

	b.logIn(brain.token())
	b.click("Users")
	b.see("password, token")
	b.looks("people")
	b.followDoctorsAdvice(brain)
	b.addMachine(brain, l.host("second"))
	b.mustHaveNoErrors()
}

// alertsHaveRemedies checks that remedies.js has a link or a button for the command of every alert and problem.
func (b *browser) alertsHaveRemedies() {
	withoutPage := []string{
		"debug-logs", "log-drains", "compose up -d", "compose up -d --pull always", "volume backups passphrase --change --passphrase-file FILE",
	}
	computed := []string{"logs x -i 0 -n 200 --no-follow", "update x -m 256M", "update x -d 256M", "schedules x"}

	commands := alertCommandsInSource(b.t)
	if len(commands) < 20 {
		b.t.Errorf("found only these commands: %q", commands)
	}
	for _, command := range append(commands, computed...) {
		found := eval[bool](b, "import('/assets/remedies.js').then((m) => !!m.remedyFor("+js("ltc "+command)+", {project: 'shop'}))")
		if found == slices.Contains(withoutPage, command) {
			b.t.Errorf("'ltc %s' must be either in remedies.js or in withoutPage", command)
		}
	}
}

// alertCommandsInSource returns the arguments of the commands in files that create alerts or problems, with x for each variable.
func alertCommandsInSource(t *testing.T) (commands []string) {
	createsAlerts := regexp.MustCompile(`package alertrules|\bProblem\{`)
	quoted := regexp.MustCompile(`'ltc ([^']+)'`)
	add := func(name, value ast.Expr) {
		if field, ok := name.(*ast.SelectorExpr); ok {
			name = field.Sel
		}

		text := sampleOfExpression(value)
		switch fmt.Sprint(name) {
		case "Command", "command":
			commands = append(commands, strings.TrimPrefix(text, "x ")) // the program's name
		case "Advice":
			for _, m := range quoted.FindAllStringSubmatch(text, -1) {
				commands = append(commands, m[1])
			}
		}
	}

	visit := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		if err != nil || !createsAlerts.Match(source) {
			return err
		}

		file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.KeyValueExpr:
				add(node.Key, node.Value)
			case *ast.AssignStmt:
				add(node.Lhs[0], node.Rhs[0])
			}
		}
		return err
	}
	for _, dir := range []string{"app", "cells", "diagnose", "leader", "logs", "node", "registry", "router", "scheduler"} {
		if err := filepath.WalkDir("../../"+dir, visit); err != nil {
			t.Fatal(err)
		}
	}

	slices.Sort(commands)
	return slices.DeleteFunc(slices.Compact(commands), func(c string) bool { return c == "x" || c == "" })
}

// sampleOfExpression returns the value of a string expression, with x for whatever isn't constant.
func sampleOfExpression(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value) // a number is no command
		return strings.ReplaceAll(text, "%s", "x")
	case *ast.BinaryExpr:
		return sampleOfExpression(e.X) + sampleOfExpression(e.Y)
	case *ast.CallExpr:
		if f, ok := e.Fun.(*ast.SelectorExpr); ok && f.Sel.Name == "Sprintf" {
			return sampleOfExpression(e.Args[0])
		}
	}
	return "x"
}

func (b *browser) manageReceiver(brain, other *host) {
	ln, err := other.in.Listen(other.addr + ":9000")
	if err != nil {
		b.t.Fatal(err)
	}

	var gotTest atomic.Bool
	webhook := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), `"test"`) {
			gotTest.Store(true)
		}
	})}
	go webhook.Serve(ln)
	defer webhook.Close()

	b.open("/alerts")
	b.click("Add a receiver")
	b.paste("dialog input[name=url]", "http://"+other.addr+":9000/hook")
	b.confirm()
	b.click("Test webhook")
	b.see("A test message was sent")
	b.looks("receivers")
	b.click("Remove webhook")
	b.confirm()
	if left := query[[]app.AlertReceiver](brain, "/alert-receivers"); len(left) > 0 || !gotTest.Load() {
		b.t.Errorf("the test message arrived: %v; the receivers that are left: %+v", gotTest.Load(), left)
	}
}

// shownSecret waits for the command or secret on the page that contains part, and returns it.
func (b *browser) shownSecret(part string) string {
	b.t.Helper()
	find := "[...document.querySelectorAll('main .cmd')].map((e) => e.textContent).find((text) => text.includes(" + js(part) + "))"
	b.until("the page shows "+part, find)
	return eval[string](b, find)
}

// inviteToShop leaves the browser logged in as a new editor of shop, and returns her token.
func (b *browser) inviteToShop() string {
	b.open("/projects/shop/settings")
	b.click("Invite")
	b.paste("dialog input", "eve")
	b.confirm()

	b.open(strings.TrimPrefix(b.shownSecret("#invite="), b.url))
	b.paste("label:nth-of-type(1) input", "her own password")
	b.paste("label:nth-of-type(2) input", "her own password")
	b.click("Accept the invitation")
	secret := b.shownSecret("lat1.")
	b.click("Done")
	b.until("she is logged in", "document.querySelector('#nav')")
	return secret
}

func (b *browser) findOutWhy(brain *host, editor string) {
	b.open("/projects/shop")
	b.see("web.shop is in a crash loop")
	b.until("the alert isn't repeated", "!document.querySelector('.explanation')")
	brain.ltc("create", "huge.shop", "lattice/hello", "--no-wait", "-m", "900G")
	b.see("no cell can run huge.shop")
	b.looks("why-project")

	b.click("Diagnosis of web.shop")
	b.until("the whole traceback is in a fixed-width font", `[...document.querySelectorAll('.explanation pre')].some((e) =>
		/^Traceback.*KeyError/s.test(e.textContent) && getComputedStyle(e).fontFamily.includes('monospace'))`)
	b.review("why-app")
	b.clickOn("the advice", "document.querySelectorAll('.advice a')")
	b.until("the logs open", "location.pathname === '/apps/web.shop/logs'")

	b.click("Tasks")
	b.click("Run a task")
	b.paste("dialog label:nth-of-type(1) input", "cluster/shop/box:v1")
	b.paste("dialog label:nth-of-type(2) input", "cat /missing")
	b.confirm()
	b.until("the task is explained", "document.querySelector('.explanation')?.innerText.includes('failed')")

	b.open("/doctor")
	b.see("app huge.shop")
	b.until("the worst comes first", "document.querySelector('main h2').textContent === 'Broken'")
	b.review("doctor")

	for path, want := range map[string]int{"/doctor/cluster": 200, "/cells/brain/explanation": 200, "/apps/hidden.bank/explanation": 404} {
		status, body, err := brain.request("GET", api.Prefix+path, "", editor)
		if err != nil || status != want || (status == 200 && strings.Contains(body, "bank")) {
			b.t.Errorf("GET %s as an editor of shop: %d %s %v", path, status, body, err)
		}
	}
	expectText(b.t, string(query[json.RawMessage](brain, "/doctor/cluster")), "hidden.bank")
}

func (b *browser) manageCredentials(brain *host) {
	b.open("/account")
	b.click("Add an SSH key")
	b.paste("dialog label:nth-of-type(1) input", "laptop")
	b.paste("dialog label:nth-of-type(2) input", "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f")
	b.confirm()
	expectText(b.t, brain.ltc("ssh-key", "list"), "laptop")

	b.click("Create a token")
	b.paste("dialog input", "ci")
	b.clickOn("Read-only", "document.querySelectorAll('dialog [type=checkbox]')")
	b.confirm()
	secret := b.shownSecret("lat1.")
	_, session, _ := brain.request("GET", api.Prefix+"/session", "", secret)
	has(b.t, session, "eve/ci", "viewer", "shop")
	b.looks("account")

	b.click("Remove ci")
	b.confirm()
	b.click("Remove laptop")
	b.confirm()
	status, _, _ := brain.request("GET", api.Prefix+"/session", "", secret)
	if keys := query[[]api.SSHKey](brain, "/ssh-keys"); status != http.StatusUnauthorized || len(keys) > 0 {
		b.t.Errorf("after their removal, the token gets %d, and the keys are %+v", status, keys)
	}
}

func (b *browser) followDoctorsAdvice(brain *host) {
	b.open("/cells/brain")
	b.click("Drain")
	b.see("No other cell can take instances")
	b.confirm()
	b.open("/doctor")
	b.click("Undrain brain")
	b.confirm()
	if query[[]app.Cell](brain, "/cells")[0].Draining {
		b.t.Error("the cell is still draining")
	}
	b.until("the finding goes away", "!document.body.innerText.includes('is draining')")
}

func (b *browser) addMachine(brain, second *host) {
	m := second.boot()
	m.sh("rm /root/lattice")

	b.open("/cells")
	b.click("Add a machine")
	b.click("Create a join token")
	revoked := b.shownSecret("install cell")
	b.review("add-machine")
	tokens := query[[]api.JoinTokenStatus](brain, "/tokens")
	b.click("Revoke " + tokens[len(tokens)-1].ID)
	b.confirm()
	if out, err := m.try("sh", "-c", revoked); err == nil || !strings.Contains(out, "401") {
		b.t.Errorf("with a revoked token: %v\n%s", err, out)
	}

	b.click("Create a join token")
	m.sh(b.shownSecret("install cell"))
	b.see("second has joined")
	b.click("Open second")

	m.sh("systemctl stop lattice")
	b.see("lattice doctor --host")
	b.looks("why-cell")
	m.sh("lattice uninstall --delete-data")
}

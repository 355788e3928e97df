package clustertest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/execute"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

//test:race
func TestLeaderCarriesOutPlans(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for name, test := range map[string]func(*busyShop){
		"closed terminal":    (*busyShop).testPlanOutlastsItsCommand,
		"unattended failure": (*busyShop).testUnattendedFailureIsAnAlert,
		"closed foreground":  (*busyShop).testLostForegroundGetsItsPoliciesBack,
		"lost connection":    (*busyShop).testCommandFindsItsReleaseAgain,
		"Ctrl-C":             (*busyShop).testInterruptedPlanIsUndone,
		"Ctrl-C, restarts":   (*busyShop).testMigrationIsAwaitedAcrossLeaders,
		"only a migration":   (*busyShop).testInterruptedMigrationIsNoSuccess,
		"frozen command":     (*busyShop).testUnansweredFailureIsAnAlert,
		"seen failure":       (*busyShop).testSeenFailureIsNoAlert,
		"pruning":            (*busyShop).testPruningIsFinal,
		"superseded edit":    (*busyShop).testSupersededEditIsNoSuccess,
		"removed user":       (*busyShop).testPlanEndsWithItsUser,
		"forged plan":        (*busyShop).testPlanHasOnlyItsUsersRights,
		"malformed plan":     (*busyShop).testMalformedPlanOnlyFails,
	} {
		runVirtual(t, name, func(t *testing.T) { test(newBusyShop(t)) })
	}
}

// A notingProgress adds the lines of a command to the output of a busyShop.
type notingProgress struct {
	apply.Silent
	c *busyShop
}

func (p notingProgress) Info(format string, args ...any) {
	p.c.note(&p.c.output, fmt.Sprintf(format, args...))
}

func (p notingProgress) Warn(format string, args ...any) { p.Info(format, args...) }

// upWith deploys version 2 through another client.
func (c *busyShop) upWith(who *client.Client) <-chan error {
	e := c.engine()
	e.Brain = who
	d := must(prepare.Files(c.t.Context(), e, c.load(2), plan.Options{}))(c.t)
	return inBackground(func() error { return execute.New(e).Up(c.t.Context(), d) })
}

// leaveDuringMigration begins to deploy version 2, closes the terminal, and returns the ID of the release.
func (c *busyShop) leaveDuringMigration() string {
	ctx, leave := context.WithCancelCause(c.context())
	running := c.upIn(ctx, 2)
	leave(client.ErrDetached)
	<-running
	return c.newest(app.OperationDeploy, app.OperationRunning).ID
}

// awaitRelease waits for the end of a release, which must have a state, and returns its output.
func (c *busyShop) awaitRelease(id string, want app.ReleaseState) (output string) {
	c.t.Helper()
	if d := must(c.FollowRelease(c.t.Context(), id, func(text string) { output += text }))(c.t); d.State != want {
		c.t.Fatalf("the release is %s (%s), want %s:\n%s", d.State, d.Error, want, output)
	}
	return output
}

func (c *busyShop) hasDeployAlert() bool {
	return slices.ContainsFunc(must(c.Alerts(c.t.Context()))(c.t), func(a app.Alert) bool { return a.Rule == app.AlertDeploy })
}

func (c *busyShop) testPlanOutlastsItsCommand() {
	output := c.awaitRelease(c.leaveDuringMigration(), app.ReleaseSucceeded)
	c.expectVersion("shop", 2)
	if !strings.Contains(output, "web.shop updated") {
		c.t.Errorf("the release's output is %q", output)
	}
	if got := c.joined(&c.steps); got != "begin-1 end-1 begin-2 end-2" {
		c.t.Errorf("the migrations ran as %s", got)
	}
}

func (c *busyShop) testUnattendedFailureIsAnAlert() {
	id := c.leaveDuringMigration()
	c.killMigration()

	c.awaitRelease(id, app.ReleaseFailed)
	c.expectVersion("shop", 1)
	c.Wait("there is an alert", c.hasDeployAlert)
}

func (c *busyShop) testLostForegroundGetsItsPoliciesBack() {
	ctx, leave := context.WithCancelCause(c.context())
	d := must(prepare.Files(ctx, c.engine(), c.load(2), plan.Options{}))(c.t)
	attachment := execute.Attachment{
		Leave:  func() bool { return true },
		Line:   func(app.LogLine) error { return nil },
		Exited: func(app.Instance, bool) {},
	}
	running := inBackground(func() error { return onlyError(execute.New(c.engine()).UpAttached(ctx, d, attachment)) })
	leave(client.ErrDetached)
	<-running

	c.awaitRelease(c.newest(app.OperationDeploy, app.OperationRunning).ID, app.ReleaseSucceeded)
	c.expectVersion("shop", 2)
	c.Wait("web is restarted after a failure", func() bool { return c.Status("web.shop").App.Restart == app.RestartOnFailure })
}

func (c *busyShop) testCommandFindsItsReleaseAgain() {
	laptop := c.AddCell("laptop") // the volume keeps the migration on the other cell
	running := c.upWith(c.ClientOn(laptop))
	laptop.Disconnect()
	time.Sleep(5 * time.Second)
	laptop.Reconnect()

	check(c.t, <-running)
	c.expectVersion("shop", 2)
	c.expectOutput("lost the connection")
	c.expectOutput("web.shop updated")
}

func (c *busyShop) testInterruptedPlanIsUndone() {
	ctx, interrupt := context.WithCancel(c.context())
	running := c.upIn(ctx, 2)
	id := c.newest(app.OperationDeploy, app.OperationRunning).ID
	interrupt()
	if err := <-running; !errors.Is(err, context.Canceled) {
		c.t.Errorf("got %v", err)
	}
	c.expectOutput("go back to their former versions: 'ltc release show " + id)

	check(c.t, <-c.up(3))
	c.awaitRelease(id, app.ReleaseInterrupted)
	if got := c.joined(&c.steps); got != "begin-1 end-1 begin-2 end-2 begin-3 end-3" {
		c.t.Errorf("the migrations ran as %s", got)
	}
	if c.hasDeployAlert() {
		c.t.Error("Ctrl-C has raised an alert")
	}
}

func (c *busyShop) testMigrationIsAwaitedAcrossLeaders() {
	id := c.leaveDuringMigration()
	for range 2 {
		c.Brain.Stop()
		c.Brain.Start()
		time.Sleep(app.ReleaseLease + time.Second)
	}

	c.awaitRelease(id, app.ReleaseInterrupted)
	if got := c.joined(&c.steps); got != "begin-1 end-1 begin-2 end-2" {
		c.t.Errorf("when the release ends, the migrations have run as %s", got)
	}
	c.expectVersion("shop", 1)
	c.Wait("there is an alert", c.hasDeployAlert)
}

// No step of web is missing if only its migration changes.
func (c *busyShop) testInterruptedMigrationIsNoSuccess() {
	onlyMigration := strings.Replace(busyShopFile, "    environment: [V]\n", "    environment: [V=1]\n", 1)
	check(c.t, os.WriteFile(filepath.Join(c.dir, "compose.yaml"), []byte(onlyMigration), 0o600))
	c.testInterruptedPlanIsUndone()
}

func (c *busyShop) killMigration() {
	must(c.Order(c.t.Context(), "migrate.shop", app.Order{Action: app.OrderKill}))(c.t)
}

func (c *busyShop) testSeenFailureIsNoAlert() {
	running := c.up(2)
	c.killMigration()
	if <-running == nil {
		c.t.Error("the deploy has succeeded")
	}
	time.Sleep(time.Minute)
	if c.hasDeployAlert() {
		c.t.Error("there is an alert")
	}
}

func (c *busyShop) testUnansweredFailureIsAnAlert() {
	editor := addUser(c.t, c.Cluster, "editor", "shop").Client
	id, _ := c.submit(editor, `{"Conversions": [{}]}`) // its connection stays open
	c.awaitRelease(id, app.ReleaseFailed)
	c.Wait("there is an alert", c.hasDeployAlert)
}

func TestUnwatchedPlanEnds(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, func(t *testing.T) { newBusyShop(t).testUnwatchedPlanEnds() })
}

func (c *busyShop) testUnwatchedPlanEnds() {
	c.Program("migrate", func(p *clustertest.Process) int {
		<-p.Stopped
		return 1
	})

	output := c.awaitRelease(c.leaveDuringMigration(), app.ReleaseInterrupted)
	if !strings.Contains(output, "migrate.shop is still running") {
		c.t.Errorf("the release's output is %q", output)
	}
	c.Wait("there is an alert", c.hasDeployAlert)
}

func (c *busyShop) testPruningIsFinal() {
	c.Program("linger", func(p *clustertest.Process) int {
		<-p.Killed
		return 0
	})
	applyFile := func(text string, version int) error {
		check(c.t, os.WriteFile(filepath.Join(c.dir, "compose.yaml"), []byte(text), 0o600))
		d := must(prepare.Files(c.t.Context(), c.engine(), c.load(version), plan.Options{Prune: true}))(c.t)
		return onlyError(execute.New(c.engine()).Run(c.t.Context(), d))
	}
	const onlyWeb = "name: shop\nservices:\n  web: {image: cluster/shop/web, command: [serve], expose: [8080], environment: [V]}\n"
	check(c.t, applyFile(onlyWeb+"  db: {image: cluster/shop/web, command: [linger], stop_grace_period: 15s}\n", 1))

	running := make(chan error, 1)
	go func() { running <- applyFile(onlyWeb, 2) }()
	c.Wait("db is being removed", func() bool { return c.Status("db.shop").App.Image == "" })
	id := c.newest(app.OperationDeploy, app.OperationRunning).ID
	if err := c.CancelOperation(c.t.Context(), id); !errors.Is(err, app.ErrConflict) {
		c.t.Errorf("a cancellation: got %v", err)
	}

	c.Brain.Stop()
	c.Brain.Start()
	check(c.t, <-running)
	c.awaitRelease(id, app.ReleaseSucceeded)
	c.expectVersion("shop", 2)
	c.Wait("db is gone", func() bool { return len(must(c.Apps(c.t.Context()))(c.t)) == 1 })
}

func (c *busyShop) testSupersededEditIsNoSuccess() {
	ctx := c.t.Context()
	check(c.t, setEnv(ctx, c.Client, "web.shop", "COLOUR", "red"))
	first := must(c.Releases(ctx))(c.t)[0].ID
	check(c.t, setEnv(ctx, c.Client, "web.shop", "COLOUR", "blue"))
	second := must(c.Releases(ctx))(c.t)[0].ID

	c.awaitRelease(first, app.ReleaseInterrupted)
	c.awaitRelease(second, app.ReleaseSucceeded)
}

func (c *busyShop) testPlanEndsWithItsUser() {
	running := c.upWith(addUser(c.t, c.Cluster, "editor", "shop").Client)
	o := c.newest(app.OperationDeploy, app.OperationRunning)
	check(c.t, c.RemoveUser(c.t.Context(), o.User))
	if err := <-running; !errors.Is(err, app.ErrUnauthorized) {
		c.t.Errorf("got %v", err)
	}
	c.awaitRelease(o.ID, app.ReleaseInterrupted)
	c.expectVersion("shop", 1)
}

// submit has the leader carry out a plan in a new release of the project shop, and returns the release and all progress.
func (c *busyShop) submit(who *client.Client, text string) (id, progress string) {
	c.t.Helper()
	ctx := c.t.Context()
	key := app.NewGUID()
	request := app.ReleaseRequest{Project: "shop", Trigger: app.TriggerUp, Key: key, Changed: []string{"web.shop"}}
	id = must(who.BeginRelease(ctx, request))(c.t).ID

	p := app.ReleasePlan{Key: key, Projects: []string{"shop"}, Plan: []byte(text)}
	if err := c.ExecuteRelease(ctx, p, id, nil); !errors.Is(err, app.ErrInvalid) {
		c.t.Errorf("another user's plan for the release: got %v", err)
	}
	_ = who.ExecuteRelease(ctx, p, id, func(line json.RawMessage) error { // the stream ends in an error either way
		progress += string(line)
		return nil
	})
	return id, progress
}

func (c *busyShop) testPlanHasOnlyItsUsersRights() {
	editor := addUser(c.t, c.Cluster, "editor", "shop").Client
	c.Create("web.bank", 1, app.Spec{Env: map[string]string{"PIN": "4711"}})

	for _, text := range []string{
		`{"Applying": true, "Steps": [{"App": "web.bank", "Action": "remove"}]}`,
		`{"Steps": [{"App": "web.bank", "Action": "remove", "Have": {"app": {"name": "web.bank"}}}]}`,
		`{"Applying": true, "Steps": [{"App": "web.bank", "Action": "update", "SecretOnly": true}]}`,
		`{"Applying": true, "Steps": [{"App": "web.bank", "Action": "keep"}]}`,
		`{"Handovers": [{"Predecessor": "web.bank", "Successor": "web.shop"}]}`,
		`{"Secrets": [{"Name": "key.bank", "Content": "eA=="}]}`,
		`{"Steps": [{"App": "root.shop", "Action": "create",
			"Want": {"name": "root.shop", "image": "cluster/shop/web", "instances": 1, "privileged": true}}]}`,
	} {
		id, progress := c.submit(editor, text)
		must(c.FollowRelease(c.t.Context(), id, func(string) {}))(c.t)
		if !strings.Contains(progress, `"outcome"`) || strings.Contains(progress, "4711") {
			c.t.Errorf("%s: the progress is %s", text, progress)
		}
	}

	apps := must(c.Apps(c.t.Context()))(c.t)
	secrets := must(c.Secrets(c.t.Context()))(c.t)
	if len(apps) != 3 || len(secrets) > 0 || c.Status("web.bank").RunningCount() != 1 {
		c.t.Errorf("the plans have left %+v and %+v", apps, secrets)
	}
}

func (c *busyShop) testMalformedPlanOnlyFails() {
	editor := addUser(c.t, c.Cluster, "editor", "shop").Client
	for _, text := range []string{
		`{"Conversions": [{}]}`,
		`{"Steps": [{"App": "web.shop", "Action": "update"}]}`,
		`{"Steps": [{"App": "gone.shop", "Action": "keep", "Have": {"app": {"stopped": true}}},
			{"App": "web.shop", "Action": "keep", "DependsOn": [{"App": "gone.shop", "Restart": true}]}]}`,
	} {
		id, _ := c.submit(editor, text)
		c.awaitRelease(id, app.ReleaseFailed)
	}
	check(c.t, <-c.up(2))

	huge := app.ReleasePlan{Key: "key", Projects: []string{"shop"}, Plan: []byte(`{"Steps": [` + strings.Repeat("0,", 100_000) + `0]}`)}
	if err := editor.ExecuteRelease(c.t.Context(), huge, "", nil); !errors.Is(err, api.ErrTooLarge) {
		c.t.Errorf("a plan with a huge list: got %v", err)
	}
}
